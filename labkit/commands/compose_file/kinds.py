"""The base class of the value types in a Compose file, and the scalar types.

A kind defines three things for a value: how it is validated, its long ("canonical") form, and how a
later file's value is merged into it. `schema` is a table of kinds. Kinds always return the
canonical form, so merging never sees short syntax.
"""

from __future__ import annotations

import math
import os
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.quantities import format_duration, parse_bytes, parse_duration_ns
from labkit.base.errors import InvalidParameter
from labkit.commands.compose_file.nodes import ComposeFileError, Node, nearest, node_of


@dataclass(frozen=True, slots=True)
class FileContext:
    """The context of the file whose values a kind reads.

    `folder` is the base directory for relative paths. With `raw`, variables were not interpolated,
    so a string that contains `$` is accepted as any type. `warn` receives warnings for the user.
    With `is_first`, there is no earlier value for a key without a value to leave unchanged.
    """

    file: str
    folder: Path
    home: str = ""
    raw: bool = False
    warn: Callable[[str], object] = str  # the default discards warnings
    is_first: bool = False
    port_ranges: list[int] = field(default_factory=list)
    """The length of each range of ports so far, in all files of the project."""

    def fail(self, node: Node, path: str, problem: str, advice: str = "") -> ComposeFileError:
        """Return Compose's validation error for a value that violates the specification."""
        where = path or "(root)"
        return ComposeFileError(f"validating {self.file}: {where} {problem}", node.at(), advice)

    def locate(self, text: str) -> str:
        """Return the absolute, normalised form of a path. Symbolic links are not resolved."""
        if text == "~" or text.startswith("~/"):
            text = self.home + text[1:] if self.home else text
        return os.path.normpath(os.path.join(self.folder, text))


def child_path(path: str, name: object) -> str:
    """Return the dotted path of an entry, such as `services.web.ports.0`."""
    return f"{path}.{name}" if path else str(name)


class Kind:
    """A value type of the schema: its conversion to canonical form and its merge rule."""

    kept: bool = False
    """True if false, zero and empty values are significant. If not, they are omitted."""

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        """Validate a node and return its canonical form. Raises ComposeFileError."""
        if reader.raw and isinstance(node.value, str) and "$" in node.value:
            return node
        return node.with_value(node_of(self.convert(node, path, reader), node).value)

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:  # noqa: ARG002
        """Return the canonical value that `read` stores in the node."""
        return node.value

    def merge(self, old: Node, new: Node) -> Node:  # noqa: ARG002
        """Return the result of merging a later file's value `new` into `old`."""
        return new


class Anything(Kind):
    """An unvalidated value, such as an extension field."""


@dataclass(frozen=True)
class Text(Kind):
    """A string. With `loose`, numbers and booleans are converted to strings as in Go."""

    loose: bool = False
    nullable: bool = False

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        value = node.value
        if isinstance(value, str) or (value is None and self.nullable):
            return value
        if self.loose and isinstance(value, bool | int | float):
            return _go_text(value)
        advice = ""
        if isinstance(value, bool | int | float):
            advice = f'write it in quotes: "{_go_text(value)}"'
        raise reader.fail(node, path, "must be a string", advice)


def _go_text(value: float) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e21:
        return str(int(value))
    return str(value)


@dataclass(frozen=True)
class Choice(Kind):
    """One of a fixed set of strings."""

    words: tuple[str, ...]

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        if node.value in self.words and isinstance(node.value, str):
            return node.value
        choices = ", ".join(f"'{choice}'" for choice in self.words)
        raise reader.fail(
            node, path, f"must be one of {choices}", nearest(str(node.value), self.words)
        )


@dataclass(frozen=True)
class Flag(Kind):
    """A boolean, or a string that spells one."""

    kept: bool = False

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        value = node.value
        if isinstance(value, str):
            word = value.lower()
            if word in ("true", "1", "yes", "y", "on", "t"):
                return True
            if word in ("false", "0", "no", "n", "off", "f"):
                return False
        if isinstance(value, bool):
            return value
        raise reader.fail(node, path, "must be a boolean", "write true or false")


@dataclass(frozen=True)
class Number(Kind):
    """A bounded number, or a string that spells one. It must be an integer unless `fraction`."""

    least: float = -(1 << 63)
    most: float = (1 << 63) - 1
    fraction: bool = False
    kept: bool = False

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        value = node.value
        type_name = "number" if self.fraction else "integer"
        if isinstance(value, str):
            try:
                value = float(value) if self.fraction else int(value, 10)
            except ValueError:
                raise reader.fail(node, path, f"must be a {type_name}") from None
        if isinstance(value, bool) or not isinstance(value, int | float):
            raise reader.fail(node, path, f"must be a {type_name}")
        if isinstance(value, float):
            if not math.isfinite(value) or not (self.fraction or value.is_integer()):
                raise reader.fail(node, path, f"must be a {type_name}")
            value = int(value) if value.is_integer() else value
        if not self.least <= value <= self.most:
            side, bound = ("less", self.most) if value > self.most else ("greater", self.least)
            raise reader.fail(node, path, f"must be {side} than or equal to {bound:g}")
        return value


class Size(Kind):
    """A size in bytes, as a string of digits: `64m` is 67108864. -1 means unlimited."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        value = node.value
        if isinstance(value, bool) or not isinstance(value, str | int | float):
            raise reader.fail(node, path, "must be a string")
        text = _go_text(value) if not isinstance(value, str) else value
        if text == "-1":
            return text
        try:
            return str(parse_bytes(text))
        except InvalidParameter as error:
            advice = "a number and a unit: 512m, 1.5g"
            raise reader.fail(node, path, str(error), advice) from None


class Mode(Kind):
    """A file mode: an octal string, or the number that YAML parsed it as."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        value = node.value
        if isinstance(value, str) and re.fullmatch("[0-7]{1,7}", value):
            return f"0{int(value, 8):o}"
        if isinstance(value, int) and not isinstance(value, bool) and 0 <= value <= 0o7777:
            return f"0{value:o}"
        raise reader.fail(node, path, "must be a file mode", "four octal digits: 0440")


class Duration(Kind):
    """A duration in Go's notation: `90s` becomes `1m30s`."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        value = node.value
        if isinstance(value, int) and not isinstance(value, bool):
            raise reader.fail(node, path, "must be a string", f"give a unit: {value}s")
        if not isinstance(value, str):
            raise reader.fail(node, path, "must be a string", "a number and a unit: 10s, 1m30s")
        try:
            return format_duration(parse_duration_ns(value))
        except InvalidParameter as error:
            raise reader.fail(node, path, str(error), "a number and a unit: 10s, 1m30s") from None


class PathText(Kind):
    """A local path, made absolute."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        if not isinstance(node.value, str):
            raise reader.fail(node, path, "must be a string")
        return reader.locate(node.value)
