"""A container in memory: its fixed definition, its current state and its waiters."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any, Literal

from labkit.base.dockerapi.container_states import Change, Status
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.execs import ExecConfig
from labkit.host.engine.model.go_json import read, write
from labkit.host.engine.model.host_config import HostConfig, NetworkingConfig
from labkit.host.engine.model.ports import ShimPort
from labkit.host.isolation.spec import RootSpec

if TYPE_CHECKING:
    from labkit.host.engine.model.streams import PendingAttach
    from labkit.host.network.dns.server import DnsServer
    from labkit.host.network.outbound import OutboundLog


HISTORY_KEPT = 100
"""The number of state transitions kept per container."""

Condition = Literal["not-running", "next-exit", "removed"]


@dataclass(frozen=True, slots=True)
class MountRecord:
    """A resolved mount of a container, as `docker inspect` lists it and the runtime mounts it."""

    kind: Literal["bind", "volume", "tmpfs", "image"]
    source: str
    target: str
    writable: bool = True
    mode: str = ""
    name: str = ""
    propagation: str = ""
    options: str = ""
    """The options of a tmpfs or volume, or the name of a mounted image."""
    anonymous: bool = False
    recursive: bool = True
    subpath: str = ""
    """A subdirectory of the volume or image to mount instead of its root."""
    writable_below: bool = False
    """True if submounts of a read-only bind mount stay writable."""
    must_exist: bool = False
    """True if a missing bind source is an error instead of being created (`--mount`)."""


@dataclass(frozen=True, slots=True)
class Definition:
    """A container's fixed configuration. Only `docker update` changes it; the name is separate."""

    id: str
    created_ns: int
    image_id: str
    image: str
    """The image as the user wrote it."""
    path: str
    args: tuple[str, ...]
    config: ContainerConfig
    host: HostConfig
    networking: NetworkingConfig
    mounts: tuple[MountRecord, ...] = ()
    platform: str = "linux"
    is_confidential: bool = False
    """True if the environment and command may contain secrets and are stored encrypted."""

    def to_json(self) -> dict[str, Any]:
        """Return the form stored in the database."""
        return {
            "id": self.id,
            "created_ns": self.created_ns,
            "image_id": self.image_id,
            "image": self.image,
            "path": self.path,
            "args": list(self.args),
            "config": write(self.config),
            "host": write(self.host),
            "networking": write(self.networking),
            # Store a volume by name only: its path changes when the lab's directory moves.
            "mounts": [
                asdict(mount) | ({"source": ""} if mount.name else {}) for mount in self.mounts
            ],
            "platform": self.platform,
        } | ({"confidential": True} if self.is_confidential else {})

    @classmethod
    def from_json(cls, found: Mapping[str, Any]) -> Definition:
        """Build a Definition from the result of `to_json`."""
        return cls(
            id=found["id"],
            created_ns=found["created_ns"],
            image_id=found["image_id"],
            image=found["image"],
            path=found["path"],
            args=tuple(found["args"]),
            config=read(ContainerConfig, found["config"]),
            host=read(HostConfig, found["host"]),
            networking=read(NetworkingConfig, found["networking"]),
            mounts=tuple(MountRecord(**mount) for mount in found["mounts"]),
            platform=found["platform"],
            is_confidential=found.get("confidential", False),
        )


@dataclass(frozen=True, slots=True)
class State:
    """A container's runtime state. Times are Unix nanoseconds, with 0 for never."""

    status: Status = "created"
    pid: int = 0
    exit_code: int = 0
    error: str = ""
    oom_killed: bool = False
    started_at_ns: int = 0
    finished_at_ns: int = 0
    restart_count: int = 0
    backoff_ms: int = 0
    """The last restart back-off, or 0 if the next one starts from the initial delay."""
    manually_stopped: bool = False
    health: dict[str, Any] | None = None
    resume_as: str = ""
    """The status that the stop of a lesson's lab has interrupted, until the next start."""

    @property
    def is_running(self) -> bool:
        """Docker's `Running` flag, which is also set while paused or restarting."""
        return self.status in ("running", "paused", "restarting")

    @property
    def is_live(self) -> bool:
        """True if the container has a process, running or paused."""
        return self.status in ("running", "paused")

    def to_json(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in State.__slots__}

    def changed(self, **values: Any) -> State:
        """Return a copy with `values` replaced."""
        return replace(self, **values)


