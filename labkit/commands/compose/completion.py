"""Shell completion for Compose: commands, flags and the project's services."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.commands.grammar.completion import Completion, propose
from labkit.commands.grammar.flags import FlagError, FlagHelp, parse_flags
from labkit.commands.surface import BufferSurface

if TYPE_CHECKING:
    from labkit.client import Client


_VALUES = {
    "--progress": ("auto", "tty", "plain", "quiet"),
    "--ansi": ("never", "always", "auto"),
    "--rmi": ("local", "all"),
    "--status": ("created", "running", "paused", "restarting", "exited", "dead"),
}
_SERVICE_FLAGS = frozenset({"--scale", "--attach", "--no-attach", "--exit-code-from"})


def complete_compose(
    words: Sequence[str], current: str, client: Client, cwd: Path
) -> list[Completion]:
    """Return the completions of `current` after `words`."""
    from labkit.commands.compose.tables import COMMANDS

    last = words[-1] if words else ""
    if last in _VALUES:
        return [Completion(value, "value") for value in _VALUES[last] if value.startswith(current)]
    try:
        options, rest = parse_flags(COMMANDS.option_table, words, interspersed=False)
    except (FlagError, FlagHelp):
        return []  # the value of an option is being typed
    if not rest:
        if current.startswith("-"):
            names = [f"--{flag.long}" for flag in COMMANDS.option_table]
            return [Completion(name, "flag") for name in names if name.startswith(current)]
        return propose(COMMANDS, rest, current, client)
    command = COMMANDS.index.get(rest[0])
    if command is None:
        return []
    wants_service = last in _SERVICE_FLAGS or (
        command.completes == "compose service" and not current.startswith("-")
    )
    completions = propose(COMMANDS, rest, current, client)
    if completions or not wants_service or (not command.interspersed and len(rest) > 1):
        return completions
    from labkit.commands.compose.invocation import ComposeCall

    flags = parse_flags(command.table, [])[0]
    call = ComposeCall(command, "", flags, [], client, BufferSurface(), cwd, options=options)
    try:
        project, _ = call.project_or_name()
    except (LabkitError, OSError, ValueError):
        return []
    services = sorted(project.services) if project is not None else []
    suffix = "=" if last == "--scale" or command.path == "scale" else ""
    return [
        Completion(service + suffix, "service")
        for service in services
        if service.startswith(current)
    ]
