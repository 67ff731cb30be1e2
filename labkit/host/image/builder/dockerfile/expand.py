"""Expansion of variables, quotes and escapes in Dockerfile words, like BuildKit's shell lexer.

There are no commands or globs. It supports `$x`, `${x}`, `${x:-word}`, `${x-word}`, `${x:+word}`,
`${x+word}`, `${x:?word}`, `${x?word}`, the pattern forms such as `${x#pattern}`, and
single and double quotes. Reference: Dockerfile reference, "Environment replacement".
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

from labkit.base.errors import InvalidParameter
from labkit.host.image.builder.dockerfile.patterns import (
    replace_pattern,
    without_prefix,
    without_suffix,
)

# The shell's special and positional parameters, whose names are one character.
_SPECIAL = frozenset("@*#?-$!0123456789")
# Limits for a hostile Dockerfile: nesting recurses, and each `ENV A=$A$A` doubles a value.
_MAX_DEPTH = 50
_MAX_CHARS = 1 << 20


class _Expander:
    def __init__(self, text: str, variables: Mapping[str, str], escape: str, depth: int) -> None:
        if depth > _MAX_DEPTH:
            raise InvalidParameter("variables are nested too deeply")
        self.text = text
        self.variables = variables
        self.escape = escape
        self.depth = depth
        self.keeps_spaces = depth > 0
        self.at = 0
        self.words: list[str] = []
        self.word = ""
        self.has_word = False

    def run(self) -> None:
        while self.at < len(self.text):
            character = self.text[self.at]
            if character == "'":
                self._single_quoted()
            elif character == '"':
                self._double_quoted()
            elif character == "$":
                self._unquoted(self._variable())
            elif character == self.escape:
                self.at += 1
                if self.at < len(self.text):
                    self._add(self.text[self.at])
                    self.at += 1
            elif character.isspace():
                self.word += character if self.keeps_spaces else ""
                self._end_word()
                self.at += 1
            else:
                self._add(character)
                self.at += 1
            if len(self.word) > _MAX_CHARS:
                raise InvalidParameter("a word is too long after its variables are expanded")
        self._end_word()

    def _add(self, text: str) -> None:
        self.word += text
        self.has_word = True

    def _end_word(self) -> None:
        if self.has_word:
            self.words.append(self.word)
        self.word, self.has_word = "", False

    def _unquoted(self, value: str) -> None:
        """Add an unquoted variable's value: spaces split words, and quotes in it are literal."""
        pieces = value.split()
        if not pieces:
            if value:
                self._end_word()
            return
        if value[0].isspace():
            self._end_word()
        for piece in pieces[:-1]:
            self._add(piece)
            self._end_word()
        self._add(pieces[-1])
        if value[-1].isspace():
            self._end_word()

    def _single_quoted(self) -> None:
        end = self.text.find("'", self.at + 1)
        if end < 0:
            raise InvalidParameter(
                "unexpected end of statement while looking for matching single-quote"
            )
        self._add(self.text[self.at + 1 : end])
        self.at = end + 1

    def _double_quoted(self) -> None:
        self.at += 1
        self._add("")
        while self.at < len(self.text):
            character = self.text[self.at]
            if character == '"':
                self.at += 1
                return
            if character == "$":
                self._add(self._variable())
                continue
            if character == self.escape and self.at + 1 < len(self.text):
                following = self.text[self.at + 1]
                # Inside quotes the escape character is literal, except before a special one.
                self._add(
                    following if following in ('"', "$", self.escape) else character + following
                )
                self.at += 2
                continue
            self._add(character)
            self.at += 1
        raise InvalidParameter(
            "unexpected end of statement while looking for matching double-quote"
        )

    def _variable(self) -> str:
        self.at += 1
        if self.at >= len(self.text):
            return "$"
        if self.text[self.at] == "{":
            return self._braced()
        name = self._name()
        return self.variables.get(name, "") if name else "$"

    def _name(self) -> str:
        start = self.at
        while self.at < len(self.text):
            character = self.text[self.at]
            is_letter = character.isascii() and (character.isalpha() or character == "_")
            if not is_letter and not (self.at > start and character.isdigit()):
                if self.at == start and character in _SPECIAL:
                    self.at += 1
                break
            self.at += 1
        return self.text[start : self.at]

    def _braced(self) -> str:
        self.at += 1
        name = self._name()
        if not name:
            raise InvalidParameter("bad substitution: ${" + self.text[self.at : self.at + 20])
        value = self.variables.get(name)
        rest = self.text[self.at : self.at + 2]
        if rest[:1] == "}":
            self.at += 1
            return value or ""
        if not rest:
            raise InvalidParameter("syntax error: missing '}'")
        if rest[:1] in ("#", "%", "/"):
            return self._pattern_operator(value or "", rest)
        colon = rest[:1] == ":"
        operator = rest[1:2] if colon else rest[:1]
        if operator not in ("-", "+", "?") or not operator:
            raise InvalidParameter(f"unsupported modifier ({operator or rest}) in substitution")
        self.at += 2 if colon else 1
        alternative = self._alternative()
        is_set = bool(value) if colon else value is not None
        if operator == "?" and not is_set:
            raise InvalidParameter(f"{name}: {alternative or 'is not allowed to be unset'}")
        if operator == "+":
            return alternative if is_set else ""
        return (value or "") if is_set else alternative

    def _pattern_operator(self, value: str, rest: str) -> str:
        """Apply `#`, `%` or `/` to a value; doubled, they mean the longest match or all matches."""
        operator = rest[0]
        is_double = rest == operator * 2
        self.at += 2 if is_double else 1
        text = self._read_to_brace()

        def inner(part: str) -> str:
            return _expand_nested(part, self.variables, self.escape, self.depth + 1)

        if operator == "/":
            return replace_pattern(value, text, self.escape, inner, everywhere=is_double)
        remove = without_prefix if operator == "#" else without_suffix
        return remove(value, text, self.escape, inner, longest=is_double)

    def _alternative(self) -> str:
        """Read and expand the text up to the matching brace."""
        return _expand_nested(self._read_to_brace(), self.variables, self.escape, self.depth + 1)

    def _read_to_brace(self) -> str:
        """Read the text up to the matching brace."""
        start, depth = self.at, 1
        while self.at < len(self.text):
            character = self.text[self.at]
            if character == self.escape:
                self.at += 1
            elif character == "$" and self.text[self.at + 1 : self.at + 2] == "{":
                depth += 1
                self.at += 1
            elif character == "}":
                depth -= 1
                if not depth:
                    break
            self.at += 1
        if depth:
            raise InvalidParameter("unexpected end of statement while looking for matching }")
        inner = self.text[start : self.at]
        self.at += 1
        return inner


