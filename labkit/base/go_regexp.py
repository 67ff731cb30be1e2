"""Regular expressions in Go's syntax (RE2), matched without backtracking.

Docker's name filters are Go regular expressions. Python's `re` accepts another dialect, and a
pattern such as `(.*)*x` would block the daemon's event loop for hours. This module compiles
patterns to Thompson's automaton and follows all positions of the text at once, as a bit mask.
"""

from __future__ import annotations

import contextlib
import re
import unicodedata
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import lru_cache
from heapq import heappop, heappush

from labkit.base.errors import InvalidParameter

_STATES_MAX = 10_000
_DEPTH_MAX = 50
_REPEAT_MAX = 1000  # Go's limit
_REPEAT = re.compile(r"(?:([*+?])|\{([0-9]{1,9})(,([0-9]{0,9}))?\})\??")
_GROUP = re.compile(r"\(\?(?:P?<\w+>|([imsU]*)(?:-([imsU]+))?([:)]))")
_CHARACTER = re.compile(
    r"\\x\{([0-9a-fA-F]{1,5})\}|\\x([0-9a-fA-F]{2})|\\(0[0-7]{0,2}|[1-7][0-7]{1,2})"
    r"|\\([afnrtv])|\\([^a-zA-Z0-9])|([^\\])"
)
_NAMED_CLASS = re.compile(r"\\([dswDSW])|\\([pP])(?:([A-Z])|\{([A-Z][a-z]?)\})")
_POSIX_CLASS = re.compile(r"\[:(\^?)([a-z]+):\]")
_ASSERTION = re.compile(r"[$^]|\\[AzbB]")
_CONTROLS = dict(zip("afnrtv", "\a\f\n\r\t\v", strict=True))
_ASCII_CLASSES = {
    "d": "0-9", "s": r"\t\n\f\r ", "w": "0-9A-Za-z_",
    "alnum": "0-9A-Za-z", "alpha": "A-Za-z", "ascii": r"\x00-\x7f", "blank": r"\t ",
    "cntrl": r"\x00-\x1f\x7f", "digit": "0-9", "graph": "!-~", "lower": "a-z", "print": " -~",
    "punct": r"!-/:-@\[-`{-~", "space": r"\t-\r ", "upper": "A-Z", "word": "0-9A-Za-z_",
    "xdigit": "0-9A-Fa-f",
}  # fmt: skip

_Predicate = Callable[[str], bool]


class _PatternSyntaxError(Exception):
    """Go would not compile the pattern."""


@dataclass(frozen=True, slots=True)
class _Repeat:
    node: _Node
    minimum: int
    maximum: int | None


@dataclass(frozen=True, slots=True)
class _Alternation:
    branches: list[list[_Node]]


_Node = _Repeat | _Alternation | _Predicate | re.Pattern[str]
"""A predicate consumes one character; a compiled pattern is a zero-width assertion."""


def _too_complex() -> InvalidParameter:
    return InvalidParameter(
        "invalid filter: the pattern is too complex; use fewer values, groups or repetitions"
    )


class _Parser:
    """A recursive-descent parser. Names have no line breaks, so only the flag `i` has an effect."""

    def __init__(self, pattern: str) -> None:
        self._pattern = pattern
        self._index = 0

    def _accept(self, token: str) -> bool:
        is_next = self._pattern.startswith(token, self._index)
        if is_next:
            self._index += len(token)
        return is_next

    def _match(self, token: re.Pattern[str]) -> re.Match[str] | None:
        if match := token.match(self._pattern, self._index):
            self._index = match.end()
        return match

    def parse(self, depth: int = 0, *, ignore_case: bool = False) -> _Alternation:
        """Parse up to the end of the current group."""
        if depth > _DEPTH_MAX:
            raise _too_complex()
        branches: list[list[_Node]] = [[]]
        while not (self._accept(")") if depth else self._index == len(self._pattern)):
            nodes = branches[-1]
            if self._accept("|"):
                branches.append([])
            elif repeat := self._match(_REPEAT):
                if not nodes or isinstance(nodes[-1], _Repeat):
                    raise _PatternSyntaxError
                nodes[-1] = _repeat(nodes[-1], repeat)
            elif group := self._match(_GROUP):
                folded = (ignore_case or "i" in (group[1] or "")) and "i" not in (group[2] or "")
                if group[3] == ")":
                    ignore_case = folded
                else:
                    nodes.append(self.parse(depth + 1, ignore_case=folded))
            elif self._accept("("):
                nodes.append(self.parse(depth + 1, ignore_case=ignore_case))
            elif self._accept(")"):
                raise _PatternSyntaxError
            elif assertion := self._match(_ASSERTION):
                nodes.append(re.compile(assertion[0].replace("z", "Z"), re.ASCII))
            elif self._accept(r"\Q"):
                literal, end, _ = self._pattern[self._index :].partition(r"\E")
                self._index += len(literal + end)
                nodes += [_any_of([_range(char, char)], ignore_case) for char in literal]
            elif self._accept("."):
                nodes.append(bool)
            elif self._accept("["):
                nodes.append(self._bracket(ignore_case))
            else:
                nodes.append(_any_of([self._named_class() or self._literal()], ignore_case))
        return _Alternation(branches)

    def _bracket(self, ignore_case: bool) -> _Predicate:
        is_negated = self._accept("^")
        members: list[_Predicate] = []
        while not members or not self._accept("]"):
            if posix := self._match(_POSIX_CLASS):
                members.append(_ascii_class(posix[2], is_negated=bool(posix[1])))
            elif named := self._named_class():
                members.append(named)
            else:
                low = high = self._character()
                if not self._pattern.startswith("-]", self._index) and self._accept("-"):
                    high = self._character()
                if high < low:
                    raise _PatternSyntaxError
                members.append(_range(low, high))
        contains = _any_of(members, ignore_case)
        return lambda char: contains(char) != is_negated

    def _named_class(self) -> _Predicate | None:
        match = self._match(_NAMED_CLASS)
        if match is None:
            return None
        if match[1]:
            return _ascii_class(match[1].lower(), is_negated=match[1].isupper())
        category, is_negated = match[3] or match[4], match[2] == "P"
        return lambda char: unicodedata.category(char).startswith(category) != is_negated

    def _literal(self) -> _Predicate:
        char = self._character()
        return _range(char, char)

    def _character(self) -> str:
        match = self._match(_CHARACTER)
        if match is None:
            raise _PatternSyntaxError
        if hexadecimal := match[1] or match[2]:
            return chr(int(hexadecimal, 16))
        if match[3]:
            return chr(int(match[3], 8))
        return _CONTROLS[match[4]] if match[4] else match[5] or match[6]


