"""Detection of command lines that attach the user's terminal to a container."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.docker.connection import select_client
from labkit.commands.docker.container.session import parse_detach_keys
from labkit.commands.docker.dispatch import COMMANDS
from labkit.commands.grammar.flags import FlagError, FlagHelp, Flags, parse_flags
from labkit.commands.grammar.tree import Command

if TYPE_CHECKING:
    from labkit.client import Client


_PROMPTS = frozenset(
    {"sh", "bash", "ash", "dash", "zsh", "python", "python3", "node", "psql", "mysql", "mariadb"}
    | {"redis-cli", "sqlite3", "irb", "mongosh"}
)
_FULL_SCREEN = frozenset({"top", "htop", "vi", "vim", "nano", "less", "watch"})


def needs_keyboard(command: Sequence[str]) -> bool:
    """Return whether a command is a shell or REPL without a script, or a full-screen program."""
    program, args = command[0].rpartition("/")[2], command[1:]
    if program in _FULL_SCREEN:
        return not any(arg.startswith("-b") for arg in args)  # top's batch mode
    if program in ("psql", "mysql", "mariadb"):
        return not any(re.match(r"-\w*[ceflV]$|--(command|execute|file|version)", a) for a in args)
    return program in _PROMPTS and set(args) <= {"-i", "-l", "--login"}


def detach_keys(argv: Sequence[str], client: Client) -> bytes | None:
    """Return the detach keys of the session that `docker ARGV` would open, or None if it opens
    none.

    An invalid line opens none; running it reports the error. For `attach` and `start`, the
    container is inspected.
    """
    try:
        options, words = parse_flags(COMMANDS.option_table, argv, interspersed=False)
        _, command, rest = COMMANDS.find(words)
        if not isinstance(command, Command):
            return None
        flags, operands = parse_flags(command.table, rest, interspersed=command.interspersed)
        client = select_client(options, client, Path())
        if operands and _is_interactive(command.path, flags, operands, client):
            return parse_detach_keys(flags["detach-keys"])
    except (FlagError, FlagHelp, CommandError, LabkitError, OSError):
        return None
    return None


def _is_interactive(path: str, flags: Flags, operands: Sequence[str], client: Client) -> bool:
    if path == "container run":
        stdin = "stdin" in [stream.lower() for stream in flags["attach"]] or (
            flags["interactive"] and not flags["attach"]
        )
        return bool(flags["tty"] and stdin and not flags["detach"])
    if path == "container exec":
        return bool(flags["tty"] and flags["interactive"] and not flags["detach"])
    if path == "container attach":
        return not flags["no-stdin"] and _has_tty_stdin(operands[0], client, running=True)
    if path == "container start":
        return bool(flags["interactive"]) and _has_tty_stdin(operands[0], client, running=False)
    return False


def _has_tty_stdin(name: str, client: Client, *, running: bool) -> bool:
    container: dict[str, Any] = client.request("GET", f"/containers/{name}/json").json()
    config = container["Config"]
    return bool(
        config.get("Tty")
        and config.get("OpenStdin")
        and (container["State"].get("Running") or not running)
    )
