"""A read-only view of a Docker engine for checks: containers, images, volumes and events."""

from __future__ import annotations

import json
import shlex
import struct
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from labkit.base.errors import Conflict, NotFound, Unavailable
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.commands import note_read, record_command
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.swarm import Node, Service, Task


@dataclass(frozen=True, slots=True)
class ExecResult:
    """The exit code and output of a command run in a container."""

    exit_code: int
    stdout: str
    stderr: str

    @property
    def output(self) -> str:
        """Return stdout followed by stderr."""
        return self.stdout + self.stderr


@dataclass(frozen=True, slots=True)
class Container:
    """A container, backed by its inspect document (`details`)."""

    details: Mapping[str, Any]

    @property
    def id(self) -> str:
        return str(self.details["Id"])

    @property
    def name(self) -> str:
        return str(self.details["Name"]).removeprefix("/")

    @property
    def image(self) -> str:
        """Return the image reference as the student wrote it, such as `busybox` or
        `alpine:3.20`.
        """
        return str(self.details["Config"]["Image"])

    @property
    def state(self) -> str:
        """Return the state: created, running, paused, restarting, removing, exited or dead."""
        return str(self.details["State"]["Status"])

    @property
    def running(self) -> bool:
        return bool(self.details["State"]["Running"])

    @property
    def exit_code(self) -> int:
        return int(self.details["State"]["ExitCode"])

    @property
    def oom_killed(self) -> bool:
        return bool(self.details["State"].get("OOMKilled", False))

    @property
    def pid(self) -> int:
        """Return the PID of the container's init on the lab host, or 0 if it is not running."""
        return int(self.details["State"].get("Pid") or 0)

    @property
    def command(self) -> list[str]:
        """Return the program and arguments that the container was started with."""
        return [str(self.details.get("Path", "")), *map(str, self.details.get("Args") or [])]

    @property
    def labels(self) -> dict[str, str]:
        return dict(self.details["Config"].get("Labels") or {})

    @property
    def env(self) -> dict[str, str]:
        pairs = (str(item).partition("=") for item in self.details["Config"].get("Env") or [])
        return {name: value for name, _, value in pairs}

    @property
    def memory_bytes(self) -> int:
        """Return the memory limit, or 0 if there is none."""
        return int(self.details["HostConfig"].get("Memory") or 0)

    @property
    def restart_count(self) -> int:
        return int(self.details.get("RestartCount") or 0)

    @property
    def started_at(self) -> str:
        """Return the start time in RFC 3339 format, or Docker's zero time if it never ran."""
        return str(self.details["State"].get("StartedAt", ""))


