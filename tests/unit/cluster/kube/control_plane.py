"""An API server with all its controllers in this process, on a clock that the test advances."""

import asyncio
import contextlib
import json
import random

import yaml
from aiohttp.test_utils import TestClient, TestServer
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import WorkQueue
from labkit.cluster.kube.controller_manager import controllers
from labkit.cluster.kube.controllers.service_account_token import TokenController
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from labkit.daemon.kube.apiserver.tokens import Tokens
from tests.support.memory_store import MemoryStore

CONTAINERS = "containers: [{name: c, image: busybox}]"
MERGE = {"Content-Type": "application/merge-patch+json"}


def template(spec=""):
    return f"template: {{metadata: {{labels: {{app: a}}}}, spec: {{{CONTAINERS}, {spec}}}}}"


class ControlPlane:
    """Every write runs the controllers until they rest. Objects are named by their store keys."""

    def __init__(self):
        self.now = 1_700_000_000.0

    @classmethod
    @contextlib.asynccontextmanager
    async def open(cls, store=None):
        self = cls()
        self.cluster = await Cluster.open(
            store or MemoryStore(), random.Random(7), lambda: self.now
        )
        self.view = self.cluster.view
        key = ec.generate_private_key(ec.SECP256R1()).private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
        self.tokens = Tokens(key, self.view, self.cluster.now)
        running = controllers(self.cluster.registry.catalog, "CA", "/volumes", ("", ""))
        running["tokens"] = TokenController("CA", self.tokens.issue_for_secret)
        self.queue = WorkQueue(self.view, running)
        self.cluster.subscribe(self.queue.on_update)
        self.queue.start(tuple(self.view.kinds()))
        async with TestClient(TestServer(KubeApi(self.cluster).app())) as self.client:
            await self.settle()
            yield self

    async def settle(self, seconds=0.0):
        self.now += seconds
        for _ in range(100):
            await asyncio.gather(*self.cluster._changes)
            decisions = list(self.queue.decide(self.now))
            assert not self.queue.failures
            if not decisions:
                return
            for decision in decisions:
                revision = None
                with contextlib.suppress(StatusError):
                    revision = await self.cluster.commit(decision.writes, decision.controller)
                if revision is None:
                    self.queue.requeue_with_backoff(decision, self.now)
                else:
                    self.queue.acknowledge(decision, revision)
                for event in decision.events:
                    self.cluster.record(decision.controller, event)
        raise AssertionError("the controllers do not come to rest")

    def path(self, key):
        resource = self.cluster.registry.catalog.of_key(key)
        prefix = f"/apis/{resource.api_version}" if resource.group else "/api/v1"
        *namespace, name = key.split("/")[1:]
        return "/".join(
            [prefix, *(["namespaces", *namespace] if namespace else []), resource.plural, name]
        )

    async def answer(self, response):
        """Return the message of a refusal, or else the warnings."""
        if not response.ok:
            return [(await response.json())["message"]]
        await self.settle()
        return [
            json.loads(text.removeprefix("299 - "))
            for text in response.headers.getall("Warning", ())
        ]

    async def create(self, key, fields="", subresource=""):
        body = yaml.safe_load(f"{{{fields}}}")
        path, _, name = self.path(key).rpartition("/")
        body["metadata"] = {"name": name, **body.get("metadata", {})}
        path += f"/{name}/{subresource}" if subresource else ""
        return await self.answer(await self.client.post(path, json=body))

    async def patch(self, key, fields, subresource=""):
        path, body = f"{self.path(key)}/{subresource}", yaml.safe_load(f"{{{fields}}}")
        return await self.answer(await self.client.patch(path, json=body, headers=MERGE))

    async def delete(self, key, **query):
        return await self.answer(await self.client.delete(self.path(key), params=query))

    def pods(self):
        return [pod.key for pod in self.view.every("pods", "pods/default/")]
