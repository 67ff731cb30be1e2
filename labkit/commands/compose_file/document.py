"""The YAML parser for Compose files, which follows go-yaml and limits its resource use.

The tree is built here from PyYAML's events, for three reasons: every value keeps its position,
nesting uses no stack, and an alias counts as its expanded size, so that ten lines cannot expand
into a billion values.
"""

from __future__ import annotations

import re
from typing import Any

import yaml

from labkit.base.files.json_text import DEPTH_MAX, TOO_DEEP
from labkit.base.files.text_files import describe_unusual_whitespace, describe_yaml_cause
from labkit.base.files.yaml_loader import json_as_yaml
from labkit.commands.compose_file.nodes import ComposeFileError, Mark, Node, Source

_NODES_MAX = 100_000
_TEXT_PER_NODE = 100  # this many characters count as one more node

_LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

_INT = re.compile(r"[-+]?(0b[01_]+|0o?[0-7_]+|0x[0-9a-fA-F_]+|[1-9][0-9_]*|0)\Z")
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?\Z")
_CONSTANTS: dict[str, bool | float | None] = {
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
    **dict.fromkeys(("true", "True", "TRUE"), True),
    **dict.fromkeys(("false", "False", "FALSE"), False),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf"), float("inf")),
    "-.inf": float("-inf"),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), float("nan")),
}

_MISSING_SPACE = re.compile(r"\s*(?:- )?([a-z_]+:[^\s/][^\s:]*)")
_INDENT = "the indentation differs from the surrounding lines, or a value with ': ' needs quotes"
_DASH = "the list is interrupted here: every entry must begin with '-' in the same column"
_ANCHOR = "an anchor (&name) must be defined before the alias (*name) that uses it"
# Each entry: a substring of the parser's message, and the hint.
_ADVICE = (
    ("cannot start any token", "this character has a meaning in YAML: put the text in quotes"),
    ("mapping values are not allowed", _INDENT),
    ("did not find expected key", "this line is indented differently from its siblings"),
    ("did not find expected '-' indicator", _DASH),
    ("did not find expected ',' or", "a '[' or '{' above it is never closed"),
    ("unknown anchor", _ANCHOR),
    ("control characters", "the file is not text, or not UTF-8"),
)


def parse(source: Source) -> list[Node]:
    """Return the non-empty YAML documents of a source.

    Raises ComposeFileError with go-yaml's message and the position.
    """
    builder = _Builder(source)
    try:
        for event in yaml.parse(json_as_yaml(source.text), Loader=_LOADER):
            builder.take(event)
    except yaml.YAMLError as error:
        raise _syntax_error(source, error) from None
    return [document for document in builder.documents if document.value is not None]


def _syntax_error(source: Source, error: yaml.YAMLError) -> ComposeFileError:
    yaml_mark = getattr(error, "problem_mark", None) or getattr(error, "context_mark", None)
    problem = str(getattr(error, "problem", None) or getattr(error, "reason", None) or error)
    if yaml_mark is None:
        position = getattr(error, "position", None)
        before = source.text[:position] if isinstance(position, int) else ""
        mark = Mark(source, before.count("\n") + 1, len(before) - (before.rfind("\n") + 1) + 1)
    else:
        mark = Mark(source, yaml_mark.line + 1, yaml_mark.column + 1)
    if cause := describe_yaml_cause(error, source.text):
        return ComposeFileError(f"yaml: line {mark.line}: {problem}", mark, cause)
    for number in (mark.line, mark.line - 1):
        unspaced = _MISSING_SPACE.match(source.line(number))
        if unspaced and "mapping values are not allowed" in problem:
            advice = f"'{unspaced[1]}' on line {number} needs a space after its ':'"
            return ComposeFileError(f"yaml: line {mark.line}: {problem}", mark, advice)
    if whitespace_hint := describe_unusual_whitespace(
        "\n".join(source.text.split("\n")[: mark.line])
    ):
        return ComposeFileError(f"yaml: line {mark.line}: {problem}", mark, whitespace_hint)
    for fragment, advice in _ADVICE:
        if fragment in problem:
            return ComposeFileError(f"yaml: line {mark.line}: {problem}", mark, advice)
    return ComposeFileError(f"yaml: line {mark.line}: {problem}", mark)


class _Frame:
    """A collection that is still being parsed. In a mapping, `key` is the key without a
    value yet.
    """

    __slots__ = ("anchor", "key", "merged", "node", "size")

    def __init__(self, node: Node, anchor: str | None) -> None:
        self.node = node
        self.anchor = anchor
        self.size = 1
        self.key: Node | None = None
        self.merged: list[Node] = []