def _repeat(node: _Node, match: re.Match[str]) -> _Repeat:
    if match[1]:
        return _Repeat(node, int(match[1] == "+"), 1 if match[1] == "?" else None)
    minimum = int(match[2])
    maximum = int(match[4] or minimum)
    if not minimum <= maximum <= _REPEAT_MAX:
        raise _PatternSyntaxError
    return _Repeat(node, minimum, None if match[3] == "," else maximum)


@lru_cache(maxsize=512)
def _range(low: str, high: str) -> _Predicate:
    """Return the test for a range. It is shared, so that a search evaluates it only once."""
    return lambda char: low <= char <= high


def _ascii_class(name: str, *, is_negated: bool) -> _Predicate:
    if name not in _ASCII_CLASSES:
        raise _PatternSyntaxError
    members = re.compile(f"[{_ASCII_CLASSES[name]}]")
    return lambda char: bool(members.match(char)) != is_negated


def _any_of(members: list[_Predicate], ignore_case: bool) -> _Predicate:
    if ignore_case:
        return lambda char: any(test(char) or test(char.swapcase()) for test in members)
    return members[0] if len(members) == 1 else lambda char: any(test(char) for test in members)


class PatternSet:
    """Alternative patterns in one automaton. A pattern with a syntax error matches nothing.

    Raises InvalidParameter if the patterns together are too large to match quickly.
    """

    def __init__(self, patterns: Iterable[str]) -> None:
        self._edges: list[list[tuple[_Predicate | re.Pattern[str] | None, int]]] = [[]]
        branches: list[list[_Node]] = []
        size = 0
        for pattern in patterns:
            size += len(pattern)
            if size > _STATES_MAX:
                raise _too_complex()
            with contextlib.suppress(_PatternSyntaxError):
                branches += _Parser(pattern).parse().branches
        self._final = self._compile(_Alternation(branches), 0)

    def _new_state(self, *sources: int) -> int:
        """Add a state that the sources reach without consuming a character."""
        state = len(self._edges)
        if state > _STATES_MAX:
            raise _too_complex()
        self._edges.append([])
        for source in sources:
            self._edges[source].append((None, state))
        return state

    def _compile(self, node: _Node, start: int) -> int:
        """Add the states for `node` after `start`, and return the last."""
        ends = []
        if isinstance(node, _Alternation):
            for branch in node.branches:
                state = start
                for child in branch:
                    state = self._compile(child, state)
                ends.append(state)
            return self._new_state(*ends)
        if isinstance(node, _Repeat):
            for _ in range(node.minimum):
                start = self._compile(node.node, start)
            if node.maximum is None:
                start = self._new_state(start)
                self._edges[self._compile(node.node, start)].append((None, start))
            for _ in range(node.minimum, node.maximum or 0):
                ends.append(start)
                start = self._compile(node.node, start)
            return self._new_state(start, *ends)
        end = self._new_state()
        self._edges[start].append((node, end))
        return end

    def search(self, text: str) -> bool:
        """Return whether a pattern matches anywhere in `text`, as Go's `regexp.MatchString`."""
        # Bit i of reached[state] means that the state is reachable at text[i].
        reached = {0: (2 << len(text)) - 1}
        masks: dict[object, int] = {None: reached[0]}
        queue, queued = [0], {0}
        while queue and self._final not in reached:
            state = heappop(queue)
            queued.remove(state)
            for test, target in self._edges[state]:
                if test is not None and test not in masks:
                    masks[test] = _positions(test, text)
                positions = (reached[state] & masks[test]) << callable(test)
                if positions & ~reached.get(target, 0):
                    reached[target] = reached.get(target, 0) | positions
                    if target not in queued:
                        queued.add(target)
                        heappush(queue, target)
        return self._final in reached


def _positions(test: _Predicate | re.Pattern[str], text: str) -> int:
    """Return the positions of `text` at which `test` holds, as a bit mask."""
    if isinstance(test, re.Pattern):
        return sum(1 << match.start() for match in test.finditer(text))
    return sum(1 << index for index, char in enumerate(text) if test(char))
