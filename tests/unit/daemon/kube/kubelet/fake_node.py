"""A real Kubelet in virtual time, between a fake API server, a fake engine and a fake kernel."""

import asyncio
import json
import os
import time
from functools import partial
from types import SimpleNamespace
from typing import NamedTuple
from unittest.mock import AsyncMock, Mock

from labkit.base.errors import Unavailable
from labkit.cluster.control import View
from labkit.cluster.kube.kubelet.hollow import on_node
from labkit.daemon.kube.controlplane.node_updates import NodeSet
from labkit.daemon.kube.kubelet import eviction, kubelet, node_context, volumes
from labkit.daemon.kube.kubelet.container_config import PAUSE
from labkit.daemon.kube.proxy.kube_proxy import KubeProxy
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.memory_reserve import MemoryReserve
from labkit.daemon.workloads.runtime import Workloads
from labkit.host.network.pod_network import PodLinks
from tests.unit.daemon.kube.kubelet.fake_engine import FakeEngine
from tests.unit.daemon.kube.kubelet.virtual_time import VirtualTimeLoop

NODE_ADDRESS = "192.168.99.2"
IMAGE = "busybox:1"


def pod(name="web", container=None, metadata=None, **spec):
    """Return a pod on the node with the container `c`. Its uid is `NAME-uid`."""
    return {
        "metadata": {"name": name, "namespace": "shop", "uid": f"{name}-uid", **(metadata or {})},
        "spec": {
            "nodeName": "n1",
            "containers": [{"name": "c", "image": IMAGE, **(container or {})}],
            **spec,
        },
    }


class Event(NamedTuple):
    about: str
    reason: str
    message: str
    is_warning: bool


class FakeApiServer:
    """A KubeletClient on an in-memory store. Its updates come from the real NodeSet."""

    def __init__(self):
        self.view = View()
        self.view.index("pods", "node", on_node)
        self.requests, self.events, self.statuses = [], [], {}
        self.static_pods = {}
        """Pods from manifest files. While there are any, the server itself is not up yet."""
        self.is_down = self.is_closed = False
        self.eviction_rules = None
        self.pod_cidr = "10.244.1.0/24"
        self._updates = asyncio.Queue()

    def put(self, key, value):
        self._updates.put_nowait(self.view.put(key, value, self.view.revision + 1))

    def delete(self, key):
        self._updates.put_nowait(self.view.delete(key, self.view.revision + 1))

    def go_down(self):
        self.is_down = True
        self._updates.put_nowait(None)

    def bodies(self, path):
        return [body for requested, body in self.requests if requested == path]

    async def ask(self, path, body):
        if self.is_down:
            raise Unavailable("connection refused")
        body = json.loads(json.dumps(body))
        self.requests.append((path, body))
        match path:
            case "":
                metadata = {"name": "n1", "labels": body["labels"]}
                self.put("nodes/n1", {"metadata": metadata, "status": body["status"]})
                return {"cluster": "lab", "pods": self.pod_cidr, "every_pod": "10.244.0.0/16"}
            case "/alive":
                return {"known": self.view.value("nodes/n1") is not None}
            case "/token":
                return {"token": f"{body['pod']} {body['audience']} {len(self.bodies(path))}"}
            case "/usage":
                return {"eviction": self.eviction_rules}
        self.events += [Event(*event) for event in body.get("events", ())]
        for key, uid, status in body.get("statuses", ()):
            if (stored := self.view.value(key)) and stored["metadata"]["uid"] == uid:
                self.statuses[key] = status
        for key, _ in body.get("gone", ()):
            self.delete(key)
        return {}

    async def watch_node(self):
        if self.static_pods:
            yield {"static_pods": self.static_pods}
            return
        self._updates = asyncio.Queue()
        node_set, is_changed = NodeSet(self.view, "n1"), True
        while not self.is_down:
            if is_changed:
                yield json.loads(json.dumps(node_set.take()))
            update = await self._updates.get()
            is_changed = update is not None and node_set.changed(update)
        raise Unavailable("connection refused")

    async def close(self):
        self.is_closed = True


