"""`docker compose`: run a multi-container project that is defined in a Compose file.

`commands/compose_file/` loads the file into a `Project`. `planning/` reads the current state from
the engine and computes the actions that lead to the desired state, and `execution/` runs them. Only
the Docker Engine API is used, so any engine works. Labels, names and output match Compose v2.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, cast

from labkit.base.errors import CommandError
from labkit.commands.compose.tables import COMMANDS
from labkit.commands.grammar.exit_status import run_reporting_errors
from labkit.commands.grammar.flags import FlagError, FlagHelp, Flags, flag_usages, parse_flags
from labkit.commands.grammar.tree import Command, help_text

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.grammar.completion import Completion
    from labkit.commands.surface import Surface

__all__ = ["COMMANDS", "complete", "main"]


def main(argv: Sequence[str], *, client: Client, surface: Surface, cwd: Path) -> int:
    """Run `docker compose ARGV` and return its exit code. User errors are printed, not raised."""
    return run_reporting_errors(lambda: _main(argv, client, surface, cwd), surface)


def _main(argv: Sequence[str], client: Client, surface: Surface, cwd: Path) -> int:
    columns = surface.help_columns
    try:
        options, args = parse_flags(COMMANDS.option_table, argv, interspersed=False)
    except FlagHelp:
        surface.out(_help(columns))
        return 0
    except FlagError as error:
        hint = "docker compose --help lists the options"
        if name := next((arg for arg in argv[1:] if arg in COMMANDS.index), None):
            hint = f"an option of `{name}` comes after it: docker compose {name} --help lists them"
        raise CommandError(str(error), hint=hint) from None
    if options["version"]:
        args = ["version"]
    if not args or args == ["help"]:
        surface.out(_help(columns))
        return 0
    if args[0] == "help":
        args = [*args[1:2], "--help"]
    if args[0] == "alpha" and len(args) > 1:
        args = [" ".join(args[:2]), *args[2:]]
    command = COMMANDS.index.get(args[0])
    if command is None:
        raise CommandError(
            f'unknown docker command: "compose {args[0]}"', hint=_suggest_command(args[0])
        )
    table = [*command.table, *(flag for flag in COMMANDS.option_table if flag.long == "dry-run")]
    try:
        flags, operands = parse_flags(table, args[1:], interspersed=command.interspersed)
    except FlagHelp:
        surface.out(help_text(COMMANDS, command.path, command, columns))
        return 0
    except FlagError as error:
        hint = f"docker compose {args[0]} --help lists the options"
        raise CommandError(str(error), hint=hint) from None
    _check_operands(command, operands)
    if flags.given("dry-run"):  # Compose accepts it after the command too
        options.values["dry-run"] = flags["dry-run"]
    return _call(command, flags, operands, options, client, surface, cwd)


def _call(
    command: Command,
    flags: Flags,
    operands: list[str],
    options: Flags,
    client: Client,
    surface: Surface,
    cwd: Path,
) -> int:
    from labkit.commands.compose.execution.readonly_client import ReadOnlyClient
    from labkit.commands.compose.invocation import ComposeCall

    if options["dry-run"]:
        client = cast("Client", ReadOnlyClient(client))
    name = f"docker compose {command.path}"
    call = ComposeCall(command, name, flags, operands, client, surface, cwd, options=options)
    return call.run("labkit.commands.compose")


def _check_operands(command: Command, operands: Sequence[str]) -> None:
    low, high = command.operands
    count = len(operands)
    if count < low:
        message = f"requires at least {low} arg(s), only received {count}"
    elif high is not None and count > high:
        message = f"accepts at most {high} arg(s), received {count}"
    else:
        return
    raise CommandError(message, hint=f"docker compose {command.path} {command.usage}")


def _suggest_command(name: str) -> str:
    from difflib import get_close_matches

    matches = get_close_matches(name, COMMANDS.index, n=1)
    return (
        f"did you mean docker compose {matches[0]}?"
        if matches
        else "docker compose --help lists the commands"
    )


def _help(columns: int) -> str:
    commands = COMMANDS.children("")
    listing = "".join(f"  {name:<11} {short}\n" for name, short in commands)
    return (
        f"Usage:  docker compose [OPTIONS] COMMAND\n\n{COMMANDS.description}\n\n"
        f"Options:\n{flag_usages(COMMANDS.option_table, columns - 1)}\nCommands:\n{listing}\n"
        "'docker compose COMMAND --help' describes a command.\n"
    )


def complete(words: Sequence[str], current: str, *, client: Client, cwd: Path) -> list[Completion]:
    """Return shell completions for `current`, given the preceding `words` (without `compose`)."""
    from labkit.commands.compose.completion import complete_compose

    return complete_compose(words, current, client, cwd)