@dataclass(eq=False, slots=True)
class Container:
    """The engine's handle on one container; its `lock` guards every change of state."""

    definition: Definition
    name: str
    state: State = field(default_factory=State)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    shim: ShimPort | None = None
    restart_timer: asyncio.Task[None] | None = None
    health: asyncio.Task[None] | None = None
    """The health check task, while the container runs and has a HEALTHCHECK."""
    endings: int = 0
    """The number of stop requests so far. A restart in progress aborts if it changes."""
    removing: bool = False
    keep: bool = False
    """Set during a restart, when AutoRemove must not act."""
    root: RootSpec | None = None
    graph_driver: dict[str, Any] | None = None
    """The directories of its layers as `inspect` shows them, once read. They never change."""
    unmounting: asyncio.Task[None] | None = None
    """The task that unmounts the previous run's mounts; a new start must wait for it."""
    exited: asyncio.Event = field(default_factory=asyncio.Event)
    """Set while no process exists."""
    execs: dict[str, Exec] = field(default_factory=dict)
    resolver: DnsServer | None = None
    """The embedded DNS server at 127.0.0.11, on user-defined networks."""
    outbound: OutboundLog | None = None
    """The lookups and connections of its network namespace. They outlast its process."""
    history: deque[Change] = field(default_factory=lambda: deque(maxlen=HISTORY_KEPT))
    pending: list[PendingAttach] = field(default_factory=list)
    waiters: dict[Condition, list[asyncio.Future[dict[str, Any]]]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if not self.state.is_live:
            self.exited.set()

    @property
    def id(self) -> str:
        return self.definition.id

    @property
    def config(self) -> ContainerConfig:
        return self.definition.config

    @property
    def host(self) -> HostConfig:
        return self.definition.host

    def attributes(self, **extra: str) -> dict[str, str]:
        """Return the attributes of an event about this container: labels, image, name and
        `extra`.
        """
        return {
            **(self.config.labels or {}),
            "image": self.definition.image,
            "name": self.name,
            **extra,
        }

    def waiter(self, condition: Condition) -> asyncio.Future[dict[str, Any]]:
        """Return a future that completes when `condition` next becomes true."""
        future: asyncio.Future[dict[str, Any]] = asyncio.get_running_loop().create_future()
        futures = self.waiters.setdefault(condition, [])
        futures.append(future)

        def remove_waiter(done: asyncio.Future[dict[str, Any]]) -> None:
            # `docker run -d` disconnects at once, but the container may run for years.
            if done in futures:
                futures.remove(done)

        future.add_done_callback(remove_waiter)
        return future

    def mark_interrupted(self) -> None:
        """Make the coming exit one that the lab undoes when it resumes."""
        self.state = self.state.changed(resume_as=self.state.resume_as or self.state.status)

    @property
    def is_removed_on_exit(self) -> bool:
        """Whether `--rm` applies now: not during a restart, nor while the lab is stopped."""
        return self.host.auto_remove and not self.keep and not self.state.resume_as

    def notify_waiters(self, *conditions: Condition, error: str = "") -> None:
        """Send the exit code to all waiters for any of `conditions`."""
        response: dict[str, Any] = {"StatusCode": self.state.exit_code}
        if error:
            response["Error"] = {"Message": error}
        for condition in conditions:
            for future in self.waiters.pop(condition, ()):
                if not future.done():
                    future.set_result(response)


@dataclass(eq=False, slots=True)
class Exec:
    """An additional process in a container (`docker exec`)."""

    id: str
    container: Container
    config: ExecConfig
    started: bool = False
    running: bool = False
    exit_code: int | None = None
    pid: int = 0
    shim: ShimPort | None = None
    started_at_ns: int = 0
    began_ns: int = 0
    """The monotonic time at which the engine began to start the process."""
    is_recorded: bool = False
    """True if the exec is stored as running in the database."""
    launching: asyncio.Future[None] | None = None
    """A future that is pending from the start request until the shim confirms it."""

    @property
    def command_text(self) -> str:
        """The command line as shown in events."""
        return " ".join(self.config.cmd or ())
