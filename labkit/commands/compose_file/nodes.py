"""YAML nodes that keep their source position, and the error that displays a position."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Any

from labkit.base.errors import InvalidParameter


@dataclass(frozen=True, slots=True)
class Source:
    """A source text: `name` as the user would type it, and `text` for excerpts in errors."""

    name: str
    text: str = field(repr=False, default="")

    def line(self, number: int) -> str:
        """Return line `number` (1-based), or "" if there is no such line."""
        lines = self.text.split("\n", number)
        return lines[number - 1].rstrip("\r") if 0 < number <= len(lines) else ""


@dataclass(frozen=True, slots=True)
class Mark:
    """A position in a source. `line` and `column` are 1-based."""

    source: Source
    line: int
    column: int

    def __str__(self) -> str:
        return f"{self.source.name}:{self.line}:{self.column}"


@dataclass(slots=True)
class Node:
    """A YAML value with its position, its key's position and its tag (`reset` or `override`)."""

    value: Any
    mark: Mark
    key: Mark | None = None
    tag: str = ""

    def at(self) -> Mark:
        """Return the position to show in errors: that of the key if there is one."""
        return self.key or self.mark

    def with_value(self, value: Any) -> Node:
        """Return a node with the same position and tag but another value."""
        return Node(value, self.mark, self.key, self.tag)

    def items(self) -> Iterator[tuple[str, Node]]:
        """Iterate over the entries of a mapping. Other values have none."""
        return iter(self.value.items() if isinstance(self.value, dict) else ())

    def get(self, name: str) -> Node | None:
        """Return an entry of a mapping, or None."""
        entry = self.value.get(name) if isinstance(self.value, dict) else None
        return entry if isinstance(entry, Node) else None


class ComposeFileError(InvalidParameter):
    """An error in a Compose file or in a file that it refers to.

    `reason` is Compose's own message. The full message adds file, line and column, the fix if one
    is known (`advice`), and the source line.
    """

    exit_code = 1

    def __init__(self, reason: str, mark: Mark | None = None, advice: str = "") -> None:
        reason, advice = _printable(reason), _printable(advice)
        self.reason = reason
        self.mark = mark
        self.advice = advice
        if mark is None:
            super().__init__(reason, hint=advice or None)
        else:
            super().__init__(f"{reason}\n{_format_excerpt(mark, advice)}")


def _printable(text: str) -> str:
    """Replace control characters, so that an untrusted file cannot manipulate the terminal."""
    if text.isprintable():
        return text
    return "".join(
        character if character.isprintable() or character == "\n" else "·" for character in text
    )


def _format_excerpt(mark: Mark, advice: str) -> str:
    lines = [f"{mark}: {advice}" if advice else str(mark)]
    quoted = mark.source.line(mark.line)
    if quoted.strip() and len(quoted) < 200:
        number = f"{mark.line:>5} | "
        lines += [
            number + _printable(quoted.replace("\t", "→")),
            " " * (len(number) + mark.column - 1) + "^",
        ]
    return "\n".join(lines)


def nearest(word: str, known: Iterable[str]) -> str:
    """Return a hint such as `did you mean 'image'?`, or "" if no known word is similar."""
    names = {name.replace("-", "_"): name for name in sorted(known)}
    matches = get_close_matches(word.lower().replace("-", "_"), names, n=1, cutoff=0.6)
    return f"did you mean '{names[matches[0]]}'?" if matches else ""


def plain(node: Any) -> Any:
    """Convert a node to plain Python values, recursively."""
    value = node.value if isinstance(node, Node) else node
    if isinstance(value, dict):
        return {name: plain(entry) for name, entry in value.items()}
    if isinstance(value, list):
        return [plain(entry) for entry in value]
    return value


def node_of(value: Any, like: Node) -> Node:
    """Wrap plain values in nodes, recursively, giving each the position of `like`."""
    if isinstance(value, Node):
        return value
    if isinstance(value, dict):
        value = {str(name): node_of(entry, like) for name, entry in value.items()}
    elif isinstance(value, list):
        value = [node_of(entry, like) for entry in value]
    return Node(value, like.mark, like.key)


def list_advice(text: object) -> str:
    """Return how to correct a scalar that stands where a list belongs."""
    if str(text).startswith("-"):
        return f"a space must follow each dash: '- {str(text).split()[0][1:]}'"
    # A comma may also belong to one entry, as in `A=1,2` or `data:/data:ro,z`.
    separator = r",\s*" if re.fullmatch(r"[\w\s,.-]+", str(text)) else r",\s+(?=\S+[=:])"
    return f"write it as a list: {re.split(separator, str(text))}"


def misplaced_key_advice(path: str, key: str) -> str:
    """Return where a key belongs that the service at `path` does not accept, or ""."""
    section, _, service = path.partition(".")
    if section != "services" or "." in service:
        return ""
    if service in ("volumes", "networks", "secrets", "configs"):
        return f"'{service}:' is indented like a service's name: move it to the start of the line"
    if key in ("replicas", "resources", "placement", "update_config", "restart_policy"):
        return f"'{key}' belongs under the service's 'deploy:'"
    if key in ("context", "dockerfile"):
        return f"'{key}' belongs under the service's 'build:'"
    names = {"env": "environment", "cmd": "command", "name": "container_name"}
    return f"did you mean '{names[key]}'?" if key in names else ""
