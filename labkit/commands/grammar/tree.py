"""The command tree (like Go's cobra): finding a command, checking its operands, printing help.

Messages and exit codes are those of Docker CLI 28 (measured): a bad flag exits with 125, and a
wrong number of operands or an unknown command with 1.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.errors import CommandError
from labkit.commands.grammar.flags import Flag, Flags, flag_usages, read_table

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.client.selection import Selection
    from labkit.commands.surface import Surface


@dataclass(frozen=True)
class Command:
    """The declaration of one command: its syntax, help and handler.

    `path` is the canonical spelling without the program (`container ls`), `spellings` the others
    in the order help lists them. `handler` is `module:function`; it is imported when needed.
    """

    path: str
    usage: str
    description: str
    handler: str
    operands: tuple[int, int | None] = (0, None)
    spellings: tuple[str, ...] = ()
    interspersed: bool = True
    completes: str = ""
    flags: str = ""

    @cached_property
    def table(self) -> list[Flag]:
        return read_table(self.flags) if self.flags.strip() else []

    @property
    def short(self) -> str:
        """The first line of the description."""
        return self.description.partition("\n")[0]


class Group(NamedTuple):
    """A command that only groups subcommands, such as `container`."""

    path: str
    description: str


@dataclass(slots=True)
class Call:
    """One invocation of a command: its parsed arguments, client, surface and working directory."""

    command: Command
    name: str
    flags: Flags
    args: list[str]
    client: Client
    surface: Surface
    cwd: Path

    @property
    def selection(self) -> Selection:
        """The lab, the engine and the cluster that the command works on."""
        return self.client.selection

    def run(self, package: str) -> int:
        """Import the handler from `package`, call it, and return the exit code."""
        module_name, _, function_name = self.command.handler.partition(":")
        module = importlib.import_module(f"{package}.{module_name}")
        function: Callable[[Call], int | None] = getattr(module, function_name)
        return function(self) or 0


@dataclass(frozen=True)
class Tree:
    """All commands of one program."""

    program: str
    description: str
    commands: tuple[Command, ...]
    groups: tuple[Group, ...]
    common: tuple[str, ...] = field(default=())
    options: str = ""

    @cached_property
    def index(self) -> dict[str, Command]:
        """The commands by every spelling, including aliases."""
        by_spelling: dict[str, Command] = {}
        for command in self.commands:
            for spelling in (command.path, *command.spellings):
                by_spelling[spelling] = command
        return by_spelling

    @cached_property
    def group_index(self) -> dict[str, Group]:
        return {group.path: group for group in self.groups}

    @cached_property
    def option_table(self) -> list[Flag]:
        return read_table(self.options)

    def children(self, prefix: str) -> list[tuple[str, str]]:
        """Return the subcommands of `prefix` ("" for the program) with their summaries, sorted.

        Aliases are left out, as help leaves them out.
        """
        start = f"{prefix} " if prefix else ""
        words: dict[str, str] = {}
        for command in self.commands:
            for spelling in (command.path, *command.spellings):
                head, _, last = spelling.rpartition(" ")
                own_group = command.path.rpartition(" ")[0]
                is_alias = prefix == own_group and prefix != "" and spelling != command.path
                if head == prefix and not is_alias:
                    words[last] = command.short
        for group in self.groups:
            if group.path.startswith(start) and " " not in group.path[len(start) :]:
                words[group.path[len(start) :]] = group.description
        return sorted(words.items())

    def find(self, words: Sequence[str]) -> tuple[str, Command | Group | None, list[str]]:
        """Return the longest command path at the start of `words`, its command, and the remaining
        words.
        """
        path = ""
        used = 0
        for word in words:
            candidate = f"{path} {word}".strip()
            if candidate in self.index:
                command = self.index[candidate]
                # An alias inside its group is shown by its canonical name; `docker ps` keeps its
                # own.
                inside = path != "" and path == command.path.rpartition(" ")[0]
                known_as = command.path if inside else candidate
                return known_as, command, list(words[used + 1 :])
            if candidate not in self.group_index:
                break
            path, used = candidate, used + 1
        return path, self.group_index.get(path), list(words[used:])


def _plural(count: int) -> str:
    return f"{count} argument" if count == 1 else f"{count} arguments"


def check_operands(name: str, command: Command, operands: Sequence[str]) -> None:
    """Raise CommandError with the Docker CLI's message if the number of operands is wrong."""
    low, high = command.operands
    count = len(operands)
    see = "Run"
    if low <= count and (high is None or count <= high):
        return
    if high == 0:
        message = "accepts no arguments"
    elif low == high:
        message = f"requires {_plural(low)}"
    elif high is None:
        message, see = f"requires at least {_plural(low)}", "See"
    elif low == 0:
        message = f"requires at most {_plural(high)}"
    else:
        message = f"requires at least {low} and at most {_plural(high)}"
    raise CommandError(
        f"docker: '{name}' {message}\n\nUsage:  {name} {command.usage}\n\n"
        f"{see} '{name} --help' for more information"
    )


def help_text(
    tree: Tree, path: str, command: Command | Group | None, columns: int, *, foreign: str = ""
) -> str:
    """Return the output of `--help`, omitting flags whose help ends with `foreign`."""
    if command is None:
        return _program_help(tree, columns)
    name = f"{tree.program} {path}".rstrip()
    if isinstance(command, Group):
        return _group_help(tree, name, path, command)
    text = f"Usage:  {name} {command.usage}".rstrip() + f"\n\n{command.description}\n"
    if command.spellings:
        names = ", ".join(
            f"{tree.program} {spelling}" for spelling in (command.path, *command.spellings)
        )
        text += f"\nAliases:\n  {names}\n"
    if children := tree.children(path) if path else ():
        text += f"\nCommands:\n{_listing(children)}"
    if command.table:
        text += f"\nOptions:\n{flag_usages(command.table, columns - 1, foreign=foreign)}"
    return text


def _listing(words: Sequence[tuple[str, str]]) -> str:
    width = max([11, *(len(word) for word, _ in words)])
    return "".join(f"  {word:<{width}} {short}\n" for word, short in words)


def _group_help(tree: Tree, name: str, path: str, group: Group) -> str:
    return (
        f"Usage:  {name} COMMAND\n\n{group.description}\n\nCommands:\n"
        f"{_listing(tree.children(path))}\n"
        f"Run '{name} COMMAND --help' for help on a command.\n"
    )


def _program_help(tree: Tree, columns: int) -> str:
    words = dict(tree.children(""))
    common = [(word, words[word]) for word in tree.common if word in words]
    management = [(word, short) for word, short in words.items() if word in tree.group_index]
    listed = {word for word, _ in common} | {word for word, _ in management}
    others = [(word, short) for word, short in words.items() if word not in listed]
    program = tree.program
    return (
        f"Usage:  {program} [OPTIONS] COMMAND\n\n{tree.description}\n\n"
        f"Common Commands:\n{_listing(common)}\n"
        f"Management Commands:\n{_listing(management)}\n"
        f"Commands:\n{_listing(others)}\n"
        f"Global Options:\n{flag_usages(tree.option_table, columns - 1)}\n"
        f"Run '{program} COMMAND --help' for help on a command.\n"
    )
