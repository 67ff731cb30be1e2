"""Waiting for a service to converge, with the Docker CLI's progress output."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_POLL_INTERVAL_S = 0.2
_STABLE_S = 5.0
_STATES = ("new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running")
_ORDER = {state: number for number, state in enumerate(_STATES, 1)}
_ENDED = ("complete", "failed", "rejected")
_ENDED_TASKS_MIN = 2
_MAX_TASK_LINES = 20
"""Services with more tasks than this show only the overall progress."""


class _Progress:
    """A progress reporter that skips unchanged lines."""

    def __init__(self, call: Call, *, quiet: bool) -> None:
        self._surface = call.surface
        self._quiet = quiet
        self._last_text: dict[str, str] = {}
        self._has_noted = quiet

    def note_restarts(self, service: str) -> None:
        if not self._has_noted and self._last_text.get("overall progress", "").startswith("0 "):
            self._has_noted = True
            self._surface.hint(
                "tasks have ended and none runs. If that goes on, interrupt this wait: "
                f"`{self._surface.program} service ps {service}` shows why"
            )

    def say(self, name: str, text: str, detail: Mapping[str, Any] | None = None) -> None:
        if self._quiet or self._last_text.get(name) == text:
            return
        self._last_text[name] = text
        message: JsonDict = {"id": name, "status": text}
        self._surface.progress({**message, "progressDetail": detail} if detail else message)


def converge(call: Call, service_id: str, name: str, *, quiet: bool) -> None:
    """Wait until all tasks have been running stably. Raises CommandError if an update is paused."""
    progress = _Progress(call, quiet=quiet)
    stable_since: float | None = None
    rollback_message = ""
    while True:
        service = call.client.request("GET", f"/services/{service_id}").json()
        status = service.get("UpdateStatus") or {}
        state, message = status.get("State", ""), status.get("Message", "")
        if state in ("paused", "rollback_paused"):
            operation = "update" if state == "paused" else "rollback"
            raise CommandError(f"service {operation} paused: {message}")
        if state == "rollback_started" and message:
            progress.say("rollback", message)
        elif state == "rollback_completed":
            rollback_message = message
        is_done = _poll_tasks(call, service, progress) and state not in (
            "updating",
            "rollback_started",
        )
        if _is_job(service):
            if is_done:
                progress.say("verify", f"Service {name} converged")
                return
        elif not is_done:
            stable_since = None
        else:
            stable_since = stable_since or time.monotonic()
            remaining_s = _stable_s(service) - (time.monotonic() - stable_since)
            if remaining_s <= 0:
                progress.say("verify", f"Service {name} converged")
                if rollback_message:
                    progress.say("rollback", rollback_message)
                return
            seconds = int(remaining_s) + 1
            progress.say("verify", f"Waiting {seconds} seconds to verify that tasks are stable...")
        time.sleep(_POLL_INTERVAL_S)


def _stable_s(service: JsonDict) -> float:
    monitor = (service["Spec"].get("UpdateConfig") or {}).get("Monitor")
    return monitor / 1e9 if monitor else _STABLE_S


def _is_job(service: JsonDict) -> bool:
    return any(name.endswith("Job") for name in service["Spec"]["Mode"])


def _poll_tasks(call: Call, service: JsonDict, progress: _Progress) -> bool:
    """Report the tasks' progress and return whether all have reached their desired state."""
    filters = {"service": {service["ID"]: True}, "_up-to-date": {"true": True}}
    tasks = call.client.request("GET", "/tasks", query={"filters": filters}).json() or []
    nodes = call.client.request("GET", "/nodes").json() or []
    live_nodes = {node["ID"] for node in nodes if node["Status"]["State"] != "down"}
    mode = service["Spec"]["Mode"]
    if _is_job(service):
        return _poll_job(service, tasks, live_nodes, progress)
    if sum(task["Status"]["State"] in _ENDED for task in tasks) >= _ENDED_TASKS_MIN:
        progress.note_restarts(service["Spec"]["Name"])
    newest = _newest(tasks)
    if "Replicated" in mode:
        desired = mode["Replicated"].get("Replicas", 1)
    else:
        newest = {slot: task for slot, task in newest.items() if task.get("NodeID") in live_nodes}
        desired = len(newest) or len(live_nodes)
    running = 0
    for slot, task in sorted(newest.items(), key=lambda item: str(item[0])):
        state = task["Status"]["State"]
        is_up = state == "running" and task.get("NodeID") in live_nodes
        running += is_up
        if desired <= _MAX_TASK_LINES:
            _report_task(progress, f"{slot}/{desired}" if task.get("Slot") else slot[:12], task)
    progress.say("overall progress", f"{running} out of {desired} tasks")
    return bool(running == desired)


def _newest(tasks: list[JsonDict]) -> dict[Any, JsonDict]:
    """Return the newest task that should run in each slot, or on each node of a global service."""
    by_slot: dict[Any, JsonDict] = {}
    for task in sorted(tasks, key=lambda task: str(task["CreatedAt"])):
        if task["DesiredState"] in ("running", "ready"):
            by_slot[task.get("Slot") or task.get("NodeID", "")] = task
    return by_slot


def _report_task(progress: _Progress, name: str, task: JsonDict) -> None:
    status = task["Status"]
    if status.get("Err"):
        progress.say(name, status["Err"])
        return
    state = status["State"]
    detail = {"current": _ORDER.get(state, 0), "total": len(_STATES), "hidecounts": True}
    progress.say(name, f"{state:<9}", detail)


def _poll_job(
    service: JsonDict, tasks: list[JsonDict], live_nodes: set[str], progress: _Progress
) -> bool:
    iteration = (service.get("JobStatus") or {}).get("JobIteration", {}).get("Index", 0)
    tasks = [
        task for task in tasks if (task.get("JobIteration") or {}).get("Index", 0) == iteration
    ]
    completed = sum(task["Status"]["State"] == "complete" for task in tasks)
    job = service["Spec"]["Mode"].get("ReplicatedJob")
    desired = job.get("TotalCompletions", 1) if job is not None else len(live_nodes)
    progress.say("job progress", f"{completed} out of {desired} complete")
    return bool(completed >= desired)