class EngineView:
    """A read-only view of one node's Docker API and of the swarm that the node manages."""

    def __init__(self, docker: BoundedHttpClient) -> None:
        self._docker = docker

    def containers(
        self,
        all: bool = True,  # noqa: A002 - Docker's own word
        **filters: str | Sequence[str],
    ) -> list[Container]:
        """Return all containers, or only running ones with all=False.

        Filters are those of `docker ps -f`: `label="labkit.chapter=02"`, `status="exited"`,
        `ancestor="busybox"`, `name="web"`.
        """
        query = {"all": "1" if all else "0"}
        if filters:
            query["filters"] = _as_json(filters)
        containers = []
        for entry in self._docker.get("/containers/json", query):
            try:
                containers.append(Container(self._docker.get(f"/containers/{entry['Id']}/json")))
            except NotFound:
                continue  # removed between the two requests (a container run with --rm)
        return containers

    def find(self, name: str) -> Container | None:
        """Return the container with this name or ID, or None."""
        try:
            return Container(self._docker.get(f"/containers/{name}/json"))
        except NotFound:
            return None

    def container(self, name: str) -> Container:
        """Return the container with this name or ID. The check fails if there is none."""
        note_read(f"container {name}")
        container = self.find(name)
        if container is None:
            raise Missing(
                f"a container named {name}", found="no container of that name", look="docker ps -a"
            )
        return container

    def inspect(self, name: str) -> dict[str, Any]:
        """Return the inspect document of a container."""
        return dict(self.container(name).details)

    def images(self) -> list[dict[str, Any]]:
        """Return the summaries of all images."""
        return list(self._docker.get("/images/json"))

    def image(self, reference: str) -> dict[str, Any]:
        """Return the inspect document of an image. The check fails if it is missing."""
        try:
            return dict(self._docker.get(f"/images/{reference}/json"))
        except NotFound:
            raise Missing(
                f"the image {reference}", found="no such image", look="docker images"
            ) from None

    def build_steps(self, image: str) -> list[str]:
        """Return the instructions that built an image, newest first, like `docker history`."""
        self.image(image)
        return [str(step["CreatedBy"]) for step in self._docker.get(f"/images/{image}/history")]

    def changes(self, name: str) -> list[dict[str, Any]]:
        """Return a container's file changes: Path, and Kind (0 modified, 1 added, 2 deleted)."""
        container = self.container(name)
        with _still_there(container):
            return list(self._docker.get(f"/containers/{container.id}/changes") or [])

    def logs(self, name: str) -> str:
        """Return a container's stdout and stderr, interleaved in order."""
        container = self.container(name)
        with _still_there(container):
            raw = self._docker.read(
                "GET", f"/containers/{container.id}/logs", query={"stdout": "1", "stderr": "1"}
            )
        if container.details["Config"].get("Tty"):
            return raw.decode("utf-8", "replace")
        return "".join(text for _, text in _frames(raw))

    def top(self, name: str) -> list[list[str]]:
        """Return the processes of a container as the rows of `docker top`."""
        return list(self._docker.get(f"/containers/{self.container(name).id}/top")["Processes"])

    def exec(self, name: str, argv: Sequence[str], *, user: str = "") -> ExecResult:
        """Run a command in a running container to inspect it. The command must change nothing."""
        container = self.container(name)
        if not container.running:
            raise Missing(f"{name} running", found=f"it is {container.state}", look="docker ps -a")
        body = {"Cmd": list(argv), "AttachStdout": True, "AttachStderr": True, "User": user}
        with _still_there(container):
            exec_id = self._docker.post(f"/containers/{container.id}/exec", body)["Id"]
            raw = self._docker.read(
                "POST", f"/exec/{exec_id}/start", body={"Detach": False, "Tty": False}
            )
            details = self._docker.get(f"/exec/{exec_id}/json")
        streams = {1: "", 2: ""}
        for stream, text in _frames(raw):
            streams[stream] = streams.get(stream, "") + text
        result = ExecResult(int(details.get("ExitCode") or 0), streams[1], streams[2])
        record_command(_exec_line(container, argv, user), result.exit_code, result.output)
        return result

    def events(self, **filters: str | Sequence[str]) -> list[dict[str, Any]]:
        """Return past events, oldest first. Filters include `type="container"` and
        `event="die"`.
        """
        query = {"since": "0", "until": f"{time.time():.6f}"}
        if filters:
            query["filters"] = _as_json(filters)
        events = [dict(event) for event in self._docker.lines("/events", query)]
        container = filters.get("container")
        if isinstance(container, str):
            # The engine matches a prefix of the name, but `shop-old` is no evidence about `shop`.
            events = [
                event
                for event in events
                if event["Actor"]["Attributes"].get("name") == container
                or event["Actor"]["ID"].startswith(container)
            ]
        return events

    def volumes(self, **filters: str) -> list[dict[str, Any]]:
        """Return the volumes that match `docker volume ls` filters, such as `dangling="true"`."""
        query = {"filters": _as_json(filters)}
        return list(self._docker.get("/volumes", query=query).get("Volumes") or [])

    def networks(self, **filters: str) -> list[dict[str, Any]]:
        """Return the networks that match `docker network ls` filters, such as `type="custom"`."""
        return list(self._docker.get("/networks", query={"filters": _as_json(filters)}))

    def saved_image(self, image: str) -> bytes:
        """Return the archive that `docker save` writes. The check fails if the image is missing."""
        self.image(image)
        return self._docker.read("GET", f"/images/{image}/get")

    def in_layers(self, image: str, path: str) -> list[tuple[int, bytes]]:
        """Return (layer number, content) for each image layer that has `path`, even if hidden."""
        from labkit.lessons.checks.state.image_archive import files_in_layers

        return files_in_layers(self.saved_image(image), path)

    def layers_holding(self, image: str, needle: bytes) -> list[int]:
        """Return the numbers of the image layers in which any file, even hidden, contains
        `needle`.
        """
        from labkit.lessons.checks.state.image_archive import layers_holding

        return layers_holding(self.saved_image(image), needle)

    # -- Swarm objects, read from this engine's manager --
    def nodes(self, **filters: str | Sequence[str]) -> list[Node]:
        """Return the swarm's nodes, filtered as in `docker node ls -f` (`role="manager"`)."""
        return [Node(node) for node in self._list_from_manager("/nodes", filters)]

    def services(self, **filters: str | Sequence[str]) -> list[Service]:
        """Return the swarm's services, filtered as in `docker service ls -f`."""
        return [Service(service) for service in self._list_from_manager("/services", filters)]

    def service(self, name: str) -> Service:
        """Return the service with this name. The check fails if there is none."""
        for service in self.services(name=name):
            if service.name == name:
                return service
        raise Missing(
            f"a service named {name}",
            found="no service of that name",
            look="docker service ls",
        )

    def configs(self) -> list[dict[str, Any]]:
        """Return the inspect documents of the swarm's configs."""
        return self._list_from_manager("/configs", {})

    def secrets(self) -> list[dict[str, Any]]:
        """Return the inspect documents of the swarm's secrets, which lack their values."""
        return self._list_from_manager("/secrets", {})

    def tasks(self, service: str) -> list[Task]:
        """Return a service's tasks, including finished ones, like `docker service ps`."""
        tasks = self._list_from_manager("/tasks", {"service": self.service(service).id})
        names = {node.id: node.name for node in self.nodes()}
        return [Task(task, names.get(task.get("NodeID", ""), "")) for task in tasks]

    def _list_from_manager(
        self, path: str, filters: Mapping[str, str | Sequence[str]]
    ) -> list[dict[str, Any]]:
        """List swarm objects.

        The check fails if there is no swarm or it has lost quorum: the student caused both.
        """
        try:
            return list(self._docker.get(path, {"filters": _as_json(filters)}) or [])
        except Unavailable:
            # If the engine itself is down, this raises, and the student is not charged.
            swarm = self._docker.get("/info").get("Swarm") or {}
            is_manager = swarm.get("ControlAvailable") or swarm.get("LocalNodeState") == "locked"
            raise Missing(
                "a swarm whose managers have a quorum",
                found="most managers are lost" if is_manager else "no manager on this engine",
                look="docker node ls",
            ) from None


