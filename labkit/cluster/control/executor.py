"""The types with which nodes run Swarm tasks and Kubernetes pods.

A node receives its full desired set of workloads, never commands: workloads missing from the set
are stopped, new ones are started, and receiving a set twice changes nothing.

On the node, a pure state machine drives each workload, with real or hollow containers:

    life.step(state, event, now) -> state, actions

An event is a change of assignment (`Assigned`, `Unassigned`), the result of an action (`Done`,
`Failed`), an external change (`RuntimeEvent`), or an expired timer (`Due`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Protocol, TypeVar

R = TypeVar("R", covariant=True)


class SetVersion(NamedTuple):
    """The version of an assignment set. A node ignores a set older than the last one it
    received.
    """

    cluster: str
    term: int
    revision: int


class Request(NamedTuple):
    """A request to open an exec, attach or port-forward stream to a workload."""

    what: str
    container: str = ""
    command: tuple[str, ...] = ()
    tty: bool = False
    stdin: bool = False
    port: int = 0


class Logs(NamedTuple):
    """A request for the logs of a workload. Times are Unix seconds; a `tail` of -1 means
    all lines.
    """

    container: str = ""
    stdout: bool = True
    stderr: bool = True
    follow: bool = False
    since: float = 0.0
    until: float = 0.0
    timestamps: bool = False
    tail: int = -1
    previous: bool = False
    """True to read the logs of the previous instance of the container."""


class Stream(Protocol):
    """A bidirectional byte stream to a workload."""

    async def read(self) -> tuple[int, bytes] | None:
        """Return the next channel (1: stdout, 2: stderr) and chunk, one line for logs; None at the
        end.
        """

    async def write(self, data: bytes) -> None:
        """Write to the workload's stdin or port. Empty data signals end of input."""

    async def close(self) -> None:
        """Close the stream."""


class ObservedContainer(NamedTuple):
    """The observed state of a container on its node."""

    id: str
    name: str
    labels: Mapping[str, str]
    status: str
    """The container's state: created, running, paused, restarting, exited, dead or removing."""
    pid: int = 0
    exit_code: int = 0
    error: str = ""
    health: str = ""
    """The health status: starting, healthy or unhealthy; empty without a health check."""
    ports: Mapping[str, Any] = {}
    """Ports in the format of /containers/X/json: {"80/tcp": [{"HostIp": …, "HostPort": …}]}."""

    @property
    def is_live(self) -> bool:
        """Return whether the container has a process."""
        return self.status in ("running", "paused", "restarting")


class Assigned(NamedTuple):
    """Event: the workload is in the node's set. `found` is what existed at agent start, passed
    once.
    """

    workload: Any
    found: Any = None


class Unassigned(NamedTuple):
    """Event: the workload is not, or no longer, in the node's set."""

    found: Any = None


class Done(NamedTuple):
    """Event: an action completed."""

    action: Any
    result: Any = None


class Failed(NamedTuple):
    """Event: an action failed or was cancelled."""

    action: Any
    reason: str


class RuntimeEvent(NamedTuple):
    """Event: a change that no action caused, such as a process exit."""

    what: Any


class Due(NamedTuple):
    """Event: the timer set by `SetTimer` expired."""


class SetTimer(NamedTuple):
    """Action: deliver `Due` at the given time, replacing any earlier timer."""

    at: float


class CancelActions(NamedTuple):
    """Action: cancel all running actions of this workload; each one reports `Failed`."""


class Lifecycle(Protocol[R]):
    """The state machine of one kind of workload on a node. `step` does no I/O and reads
    no clock.
    """

    def step(self, state: Any, event: Any, now: float) -> tuple[Any, Sequence[Any]]:
        """Return the next state and the actions for an event. The initial state is None."""

    def report(self, state: Any) -> R | None:
        """Return the status to report to the control plane, if any."""
