"""The records in a swarm's store, and their encoding.

A key is `KIND/ID`: `tasks/5x…`. A record is never changed in place; `dataclasses.replace` makes
the next one. `spec` and the other fields of type Json are plain JSON in the shapes of Docker's API
(`TaskTemplate`, `EndpointSpec` …) and are shared between records: they are never changed either.

A record's revision is the store's and stands beside it, not in it: `Version.Index` in the API.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import MISSING, dataclass, field, fields
from enum import IntEnum
from functools import lru_cache
from typing import Any, ClassVar, TypeAlias

from labkit.base.network.address_ranges import OVERLAY_POOL
from labkit.base.types import Json
from labkit.cluster.swarm.states import TaskState

EMPTY: Json = {}


def _empty() -> Json:
    return EMPTY


@dataclass(frozen=True, slots=True)
class TaskStatus:
    """The status of a task, as reported by its node."""

    state: TaskState = TaskState.NEW
    at: float = 0.0
    """Wall clock in seconds."""
    message: str = "created"
    err: str = ""
    """The error message, such as `task: non-zero exit (137)` or `No such image: …`."""
    container_id: str = ""
    pid: int = 0
    exit_code: int = 0
    ports: tuple[Json, ...] = ()
    """The host-mode ports that were actually published, as EndpointPortConfig."""

    def follows(self, known: TaskStatus) -> bool:
        """Return whether this status is newer than `known`."""
        return self.state > known.state or (self.state == known.state and self != known)


@dataclass(frozen=True, slots=True)
class Task:
    """One attempt to fill a slot of a service. It runs on one node, once."""

    kind: ClassVar[str] = "tasks"

    id: str
    service_id: str
    service_name: str
    spec: Json
    """The service's TaskTemplate at the time this task was created."""
    spec_version: int
    """The service's `spec_version` when the task was created."""
    slot: int = 0
    """The slot number, from 1; 0 for tasks of global services, whose slot is their node."""
    node_id: str = ""
    desired: TaskState = TaskState.RUNNING
    status: TaskStatus = field(default_factory=TaskStatus)
    endpoint: Json = field(default_factory=_empty)
    """The service's EndpointSpec, whose host-mode ports this task publishes."""
    service_labels: Json = field(default_factory=_empty)
    iteration: int | None = None
    """The job iteration that the task belongs to."""
    networks: tuple[Json, ...] = ()
    """NetworksAttachments, from the allocator."""
    log_driver: Json = field(default_factory=_empty)
    not_before: float = 0.0
    """The earliest time at which a task with desired state READY may start (restart delay)."""
    waits_for: str = ""
    """The task that has to stop before this one starts."""
    running_at: float = 0.0
    """The time at which the task was first observed RUNNING."""
    round: int = 0
    """The service's `round` if an update made this task, else 0."""
    created_at: float = 0.0
    updated_at: float = 0.0

    @property
    def api_slot(self) -> int:
        """The slot as Docker numbers it: a job's slots start at 0, which `slot` uses for "none"."""
        return self.slot - 1 if self.slot and self.iteration is not None else self.slot

    @property
    def name(self) -> str:
        """The container name: `web.1.5x…`, or `web.NODE.5x…` in a global service."""
        return f"{self.service_name}.{self.api_slot or self.node_id}.{self.id}"

    @property
    def is_wanted(self) -> bool:
        """Return whether the task is unfinished and desired to run."""
        return self.desired <= TaskState.RUNNING and not self.status.state.is_over


@dataclass(frozen=True, slots=True)
class Service:
    """A Swarm service: its spec and the status of its update."""

    kind: ClassVar[str] = "services"

    id: str
    spec: Json
    spec_version: int = 0
    """A counter that increases with each change of `spec`."""
    previous_spec: Json = field(default_factory=_empty)
    previous_spec_version: int = 0
    login: Json = field(default_factory=_empty)
    """The registry credentials for pulling the image. No API returns them."""
    previous_login: Json = field(default_factory=_empty)
    update: Json = field(default_factory=_empty)
    """UpdateStatus: State, StartedAt, CompletedAt, Message; times in seconds."""
    round: int = 0
    """A counter of updates and rollbacks; tasks record the one that created them."""
    iteration: int = 0
    """The number of times that a job has been run."""
    iterated_at: float = 0.0
    endpoint: Json = field(default_factory=_empty)
    """Endpoint: Spec, Ports, VirtualIPs, from the allocator."""
    created_at: float = 0.0
    updated_at: float = 0.0

    @property
    def name(self) -> str:
        """The service name, unique in the cluster."""
        name: str = self.spec["Name"]
        return name


