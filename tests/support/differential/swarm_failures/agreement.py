"""Which parts of two answers must be equal, and the differences that are deliberate."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from tests.support.differential import recording
from tests.support.differential.recording import Answers

RECORDED = Path(__file__).with_name("recorded.json")
# Seed 5 pauses two nodes at once. If manager-3 times out first, worker-2 is given its task.
_RACE = ("seed 5", "3 look: tasks")
_TASK_OF_THE_RACE = "worker-2 web v1 shutdown assigned"
_INTENDED = {
    r"^force a new cluster.*: 5 look: nodes .*down active manager -": (
        "the lost managers are stored as workers, so that they can return as such"
    ),
    r"^pause the leader: 2 look: (nodes (.*manager-1 down){2}|services|tasks|web on|worker-)": (
        "a real worker can stay connected to a frozen manager, and go down with it"
    ),
    r"during an update: 3 look: (tasks .*v2 shutdown|manager-1 runs|services (.*completed){2})": (
        "chance decides how far the update had got on the node that is cut off"
    ),
}
"""Why a scenario may differ, by a pattern for its name and one aspect that differs."""


def _error(text: str) -> str:
    # A real manager gives the second while it still waits for a leader that is gone.
    return "no leader" if re.search("does not have a leader|DeadlineExceeded", text) else text


def comparable(answer: dict[str, Any]) -> dict[str, Any]:
    """Return a step's answer without what chance decides.

    That is who wins an election, and so the message of a node that is down; which of the healthy
    nodes gets a task of `web`; and the finished tasks, of which Docker has more from its retries.
    """
    nodes = [row.split()[:5] for row in answer.get("nodes", ())]
    healthy = {name for name, *cells in nodes if cells[:2] == ["ready", "active"]}
    result: dict[str, Any] = {"web on healthy nodes": 0}
    for aspect, value in answer.items():
        if aspect == "nodes":
            result[aspect] = sorted(" ".join(row).replace("leader", "reachable") for row in nodes)
            result["leaders"] = sum(row[-1] == "leader" for row in nodes)
        elif aspect == "tasks":
            result[aspect] = _unfinished_tasks(value, healthy)
        elif aspect.endswith(" runs") and aspect.split()[0] in healthy:
            result["web on healthy nodes"] += value.count("web")
            result[aspect] = [service for service in value if service != "web"]
        else:
            result[aspect] = _error(value) if isinstance(value, str) else value
    return result


def _unfinished_tasks(rows: list[str], healthy: set[str]) -> list[str]:
    tasks = []
    for row in rows:
        node, service, version, desired, state = row.split()[:5]
        if state not in ("shutdown", "failed", "rejected", "complete", "orphaned"):
            node = "healthy" if service == "web" and node in healthy else node
            tasks.append(f"{node} {service} {version} {desired} {state}")
    return sorted(tasks)


def aspects(answers: Answers) -> dict[str, Any]:
    """Return the comparable values of a scenario by step and aspect."""
    return {
        f"{step}: {aspect}": value
        for step, answer in answers.items()
        for aspect, value in comparable(answer).items()
    }


def _is_the_race(name: str, aspect: str, pair: Any) -> bool:
    """Return whether the only difference is the task that depends on the order of two timeouts."""
    if (name, aspect) != _RACE or not all(isinstance(tasks, list) for tasks in pair):
        return False
    shorter, longer = sorted(pair, key=len)
    return sorted([*shorter, _TASK_OF_THE_RACE]) == longer


def reason_of(name: str, pairs: dict[str, Any]) -> str:
    """Return why a scenario may differ in all these aspects, or "" if it must not."""
    reason = ""
    for aspect, pair in pairs.items():
        if _is_the_race(name, aspect, pair):
            reason = "chance decides which of two failed nodes is noticed first"
            continue
        text = f"{name}: {aspect} {pair}"
        reason = next((why for pattern, why in _INTENDED.items() if re.search(pattern, text)), "")
        if not reason:
            break
    return reason


def unexplained(name: str, expected: Answers, actual: Answers) -> dict[str, Any]:
    """Return the aspects that differ without a reason, each as (Docker's, labkit's)."""
    pairs = recording.difference(aspects(expected), aspects(actual))
    return {aspect: pair for aspect, pair in pairs.items() if not reason_of(name, {aspect: pair})}
