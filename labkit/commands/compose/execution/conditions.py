"""Waiting for a service to be healthy, completed or running, and errors for when it cannot be."""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.commands.compose.execution.task_runner import ReportProgress
from labkit.commands.compose.output.progress import DONE, FAILED, WARNING, WORKING
from labkit.commands.compose.planning.plan import COMPLETED, HEALTHY, READY, Wait

if TYPE_CHECKING:
    from labkit.client import Client


_INITIAL_POLL_S = 0.02
_MAX_POLL_S = 0.25


def wait_for(
    client: Client,
    wait: Wait,
    tell: ReportProgress,
    unwanted: threading.Event,
    until: float | None = None,
    too_late: str = "",
) -> None:
    """Poll until all containers of `wait` meet its condition.

    Raises CommandError if one no longer can, or with the message `too_late` once the monotonic
    clock passes `until`.
    """
    for name in wait.names:
        tell(f"Container {name}", "Waiting", WORKING)
    pending = list(wait.names)
    pause_s = _INITIAL_POLL_S
    details: Any = {}
    while pending:
        for name in list(pending):
            details = client.json("GET", f"/containers/{name}/json")
            try:
                status = _check_condition(client, wait, name, details)
            except CommandError:
                if wait.required:
                    tell(f"Container {name}", "Error", FAILED)
                    raise
                status = "Skipped"
            if status:
                pending.remove(name)
                kind = WARNING if status == "Skipped" else DONE
                tell(f"Container {name}", status, kind)
        if pending and until is not None and time.monotonic() > until:
            raise CommandError(too_late, hint=last_probe(details, client))
        if pending and unwanted.wait(pause_s):
            return
        pause_s = min(pause_s * 1.5, _MAX_POLL_S)


def _check_condition(client: Client, wait: Wait, name: str, details: Any) -> str:
    """Return `Healthy`, `Exited` or `Started` if the condition is met, "" if it is pending."""
    state = details["State"]
    status, code = state.get("Status"), int(state.get("ExitCode") or 0)
    health = (state.get("Health") or {}).get("Status") or "none"
    prefix = "" if wait.condition == READY else "dependency failed to start: "
    if wait.condition == COMPLETED:
        if status != "exited":
            return ""
        if code:
            raise CommandError(
                f'service "{wait.service}" didn\'t complete successfully: exit {code}',
                hint=f"see why: docker logs {name}",
            )
        return "Exited"
    if status in ("exited", "dead"):
        raise CommandError(
            f"{prefix}container {name} exited ({code})", hint=f"see why: docker logs {name}"
        )
    if health == "unhealthy":
        raise CommandError(
            f"{prefix}container {name} is unhealthy", hint=last_probe(details, client)
        )
    if health == "healthy":
        return "Healthy"
    if health == "none" and wait.condition == HEALTHY:
        raise CommandError(
            f"{prefix}container {name} has no healthcheck configured",
            hint=f"give service {wait.service} a `healthcheck:`, or wait for `service_started`",
        )
    return "Started" if health == "none" and status == "running" else ""


def last_probe(details: Any, client: Client) -> str | None:
    """Describe a container's last health check, unless it has none or finding that is the task."""
    from labkit.client.diagnosis.health_checks import describe_check
    from labkit.records.help_policy import Help

    test = ((details.get("Config") or {}).get("Healthcheck") or {}).get("Test") or []
    is_shown = test[1:] and client.selection.help.allows(Help.DIAGNOSIS)
    return describe_check(details) if is_shown else None