@dataclass(frozen=True, slots=True)
class Node:
    """A host in the swarm."""

    kind: ClassVar[str] = "nodes"

    id: str
    spec: Json
    """Name, Labels, Role (worker, manager), Availability (active, pause, drain)."""
    description: Json = field(default_factory=_empty)
    """The NodeDescription that the node reports: Hostname, Platform, Resources, Engine, TLSInfo."""
    state: str = "unknown"
    """unknown, down, ready, disconnected."""
    message: str = ""
    address: str = ""
    manager_address: str = ""
    """ADDRESS:2377 where its manager listens; empty for a worker."""
    role: str = "worker"
    """The current role; `spec` holds the desired one."""
    member: int = 0
    """The Raft ID of the node's manager; 0 for a worker."""
    certificate: Json = field(default_factory=_empty)
    """The CA's data about the node's certificate."""
    created_at: float = 0.0
    updated_at: float = 0.0

    @property
    def hostname(self) -> str:
        """The hostname that the node reports."""
        name: str = self.description.get("Hostname", "")
        return name

    @property
    def availability(self) -> str:
        """The node's availability: active, pause or drain."""
        availability: str = self.spec.get("Availability", "active")
        return availability


@dataclass(frozen=True, slots=True)
class Cluster:
    """The singleton record of swarm-wide settings."""

    kind: ClassVar[str] = "clusters"

    id: str
    spec: Json
    """SwarmSpec."""
    tokens: Json = field(default_factory=_empty)
    """JoinTokens: Worker, Manager."""
    root_ca: Json = field(default_factory=_empty)
    """The root: Cert, Key (both PEM), and a rotation under way."""
    unlock_key: str = ""
    generation: int = 1
    """A counter of forced new clusters, after which revisions may be reused."""
    address_pool: tuple[str, ...] = (str(OVERLAY_POOL),)
    subnet_size: int = 24
    data_path_port: int = 4789
    created_at: float = 0.0
    updated_at: float = 0.0


@dataclass(frozen=True, slots=True)
class Network:
    """A swarm-scoped network: an overlay, or a network that each node creates for itself."""

    kind: ClassVar[str] = "networks"

    id: str
    spec: Json
    """The body of /networks/create."""
    ipam: Json = field(default_factory=_empty)
    vni: int = 0
    secret: str = ""
    """The base64 secret from which encryption keys are derived. No API returns it."""
    created_at: float = 0.0
    updated_at: float = 0.0

    @property
    def is_overlay(self) -> bool:
        """Return whether the managers allocate the network's addresses."""
        return bool(self.vni)


@dataclass(frozen=True, slots=True)
class Secret:
    """A secret, readable only by the tasks that reference it."""

    kind: ClassVar[str] = "secrets"

    id: str
    spec: Json
    """SecretSpec without Data."""
    data: str = ""
    """base64"""
    created_at: float = 0.0
    updated_at: float = 0.0


@dataclass(frozen=True, slots=True)
class Config:
    """A config: a file that is mounted into tasks."""

    kind: ClassVar[str] = "configs"

    id: str
    spec: Json
    data: str = ""
    created_at: float = 0.0
    updated_at: float = 0.0


@dataclass(frozen=True, slots=True)
class Claim:
    """A reservation of a unique resource, such as a name or an ingress port.

    It is created with its owner, on condition that its key does not exist, and deleted with it.
    """

    kind: ClassVar[str] = "claims"

    id: str
    """`service:web`, `port:tcp:8080`"""
    owner: str
    """The key of the owning object."""


