"""The values in an environment file or a file of HTTP headers, as Compose's parser reads them."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import suppress

from labkit.commands.compose_file.dotenv import Entry, read_entries
from labkit.commands.compose_file.interpolate import InvalidTemplate, MissingVariable

_NAME = re.compile(r"(?i)(^|/)\.env(rc)?([._-][^/]*|~)?$|\.(env|headers)$")
_COMMENTED_OUT = re.compile(r"(?m)^[ \t]*#+[ \t]*((?:export )?\w+[ \t]*=.*)")
_NOT_A_NAME = re.compile(r"(?=.*[a-z])(?=.*\d)[^\W_]{16,}|(?!(?:[A-Z\d_]+|[a-z_]+)$).*")


def is_variable_file(path: str) -> bool:
    """Return whether a path is named like .env, .env.local, db.env or api.headers."""
    return _NAME.search(path) is not None


class VariableFile:
    """A file of variables in any encoding. It may be one that Compose refuses."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._encoding = json.detect_encoding(data)
        self._errors = "surrogateescape" if self._encoding.startswith("utf-8") else "replace"
        # PowerShell's `>>` adds UTF-16 to any file.
        text = data.decode(self._encoding, self._errors).replace("\0", "")
        self._newline = "\r\n" if "\r\n" in text else "\n"
        self.text = re.sub(r"\r\n?", "\n", text)

    def values(self) -> Iterator[tuple[str, list[str]]]:
        """Yield each variable's name, with its value as it is written and as it is read.

        That includes variables that are commented out. Any other line has the name "".
        """
        for text in (self.text, *_COMMENTED_OUT.findall(self.text)):
            for entry in read_entries(text):
                # A key on a line of its own looks like a name, and its padding like `=`.
                is_empty = not (entry.literal or "").strip("=")
                if entry.problem or (is_empty and _NOT_A_NAME.fullmatch(entry.name)):
                    yield "", [text[entry.start : entry.end].strip()]
                elif entry.literal:
                    yield entry.name, _spellings(entry, entry.literal)

    def without_comments(self) -> str:
        """Return the text with nothing but line ends between its entries."""
        pieces, position = [], 0
        for entry in read_entries(self.text):
            pieces += [
                _blank(self.text[position : entry.start]),
                self.text[entry.start : entry.end],
            ]
            position = entry.end
        return "".join([*pieces, _blank(self.text[position:])])

    def edited(self, edit: Callable[[str], str], *, has_comments: bool) -> bytes:
        """Return the file with an edit of its text, in its own encoding and line ends."""
        text = edit(self.text if has_comments else self.without_comments())
        if text == self.text:
            return self._data
        return text.replace("\n", self._newline).encode(self._encoding, self._errors)


def _blank(gap: str) -> str:
    return "\n" * gap.count("\n") if gap.strip() else gap


def _spellings(entry: Entry, literal: str) -> list[str]:
    """Return a value as it is written, and as it is read if no variable is in it."""
    texts = [literal]
    references: list[str] = []
    with suppress(InvalidTemplate, MissingVariable):
        value = entry.value({}, references.append)
        if not references and "${" not in literal:
            texts.append(value)
    # Also line by line, as a notebook stores it.
    lines = (line.strip() for text in texts for line in text.split("\n"))
    return list(dict.fromkeys(filter(None, (*lines, literal.strip()))))
