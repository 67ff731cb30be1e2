"""Load runs against a service of another engine or cluster, sent from this process.

They use the lab's load generator. Finished runs are stored, so that `view rollout` finds them.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import threading
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import replace
from functools import cache
from typing import Any, TypeVar
from urllib.parse import urlsplit

from labkit.base.errors import Conflict, NotFound
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.types import JsonDict
from labkit.client import Client
from labkit.client.errors import ApiError
from labkit.client.kube import KubeClient
from labkit.client.targets.selection import ClusterTarget, EngineTarget
from labkit.client.targets.source import Handler, Query
from labkit.client.targets.workload_history import collection_path
from labkit.load.compose_subject import ComposeSubject, find_project
from labkit.load.exchange import Target
from labkit.load.kube_subject import KubeSubject
from labkit.load.names import parse_name
from labkit.load.options import LoadOptions
from labkit.load.results import LoadProgress, LoadSummary, LoadTimeline
from labkit.load.routes import addresses_of
from labkit.load.run import LOADS_MAX, Load, start_load
from labkit.load.subject import LoadSubject
from labkit.load.swarm_subject import ServiceSubject

_T = TypeVar("_T")


@cache
def _event_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="labkit-load", daemon=True).start()
    return loop


def _run(work: Coroutine[Any, Any, _T]) -> _T:
    return asyncio.run_coroutine_threadsafe(work, _event_loop()).result()


def _call_in_loop(function: Callable[..., _T], *args: object) -> _T:
    async def call() -> _T:
        return function(*args)

    return _run(call())


class _RemoteEngine:
    """An engine's API in the forms that ServiceSubject and ComposeSubject read."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.host = urlsplit(client.address).hostname or "127.0.0.1"

    async def ask(self, method: str, path: str) -> Any:
        path, _, filters = path.partition("?filters=")
        query = {"filters": filters or None}
        return await asyncio.to_thread(self._client.json, method, path, query=query)

    async def inspect_all(self, label: str) -> list[JsonDict]:
        query = {"all": True, "filters": json.dumps({"label": [label]})}
        rows = await asyncio.to_thread(self._client.json, "GET", "/containers/json", query=query)
        details = []
        for row in rows:
            with contextlib.suppress(ApiError):  # it was removed meanwhile
                details.append(await self.ask("GET", f"/containers/{row['Id']}/json"))
        return details


class _RemoteService(ServiceSubject):
    """A Swarm service, reached at its published port on the engine's host."""

    def __init__(self, engine: _RemoteEngine, name: str) -> None:
        super().__init__(engine, name)
        self._host = engine.host

    async def target(self, port: int) -> Target:
        return replace(await super().target(port), host=self._host)


class _RemoteCluster:
    """A cluster in the form that KubeSubject reads."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client

    async def objects(self, resource: str, namespace: str) -> list[JsonDict]:
        path = collection_path(resource, namespace)
        return list((await asyncio.to_thread(self._client.get, path))["items"])


class _RemoteWorkload(KubeSubject):
    """A workload, reached through a Service's load balancer or node port."""

    async def _address_of(self, service: JsonDict, port: int, host: str) -> Target:
        target = await super()._address_of(service, port, host)
        for address in addresses_of(service):
            return replace(target, host=address)
        ports = {entry["port"]: entry.get("nodePort") for entry in service["spec"]["ports"]}
        if ports.get(target.port):
            nodes = await self._cluster.objects("nodes", "")
            addresses = [entry for node in nodes for entry in node["status"].get("addresses") or ()]
            for kind in ("ExternalIP", "InternalIP"):
                for entry in addresses:
                    if entry["type"] == kind:
                        return replace(target, host=entry["address"], port=ports[target.port])
        raise Conflict(
            f"cannot send requests to Service {service['metadata']['name']}: it has no address "
            "outside its cluster",
            hint="give it the type LoadBalancer or NodePort",
        )


class _LoadRuns:
    """The handlers of /v1/loads for one target."""

    def __init__(self, target: EngineTarget | ClusterTarget) -> None:
        self._client = client = target.client
        address = client.address if isinstance(client, Client) else client.context.server
        key = hashlib.sha256(address.encode()).hexdigest()[:16]
        self._file = client.selection.paths.home / f"loads-{key}.json"
        self._running: dict[str, Load] = {}

    async def _find_subject(self, options: LoadOptions) -> tuple[LoadSubject, None]:
        named = parse_name(options.service)
        if not isinstance(self._client, Client):
            subject = _RemoteWorkload(_RemoteCluster(self._client), options.namespace)
            await subject.resolve(named, options.request.path, options.host)
            return subject, None
        engine = _RemoteEngine(self._client)
        if named.kind != "compose":
            return _RemoteService(engine, named.name), None
        project = await find_project(engine, named.name, options.project)
        return ComposeSubject(engine, project, named.name, engine.host, engine.host), None

    def start(self, body: Query) -> LoadSummary:
        load = _run(start_load(body, self._find_subject))
        self._running[load.id] = load
        return load.summary()

    def progress(self, query: Query) -> LoadProgress:
        return _call_in_loop(self._running[query["id"]].progress)

    def mark(self, body: Query) -> Mapping[str, object]:
        return _call_in_loop(self._running[body["id"]].mark, body)

    def stop(self, query: Query) -> LoadSummary:
        load = self._running.pop(query["id"])
        _run(load.stop())
        with locked(self._file):
            timelines = [*self.stored({}), load.timeline()][-LOADS_MAX:]
            replace_file(self._file, json.dumps(timelines))
        return load.summary()

    def stored(self, _query: Query) -> list[LoadTimeline]:
        with contextlib.suppress(FileNotFoundError, ValueError):
            return list(json.loads(self._file.read_bytes()))
        return []

    def show(self, query: Query) -> LoadTimeline:
        if load := self._running.get(query["id"]):
            return load.timeline()
        for timeline in self.stored({}):
            if timeline["id"] == query["id"]:
                return timeline
        raise NotFound(f"No such load: {query['id']}")


def load_routes(target: EngineTarget | ClusterTarget) -> dict[str, Handler]:
    """Return the routes that `load` and the rollout view use."""
    runs = _LoadRuns(target)
    return {
        "GET /v1/loads": runs.stored,
        "POST /v1/loads": runs.start,
        "GET /v1/loads/{id}": runs.show,
        "GET /v1/loads/{id}/progress": runs.progress,
        "POST /v1/loads/{id}/marks": runs.mark,
        "POST /v1/loads/{id}/stop": runs.stop,
    }
