"""A typed command line, and the mistakes that all of labkit's command lines have in common."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from pathlib import Path

from labkit.client.diagnosis.patterns import closest
from labkit.commands.grammar.flags import Flag, FlagError, FlagHelp, Flags, parse_flags
from labkit.commands.grammar.tree import Command, Tree

_LOOKALIKES = re.compile(r"(?<!\S)[\u2010-\u2015\u2212]|[\u2018\u2019\u201c\u201d\u201e\u00a0]")
_PLACEHOLDER = re.compile(r"(?<![<\w])<[A-Za-z][\w-]*>|(?<!\S)\[[A-Z][A-Z.]+\]")
_QUOTED = re.compile(r"""'[^']*'|"[^"]*\"""")


@dataclass(frozen=True)
class TypedLine:
    """A command line, read as far as possible. `flags` is empty if one of them is invalid."""

    tree: Tree
    text: str
    path: str
    command: Command | None
    args: Sequence[str]
    flags: Flags
    operands: Sequence[str]
    options: Flags = field(default_factory=Flags)
    """The program's own options, before the command."""

    @property
    def verb(self) -> str:
        """The command's canonical path, such as `container ls` for `ps`, or ""."""
        return self.command.path if self.command else ""


def read_line(
    tree: Tree, text: str, argv: Sequence[str], inherited: Sequence[Flag] = ()
) -> TypedLine:
    """Read `argv`, which `text` expanded to. Every command accepts the `inherited` flags."""
    try:
        options, argv = parse_flags(tree.option_table, argv, interspersed=False)
    except (FlagError, FlagHelp):
        return TypedLine(tree, text, "", None, argv, Flags(), ())
    path, command, args = tree.find(argv)
    if not isinstance(command, Command):
        return TypedLine(tree, text, path, None, args, Flags(), args)
    try:
        table = [*inherited, *command.table]
        flags, operands = parse_flags(table, args, interspersed=command.interspersed)
    except (FlagError, FlagHelp):
        flags, operands = Flags(), []
    return TypedLine(tree, text, path, command, args, flags, operands, options)


def explain_missing_file(name: str) -> str:
    """Return where a file that a line names was looked for, with a similar name if there is one."""
    path = Path(name).absolute()
    similar = closest(path.name, (sibling.name for sibling in path.parent.glob("*")))
    advice = f"{path.parent} has no {path.name}"
    if similar:
        return f"{advice}: did you mean {similar}?"
    return f"{advice}: correct the path, or create the file first"


def advise_on_syntax(line: TypedLine, error: str, synonyms: Mapping[str, str]) -> str | None:
    """Return advice on pasted characters, placeholders, commands and flags.

    `synonyms` maps command names that other tools have to the ones to use here.
    """
    program = line.tree.program
    unquoted = _QUOTED.sub("''", line.text)
    if lookalike := _LOOKALIKES.search(unquoted):
        name = unicodedata.name(lookalike[0]).lower()
        plain = "space" if "space" in name else "quotes" if "quot" in name else "hyphens (- or --)"
        return (
            f"the line has a pasted {name} (U+{ord(lookalike[0]):04X}), which word processors "
            f"and web pages put in: type plain {plain} instead"
        )
    if placeholder := _PLACEHOLDER.search(unquoted):
        return f"{placeholder[0]} is a placeholder: replace it, brackets included, or leave it out"
    if line.command is not None:
        return _advise_on_flags(line, [*line.command.table, *line.tree.option_table], error)
    if not line.operands or not re.search(r'unknown command(: docker| ")', error):
        return None
    typed = line.operands[0]
    if not line.path and typed in (program, "sudo", "$"):
        return f"%{program} already stands for the program: leave out “{typed}”"
    siblings = [name for name, _ in line.tree.children(line.path)]
    prefix = f"%{program} {line.path}".strip()
    if synonym := synonyms.get(f"{line.path} {typed}".strip()):
        return synonym
    if similar := closest(typed, siblings):
        return f"did you mean `{prefix} {similar}`?"
    listed = f": {', '.join(siblings)}" if line.path else ""
    return f"`{prefix} --help` lists the commands{listed}"


def _advise_on_flags(line: TypedLine, table: Sequence[Flag], error: str) -> str | None:
    names = [flag.long for flag in table if not flag.hidden]
    shorthands = {flag.short for flag in table}
    args = list(takewhile("--".__ne__, line.args))
    is_refused = "unknown flag" in error or "unknown shorthand flag" in error
    # `-namespace x` is no parse error: it reads as `-n amespace`, followed by an operand.
    own_args = args if is_refused else args[: len(args) - _passed_on(line)]
    for arg in own_args:
        name = arg.lstrip("-").partition("=")[0]
        if re.match(r"-\w\w", arg) and name in names:
            return f"a long option has two hyphens: write `--{name}`"
    refused = re.search(r"unknown flag: --([\w-]+)|unknown shorthand flag: '(.)'", error)
    if refused is None:
        return None
    if (name := refused[1]) is not None:
        completions = [long for long in names if long.startswith(name)]
        if name in shorthands or (len(name) < 4 and set(name) <= shorthands and not completions):
            return f"an option of one letter has one hyphen: write `-{name}`"
        if similar := closest(name, names) or (completions[0] if len(completions) == 1 else None):
            return f"did you mean `--{similar}`?"
    return f"`%{line.tree.program} {line.path} --help` lists the options of this command"


def _passed_on(line: TypedLine) -> int:
    """Return how many of the last arguments are the operands of a command such as `run`."""
    return len(line.operands) if line.command and not line.command.interspersed else 0