@dataclass(frozen=True, slots=True)
class Assignment:
    """Everything that a node needs to run one task, with templates expanded."""

    id: str
    name: str
    """The container name."""
    service_id: str
    service_name: str
    node_id: str
    slot: int
    desired: TaskState
    """The desired state: READY creates the container without starting it; SHUTDOWN and REMOVE stop
    it.
    """
    spec: Json
    """TaskTemplate: ContainerSpec, Resources, LogDriver …; `{{.Task.Slot}}` is a number by now."""
    labels: Json = field(default_factory=_empty)
    """The container's labels, those of `com.docker.swarm.` included."""
    ports: tuple[Json, ...] = ()
    """The host-mode ports (EndpointPortConfig); PublishedPort 0 means any free port."""
    networks: tuple[Json, ...] = ()
    """NetworksAttachments."""
    status: TaskStatus = field(default_factory=TaskStatus)
    local_networks: Json = field(default_factory=_empty)
    """The /networks/create body of each node-local network by ID; empty for host and bridge."""
    """The last status that the managers received; a node that lost its disk resumes from it."""


Record: TypeAlias = Cluster | Node | Service | Task | Network | Secret | Config | Claim

KINDS: dict[str, type[Record]] = {
    cls.kind: cls for cls in (Cluster, Node, Service, Task, Network, Secret, Config, Claim)
}

_SHARED = ("spec", "previous_spec", "endpoint", "description", "service_labels")
"""Large fields that records often share. Each is encoded on its own line, so that equal values are
parsed and stored once.
"""
_FIELD_DECODERS: dict[type[Any], dict[str, Callable[[Any], Any]]] = {
    TaskStatus: {"state": TaskState, "ports": tuple},
    Task: {
        "desired": TaskState,
        "status": lambda value: from_plain(TaskStatus, value),
        "networks": tuple,
    },
    Assignment: {
        "desired": TaskState,
        "status": lambda value: from_plain(TaskStatus, value),
        "ports": tuple,
        "networks": tuple,
    },
    Cluster: {"address_pool": tuple},
}
"""Converters for the fields whose types JSON does not preserve."""


def key_of(record: Record) -> str:
    """Return the store key of a record."""
    return f"{record.kind}/{record.id}"


def to_plain(record: Any) -> dict[str, Any]:
    """Return a record as JSON, omitting fields that have their default value."""
    plain: dict[str, Any] = {}
    for record_field in fields(record):
        value = getattr(record, record_field.name)
        if value == record_field.default:
            continue
        if record_field.default_factory is not MISSING and value == record_field.default_factory():
            continue
        if isinstance(value, TaskStatus):
            value = to_plain(value)
        elif isinstance(value, IntEnum):
            value = int(value)
        plain[record_field.name] = value
    return plain


def from_plain(cls: type[Any], plain: Json) -> Any:
    """Build a record from the output of `to_plain`, ignoring fields of later versions."""
    field_names, decoders = cls.__dataclass_fields__, _FIELD_DECODERS.get(cls, {})
    return cls(
        **{
            name: decoders[name](value) if name in decoders else value
            for name, value in plain.items()
            if name in field_names
        }
    )


def encode(record: Record) -> bytes:
    """Encode a record for the store: one line of JSON, plus one per shared field."""
    plain = to_plain(record)
    shared = {name: plain.pop(name) for name in _SHARED if name in plain}
    lines = [{**plain, "": list(shared)}, *shared.values()]
    return "\n".join(json.dumps(line, separators=(",", ":")) for line in lines).encode()


def decode(key: str, value: bytes) -> Record:
    """Decode the record stored under a key."""
    cls = KINDS[key.partition("/")[0]]
    first, *rest = value.split(b"\n")
    plain = json.loads(first)
    for name, line in zip(plain.pop(""), rest, strict=True):
        plain[name] = _parsed(line)
    record: Record = from_plain(cls, plain)
    return record


@lru_cache(maxsize=2048)
def _parsed(line: bytes) -> Json:
    parsed: Json = json.loads(line)
    return parsed
