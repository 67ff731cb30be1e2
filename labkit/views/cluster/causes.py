"""What a change in a swarm's store means: who made it, and why.

A reason is given only if the records show it.
"""

from __future__ import annotations

from typing import NamedTuple

from labkit.views.cluster.rows import STARTING, Row, Rows, node_name, of_kind, task_name

_UPDATES = {
    "updating": "The leader began to update {}, because its definition changed",
    "paused": "The leader paused the update of {}",
    "completed": "The leader completed the update of {}",
    "rollback_started": "The leader began to roll back {}",
    "rollback_paused": "The leader paused the rollback of {}",
    "rollback_completed": "The leader completed the rollback of {}",
}
_REPORTS = {
    "complete": "An agent reported the successful end of {}",
    "shutdown": "An agent reported the shutdown of the old task {}",
    "failed": "An agent reported the failure of {}",
    "rejected": "An agent could not start {}",
    "orphaned": "The leader gave up {}, whose node stayed down",
}


class News(NamedTuple):
    """A sentence with `{}` for its subject. Changes with the same sentence are told together."""

    template: str
    subject: str


def news_of(key: str, before: Row | None, now: Row | None, rows: Rows) -> News | None:
    """Return the news of a row's change, or None if it is not worth telling."""
    kind = key.partition("/")[0]
    if now is None:
        return News("A user removed {}", before["name"]) if before and kind != "tasks" else None
    if kind == "tasks":
        return _of_task(before, now, rows) if now["service"] else None
    template = _of_node(before, now) if kind == "nodes" else _of_service(before, now)
    return News(template, now["name"]) if template else None


def replaced_task(task: Row, rows: Rows) -> tuple[str, Row] | None:
    """Return the ID and the row of the task that had this one's slot before it."""
    earlier = [
        (key, other)
        for key, other in of_kind(rows, "tasks").items()
        if (other["service"], other["slot"]) == (task["service"], task["slot"])
        and other["made"] < task["made"]
        and (task["slot"] or other["node"] == task["node"])
    ]
    return max(earlier, key=lambda entry: entry[1]["made"], default=None)


def _of_node(before: Row | None, now: Row) -> str:
    if before is None:
        return "The managers admitted {}"
    if now["state"] != before["state"]:
        reason = ""
        if now["message"].startswith("heartbeat failure"):
            reason = ", because the heartbeats stopped"
        elif now["state"] == "ready":
            reason = ", because heartbeats arrive"
        return f"The leader marked {{}} {now['state'].title()}{reason}"
    if now["availability"] != before["availability"]:
        return f"A user set the availability of {{}} to {now['availability']}"
    if now["role"] != before["role"]:
        return f"A user changed the role of {{}} to {now['role']}"
    return ""


def _of_service(before: Row | None, now: Row) -> str:
    if before is None:
        return "A user created the service {}"
    if now["update"] != before["update"] and now["update"] in _UPDATES:
        return _UPDATES[now["update"]]
    if now["wanted"] != before["wanted"]:
        return f"A user scaled {{}} to {now['wanted']}"
    return ""


def _of_task(before: Row | None, now: Row, rows: Rows) -> News | None:
    state, name = now["state"], task_name(now, rows)
    was = before["state"] if before else ""
    if state == "pending" and now["error"] and (not before or before["error"] != now["error"]):
        return News("The scheduler found no node for {}", name)
    if state == was:
        return None
    node = node_name(rows, now["node"])
    if state in STARTING and was not in STARTING:
        return News("The scheduler assigned {}", f"{name} to {node}")
    if state in _REPORTS:
        return News(_REPORTS[state], f"{name} on {node}")
    if state == "running":
        reason = _reason_for_replacement(now, rows)
        if reason:
            return News(
                f"An agent started {{}}: the leader ordered it because {reason}",
                f"{name} on {node}",
            )
        return News("An agent started {}", f"{name} on {node}")
    if before is None:
        reason = _reason_for_replacement(now, rows)
        purpose = f"because {reason}" if reason else "to reach the desired state"
        return News(f"The leader created a new task for {{}}, {purpose}", name)
    return None


def _reason_for_replacement(task: Row, rows: Rows) -> str:
    if (replaced := replaced_task(task, rows)) is None:
        return ""
    earlier = replaced[1]
    node = rows.get(f"nodes/{earlier['node']}", {})
    if earlier["state"] in ("failed", "rejected"):
        return "the slot's last task failed"
    if node.get("state") == "down":
        return f"{node['name']} is Down"
    if node.get("availability") == "drain":
        return f"{node['name']} is drained"
    return "the service changed" if earlier["version"] != task["version"] else ""
