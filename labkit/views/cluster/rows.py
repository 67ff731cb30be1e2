"""Lookups in the rows of a swarm's nodes, services and tasks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

Row = Mapping[str, Any]
Rows = Mapping[str, Row]
"""Nodes, services and tasks by the keys they have in the store."""
STARTING = ("assigned", "accepted", "preparing", "ready", "starting")


def of_kind(rows: Rows, kind: str) -> dict[str, Row]:
    """Return the rows of one kind, by ID."""
    return {key[len(kind) + 1 :]: row for key, row in rows.items() if key.startswith(f"{kind}/")}


def node_name(rows: Rows, node_id: str) -> str:
    return str(rows.get(f"nodes/{node_id}", {}).get("name", node_id[:12]))


def _is_attachment(task: Row) -> bool:
    """Return whether a task only holds the address of a plain container on an overlay network."""
    return not task["service"]


def task_name(task: Row, rows: Rows) -> str:
    """Return a name such as `web.3`; a global service's tasks are named after their nodes."""
    return f"{task['name']}.{task['slot'] or node_name(rows, task['node'])}"


def tasks_of(rows: Rows) -> dict[str, Row]:
    """Return the tasks to show: active and stopping ones, and each slot's last failure.

    The recorded state of a task on a down node is stale, so it becomes `unheard`.
    """
    down_nodes = {key for key, node in of_kind(rows, "nodes").items() if node["state"] == "down"}
    tasks = {
        key: {**task, "state": "unheard"}
        if task["node"] in down_nodes and task["state"] in (*STARTING, "running")
        else task
        for key, task in of_kind(rows, "tasks").items()
        if not _is_attachment(task)
    }
    latest: dict[tuple[str, Any], tuple[float, str]] = {}
    for key, task in tasks.items():
        if task["state"] in ("failed", "rejected", "orphaned"):
            slot = task["service"], task["slot"] or task["node"]
            latest[slot] = max(latest.get(slot, (0.0, "")), (task["made"], key))
    failures = {key for _, key in latest.values()}
    over = ("shutdown", "failed", "rejected", "orphaned")
    return {
        key: task for key, task in tasks.items() if task["state"] not in over or key in failures
    }
