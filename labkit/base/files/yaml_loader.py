"""The YAML loader for manifests, kustomizations and kubeconfigs.

Like kubectl's, it yields only values that JSON has. It bounds nesting and alias expansion, because
ten lines of aliases can stand for a billion values.
"""

from __future__ import annotations

import json
import math
import re
from typing import Any

import yaml
from yaml.composer import Composer, ComposerError
from yaml.constructor import ConstructorError

from labkit.base.files.json_text import DEPTH_MAX, TOO_DEEP

_MAX_ALIASED_NODES = 100_000
_MAX_VALUES = 1_000_000
"""The keys and values of one text. Each takes about 500 bytes of memory while it is read."""
_CHARS_PER_NODE = 100
"""A long string counts as several nodes."""
_TAG = "tag:yaml.org,2002:"
_SEXAGESIMAL = re.compile(r"[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?")
# kubectl's parser, go-yaml v2, reads more spellings as numbers and booleans than PyYAML does.
_INTEGER = re.compile(r"[-+]?(0[xX][0-9a-fA-F]+|0[oO]?[0-7]+|0[bB][01]+|0|[1-9][0-9]*)")
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_SHORT_BOOLEANS = {"y": True, "n": False}
_NOT_BLANK = re.compile(r"\S")
_SURROGATE_ESCAPE = re.compile(
    r"\\\\|\\ud[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2}|\\ud[89a-f][0-9a-f]{2}", re.IGNORECASE
)
"""A pair of escaped surrogates, or a lone one. An escaped backslash is matched to skip it."""
_NOT_LITERAL_IN_YAML = re.compile(r"[\x7f-\x9f\u2028\u2029\ufffe\uffff]")
_TOO_MANY = f"the file has more than {_MAX_VALUES} keys and values: split it"

# kubectl's parser is a port of libyaml; PyYAML's own differs from both, for example on tabs.
_BaseLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
# libyaml's composer recurses in C without a limit, so PyYAML's takes its place.
_BASES: Any = (_BaseLoader,) if issubclass(_BaseLoader, Composer) else (Composer, _BaseLoader)


def is_number(text: str) -> bool:
    """Return whether kubectl reads this text as a number when it is not quoted."""
    digits = text[:1] + text[1:].replace("_", "")
    if _INTEGER.fullmatch(digits):
        return True
    return bool(_FLOAT.fullmatch(digits)) and math.isfinite(float(digits))


def _construct_number(loader: Any, node: yaml.ScalarNode) -> int | float:
    digits = loader.construct_scalar(node).replace("_", "")
    if _INTEGER.fullmatch(digits):
        return int(digits, 8 if re.fullmatch("[-+]?0[0-7]+", digits) else 0)
    number = float(digits)  # fails for .inf and .nan, which JSON lacks
    return int(number) if number.is_integer() and abs(number) < 1e21 else number


class Loader(*_BASES):  # type: ignore[misc]
    """A safe loader with bounded nesting and aliases. Times and `9:30` stay strings."""

    bool_values = _BaseLoader.bool_values | _SHORT_BOOLEANS

    def __init__(self, stream: str | bytes) -> None:
        _BaseLoader.__init__(self, stream)
        Composer.__init__(self)
        self._depth = 0
        self._aliased_nodes = 0
        self._extents: dict[yaml.Node, tuple[int, int]] = {}
        """The node count and the height of each finished node, with its aliases expanded."""

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node:
        """Compose the next node. Raises ComposerError beyond the limits."""
        event: Any = self.peek_event()
        mark = event.start_mark
        if self._depth >= DEPTH_MAX:
            raise ComposerError(None, None, TOO_DEEP, mark)
        self._depth += 1
        node: yaml.Node = super().compose_node(parent, index)
        self._depth -= 1
        if not isinstance(event, yaml.AliasEvent):
            self._extents[node] = self._measure(node)
            return node
        if node not in self._extents:
            raise ComposerError(None, None, "an alias is inside its own anchor", mark)
        size, height = self._extents[node]
        self._aliased_nodes += size
        if self._aliased_nodes > _MAX_ALIASED_NODES:
            problem = f"document contains excessive aliasing (over {_MAX_ALIASED_NODES} values)"
            raise ComposerError(None, None, problem, mark)
        if self._depth + height > DEPTH_MAX:
            raise ComposerError(None, None, TOO_DEEP, mark)
        return node

    def _measure(self, node: yaml.Node) -> tuple[int, int]:
        if isinstance(node, yaml.ScalarNode):
            return 1 + len(node.value) // _CHARS_PER_NODE, 1
        children = node.value
        if isinstance(node, yaml.MappingNode):
            children = [child for pair in node.value for child in pair]
        extents = [self._extents[child] for child in children]
        size = sum(size for size, _ in extents)
        return 1 + size, 1 + max((height for _, height in extents), default=0)

    def resolve(self, kind: type[yaml.Node], value: str, implicit: Any) -> str:
        """Return the tag of an untagged node."""
        tag: str = super().resolve(kind, value, implicit)
        if tag in (f"{_TAG}timestamp", f"{_TAG}value") or (value and _SEXAGESIMAL.fullmatch(value)):
            return f"{_TAG}str"
        if kind is yaml.ScalarNode and implicit[0]:
            if value.lower() in _SHORT_BOOLEANS:
                return f"{_TAG}bool"
            if is_number(value):
                return f"{_TAG}float"
        return tag

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        """Return a node's value. Raises ConstructorError for one that JSON cannot hold."""
        try:
            if node.tag in (f"{_TAG}set", f"{_TAG}omap", f"{_TAG}pairs", f"{_TAG}timestamp"):
                raise ValueError(node.tag)
            value = super().construct_object(node, deep)
            return value.decode() if isinstance(value, bytes) else value
        except (ValueError, LookupError):
            problem = f"cannot read this value as !!{node.tag.removeprefix(_TAG)}"
            raise ConstructorError(None, None, problem, node.start_mark) from None

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[str, Any]:
        """Return a mapping whose keys are strings: `404:` becomes `"404":`."""
        return {
            key if isinstance(key, str) else json.dumps(key): value
            for key, value in super().construct_mapping(node, deep).items()
        }