class _SingleWordExpander(_Expander):
    """An expander that does not split at spaces, for values that are one word."""

    def _unquoted(self, value: str) -> None:
        self._add(value)

    def _end_word(self) -> None:
        return

    def run(self) -> None:
        self.keeps_spaces = True
        super().run()


def _run(expander: _Expander, text: str) -> None:
    """Run an expander, and name the word in its errors, as Docker does."""
    try:
        expander.run()
    except InvalidParameter as error:
        quoted = json.dumps(text[:200], ensure_ascii=False)
        raise InvalidParameter(
            f"failed to process {quoted}: {error.message}", hint=error.hint
        ) from None


def _expand_nested(text: str, variables: Mapping[str, str], escape: str, depth: int) -> str:
    expander = _SingleWordExpander(text, variables, escape, depth)
    expander.run()
    return expander.word


def expand(text: str, variables: Mapping[str, str], escape: str = "\\") -> str:
    """Expand `text` as one word. Raises InvalidParameter for an unclosed quote or brace."""
    expander = _SingleWordExpander(text, variables, escape, 0)
    _run(expander, text)
    return expander.word


def expand_words(text: str, variables: Mapping[str, str], escape: str = "\\") -> list[str]:
    """Expand `text` into words; an unquoted variable may give several, or none."""
    expander = _Expander(text, variables, escape, 0)
    _run(expander, text)
    return expander.words


def variable_names(text: str, escape: str = "\\") -> set[str]:
    """Return the names of the variables that a word refers to."""
    names = set()
    is_quoted = False
    tokens = re.compile(rf"""{re.escape(escape)}.|["']|\$\{{?([A-Za-z_]\w*)""")
    position = 0
    while match := tokens.search(text, position):
        position = match.end()
        if match[1]:
            names.add(match[1])
        elif match[0] == '"':
            is_quoted = not is_quoted
        elif match[0] == "'" and not is_quoted:
            position = text.find("'", position) + 1 or len(text)
    return names
