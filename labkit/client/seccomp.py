"""Query of the action that a container's seccomp filter takes on a system call."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from labkit.client.client import LabClient


def query_seccomp_verdict(
    client: LabClient, container: str, call: str, arguments: Sequence[str] = ()
) -> dict[str, Any]:
    """Return the seccomp verdict for a system call as `{"allowed": bool, "text": str}`.

    `arguments` are C integer literals. Raises the daemon's errors for an unknown container or
    system call.
    """
    path = f"/v1/containers/{container.replace('/', '')}/verdict"
    verdict = client.json("GET", path, query={"call": call, "arg": list(arguments)})
    return {"allowed": bool(verdict["allowed"]), "text": _format_verdict(verdict)}


def _format_verdict(verdict: dict[str, Any]) -> str:
    call = f"{verdict['call']} (number {verdict['number']})"
    if verdict["allowed"]:
        outcome = f"{call} passes"
    elif verdict["errno"]:
        outcome = f"{call} is refused with {verdict['errno']}"
    else:
        outcome = f"{call} ends the program ({verdict['action']})"
    steps = int(verdict["instructions"])
    cost = f", decided in {steps} instructions" if steps else ""
    return f"{outcome}: {verdict['because']}{cost}"
