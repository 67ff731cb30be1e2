"""A container engine without processes. Its answers have the form of the Docker Engine API."""

import asyncio
import itertools
import time
from dataclasses import dataclass, field
from types import SimpleNamespace

from labkit.base.errors import Conflict, NotFound
from labkit.base.kubeapi.timestamps import stamp

NEVER = "0001-01-01T00:00:00Z"
INFO = {
    "ID": "AB-CD",
    "NCPU": 2,
    "MemTotal": 4 << 30,
    "ServerVersion": "29.0.0",
    "KernelVersion": "6.1.0",
    "OperatingSystem": "Debian",
}


def frame(text):
    """Return text on stdout in a multiplexed stream."""
    return b"\1\0\0\0" + len(text).to_bytes(4, "big") + text.encode()


@dataclass
class Container:
    id: str
    name: str
    body: dict
    state: dict = field(
        default_factory=lambda: {
            "Status": "created",
            "Running": False,
            "Pid": 0,
            "ExitCode": 0,
            "Error": "",
            "OOMKilled": False,
            "StartedAt": NEVER,
            "FinishedAt": NEVER,
        }
    )
    log: str = ""
    cores: float = 0.0
    memory_bytes: int = 0
    stop_timeouts: list = field(default_factory=list)

    @property
    def labels(self):
        return self.body["Labels"]

    @property
    def host_config(self):
        return self.body["HostConfig"]

    def has_label(self, selector):
        name, _, value = selector.partition("=")
        return name in self.labels and value in ("", self.labels[name])


class FakeContainers:
    """`errors` holds what an operation raises, by the operation's name."""

    def __init__(self, images):
        self._images = images
        self.by_id, self.errors, self.subscribers = {}, {}, []
        self._numbers = itertools.count(1)

    def _get(self, reference):
        for container in self.by_id.values():
            if reference in (container.id, container.name):
                return container
        raise NotFound(f"No such container: {reference}")

    async def create(self, body, *, name, is_confidential):
        if "create" in self.errors:
            raise self.errors["create"]
        if body["Image"] not in self._images.local:
            raise NotFound(f"No such image: {body['Image']}")
        if any(container.name == name for container in self.by_id.values()):
            raise Conflict(f"The container name {name} is already in use")
        container = Container(f"id{next(self._numbers)}", name, body)
        self.by_id[container.id] = container
        return {"Id": container.id}

    async def start(self, reference):
        if "start" in self.errors:
            raise self.errors["start"]
        state = {"Status": "running", "Running": True, "Pid": 7, "StartedAt": stamp(time.time())}
        self._get(reference).state |= state

    def exit(self, container, code, *, is_oom=False):
        container.state |= {"Status": "exited", "Running": False, "ExitCode": code}
        container.state |= {"OOMKilled": is_oom, "FinishedAt": stamp(time.time())}
        for queue in self.subscribers:
            queue.put_nowait({"Actor": {"ID": container.id, "Attributes": container.labels}})

    async def stop(self, reference, *, timeout):  # noqa: ASYNC109 - the engine's parameter
        container = self._get(reference)
        container.stop_timeouts.append(timeout)
        self.exit(container, 0)

    async def remove(self, reference, **_options):
        container = self.by_id.pop(self._get(reference).id)
        if container.state["Running"]:
            self.exit(container, 137)

    async def update(self, reference, settings):
        self._get(reference).host_config.update(settings)

    def look(self, reference):
        container = self._get(reference)
        return {
            "Id": container.id,
            "Name": f"/{container.name}",
            "Config": {"Labels": container.labels},
            "State": container.state,
            "NetworkSettings": {"Ports": {}},
        }

    async def inspect(self, reference):
        return self.look(reference)

    async def list(self, *, filters, **_options):
        [label] = filters["label"]
        return [{"Id": item.id} for item in self.by_id.values() if item.has_label(label)]

    async def stats(self, reference):
        container = self._get(reference)
        return {
            "cpu_stats": {"cpu_usage": {"total_usage": container.cores * time.monotonic() * 1e9}},
            "memory_stats": {"usage": container.memory_bytes},
        }

    def events(self, **_filters):
        queue = asyncio.Queue()
        self.subscribers.append(queue)

        async def stream():
            while True:
                yield await queue.get()

        return stream()

    async def open_log(self, reference, *, tail, **_options):
        return _Log(self._get(reference).log.splitlines(keepends=True)[-tail:])


class _Log:
    tty = False

    def __init__(self, lines):
        self._lines = lines

    async def __anext__(self):
        if not self._lines:
            raise StopAsyncIteration
        return frame(self._lines.pop(0))


class FakeExecs:
    """Runs the command `["SECONDS", "CODE", "OUTPUT"]`. `calls` lists (container ID, command)."""

    def __init__(self):
        self.calls, self.open_sessions = [], set()

    async def create(self, reference, body):
        if not body["Cmd"][0].isdecimal():
            raise NotFound("executable file not found")
        self.calls.append((reference, body["Cmd"]))
        return {"Id": len(self.calls) - 1}

    async def start(self, exec_id, _body):
        seconds, _, output = self.calls[exec_id][1]
        reader = asyncio.StreamReader()
        reader.feed_data(frame(output))
        asyncio.get_running_loop().call_later(int(seconds), reader.feed_eof)
        self.open_sessions.add(exec_id)

        async def close():
            self.open_sessions.remove(exec_id)

        return SimpleNamespace(reader=reader, close=close)

    async def inspect(self, exec_id):
        return {"Running": False, "ExitCode": int(self.calls[exec_id][1][1])}


class FakeImages:
    """The images on a node and in a registry, by name. `pulls` lists (name, credentials)."""

    def __init__(self):
        self.local, self.registry, self.pulls = {}, {}, []

    def add(self, name, **fields):
        self.local[name] = {"Id": "sha256:1", "Size": 42, "Config": {}, **fields}

    async def find(self, name):
        return name in self.local

    async def provide(self, name, auth, *, afresh):
        if afresh or name not in self.local:
            self.pulls.append((name, auth))
            if name not in self.registry:
                raise NotFound("manifest unknown")
            self.add(name, **self.registry[name])

    async def inspect(self, name):
        return self.local[name]

    async def list(self):
        return [{**image, "RepoTags": [name]} for name, image in self.local.items()]


class FakeCgroups:
    def __init__(self):
        self.limits, self.warnings = {}, []

    def ensure_parent(self, name, limits):
        self.limits[name] = limits

    def warnings_for(self, _limits):
        return self.warnings


class FakeEngine:
    """`layer` is the directory with the files of every image."""

    def __init__(self, layer):
        self.execs, self.images = FakeExecs(), FakeImages()
        self.containers = FakeContainers(self.images)
        self.events = SimpleNamespace(stream=self.containers.events)
        self.logs = SimpleNamespace(open=self.containers.open_log)
        self.system = self
        cgroups = FakeCgroups()
        self.ports = SimpleNamespace(
            probe=SimpleNamespace(mode="rootful"),
            runtime=SimpleNamespace(cgroups=cgroups, warnings_for=cgroups.warnings_for),
            images=SimpleNamespace(get=str, layer_paths=lambda _: [layer]),
        )

    async def info(self):
        return INFO