Loader.add_constructor(f"{_TAG}int", _construct_number)
Loader.add_constructor(f"{_TAG}float", _construct_number)


def _join_surrogates(text: str) -> str:
    """Replace JSON's escaped surrogates with their character, and a lone one as Go does."""

    def character(match: re.Match[str]) -> str:
        if match[0] == "\\\\":
            return match[0]
        decoded: str = json.loads(f'"{match[0]}"')
        return "\ufffd" if "\ud800" <= decoded <= "\udfff" else decoded

    return _SURROGATE_ESCAPE.sub(character, text)


def _finite(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise ValueError(f"JSON has no number {text}")
    return number


def _json_stream(text: str) -> list[Any] | None:
    """Return a sequence of JSON values, as `jq` prints them, or None for other text."""
    if not text.lstrip().startswith(("{", "[")):
        return None
    text = _join_surrogates(text)
    decoder = json.JSONDecoder(parse_float=_finite, parse_constant=_finite)
    documents, position = [], 0
    try:
        while start := _NOT_BLANK.search(text, position):
            document, position = decoder.raw_decode(text, start.start())
            documents.append(document)
    except (ValueError, RecursionError):
        return None
    return documents


def json_as_yaml(text: str) -> str:
    """Return JSON as YAML with the same values on the same lines, and other text unchanged.

    It is for readers that need positions. YAML 1.1 lacks JSON's surrogate pairs, and differs on
    tabs and some control characters.
    """
    if _json_stream(text) is None:
        return text
    text = _join_surrogates(text).replace("\t", " ")
    return _NOT_LITERAL_IN_YAML.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def load_documents(text: str) -> list[Any]:
    """Return the documents of a YAML or JSON text, without empty ones. Raises yaml.YAMLError."""
    documents = _json_stream(text)
    if documents is None:
        _check_count(text)
        return [document for document in yaml.load_all(text, Loader) if document is not None]
    _check_extent(documents)
    return documents


def load_document(text: str) -> Any:
    """Return the first document of a text, or None if it has none. Raises yaml.YAMLError."""
    return next(iter(load_documents(text)), None)


def load_only_document(text: str) -> Any:
    """Return a text's document, or None if it has none. Raises yaml.YAMLError, also for several."""
    documents = load_documents(text)
    if len(documents) > 1:
        raise ComposerError(None, None, f"expected one document, but found {len(documents)}")
    return next(iter(documents), None)


def _check_count(text: str) -> None:
    """Refuse too many values before any is built, which takes ten times as long as counting."""
    if len(text) <= _MAX_VALUES:
        return
    count = depth = 0
    event: Any
    for event in yaml.parse(text, _BaseLoader):
        count += isinstance(event, yaml.NodeEvent)
        depth += isinstance(event, yaml.CollectionStartEvent)
        depth -= isinstance(event, yaml.CollectionEndEvent)
        if count > _MAX_VALUES or depth > DEPTH_MAX:
            problem = _TOO_MANY if count > _MAX_VALUES else TOO_DEEP
            raise ComposerError(None, None, problem, event.start_mark)


def _check_extent(documents: list[Any]) -> None:
    level, count = documents, len(documents)
    for _ in range(DEPTH_MAX):
        count += sum(2 * len(value) for value in level if isinstance(value, dict))
        count += sum(len(value) for value in level if isinstance(value, list))
        if count > _MAX_VALUES:
            raise ComposerError(None, None, _TOO_MANY)
        level = [
            child
            for value in level
            if isinstance(value, dict | list)
            for child in (value.values() if isinstance(value, dict) else value)
        ]
    if level:
        raise ComposerError(None, None, TOO_DEEP)