class _Builder:
    """A builder of nodes from parser events. A node's `size` includes its expanded aliases."""

    def __init__(self, source: Source) -> None:
        self.source = source
        self.documents: list[Node] = []
        self.open: list[_Frame] = []
        self.anchors: dict[str, tuple[Node, int]] = {}

    def take(self, event: Any) -> None:
        if isinstance(event, yaml.ScalarEvent):
            node = Node(_scalar(event), self.mark(event), None, _tag(event.tag))
            size = 1 + len(event.value) // _TEXT_PER_NODE
            if event.anchor:
                self.anchors[event.anchor] = (node, size)
            self.put(node, size, text=event.value, plain=not event.style)
        elif isinstance(event, yaml.AliasEvent):
            self.put(*self.alias(event))
        elif isinstance(event, yaml.CollectionStartEvent):
            if len(self.open) >= DEPTH_MAX:
                raise self.fail(event, TOO_DEEP)
            empty: Any = {} if isinstance(event, yaml.MappingStartEvent) else []
            node = Node(empty, self.mark(event), None, _tag(event.tag))
            if event.anchor:
                self.anchors[event.anchor] = (node, 0)
            self.open.append(_Frame(node, event.anchor))
        elif isinstance(event, yaml.CollectionEndEvent):
            frame = self.open.pop()
            _merge_in(frame)
            if frame.anchor:
                self.anchors[frame.anchor] = (frame.node, frame.size)
            self.put(frame.node, frame.size)
        elif isinstance(event, yaml.DocumentStartEvent):
            self.anchors.clear()

    def alias(self, event: Any) -> tuple[Node, int]:
        name = event.anchor
        if name not in self.anchors:
            raise self.fail(event, f"unknown anchor '{name}' referenced")
        node, size = self.anchors[name]
        if not size:
            raise self.fail(event, f"anchor '{name}' value contains itself")
        return node, size

    def put(self, node: Node, size: int, text: str | None = None, plain: bool = False) -> None:
        """Add a finished value to the enclosing collection."""
        if not self.open:
            self.documents.append(node)
            return
        frame = self.open[-1]
        frame.size += size
        if frame.size > _NODES_MAX:
            problem = "document contains excessive aliasing" if self.anchors else "too many values"
            raise self.fail(node, f"{problem} (over {_NODES_MAX})")
        collection = frame.node.value
        if isinstance(collection, list):
            collection.append(node)
        elif frame.key is None:
            frame.key = self.key(node, text, plain)
        else:
            key, frame.key = frame.key, None
            entry = Node(node.value, node.mark, key.mark, node.tag)
            if key.value is None:
                frame.merged += self.merged(entry)
            elif key.value in collection:
                first = collection[key.value].key.line
                raise self.fail(
                    key,
                    f'mapping key "{key.value}" already defined at line {first}',
                    "remove one of the two: YAML would silently keep only one",
                )
            else:
                collection[key.value] = entry

    def key(self, node: Node, text: str | None, plain: bool) -> Node:
        """Return a mapping key as a string node, or with the value None for the merge key `<<`."""
        if isinstance(node.value, dict | list):
            raise self.fail(node, "a mapping key has to be text", "'{{…}}' needs quotes around it")
        if text is None:  # an alias to a scalar
            text = "" if node.value is None else str(node.value)
        return Node(None if text == "<<" and plain else text, node.mark)

    def merged(self, entry: Node) -> list[Node]:
        sources = entry.value if isinstance(entry.value, list) else [entry]
        if not all(isinstance(source.value, dict) for source in sources):
            raise self.fail(entry, "map merge requires map or sequence of maps as the value")
        return list(sources)

    def mark(self, event: Any) -> Mark:
        return Mark(self.source, event.start_mark.line + 1, event.start_mark.column + 1)

    def fail(self, where: Any, problem: str, advice: str = "") -> ComposeFileError:
        mark = where.at() if isinstance(where, Node) else self.mark(where)
        return ComposeFileError(f"yaml: line {mark.line}: {problem}", mark, advice)


def _merge_in(frame: _Frame) -> None:
    """Apply merge keys (`<<`): explicit keys take precedence, then earlier sources."""
    for source in frame.merged:
        for name, entry in source.value.items():
            frame.node.value.setdefault(name, entry)


def _tag(tag: str | None) -> str:
    return tag[1:] if tag in ("!reset", "!override") else ""


def _scalar(event: Any) -> Any:
    if event.tag == "tag:yaml.org,2002:str" or (event.style and not event.tag):
        return event.value
    return resolve_scalar(event.value)


def resolve_scalar(text: str) -> str | int | float | None:
    """Resolve an unquoted scalar as go-yaml does: YAML 1.2's constants, and 1.1's octal numbers.

    `yes`, `on` and `22:22` stay text, unlike in YAML 1.1.
    """
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    if len(text) <= 64:
        if _INT.match(text):
            digits = text.replace("_", "").lower()
            sign, digits = (digits[0], digits[1:]) if digits[0] in "+-" else ("", digits)
            if len(digits) > 1 and digits[0] == "0" and digits[1] in "01234567":
                digits = "0o" + digits
            try:
                return int(sign + digits, 0)
            except ValueError:  # `0x_` is text
                return text
        if _FLOAT.match(text):
            return float(text)
    return text
