"""Matching of build context paths against `.dockerignore`.

The client uses it to send fewer files, and the builder for clients that send everything. Patterns
follow Go's filepath.Match, with `**` for any number of directories. A later line overrides an
earlier one, `!` re-includes, and a pattern that matches a directory excludes everything below it.
Reference: "Build context", ".dockerignore files".
"""

from __future__ import annotations

import posixpath
import re
from functools import cached_property

from labkit.base.errors import InvalidParameter

_WILDCARD = re.compile(r"\*\*/|[*?]")


def pattern_to_regex(pattern: str, *, deep: bool = True) -> re.Pattern[str]:
    """Compile a path pattern to a regular expression for whole paths; `deep` allows `**`.

    Raises InvalidParameter with Go's `syntax error in pattern`.
    """
    regex, index = "", 0
    while index < len(pattern):
        character = pattern[index]
        if character == "*":
            if deep and pattern.startswith("**", index):
                index += 2
                if pattern.startswith("/", index):
                    index += 1
                    regex += "(?:.*/)?"
                else:
                    regex += ".*"
                continue
            regex += "[^/]*"
        elif character == "?":
            regex += "[^/]"
        elif character == "[":
            char_class, index = _translate_char_class(pattern, index)
            regex += char_class
            continue
        elif character == "\\":
            index += 1
            if index >= len(pattern):
                raise InvalidParameter("syntax error in pattern")
            regex += re.escape(pattern[index])
        else:
            regex += re.escape(character)
        index += 1
    try:
        return re.compile(regex + r"\Z", re.DOTALL)
    except re.error:
        raise InvalidParameter("syntax error in pattern") from None


def _translate_char_class(pattern: str, index: int) -> tuple[str, int]:
    """Return the regular expression for a class such as `[a-z]` or `[^a]`, and its end index."""
    index += 1
    regex = "["
    if pattern[index : index + 1] == "^":
        regex += "^"
        index += 1
    first = True
    while True:
        if index >= len(pattern):
            raise InvalidParameter("syntax error in pattern")
        character = pattern[index]
        if character == "]" and not first:
            return regex + "]", index + 1
        first = False
        if character == "\\":
            index += 1
            if index >= len(pattern):
                raise InvalidParameter("syntax error in pattern")
            character = pattern[index]
            regex += "\\" + character if not character.isalnum() else character
        elif character == "-":
            # `--` is a set operator in Python's re, but in Go it is a range that ends in `-`.
            regex += "\\-" if regex.endswith("-") else "-"
        else:
            regex += "\\" + character if not character.isalnum() else character
        index += 1


class _Rule:
    """One pattern. It is compiled only for a path that contains its longest plain text.

    Compiling takes far longer than that search, and a generated file may list 100,000 paths.
    """

    def __init__(self, pattern: str, *, is_exclusion: bool) -> None:
        self._pattern, self.is_exclusion = pattern, is_exclusion
        plain = pattern.partition("[")[0].partition("\\")[0]
        self.text = max(_WILDCARD.split(plain), key=len)
        if plain != pattern:  # only a class or an escape can be malformed
            pattern_to_regex(pattern)

    @cached_property
    def regex(self) -> re.Pattern[str]:
        # A match may end at a slash, so it also covers everything below a directory.
        whole = pattern_to_regex(self._pattern).pattern
        return re.compile(whole.removesuffix(r"\Z") + r"(?:/|\Z)", re.DOTALL)


class IgnoreRules:
    """The rules of one .dockerignore file."""

    def __init__(self, text: str) -> None:
        self._rules: list[_Rule] = []
        self._exceptions: list[str] = []
        self.patterns: list[str] = []
        """The normalized patterns in order, with `!` before an exception."""
        for line in text.splitlines():
            pattern = line.strip()
            if not pattern or line.startswith("#"):
                continue
            negated = pattern.startswith("!")
            pattern = pattern[1:].strip() if negated else pattern
            if not pattern:
                raise InvalidParameter(
                    'error reading .dockerignore: illegal exclusion pattern: "!"'
                )
            pattern = posixpath.normpath(pattern).lstrip("/")
            if pattern in ("", "."):
                continue
            self.add(pattern, negated=negated)

    def add(self, pattern: str, *, negated: bool) -> None:
        """Append a rule, which overrides the earlier ones."""
        self.patterns.append(f"!{pattern}" if negated else pattern)
        self._rules.append(_Rule(pattern, is_exclusion=not negated))
        if negated:
            self._exceptions.append(pattern)

    def __bool__(self) -> bool:
        return bool(self._rules)

    @property
    def has_exceptions(self) -> bool:
        """Whether any rule begins with `!`."""
        return bool(self._exceptions)

    def excludes(self, path: str) -> bool:
        """Return whether the file or directory at `path` (relative, no leading slash) is
        excluded.
        """
        for rule in reversed(self._rules):
            if rule.text in path and rule.regex.match(path):
                return rule.is_exclusion
        return False

    def may_contain_exceptions(self, folder: str) -> bool:
        """Return whether a `!` rule may re-include something below an excluded directory.

        As in Docker's client, exceptions are compared as text: `!a/b/c` makes the walk enter `a`
        and `a/b`, but `!**/c` does not make it enter an excluded directory.
        """
        return any(f"{pattern}/".startswith(f"{folder}/") for pattern in self._exceptions)
