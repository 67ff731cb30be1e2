"""Parsing and dispatch of labkit's own commands, which are declared in tables like Docker's."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.commands.grammar.flags import Flag, FlagError, FlagHelp, Flags, Validators, parse_flags
from labkit.commands.grammar.tree import Call, Command, Group, Tree, help_text

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


class CommandLineError(InvalidParameter):
    """A command line that does not match its command's table. No request has been sent."""

    def __init__(self, message: str, *, hint: str, code: int = InvalidParameter.exit_code) -> None:
        super().__init__(message, hint=hint)
        self.exit_code = code


def dispatch(
    tree: Tree,
    words: Sequence[str],
    lab: LabClient,
    surface: Surface,
    validators: Validators | None = None,
    *,
    package: str = "labkit.commands.swarm",
    misuse: int = CommandLineError.exit_code,
) -> int:
    """Run one command line with its handler from `package`, and return the exit code.

    Help needs no daemon. Raises CommandLineError, whose exit code is `misuse`.
    """
    if {"-h", "--help"} & set(words):
        command_for_help = next((tree.index[word] for word in words if word in tree.index), None)
        return _help(tree, command_for_help, surface)
    path, command, rest = tree.find(words)
    if not isinstance(command, Command):
        available = ", ".join(word for word, _ in tree.children(""))
        prefix = f"unknown command '{words[0]}'; choose one of:" if words else "name a command:"
        raise CommandLineError(f"{prefix} {available}", hint=f"{tree.program} --help", code=misuse)
    line = parse_command_line(tree.program, command, rest, surface, validators, misuse=misuse)
    if line is None:
        return 0
    flags, operands = line
    name = f"{tree.program} {path}"
    return Call(command, name, flags, operands, lab, surface, Path()).run(package)


def parse_command_line(
    program: str,
    command: Command,
    words: Sequence[str],
    surface: Surface,
    validators: Validators | None = None,
    *,
    misuse: int = CommandLineError.exit_code,
) -> tuple[Flags, list[str]] | None:
    """Return the flags and operands, or print help and return None if help was requested.

    Raises CommandLineError. A program with a single command has it at the path "".
    """
    name = f"{program} {command.path}".rstrip()
    prefix = f"{command.path}: " if command.path else ""
    try:
        flags, operands = parse_flags(
            command.table, _expand_abbreviations(command.table, words), validators=validators
        )
    except FlagHelp:
        _help(Tree(program, "", (), ()), command, surface)
        return None
    except FlagError as error:
        raise CommandLineError(str(error), hint=f"{name} --help", code=misuse) from None
    low, high = command.operands
    if len(operands) < low:
        expected = command.usage.removeprefix("[OPTIONS] ")
        raise CommandLineError(f"{prefix}{expected} is missing", hint=f"{name} --help", code=misuse)
    if high is not None and len(operands) > high:
        raise CommandLineError(
            f"{prefix}unexpected argument '{operands[high]}'",
            hint=f"{name} --help",
            code=misuse,
        )
    return flags, operands


def whole_number(text: str) -> int:
    """Parse an integer flag value."""
    try:
        return int(text)
    except ValueError:
        raise ValueError("expected a whole number, such as 3") from None


def one_of(*choices: str) -> Callable[[str], str]:
    """Return a validator that accepts only the given values."""

    def validate(text: str) -> str:
        if text not in choices:
            raise ValueError(f"expected {' or '.join(choices)}")
        return text

    return validate


def _help(tree: Tree, command: Command | None, surface: Surface) -> int:
    topic = command or Group("", tree.description)
    surface.out(help_text(tree, topic.path, topic, surface.help_columns))
    return 0


def _expand_abbreviations(table: Sequence[Flag], args: Sequence[str]) -> list[str]:
    """Expand unambiguous flag prefixes, such as `--man` to `--managers`."""
    expanded = list(args)
    for index, arg in enumerate(expanded):
        if arg == "--":
            break
        name, equals, value = arg.removeprefix("--").partition("=")
        matches = [flag.long for flag in table if flag.long.startswith(name)]
        if arg.startswith("--") and len(matches) == 1:
            expanded[index] = f"--{matches[0]}{equals}{value}"
    return expanded
