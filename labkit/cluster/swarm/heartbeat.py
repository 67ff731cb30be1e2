"""Node failure detection by missed heartbeats."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from labkit.cluster.control import Outcome, Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.swarm.objects import EMPTY, Node, Task, TaskStatus
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import INDEXES, cluster_of

PERIOD_S = 5.0
_MISSED = 3
"""The number of missed heartbeats after which a node is down."""
_ORPHANED_S = 24 * 3600.0


def period_s(view: View) -> float:
    """Return the cluster's heartbeat period."""
    cluster = cluster_of(view)
    dispatcher = (cluster.spec.get("Dispatcher") or EMPTY) if cluster is not None else EMPTY
    return float(dispatcher.get("HeartbeatPeriod") or 0) / 1e9 or PERIOD_S


def heartbeat_timeout_s(view: View) -> float:
    """Return the time without a heartbeat after which a node is down; twice this after an
    election.
    """
    return period_s(view) * _MISSED


def mark_unknown(view: View, has_reported: Callable[[str], bool], now: float) -> list[Write]:
    """Return a new leader's writes for the ready nodes that have not reported to it."""
    message = 'Node moved to "unknown" state due to leadership change in cluster'
    writes = []
    for stored in view.every("nodes"):
        if stored.value.state == "ready" and not has_reported(stored.value.id):
            node = replace(stored.value, state="unknown", message=message, updated_at=now)
            writes.append(Write(stored.key, node, stored.revision))
    return writes


class Heartbeat:
    """The controller that marks nodes as down. It runs whenever a node's timeout could expire."""

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """The task indexes; this controller looks up tasks by node."""
        return INDEXES

    def keys(self, _view: View, update: Update) -> Iterable[str]:
        """Enqueue a pass when a node changes, or the cluster, whose period sets the next pass."""
        return ("",) if update.key.startswith(("nodes/", "clusters/")) else ()

    def reconcile(self, view: View, _key: str, now: float) -> Outcome:
        """Mark timed-out nodes as down, and orphan their tasks after a day."""
        timeout_s = heartbeat_timeout_s(view)
        requeue_s = timeout_s
        writes: list[Write] = []
        for stored in view.every("nodes"):
            node: Node = stored.value
            heartbeat_age_s = view.silence.get(node.id, 0.0)
            if node.state == "down":
                if now - node.updated_at > _ORPHANED_S:
                    writes += _orphan(view, node, now)
            elif heartbeat_age_s >= timeout_s:
                message = "heartbeat failure"
                if node.state == "unknown":
                    message += ' for node in "unknown" state'
                node = replace(node, state="down", message=message, updated_at=now)
                writes.append(Write(stored.key, node, stored.revision))
            else:
                requeue_s = min(requeue_s, timeout_s - heartbeat_age_s)
        return Outcome(tuple(writes), now + max(requeue_s, 0.1))


def _orphan(view: View, node: Node, now: float) -> Iterable[Write]:
    for stored in view.by("tasks", "node", node.id):
        task: Task = stored.value
        if TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING:
            status = TaskStatus(TaskState.ORPHANED, now, task.status.message)
            yield Write(stored.key, replace(task, status=status, updated_at=now), stored.revision)