class FakeNode:
    """The node `n1`, whose files are below `root`. Time passes only in `run`."""

    def __init__(self, directory, monkeypatch):
        self.root = directory / "root"
        (self.root / "proc").mkdir(parents=True)
        self.loop, self.api = VirtualTimeLoop(), FakeApiServer()
        self.engine = FakeEngine(directory)
        self.engine.images.add(IMAGE)
        self.kubelet = None
        self.proxy = AsyncMock(KubeProxy)
        self.links = AsyncMock(PodLinks, **{"route.return_value": {}})
        self.firewall = Mock()
        self.mounts = {}
        """The size of each tmpfs and the source of each bind mount, by path on the node."""
        self.set_available_memory(1 << 30)
        self._replace_the_machine(monkeypatch)

    def _replace_the_machine(self, monkeypatch):
        async def ensure_tmpfs(_host, path, size=None):
            self.mounts[path] = size

        async def bind_directory(_host, source, path):
            self.mounts[path] = source

        async def in_namespace(_namespace, function):
            return function()

        self.worker = Mock(run=in_namespace)
        reserve = MemoryReserve(lambda: self.available_bytes, self.loop.time)
        for owner, name, fake in (
            (time, "time", self.loop.wall_time),
            (time, "monotonic", self.loop.time),
            (kubelet, "Workloads", partial(Workloads, clock=self.loop.wall_time)),
            (kubelet, "Containers", partial(Containers, reserve=reserve)),
            (kubelet, "KubeProxy", lambda *_: self.proxy),
            (eviction, "Path", self.path),
            (node_context, "NamespaceWorker", lambda: self.worker),
            (node_context, "PodLinks", lambda *_: self.links),
            (node_context, "open_namespace", lambda _: os.open(self.root, os.O_RDONLY)),
            (node_context, "set_network_policies", self.firewall),
            (node_context.NodeContext, "socket", Mock(side_effect=OSError("no network"))),
            (volumes, "path_on_node", lambda _, path: self.path(path)),
            (volumes, "ensure_tmpfs", ensure_tmpfs),
            (volumes, "bind_directory", bind_directory),
        ):
            monkeypatch.setattr(owner, name, fake)

    def path(self, path_on_node):
        return self.root / path_on_node.lstrip("/")

    def set_available_memory(self, size):
        self.available_bytes = size
        meminfo = f"MemTotal: {4 << 20} kB\nMemAvailable: {size >> 10} kB\n"
        self.path("/proc/meminfo").write_text(meminfo)

    # -- the kubelet -------------------------------------------------------------------------------

    def start(self):
        self.kubelet = kubelet.Kubelet(
            "n1",
            NODE_ADDRESS,
            self.engine,
            self.engine.images,
            SimpleNamespace(net=None, mnt=None),
            self.root,
            self.api,
            lambda: self.engine.images.add(PAUSE),
            None,
            None,
            asyncio.Semaphore(),
            {"zone": "a"},
            self.root.parent / "claims",
        )
        self.loop.call_soon(self.kubelet.open)
        return self.run(0.1)

    def stop(self):
        if self.kubelet is not None:
            self.loop.run_until_complete(self.kubelet.close())
        self.kubelet = None

    def run(self, seconds=1.0):
        self.loop.run_until_complete(asyncio.sleep(seconds))
        return self

    # -- pods --------------------------------------------------------------------------------------

    def apply(self, value):
        """Store a pod and let the kubelet, which is started if necessary, work for a second."""
        if self.kubelet is None:
            self.start()
        self.api.put(f"pods/shop/{value['metadata']['name']}", value)
        return self.run()

    def delete(self, name="web", grace_s=30):
        value = self.api.view.value(f"pods/shop/{name}")
        ending = {
            "deletionTimestamp": "2030-01-01T00:00:00Z",
            "deletionGracePeriodSeconds": grace_s,
        }
        return self.apply({**value, "metadata": value["metadata"] | ending})

    def status(self, name="web"):
        return self.api.statuses[f"pods/shop/{name}"]

    def container_status(self, name="web"):
        return self.status(name)["containerStatuses"][0]

    def messages(self, reason):
        return [event.message for event in self.api.events if event.reason == reason]

    def containers(self, name="c", of="web"):
        """Return the engine's containers with this name in a pod. The sandbox's name is POD."""
        prefix = f"k8s_{name}_{of}_shop_{of}-uid_"
        return [
            item for item in self.engine.containers.by_id.values() if item.name.startswith(prefix)
        ]

    def container(self, name="c", of="web"):
        return self.containers(name, of)[-1]

    def exit(self, code, name="c", of="web", **options):
        self.engine.containers.exit(self.container(name, of), code, **options)
        return self.run()

    def bind(self, mount_path, of="web"):
        """Return the file that the container `c` sees at a mount path, and "ro" or "rw"."""
        binds = (bind.split(":") for bind in self.container(of=of).host_config["Binds"])
        [result] = [(self.path(source), mode) for source, path, mode in binds if path == mount_path]
        return result

    def file(self, mount_path, of="web"):
        return self.bind(mount_path, of)[0]
