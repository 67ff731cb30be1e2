"""An in-memory Docker Engine with containers, images, networks and volumes.

It follows the Engine API reference (v1.50) in what Compose uses. No process runs: a `Program` says
what a container prints, how its health develops and whether it exits.
"""

import hashlib
import io
import itertools
import json
import queue
import re
import tarfile
import threading
from dataclasses import dataclass, field
from types import SimpleNamespace
from urllib.parse import parse_qsl

from labkit.client import Client, HijackedStream, Response, StreamResponse, api_error
from labkit.client.encoding import encode_query
from labkit.client.selection import Selection
from tests.support.fake_lab import frame

EPOCH_S = 1_767_225_600  # 2026-01-01T00:00:00Z
NEVER = "0001-01-01T00:00:00Z"
PATIENCE_S = 30
ROUTES = []


def route(method, pattern):
    def register(handler):
        ROUTES.append((method, re.compile(pattern), handler))
        return handler

    return register


def digest(text):
    return hashlib.sha256(text.encode()).hexdigest()


class Pipe:
    """The client's end of a stream, with the methods of a socket and of an HTTP response."""

    status = 200

    def __init__(self, *chunks, is_open=False):
        self.sock = self
        self.headers = {}
        self.is_closed = False
        self._chunks = queue.SimpleQueue()
        self._handled = threading.Event()
        for chunk in chunks if is_open else (*chunks, b""):
            self.send(chunk)

    def send(self, data, *, wait=False):
        """Queue data, or b"" for the end. `wait` blocks until the reader has dealt with it."""
        handled = threading.Event()
        self._chunks.put((data, handled))
        if wait and not self.is_closed:
            assert handled.wait(PATIENCE_S), "nothing reads the stream"

    def recv(self, _size):
        self._handled.set()
        data, self._handled = self._chunks.get(timeout=PATIENCE_S)
        return data

    def close(self, _how=None):
        self.is_closed = True
        self._handled.set()
        while not self._chunks.empty():
            self._chunks.get()[1].set()
        self.send(b"")

    read1 = recv
    shutdown = close


def json_lines(*values):
    return [json.dumps(value).encode() + b"\n" for value in values]


@dataclass
class Program:
    """A container's process. It runs until it is stopped, unless it has an `exit_code`.

    `health` holds the states that successive inspections show; the last one stays.
    """

    stdout: str = ""
    stderr: str = ""
    exit_code: int | None = None
    health: tuple[str, ...] = ()
    probe_output: str = ""


@dataclass
class Container:
    id: str
    name: str
    config: dict
    image_id: str
    platform: str = ""
    state: str = "created"
    exit_code: int = 0
    started_at: str = NEVER
    finished_at: str = NEVER
    program: Program = field(default_factory=Program)
    inspections: int = 0
    mounts: list = field(default_factory=list)
    endpoints: dict = field(default_factory=dict)
    files: dict = field(default_factory=dict)
    log: list = field(default_factory=list)
    readers: list = field(default_factory=list)

    @property
    def labels(self):
        return self.config.get("Labels") or {}

    @property
    def host(self):
        return self.config.get("HostConfig") or {}

    @property
    def is_up(self):
        return self.state in ("running", "paused")

    @property
    def ports(self):
        """The exposed ports, each with its bindings or None."""
        ports = dict.fromkeys(self.config.get("ExposedPorts") or ())
        for port, bindings in (self.host.get("PortBindings") or {}).items():
            ports[port] = [
                {"HostIp": item["HostIp"] or "0.0.0.0", "HostPort": item["HostPort"] or "32768"}
                for item in bindings
            ]
        return ports

    @property
    def host_ports(self):
        bindings = itertools.chain(*filter(None, self.ports.values()))
        return {binding["HostPort"] for binding in bindings}

    @property
    def health(self):
        states = self.program.health
        return states[min(self.inspections, len(states) - 1)] if states and self.is_up else ""


@dataclass
class Request:
    method: str
    path: str
    query: dict
    json: dict | None
    body: bytes | None
    headers: dict


