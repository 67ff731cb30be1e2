"""The state available to a manager's API handlers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from labkit.base.errors import Unavailable
from labkit.cluster.control import View, Write
from labkit.cluster.control.executor import Logs
from labkit.cluster.swarm.objects import Cluster
from labkit.cluster.swarm.tasks import cluster_of
from labkit.daemon.swarm.cache import Swarm
from labkit.daemon.swarm.dispatcher import Dispatcher, TaskStream

_TRIES = 20


class Peers(Protocol):
    """A manager's interface to the other managers."""

    async def agree(self) -> None:
        """Wait until all committed writes are visible here. Raises Unavailable without a leader."""


class Leader(Protocol):
    """A manager's interface to the leader."""

    async def managers(self) -> dict[int, str]:
        """Return leader, reachable or unreachable for each member ID. Raises Unavailable."""


class TaskLogs(Protocol):
    """A manager's access to the logs on all nodes."""

    async def open(self, node_id: str, task_id: str, request: Logs, sender: str = "") -> TaskStream:
        """Open a task's log, for a client or for the manager `sender`. Raises Unavailable."""


@dataclass(frozen=True, slots=True)
class Manager:
    """One manager of a swarm, on the node `node_id`."""

    node_id: str
    swarm: Swarm
    dispatcher: Dispatcher
    peers: Peers
    texts: dict[str, tuple[int, bytes]] = field(default_factory=dict)
    """Serialized tasks by revision, cached because clients poll many times a second."""
    leader: Leader | None = None
    logs: TaskLogs | None = None
    """A manager without these two is the only one of its swarm."""

    async def manager_statuses(self) -> dict[int, str]:
        """Return the leader's status of each member ID. Raises Unavailable."""
        if self.leader is None:
            return {self.view.value(f"nodes/{self.node_id}").member: "leader"}
        return await self.leader.managers()

    async def open_log(
        self, node_id: str, task_id: str, request: Logs, sender: str = ""
    ) -> TaskStream:
        """Open a task's log, for a client or for the manager `sender`. Raises Unavailable."""
        if self.logs is None:
            return await self.dispatcher.open(node_id, task_id, request)
        return await self.logs.open(node_id, task_id, request, sender)

    @property
    def view(self) -> View:
        """All objects of the swarm."""
        return self.swarm.view

    @property
    def cluster(self) -> Cluster:
        """The swarm's Cluster object."""
        cluster = cluster_of(self.view)
        assert cluster is not None
        return cluster

    async def change(self, decide: Callable[[], Sequence[Write]]) -> None:
        """Commit a request's writes, recomputing them after a conflict."""
        for _ in range(_TRIES):
            if await self.swarm.change(decide()):
                return
        raise Unavailable("the swarm is too busy to take this change; try again")
