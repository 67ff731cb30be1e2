"""The place of a cursor in YAML, read from the indentation, because unfinished text does not parse.

A path has the keys from the root, with `ITEM` for each entry of a list.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

ITEM = "-"
_LINE = re.compile(r"( *(?:- +)*)(?:([^\s:#]+):(?: +|$))?(.*)")
_SEPARATOR = re.compile(r"^---.*\n", re.MULTILINE)


@dataclass(slots=True)
class YamlNode:
    """A key or a list item, with the text that follows it in its line."""

    name: str = ""
    column: int = -1
    value: str = ""
    children: list[YamlNode] = field(default_factory=list)

    def child(self, name: str) -> YamlNode:
        """Return the entry under a key, or an empty one."""
        return next((child for child in self.children if child.name == name), YamlNode())

    @property
    def names(self) -> list[str]:
        """The keys of this mapping."""
        return [child.name for child in self.children]


@dataclass(frozen=True, slots=True)
class Place:
    """A cursor within `parent`, which is at `path`. With `is_value`, its line has that key."""

    root: YamlNode
    parent: YamlNode
    path: tuple[str, ...]
    prefix: str
    is_value: bool
    has_colon: bool
    """Whether the cursor is in a key that already has its colon."""


def locate(before: str, after: str) -> Place:
    """Return the place between two texts, within its own document."""
    *above, current = _SEPARATOR.split(before)[-1].split("\n")
    rest, *below = _SEPARATOR.split(after)[0].split("\n")
    stack = [YamlNode()]
    _read_lines(stack, above)
    key, prefix = _read_line(stack, current)
    path = tuple(entry.name for entry in stack[1:])
    place = Place(stack[0], stack[-1], path, prefix, bool(key), bool(re.match(r"\w*:", rest)))
    _read_lines(stack, below)
    return place


def _read_lines(stack: list[YamlNode], lines: list[str]) -> None:
    for line in lines:
        if line.strip() and not line.lstrip().startswith("#"):
            _read_line(stack, line.rstrip() + " ")


def _read_line(stack: list[YamlNode], line: str) -> tuple[str, str]:
    """Add a line's entries to the open ones in `stack`, and return its key and its value."""
    match = _LINE.match(line)
    assert match is not None
    lead, key, value = match.groups("")
    entries = [YamlNode(ITEM, dash.start()) for dash in re.finditer(ITEM, lead)]
    column = entries[0].column if entries else len(lead)
    while stack[-1].column >= column:
        if entries and stack[-1].column == column and stack[-1].name != ITEM:
            break  # a list may start in the column of its key
        stack.pop()
    if key:
        entries.append(YamlNode(key, len(lead), value.partition(" #")[0].strip(" \"'")))
    for entry in entries:
        stack[-1].children.append(entry)
        stack.append(entry)
    return key, value