class Clock:
    """A replacement for the `time` module, in which sleeping takes no time."""

    def __init__(self):
        self.now = float(EPOCH_S)

    def time(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds

    monotonic = time


class MemoryEngine(Client):
    """A client whose requests go to its own state. `actions` lists what happened to containers."""

    def __init__(self):
        super().__init__(Selection.from_environment(), "unix:///memory")
        self._api_version = "1.50"
        self.clock = Clock()
        self.containers, self.images, self.networks, self.volumes = {}, {}, {}, {}
        self.registry = set()
        self.pull_error = None  # replaces the message that ends a failed pull
        self.programs = {}  # by service, or else by the first word of the command
        self.swarm = {"LocalNodeState": "inactive", "ControlAvailable": False}
        self.requests, self.actions, self.events, self.execs = [], [], [], []
        self.subscribers = []
        self.delivers_events = True
        self.max_requests = 2000  # more mean that a command polls without end
        self._interceptors = []
        self._numbers = itertools.count()
        self._lock = threading.RLock()

    # -- for tests -----------------------------------------------------------------------------

    def new_id(self):
        return digest(str(next(self._numbers)))

    def add_image(self, name, **fields):
        name = name if ":" in name else f"{name}:latest"
        self.images[name] = {
            "Id": f"sha256:{self.new_id()}",
            "RepoTags": [name],
            "Os": "linux",
            "Architecture": "amd64",
            "Size": 7_377_853,
            "Created": "2020-01-01T00:00:00.123456789Z",
            "Config": {},
            **fields,
        }
        return self.images[name]

    def before(self, method, pattern, action):
        """Call `action` once, before the next request that matches."""
        self._interceptors.append((method, re.compile(pattern), action))

    def fail(self, method, pattern, status=500, message="disk on fire"):
        """Refuse the next request that matches."""

        def refuse():
            raise api_error(status, message)

        self.before(method, pattern, refuse)

    def sent(self, method, pattern):
        return [r for r in self.requests if r.method == method and re.search(pattern, r.path)]

    def names(self, action):
        """Return the containers to which `action` happened, in order."""
        return [name for verb, name in self.actions if verb == action]

    def states(self):
        return {name: container.state for name, container in self.containers.items()}

    def exit(self, name, code):
        """End a container's process."""
        with self._lock:
            container = self._container(name)
            container.state, container.exit_code = "exited", code
            container.finished_at = "2026-01-01T00:00:02Z"
            while container.readers:
                container.readers.pop().send(b"", wait=bool(self.subscribers))
            self._emit("die", container, exitCode=str(code))

    # -- the client's interface ----------------------------------------------------------------

    def request(self, method, path, **arguments):
        return Response(200, None, json.dumps(self._handle(method, path, **arguments)).encode())

    def open(self, method, path, **arguments):
        pipe = self._handle(method, path, **arguments)
        pipe = pipe if isinstance(pipe, Pipe) else Pipe(*json_lines(pipe))
        return StreamResponse(pipe, pipe)

    def hijack(self, path, **arguments):
        return HijackedStream(self._handle("POST", path, **arguments), b"", 101, None)

    def _handle(self, method, path, *, query=None, body=None, headers=None, **arguments):
        query = dict(parse_qsl(encode_query(query).removeprefix("?")))
        payload = json.loads(json.dumps(arguments.get("json")))
        request = Request(method, path, query, payload, body, dict(headers or {}))
        with self._lock:
            self.requests.append(request)
            assert len(self.requests) < self.max_requests
            for entry in self._interceptors:
                if entry[0] == method and entry[1].search(path):
                    self._interceptors.remove(entry)
                    entry[2]()
                    break
            for route_method, pattern, handler in ROUTES:
                if route_method == method and (match := pattern.fullmatch(path)):
                    return handler(self, request, *match.groups())
        raise AssertionError(f"the engine has no {method} {path}")

    # -- containers ----------------------------------------------------------------------------

    def _container(self, reference):
        for container in self.containers.values():
            if reference in (container.id, container.name):
                return container
        raise api_error(404, f"No such container: {reference}")

    def _emit(self, action, container, **attributes):
        self.actions.append((action, container.name))
        attributes |= {**container.labels, "name": container.name}
        event = {
            "Type": "container",
            "Action": action,
            "Actor": {"ID": container.id, "Attributes": attributes},
            "timeNano": (EPOCH_S + len(self.events)) * 10**9,
        }
        self.events.append(event)
        for request, pipe in self.subscribers if self.delivers_events else ():
            if has_labels(attributes, request):
                pipe.send(*json_lines(event), wait=True)

    @route("POST", "/containers/create")
    def _create(self, request):
        config, container_id = request.json, self.new_id()
        name = request.query.get("name", container_id[:8])
        if name in self.containers:
            raise api_error(409, f'Conflict. The container name "/{name}" is already in use')
        image = self._image(request, config["Image"])
        container = Container(container_id, name, config, image["Id"])
        container.platform = request.query.get("platform", "")
        for network, endpoint in (
            config.get("NetworkingConfig", {}).get("EndpointsConfig", {}).items()
        ):
            self._join(container, network, endpoint)
        mode = container.host.get("NetworkMode")
        if mode in self.networks and mode not in container.endpoints:
            self._join(container, mode, {})
        self._mount(container, image)
        self.containers[name] = container
        self._emit("create", container)
        warnings = ["swap is not limited"] if container.host.get("MemorySwap") else []
        return {"Id": container_id, "Warnings": warnings}

    def _join(self, container, network, endpoint):
        container.endpoints[network] = {**endpoint, "NetworkID": self._network(network)["Id"]}

    def _mount(self, container, image):
        mounts = list(container.host.get("Mounts", ()))
        for bind in container.host.get("Binds", ()):
            source, target, mode = bind.split(":")
            mounts.append(
                {"Type": "bind", "Source": source, "Target": target, "ReadOnly": "ro" in mode}
            )
        for target in {**image["Config"].get("Volumes", {}), **container.config.get("Volumes", {})}:
            if all(mount["Target"] != target for mount in mounts):
                mounts.append({"Type": "volume", "Target": target})
        for mount in mounts:
            source = mount.get("Source") or self.new_id()
            container.mounts.append(
                {
                    "Type": mount["Type"],
                    "Name" if mount["Type"] == "volume" else "Source": source,
                    "Destination": mount["Target"],
                    "RW": not mount.get("ReadOnly"),
                }
            )
            if mount["Type"] == "volume":
                self.volumes.setdefault(source, {"Name": source, "Driver": "local", "Labels": {}})

    @route("POST", "/containers/([^/]+)/start")
    def _start(self, request, reference):
        container = self._container(reference)
        if container.state == "paused":
            raise api_error(409, "cannot start a paused container, try unpause instead")
        for other in self.containers.values():
            if other.is_up and (taken := other.host_ports & container.host_ports - {"32768"}):
                message = f"Bind for 0.0.0.0:{taken.pop()} failed: port is already allocated"
                raise api_error(500, message)
        service = container.labels.get("com.docker.compose.service")
        command = (container.config.get("Cmd") or [""])[0]
        program = self.programs.get(command) or self.programs.get(service) or Program()
        container.program, container.inspections = program, 0
        container.state, container.started_at = "running", "2026-01-01T00:00:01Z"
        chunks = output_of(program, tty=container.config.get("Tty"))
        container.log += chunks
        for pipe, chunk in itertools.product(container.readers, chunks):
            pipe.send(chunk, wait=bool(self.subscribers))
        self._emit("start", container)
        if program.exit_code is not None:
            self.exit(container.id, program.exit_code)

    @route("POST", "/containers/([^/]+)/(stop|kill|restart)")
    def _end(self, request, reference, verb):
        container = self._container(reference)
        if container.is_up:
            self.exit(reference, 137 if verb == "kill" else 143)
        elif verb == "kill":
            raise api_error(409, f"container {container.id} is not running")
        if verb == "restart":
            self._start(request, reference)
        self._emit(verb, container)

    @route("POST", "/containers/([^/]+)/(pause|unpause)")
    def _pause(self, request, reference, verb):
        container = self._container(reference)
        before, after = ("running", "paused") if verb == "pause" else ("paused", "running")
        if container.state != before:
            raise api_error(409, f"container {container.id} is not {before}")
        container.state = after
        self._emit(verb, container)

    @route("POST", "/containers/([^/]+)/rename")
    def _rename(self, request, reference):
        container, name = self._container(reference), request.query["name"]
        if name in self.containers:
            raise api_error(409, f'Conflict. The container name "/{name}" is already in use')
        self.containers[name] = self.containers.pop(container.name)
        container.name = name

    @route("DELETE", "/containers/([^/]+)")
    def _remove(self, request, reference):
        container = self._container(reference)
        if container.is_up and "force" not in request.query:
            raise api_error(409, "cannot remove a running container")
        del self.containers[container.name]
        named = [mount.get("Source") for mount in container.host.get("Mounts", ())]
        for mount in container.mounts if "v" in request.query else ():
            if mount["Type"] == "volume" and mount["Name"] not in named:
                del self.volumes[mount["Name"]]
        self._emit("destroy", container)

    @route("POST", "/containers/([^/]+)/wait")
    def _wait(self, request, reference):
        container = self._container(reference)
        if container.is_up:  # as if the client had waited for that
            self.exit(reference, container.exit_code)
        return {"StatusCode": container.exit_code}

    @route("GET", "/containers/json")
    def _list(self, request):
        published = set(json.loads(request.query.get("filters", "{}")).get("publish", ()))
        return [
            summary(container, with_size="size" in request.query)
            for container in reversed(self.containers.values())
            if (container.is_up or "all" in request.query)
            and has_labels(container.labels, request)
            and published <= container.host_ports
        ]

    @route("GET", "/containers/([^/]+)/json")
    def _inspect(self, request, reference):
        container = self._container(reference)
        state = {
            "Status": container.state,
            "ExitCode": container.exit_code,
            "StartedAt": container.started_at,
            "FinishedAt": container.finished_at,
        }
        if health := container.health:
            probe = {"ExitCode": int(health != "healthy"), "Output": container.program.probe_output}
            state["Health"] = {"Status": health, "Log": [] if health == "starting" else [probe]}
            self.actions.append((health, container.name))
        container.inspections += 1
        self.clock.sleep(1)
        defaults = {"RestartPolicy": {"Name": "no"}, "CgroupnsMode": "private", "Runtime": "labkit"}
        return {
            "Id": container.id,
            "Name": f"/{container.name}",
            "Image": container.image_id,
            "State": state,
            "Config": {"Hostname": container.id[:12], **container.config},
            "HostConfig": {"NetworkMode": "bridge", **defaults, **container.host},
            "Mounts": container.mounts,
            "NetworkSettings": {"Networks": container.endpoints, "Ports": container.ports},
        }

    @route("GET", "/containers/([^/]+)/top")
    def _top(self, request, reference):
        command = " ".join(self._container(reference).config.get("Cmd", ()))
        return {"Titles": ["UID", "CMD", "PID"], "Processes": [["root", command, "42"]]}

    @route("POST", "/containers/([^/]+)/attach")
    def _attach(self, request, reference):
        assert request.query == {"stream": "1", "stdout": "1", "stderr": "1"}
        self._container(reference).readers.append(pipe := Pipe(is_open=True))
        return pipe

    @route("GET", "/containers/([^/]+)/logs")
    def _logs(self, request, reference):
        container = self._container(reference)
        follows = "follow" in request.query and container.is_up
        pipe = Pipe(*container.log, is_open=follows)
        if follows:
            container.readers.append(pipe)
        return pipe

    @route("PUT", "/containers/([^/]+)/archive")
    def _extract(self, request, reference):
        with tarfile.open(fileobj=io.BytesIO(request.body)) as archive:
            for entry in archive:
                text = archive.extractfile(entry).read().decode() if entry.isfile() else None
                path = request.query["path"] + entry.name
                self._container(reference).files[path] = SimpleNamespace(text=text, entry=entry)

    @route("POST", "/containers/([^/]+)/exec")
    def _create_exec(self, request, reference):
        container = self._container(reference)
        if container.state != "running":
            raise api_error(409, f"container {container.id} is not running")
        self.execs.append((container, request.json))
        return {"Id": str(len(self.execs) - 1)}

    @route("POST", r"/exec/(\d+)/start")
    def _start_exec(self, request, number):
        container, config = self.execs[int(number)]
        self.actions.append((" ".join(config["Cmd"]), container.name))
        return Pipe(*output_of(self.programs.get(config["Cmd"][0], Program())))

    @route("GET", r"/exec/(\d+)/json")
    def _inspect_exec(self, request, number):
        command = self.execs[int(number)][1]["Cmd"][0]
        return {"ExitCode": self.programs.get(command, Program()).exit_code or 0}

    # -- images --------------------------------------------------------------------------------

    @route("GET", "/images/(.+)/json")
    def _image(self, request, reference):
        for name, image in self.images.items():
            if reference in (name, name.removesuffix(":latest"), image["Id"]):
                return image
        raise api_error(404, f"No such image: {reference}")

    @route("POST", "/images/create")
    def _pull(self, request):
        name = f"{request.query['fromImage']}:{request.query['tag']}"
        name = name.removeprefix("docker.io/library/")
        self.actions.append(("pull", name))
        if name not in self.registry:
            message = f"manifest for {name} not found"
            error = {"errorDetail": {"message": message}, "error": message}
            return Pipe(*json_lines(self.pull_error or error))
        self.add_image(name)
        steps = [("a", 25, 100), ("b", 75, 300), ("a", 100, 100)]
        layers = [
            {"status": "Downloading", "id": layer, "progressDetail": {"current": n, "total": total}}
            for layer, n, total in steps
        ]
        return Pipe(*json_lines({"status": "Pulling", "id": request.query["tag"]}, *layers))

    @route("DELETE", "/images/(.+)")
    def _remove_image(self, request, reference):
        image = self._image(request, reference)
        if any(container.image_id == image["Id"] for container in self.containers.values()):
            raise api_error(409, f"conflict: unable to remove {reference}: it is in use")
        self.images = {name: other for name, other in self.images.items() if other is not image}

    @route("GET", "/distribution/(.+)/json")
    def _distribution(self, request, name):
        return {"Descriptor": {"digest": f"sha256:{digest(name)}"}}

    # -- networks and volumes ------------------------------------------------------------------

    def _network(self, reference):
        for network in self.networks.values():
            if reference in (network["Name"], network["Id"]):
                return network
        if self.swarm["LocalNodeState"] == "active":  # a worker learns of an overlay on first use
            return {"Id": digest(reference)}
        raise api_error(404, f"network {reference} not found")

    @route("GET", "/networks")
    def _list_networks(self, request):
        return [n for n in self.networks.values() if has_labels(n.get("Labels", {}), request)]

    @route("POST", "/networks/create")
    def _create_network(self, request):
        name = request.json["Name"]
        if name in self.networks:
            raise api_error(409, f"network with name {name} already exists")
        self.networks[name] = {**request.json, "Id": self.new_id()}
        warning = "IPv6 has no route" if request.json.get("EnableIPv6") else ""
        return {"Id": self.networks[name]["Id"], "Warning": warning}

    @route("POST", "/networks/([^/]+)/connect")
    def _connect(self, request, network):
        container = self._container(request.json["Container"])
        if network in container.endpoints:
            raise api_error(403, f"endpoint already exists in network {network}")
        self._join(container, network, request.json.get("EndpointConfig", {}))

    @route("DELETE", "/networks/([^/]+)")
    def _remove_network(self, request, name):
        self._network(name)
        if any(c.is_up and name in c.endpoints for c in self.containers.values()):
            raise api_error(403, f"error while removing network: {name} has active endpoints")
        del self.networks[name]

    @route("GET", "/volumes")
    def _list_volumes(self, request):
        volumes = self.volumes.values()
        return {"Volumes": [v for v in volumes if has_labels(v.get("Labels", {}), request)]}

    @route("POST", "/volumes/create")
    def _create_volume(self, request):
        volume = {**request.json, "Driver": request.json.get("Driver") or "local"}
        return self.volumes.setdefault(volume["Name"], volume)

    @route("DELETE", "/volumes/([^/]+)")
    def _remove_volume(self, request, name):
        if name not in self.volumes:
            raise api_error(404, f"get {name}: no such volume")
        if any(m.get("Name") == name for c in self.containers.values() for m in c.mounts):
            raise api_error(409, f"remove {name}: volume is in use")
        del self.volumes[name]

    # -- the system ----------------------------------------------------------------------------

    @route("GET", "/info")
    def _info(self, request):
        return {"Swarm": self.swarm}

    @route("GET", "/events")
    def _events(self, request):
        if "until" in request.query:
            events = [e for e in self.events if has_labels(e["Actor"]["Attributes"], request)]
            return Pipe(*json_lines(*events))
        self.subscribers.append((request, pipe := Pipe(is_open=True)))
        return pipe


def has_labels(labels, request):
    """Return whether `labels` pass the request's label filter."""
    wanted = json.loads(request.query.get("filters", "{}")).get("label", ())
    return set(wanted) <= {*labels, *(f"{key}={value}" for key, value in labels.items())}


def output_of(program, *, tty=False):
    streams = [(1, program.stdout.encode()), (2, program.stderr.encode())]
    return [data if tty else frame(stream, data) for stream, data in streams if data]


def summary(container, *, with_size):
    """Return a container's entry in GET /containers/json."""
    status = "Up 1 second" if container.is_up else container.state.capitalize()
    if container.state == "exited":
        status = f"Exited ({container.exit_code}) 1 second ago"
    elif container.health:
        status += f" ({container.health.replace('starting', 'health: starting')})"
    ports = []
    for key, bindings in container.ports.items():
        number, protocol = key.split("/")
        port = {"PrivatePort": int(number), "Type": protocol}
        ports += [
            {**port, "IP": binding["HostIp"], "PublicPort": int(binding["HostPort"])}
            for binding in bindings or ()
        ] or [port]
    return {
        "Id": container.id,
        "Names": [f"/{container.name}"],
        "Image": container.config["Image"],
        "ImageID": container.image_id,
        "Command": " ".join(container.config.get("Cmd") or ()),
        "Created": EPOCH_S,
        "Ports": ports,
        "Labels": container.labels,
        "State": container.state,
        "Status": status,
        "HostConfig": {"NetworkMode": container.host.get("NetworkMode", "bridge")},
        "NetworkSettings": {"Networks": container.endpoints},
        "Mounts": container.mounts,
        **({"SizeRw": 1000, "SizeRootFs": 2000} if with_size else {}),
    }
