"""The `kubectl` command line, with kubectl's columns, messages and exit codes.

`main` runs one command. The `cmd` package has one module per command; `describe` and `printers`
mirror the upstream libraries; the other modules are shared by the commands.
"""

from __future__ import annotations

import importlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.grammar.flags import FlagError, FlagHelp, Flags, parse_flags
from labkit.commands.grammar.tree import Command, Group, help_text
from labkit.commands.kubectl.commands import GLOBAL, command_tree, find_command, normalize_args
from labkit.commands.kubectl.real_client import hint_for_flag

if TYPE_CHECKING:
    from labkit.commands.kubectl.call import Call
    from labkit.commands.surface import Surface

__all__ = ["command_tree", "main", "needs_terminal"]


def main(
    argv: Sequence[str],
    *,
    surface: Surface,
    cwd: Path,
    selection: Selection,
    known: dict[Any, Any] | None = None,
) -> int:
    """Run `kubectl ARGV` and return the exit code; user errors are printed, never raised.

    `known` caches API clients between commands.
    """
    clients = known if known is not None else {}
    try:
        return _main(argv, surface, cwd, selection, clients)
    except CommandError as error:
        if error.message:
            surface.err(error.message + "\n")
        if error.hint:
            surface.hint(error.hint)
        return error.exit_code
    except LabkitError as error:
        surface.err(f"error: {error.message}\n")
        if error.hint:
            surface.hint(error.hint)
        return 1
    except BrokenPipeError:
        return 1
    except OSError as error:
        if not error.filename:
            raise
        from labkit.commands.unexpected import describe_os_error

        surface.err(for_terminal(f"error: {describe_os_error(error)}\n"))
        return 1
    except KeyboardInterrupt:
        return 130
    finally:
        if known is None:
            for client in clients.values():
                client.close()


_INTERACTIVE_COMMANDS = frozenset({"attach", "debug", "exec", "run"})


def needs_terminal(words: Sequence[str]) -> bool:
    """Return whether a command line is interactive, such as `exec -it` or `run -it`."""
    rest = normalize_args(words)
    rest = rest[: rest.index("--")] if "--" in rest else rest
    try:
        path, command, operands = find_command(rest)
        if not isinstance(command, Command) or path not in _INTERACTIVE_COMMANDS:
            return False
        flags, args = parse_flags([*GLOBAL, *command.table], operands)
    except (FlagError, FlagHelp):
        return False
    return bool(args and flags["stdin"] and flags["tty"])


def _error_hint(call: Call, message: str) -> str | None:
    from labkit.commands.kubectl.suggestions import hint_for_error

    return hint_for_error(call, message, call.selection)


def _merge_template_into_output(flags: Flags) -> None:
    """Rewrite `-o FORMAT --template TEXT` as `-o FORMAT=TEXT`."""
    if flags.get("template") and "=" not in flags["output"]:
        flags.values["output"] = f"{flags['output'] or 'go-template'}={flags['template']}"


def _flag_error(path: str, error: FlagError) -> CommandError:
    command = f"kubectl {path}".strip()
    message = f"error: {error}\nSee '{command} --help' for usage."
    return CommandError(message, hint=hint_for_flag(path, str(error)))


def _without_token(argv: Sequence[str]) -> Iterator[str]:
    """Yield the arguments with the value of `--token` masked."""
    for previous, arg in pairwise(["", *argv]):
        if arg.startswith("--token="):
            yield "--token=<masked>"
        else:
            yield "<masked>" if previous == "--token" else arg