@contextmanager
def _still_there(container: Container) -> Iterator[None]:
    """Fail the check if the engine refuses a container that is paused, restarting or just gone."""
    try:
        yield
    except (Conflict, NotFound) as error:
        found = error.message.replace(container.id, container.name)
        raise Missing(f"{container.name} running", found=found, look="docker ps -a") from None


def _exec_line(container: Container, argv: Sequence[str], user: str) -> str:
    """Return the command line with which a student can repeat an exec."""
    if pod := container.labels.get("io.kubernetes.pod.name"):
        namespace = container.labels.get("io.kubernetes.pod.namespace", "default")
        return shlex.join(["kubectl", "-n", namespace, "exec", pod, "--", *argv])
    options = ["-u", user] if user else []
    return shlex.join(["docker", "exec", *options, container.name, *argv])


def _as_json(filters: Mapping[str, str | Sequence[str]]) -> str:
    """Encode filters for the Docker API."""
    return json.dumps(
        {key: [value] if isinstance(value, str) else list(value) for key, value in filters.items()}
    )


def _frames(raw: bytes) -> list[tuple[int, str]]:
    """Split Docker's multiplexed stream, whose frames have an 8-byte (stream, length) header."""
    frames: list[tuple[int, bytes]] = []
    position = 0
    while position + 8 <= len(raw):
        stream, length = struct.unpack_from(">BxxxL", raw, position)
        frames.append((stream, raw[position + 8 : position + 8 + length]))
        position += 8 + length
    return [(stream, data.decode("utf-8", "replace")) for stream, data in frames]
