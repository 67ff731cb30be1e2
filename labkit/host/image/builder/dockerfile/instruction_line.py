"""Splitting of one Dockerfile instruction into its keyword, flags and arguments."""

from __future__ import annotations

import difflib
import json
import re
from collections.abc import Mapping

from labkit.host.image.builder.dockerfile.lexer import DockerfileError, LogicalLine

_BLANKS = re.compile(r"[ \t\v\f\r]+")


class InstructionLine:
    """An instruction's keyword, flags and remaining text; `fail` builds an error for its line."""

    def __init__(self, line: LogicalLine, escape: str) -> None:
        self.number = line.number
        self.heredocs = line.heredocs
        self.escape = escape
        word, rest = instruction_word(line.text)
        self.word = word.upper()
        self.spelt = word
        self.flags, self.rest = self._flags(rest.strip())
        self.source = line.text

    def fail(self, reason: str, *, hint: str | None = None) -> DockerfileError:
        return DockerfileError(self.number, reason, hint=hint)

    def _flags(self, rest: str) -> tuple[list[tuple[str, str]], str]:
        """Split off the leading `--name[=value]` flags; a bare `--` ends them."""
        flags: list[tuple[str, str]] = []
        while rest.startswith("--"):
            word, rest = first_word(rest, self.escape)
            rest = rest.lstrip()
            if word == "--":
                break
            name, _, value = word[2:].partition("=")
            flags.append((name, value))
        return flags, rest

    def parse_flags(
        self, *allowed: str, several: tuple[str, ...] = (), switches: tuple[str, ...] = ()
    ) -> dict[str, str]:
        """Validate the flags and return them by name; use `flag_values` for those in `several`."""
        values: dict[str, str] = {}
        for name, value in self.flags:
            if name in several:
                continue
            if name not in allowed and name not in switches:
                supported = (*allowed, *several, *switches)
                raise self.fail(f"unknown flag: --{name}", hint=_nearest_flag(name, supported))
            if name in values:
                raise self.fail(f"duplicate flag specified: --{name}")
            if not value and name not in switches:
                raise self.fail(f"missing a value on flag: --{name}")
            values[name] = value
        return values

    def flag_values(self, name: str) -> tuple[str, ...]:
        """Return all values of a repeatable flag."""
        return tuple(value for flag, value in self.flags if flag == name)

    def bool_flag(self, name: str, taken: Mapping[str, str]) -> bool:
        """Return the value of a boolean flag, which is true if given without a value."""
        value = taken.get(name)
        if value is None:
            return False
        if value.lower() not in ("", "true", "1", "false", "0"):
            raise self.fail(f"expecting boolean value for flag {name}, not: {value}")
        return value.lower() in ("", "true", "1")


def instruction_word(text: str) -> tuple[str, str]:
    """Split a line into the instruction keyword and the rest.

    As in BuildKit, only ASCII whitespace ends the keyword: a no-break space makes it an unknown
    instruction.
    """
    word, *rest = _BLANKS.split(text, maxsplit=1)
    return word, rest[0] if rest else ""


def _nearest_flag(name: str, allowed: tuple[str, ...]) -> str | None:
    matches = difflib.get_close_matches(name, allowed, 1)
    return f"did you mean --{matches[0]}?" if matches else None


def first_word(text: str, escape: str) -> tuple[str, str]:
    """Return the first word, with quotes and escapes resolved, and the remaining text."""
    word, quote, index = "", "", 0
    while index < len(text):
        character = text[index]
        if character == escape and index + 1 < len(text) and quote != "'":
            word += text[index + 1]
            index += 2
            continue
        if quote:
            quote, word = ("", word) if character == quote else (quote, word + character)
        elif character in "'\"":
            quote = character
        elif character.isspace():
            break
        else:
            word += character
        index += 1
    return word, text[index:]


def split_words(text: str, escape: str) -> list[str]:
    """Split at unquoted spaces, keeping quotes and escapes in the words."""
    words, word, quote, index = [], "", "", 0
    while index < len(text):
        character = text[index]
        if character == escape and index + 1 < len(text) and quote != "'":
            word += text[index : index + 2]
            index += 2
            continue
        if quote:
            quote = "" if character == quote else quote
        elif character in "'\"":
            quote = character
        elif character.isspace():
            if word:
                words.append(word)
            word = ""
            index += 1
            continue
        word += character
        index += 1
    return [*words, word] if word else words


def json_words(text: str) -> tuple[str, ...] | None:
    """Parse the exec form; return None for anything but a JSON list of strings (shell form)."""
    if not text.startswith("["):
        return None
    try:
        args = json.loads(text)
    except (ValueError, RecursionError):
        return None
    if not isinstance(args, list) or not all(isinstance(arg, str) for arg in args):
        return None
    # JSON escapes can spell a NUL or a lone surrogate, which no argument of a process can hold.
    if any("\0" in arg or not _is_unicode(arg) for arg in args):
        return None
    return tuple(args)


def _is_unicode(text: str) -> bool:
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True