def _main(
    argv: Sequence[str], surface: Surface, cwd: Path, selection: Selection, clients: dict[Any, Any]
) -> int:
    from labkit.commands.kubectl.call import Call

    tokens, after = _split_at_separator(normalize_args(argv))
    try:
        _, rest = parse_flags(GLOBAL, tokens, interspersed=False)
    except FlagHelp:
        return _print_help(surface, "", None)
    except FlagError as error:
        raise _flag_error("", error) from None
    if not rest or rest[0] == "help":
        path, topic, _ = find_command(rest[1:])
        return _print_help(surface, path, topic)
    path, command, operands = find_command(rest)
    if command is None:
        from labkit.commands.kubectl.plugins import find_plugin, run_plugin

        if plugin_argv := find_plugin(argv):
            return run_plugin(plugin_argv, surface, selection)
        raise CommandError(f'error: unknown command "{rest[0]}" for "kubectl"')
    if not isinstance(command, Command):
        _refuse_unknown_subcommand(path, operands)
        return _print_help(surface, path, command)
    try:
        flags, args = parse_flags([*GLOBAL, *command.table], operands)
    except FlagHelp:
        return _print_help(surface, path, command)
    except FlagError as error:
        raise _flag_error(path, error) from None
    _check_operands(path, command, args)
    _merge_template_into_output(flags)
    call = Call(path, flags, args, after, surface, cwd, selection, clients)
    _apply_common_flags(call, argv)
    return _run_handler(command, call)


def _split_at_separator(tokens: list[str]) -> tuple[list[str], list[str] | None]:
    """Return the arguments before `--`, and those after it or None."""
    if "--" not in tokens:
        return tokens, None
    separator = tokens.index("--")
    return tokens[:separator], tokens[separator + 1 :]


def _print_help(surface: Surface, path: str, topic: Command | Group | None) -> int:
    tree = command_tree(path.partition(" ")[0])
    surface.out(help_text(tree, path, topic, surface.help_columns))
    return 0


def _refuse_unknown_subcommand(group: str, operands: list[str]) -> None:
    with suppress(FlagError, FlagHelp):
        _, operands = parse_flags(GLOBAL, operands, interspersed=False)
    if operands and {"-h", "--help"}.isdisjoint(operands):
        names = ", ".join(name for name, _ in command_tree().children(group))
        raise CommandError(
            f'error: unknown command "{operands[0]}" for "kubectl {group}"',
            hint=f"choose one of: {names}",
        )


def _check_operands(path: str, command: Command, args: list[str]) -> None:
    low, high = command.operands
    if low <= len(args) and (high is None or len(args) <= high):
        return
    usage = f"kubectl {path} {command.usage}"
    see_help = f"See 'kubectl {path} -h' for help and examples"
    if path.startswith("create ") and command.operands == (1, 1):
        raise CommandError(
            f"error: exactly one NAME is required, got {len(args)}\n{see_help}", hint=usage
        )
    raise CommandError(f"error: expected '{usage}'\n{see_help}")


def _apply_common_flags(call: Call, argv: Sequence[str]) -> None:
    from labkit.commands.kubectl.dry_run import DryRun, parse_dry_run

    flags = call.flags
    if flags.given("dry-run"):
        call.dry_run = parse_dry_run(flags["dry-run"])
    if flags.get("local"):
        call.dry_run = DryRun.CLIENT
    if flags.get("record"):
        call.warn("Flag --record has been deprecated, --record will be removed in the future")
        call.change_cause = " ".join(["kubectl", *_without_token(argv)])


def _run_handler(command: Command, call: Call) -> int:
    module, _, function = command.handler.partition(":")
    handler = getattr(importlib.import_module(f"{__name__}.{module}"), function)
    try:
        code = handler(call) or 0
    except CommandError as error:
        if not error.hint:
            error.hint = _error_hint(call, error.message)
        raise
    if call.warnings:
        from labkit.commands.kubectl.suggestions import hint_for_warnings

        hint_for_warnings(call)
    if call.images and call.surface.shows_advice:
        from labkit.client.targets.selection import is_lab_server
        from labkit.commands.unpushed_images import note_unpushed_images

        if is_lab_server(call.selection.paths, call.client.context.server):
            note_unpushed_images(call.images, "kube", call.surface, call.selection)
    return code
