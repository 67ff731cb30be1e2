"""The course's cheat sheet, generated from the commands that the chapters teach."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Any

from labkit.commands.grammar.tree import Tree
from labkit.lessons.outline.index import chapters
from labkit.lessons.outline.lesson import read_lesson
from labkit.records.course.markup import source_of, tags_of
from labkit.records.course.notebook_file import read_document
from labkit.records.course.private_content import public_document

_LINE = re.compile(r"(?:^|[%!]|&& |\| )(?:docker )?(docker|compose|kubectl) (?=(.+))", re.MULTILINE)
_QUOTED = re.compile(r"`([^`\n]+)`")
_SUMMARY_ROW = re.compile(r"^\| (`[^`]+`.*?) \| (.+) \|$", re.MULTILINE)
_GLOBAL_FLAG = re.compile(r"^(?:(?:-n|-f|--context|--progress) \S+ )+")
_SIBLINGS = re.compile(r"`([a-z ]+) [a-z]+`((?:, `[a-z]+`)+)")
"""Several subcommands in short, as in: `docker volume create`, `ls`, `rm`."""


@dataclass
class _Use:
    """How a command is spelled, the chapter in which it first appears, and an example line."""

    name: str
    link: str
    example: str = ""


def _trees() -> dict[str, tuple[str, Tree]]:
    """Return the program's name and the command tree of each magic."""
    from labkit.commands import compose, docker
    from labkit.commands.kubectl import commands as kubectl

    return {
        "docker": ("docker", docker.COMMANDS),
        "compose": ("docker compose", compose.COMMANDS),
        "kubectl": ("kubectl", kubectl.command_tree()),
    }


def _row(*cells: str) -> str:
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"


def _texts(number: str, document: Mapping[str, Any]) -> Iterator[tuple[bool, str]]:
    """Yield a chapter's code cells and inline code, and whether each may serve as an example."""
    for step in read_lesson(number, document).steps:
        yield step.gap is None, re.sub(r" *\\\n *", " ", step.source)
    for cell in document["cells"]:
        if cell["cell_type"] == "markdown":
            text = source_of(cell)
            for code in _QUOTED.findall(text):
                yield False, code
            for group, siblings in _SIBLINGS.findall(text):
                for sibling in _QUOTED.findall(siblings):
                    yield False, f"{group} {sibling}"


def _spelling(tree: Tree, line: str) -> str | None:
    """Return the words of `line` that name a command, such as `ps` or `rollout undo`."""
    args = _GLOBAL_FLAG.sub("", line).split()
    paths = (" ".join(args[:length]) for length in (3, 2, 1))
    return next((path for path in paths if path in tree.index), None)


def _other_programs(document: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the commands of a chapter's summary that labkit has no help for, with their purpose.

    They are in a table of two columns below the last step.
    """
    steps = {step.id for step in read_lesson("", document).steps if not step.ends_chapter}
    cells = public_document(document)["cells"]
    for cell in reversed(list(takewhile(lambda cell: cell.get("id") not in steps, cells[::-1]))):
        table = "" if "explanation" in tags_of(cell) else source_of(cell)
        for commands, purpose in _SUMMARY_ROW.findall(table):
            has_two_columns = " | " not in purpose
            if has_two_columns and not re.match(r"`%?(docker|compose|kubectl) ", commands):
                yield commands, purpose


def cheat_sheet(course: Path, route: Sequence[str] = ()) -> str:
    """Return Markdown with each command's description, an example and its chapter.

    With `route`, only those chapters count. The line of a gap or a task is an answer, so a
    command that no other cell runs is shown with its syntax instead.
    """
    trees = _trees()
    uses: dict[str, dict[str, _Use]] = {magic: {} for magic in trees}
    others: dict[str, str] = {}
    by_number = {chapter.number: chapter for chapter in chapters(course)}
    for number in route or by_number:
        notebook = by_number[number].notebook
        document = read_document(notebook)
        link = f"[{number}](notebooks/{notebook.name})"
        for is_given, text in _texts(number, document):
            for magic, line in _LINE.findall(text):
                _, tree = trees[magic]
                name = _spelling(tree, line)
                if name is None or "`" in line:
                    continue
                path = tree.index[name].path
                first = uses[magic].setdefault(path, _Use(name, link))
                if is_given and not first.example:
                    first.example = line
        for commands, purpose in _other_programs(document):
            others.setdefault(commands, f"| {commands} | {purpose} | {link} |")
    lines = ["# Cheat sheet", "", "In a cell, write `%docker`, `%compose` or `%kubectl`."]
    for magic, (program, tree) in trees.items():
        if uses[magic]:
            lines += ["", f"## {program}", "", "| Command | Purpose | Example | Chapter |"]
            lines.append("|:--|:--|:--|:--|")
        for path, use in uses[magic].items():
            command = tree.index[path]
            example = use.example or f"{use.name} {command.usage}".strip()
            lines.append(_row(f"`{use.name}`", command.short, f"`{program} {example}`", use.link))
    if others:
        lines += ["", "## Other programs", "", "| Command | Purpose | Chapter |", "|:--|:--|:--|"]
        lines += others.values()
    return "\n".join(lines) + "\n"
