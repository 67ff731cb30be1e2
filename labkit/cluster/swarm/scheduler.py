"""The Swarm scheduler, which assigns pending tasks to nodes or records why none fits."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.scheduler import place
from labkit.cluster.swarm.objects import Node, Task, TaskStatus
from labkit.cluster.swarm.placement import POLICY, NodeInfo, explain, node_info_of, requirements_of
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import INDEXES

_MAX_WRITES = 500


class Scheduler:
    """The controller that schedules all pending tasks in one pass.

    Its state, the pending tasks and a NodeInfo per node, is derived from the view.
    """

    def __init__(self) -> None:
        self._waiting: dict[str, None] = {}
        self._node_infos: dict[str, NodeInfo] = {}
        self._stale: dict[str, None] = {}
        """The nodes whose NodeInfo must be recomputed."""

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """The task indexes; this controller looks up tasks by node."""
        return INDEXES

    def keys(self, _view: View, update: Update) -> Iterable[str]:
        """Enqueue a pass when a task becomes pending, a node changes or resources are freed."""
        kind, _, name = update.key.partition("/")
        if kind == "nodes":
            self._stale[name] = None
            return ("",)
        if kind != "tasks":
            return ()
        tasks: list[Task] = [
            stored.value for stored in (update.before, update.now) if stored is not None
        ]
        for task in tasks:
            if task.node_id:
                self._stale[task.node_id] = None
        if update.now is not None and _is_pending(tasks[-1]):
            is_new = update.key not in self._waiting
            self._waiting[update.key] = None
            return ("",) if is_new else ()
        self._waiting.pop(update.key, None)
        return ("",) if self._waiting and _frees_resources(update) else ()

    def reconcile(self, view: View, _key: str, now: float) -> Outcome:
        """Schedule groups of identical tasks, in arrival order."""
        if not self._waiting:
            return Outcome()
        self._refresh(view, now)
        groups: dict[tuple[str, int, str], list[Object]] = {}
        for key in self._waiting:
            stored = view.get(key)
            assert stored is not None
            task: Task = stored.value
            groups.setdefault((task.service_id, task.spec_version, task.node_id), []).append(stored)
        writes: list[Write] = []
        for (_, _, node_id), tasks in groups.items():
            budget = _MAX_WRITES - len(writes)
            if budget <= 0:
                return Outcome(tuple(writes), now)
            writes += self._place(tasks[:budget], node_id, now)
            if len(tasks) > budget:
                return Outcome(tuple(writes), now)
        return Outcome(tuple(writes))

    def _refresh(self, view: View, now: float) -> None:
        for node_id in self._stale:
            node: Node | None = view.value(f"nodes/{node_id}")
            if node is None:
                self._node_infos.pop(node_id, None)
            else:
                self._node_infos[node_id] = node_info_of(
                    node, view.by("tasks", "node", node_id), now
                )
        self._stale.clear()

    def _place(self, tasks: list[Object], node_id: str, now: float) -> Iterable[Write]:
        """Schedule one group of identical tasks. Tasks of global services have a
        preassigned node.
        """
        node_infos = self._node_infos
        if node_id:
            node_infos = {node_id: node_infos[node_id]} if node_id in node_infos else {}
        placed = place(POLICY, requirements_of(tasks[0].value), len(tasks), node_infos)
        if node_id and placed.nodes:
            self._node_infos[node_id] = node_infos[node_id]
        # Keep counting the new assignments against their nodes until the writes reach the cache.
        self._stale.update(dict.fromkeys(placed.nodes))
        message = "scheduler assigned task to node"
        if node_id:
            message = "scheduler confirmed task can run on preassigned node"
        for stored, node in zip(tasks, placed.nodes, strict=False):
            status = TaskStatus(TaskState.ASSIGNED, now, message)
            task = replace(stored.value, node_id=node, status=status, updated_at=now)
            yield Write(stored.key, task, stored.revision)
        if placed.refusal is None:
            return
        error = explain(placed.refusal)
        for stored in tasks[len(placed.nodes) :]:
            if stored.value.status.err != error:
                status = replace(stored.value.status, err=error, at=now)
                task = replace(stored.value, status=status, updated_at=now)
                yield Write(stored.key, task, stored.revision)


def _is_pending(task: Task) -> bool:
    return task.status.state == TaskState.PENDING and task.desired <= TaskState.COMPLETE


def _frees_resources(update: Update) -> bool:
    if update.now is None:
        return True
    before = update.before
    return before is not None and (
        update.now.value.status.state.is_over > before.value.status.state.is_over
        or update.now.value.desired != before.value.desired
    )
