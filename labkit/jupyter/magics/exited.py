"""Ending a wait early when the container that it depends on has exited."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.commands.surface import BufferSurface
from labkit.jupyter.magics.line import docker_main

if TYPE_CHECKING:
    from labkit.client import Client


def exit_error(client: Client, name: str, operation: str) -> CommandError | None:
    """Return an error with the end of a container's log, if the container has exited."""
    try:
        state = client.request("GET", f"/containers/{name}/json").json().get("State") or {}
    except LabkitError:
        return None  # it may still be created
    if state.get("Status") != "exited":
        return None
    output = BufferSurface()
    docker_main(("logs", "--tail", "15", name), client, output)
    log = for_terminal(output.stdout + output.stderr).rstrip() or "(empty)"
    return CommandError(
        f"{operation}: container {name} exited with status {state['ExitCode']}. Its log:\n{log}",
        hint="correct the cause, then start the container again",
    )
