"""Simulated swarm nodes: one agent each, without processes.

A node can be partitioned (its tasks keep running) or lose power (its tasks are gone when it
returns). Managers see both only as missed heartbeats.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.swarm.dispatcher import assignments, files_of, report_writes
from labkit.cluster.swarm.objects import Assignment, TaskStatus
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import INDEXES
from tests.support.swarm_simulation.executor import STAGES, advance

_BEAT_S = 1.0
_ONCE_S = 1.0
"""The run time of a job's task."""


@dataclass
class Host:
    """The state of one simulated node."""

    back_at: float = 0.0
    """The time until which the node is unreachable."""
    heard_at: float = 0.0
    processes: set[str] = field(default_factory=set)
    """The IDs of the tasks that actually run on the node."""
    secrets: set[str] = field(default_factory=set)
    """The IDs of the secrets that the node has received."""


class Fleet(Mapping[str, float]):
    """All simulated nodes; as a mapping, their heartbeat ages (`View.silence`)."""

    def __init__(self, names: Iterable[str]) -> None:
        self.hosts = {name: Host() for name in names}
        self.now: Callable[[], float] | None = None
        """The clock. Without one, nodes are always reachable and send no heartbeats."""

    def away(self, name: str, seconds: float, *, power: bool) -> None:
        """Make a node unreachable for `seconds`; without `power`, its processes end too."""
        assert self.now is not None
        host = self.hosts[name]
        host.back_at = max(host.back_at, self.now() + seconds)
        if not power:
            host.processes.clear()

    def is_here(self, name: str) -> bool:
        """Return whether a node is reachable."""
        return self.now is None or self.now() >= self.hosts[name].back_at

    def __getitem__(self, name: str) -> float:
        return self.now() - self.hosts[name].heard_at if self.now is not None else 0.0

    def __iter__(self) -> Iterator[str]:
        return iter(self.hosts)

    def __len__(self) -> int:
        return len(self.hosts)


class Agent:
    """The simulated agent of one node. Images named `bad*` fail to pull, and `once` exits by
    itself.

    The node's processes survive a restart of the agent.
    """

    def __init__(self, node_id: str, fleet: Fleet) -> None:
        self._node_id = node_id
        self._fleet = fleet

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """The task indexes; the agent looks up tasks by node."""
        return INDEXES

    def keys(self, _view: View, update: Update) -> Iterable[str]:
        """Enqueue this node's tasks, and a heartbeat when the node changes."""
        if update.key == f"nodes/{self._node_id}":
            return ("",)
        if not update.key.startswith("tasks/") or update.now is None:
            return ()
        return (update.key,) if update.now.value.node_id == self._node_id else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        """Send a heartbeat or a task's status while the node is reachable."""
        if not self._fleet.is_here(self._node_id):
            return Outcome(again_at=now + _BEAT_S / 4)
        node = view.get(f"nodes/{self._node_id}")
        if not key:
            return self._beat(node, now) if node is not None else Outcome()
        assigned = assignments(view, self._node_id, lambda text, _: text)
        self._fleet.hosts[self._node_id].secrets = files_of(assigned)[0]
        task = assigned.get(key.partition("/")[2])
        if task is None:
            return Outcome()
        if node is None or node.value.state == "down":
            return Outcome(again_at=now + _BEAT_S)
        status, again_at = self._play(task, now)
        return Outcome(report_writes(view, self._node_id, {task.id: status}, now), again_at)

    def _beat(self, node: Object, now: float) -> Outcome:
        """Record a heartbeat, and mark the node as ready if it was down."""
        if self._fleet.now is None:
            return Outcome()
        self._fleet.hosts[self._node_id].heard_at = self._fleet.now()
        if node.value.state == "ready":
            return Outcome(again_at=now + _BEAT_S)
        ready = replace(node.value, state="ready", message="", updated_at=now)
        return Outcome((Write(node.key, ready, node.revision),), now + _BEAT_S)

    def _play(self, task: Assignment, now: float) -> tuple[TaskStatus, float | None]:
        processes = self._fleet.hosts[self._node_id].processes
        if task.status.state == TaskState.RUNNING and task.id not in processes:
            err = "task: non-zero exit (137)"
            return TaskStatus(TaskState.FAILED, now, "started", err, exit_code=137), None
        image = task.spec["ContainerSpec"]["Image"]
        status, again_at = advance(task, task.status, now, STAGES)
        if image.startswith("bad") and TaskState.PREPARING < status.state < TaskState.COMPLETE:
            status = TaskStatus(TaskState.REJECTED, now, "preparing", f"No such image: {image}")
        if image == "once" and status.state == TaskState.RUNNING:
            if now > status.at + _ONCE_S:
                status = TaskStatus(TaskState.COMPLETE, now, "finished")
            else:
                again_at = status.at + _ONCE_S * 1.1
        if status.state == TaskState.RUNNING:
            processes.add(task.id)
        else:
            processes.discard(task.id)
        return status, again_at
