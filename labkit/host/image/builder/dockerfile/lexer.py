"""The lexer that splits a Dockerfile into logical lines.

A logical line may span several physical ones: a continuation (the escape character at the line's
end, comments and blank lines in between left out) or a heredoc (`<<EOF` … `EOF`). Reference:
Dockerfile reference, "Parser directives", "Format" and "Here-Documents".
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import DOCKERFILE_BYTES_MAX, decode

_DIRECTIVE = re.compile(r"#\s*([A-Za-z][A-Za-z0-9]*)\s*=\s*(.+?)\s*\Z")
_DIRECTIVES = frozenset({"syntax", "escape", "check"})
_HEREDOC = re.compile(r"(?<![<\d])(\d*)<<(-?)\s*([^<]*)\Z")
_HEREDOC_INSTRUCTIONS = frozenset({"ADD", "COPY", "RUN"})


class DockerfileError(InvalidParameter):
    """A Dockerfile parse error, with its line number and reason."""

    def __init__(self, line: int, reason: str, *, hint: str | None = None) -> None:
        super().__init__(f"dockerfile parse error on line {line}: {reason}", hint=hint)
        self.line = line
        self.reason = reason


@dataclass(frozen=True, slots=True)
class Heredoc:
    """A `<<NAME` heredoc. `expand` is false if the name was quoted; `strip_tabs` means `<<-`."""

    name: str
    content: str
    expand: bool = True
    strip_tabs: bool = False


@dataclass(frozen=True, slots=True)
class LogicalLine:
    """One instruction's text. `number` and `end` are its first and last physical lines, from 1."""

    number: int
    end: int
    text: str
    heredocs: tuple[Heredoc, ...] = ()
    has_blank: bool = False
    """True if a continuation contains an empty line, which Docker warns about."""
    comment: str = ""
    """The last comment line above it, which describes an ARG or a stage."""


@dataclass(frozen=True, slots=True)
class Lexed:
    """The logical lines of a Dockerfile, and the values of its parser directives."""

    lines: tuple[LogicalLine, ...]
    escape: str = "\\"
    syntax: str = ""
    check: str = ""


class _Lines:
    """A reader of physical lines that tracks the line number."""

    def __init__(self, text: str) -> None:
        self._lines = text.split("\n")
        if self._lines and not self._lines[-1]:
            self._lines.pop()
        self.number = 0

    def next(self) -> str | None:
        if self.number >= len(self._lines):
            return None
        self.number += 1
        return self._lines[self.number - 1]

    def back(self) -> None:
        self.number -= 1


def lex(source: bytes | str) -> Lexed:
    """Split a Dockerfile into logical lines. Raises DockerfileError, never anything else."""
    text = _decoded(source) if isinstance(source, bytes) else source
    if len(text) > DOCKERFILE_BYTES_MAX:
        raise DockerfileError(1, f"the Dockerfile is larger than {DOCKERFILE_BYTES_MAX >> 20} MiB")
    # A `str` has not passed through `decode`, and may still have its byte-order mark.
    text = text.removeprefix("\ufeff").replace("\r\n", "\n")
    if "\0" in text:
        raise DockerfileError(text[: text.index("\0")].count("\n") + 1, "a NUL byte")
    lines = _Lines(text)
    directives = _directives(lines)
    escape = directives.get("escape", "\\")
    logical = tuple(_logical(lines, escape))
    return Lexed(logical, escape, directives.get("syntax", ""), directives.get("check", ""))


def _decoded(source: bytes) -> str:
    try:
        return decode(source, "the Dockerfile")
    except InvalidParameter as error:
        line = re.search(r", line (\d+): (.*)", error.message)
        line_number, reason = (int(line[1]), line[2]) if line else (1, error.message)
        raise DockerfileError(line_number, reason, hint=error.hint) from None


def _directives(lines: _Lines) -> dict[str, str]:
    """Read the parser directives at the top of the file, up to the first other line."""
    directives: dict[str, str] = {}
    while (line := lines.next()) is not None:
        match = _DIRECTIVE.match(line.strip())
        name = match[1].lower() if match else ""
        if match is None or name not in _DIRECTIVES:
            lines.back()
            return directives
        if name in directives:
            raise DockerfileError(lines.number, f"only one {name} parser directive can be used")
        if name == "escape" and match[2] not in ("\\", "`"):
            raise DockerfileError(
                lines.number, f"invalid escape token '{match[2]}' does not match ` or \\"
            )
        directives[name] = match[2]
    return directives


def _logical(lines: _Lines, escape: str) -> Iterator[LogicalLine]:
    # An escape character that follows another does not continue the line.
    continued = re.compile(rf"(?:(?<=[^{re.escape(escape)}])|\A){re.escape(escape)}[ \t]*\Z")
    comment = ""
    while (line := lines.next()) is not None:
        start, has_blank = lines.number, False
        line = line.lstrip()
        if not line or line.startswith("#"):
            comment = line[1:].strip() if line else comment
            continue
        pieces = []
        while True:
            match = continued.search(line)
            pieces.append(line[: match.start()] if match else line)
            if match is None:
                break
            following = _continuation(lines)
            if following is None:
                break
            line, skipped = following
            has_blank = has_blank or skipped
        text = "".join(pieces).strip()
        if not text:
            continue
        heredocs = _heredocs(lines, text, start)
        yield LogicalLine(start, lines.number, text, heredocs, has_blank, comment)
        comment = ""


def _continuation(lines: _Lines) -> tuple[str, bool] | None:
    """Return the next line that is not a comment or empty, and whether an empty one was skipped."""
    has_blank = False
    while (line := lines.next()) is not None:
        stripped = line.strip()
        if not stripped:
            has_blank = True
        elif not stripped.startswith("#"):
            return line, has_blank
    return None


def _heredocs(lines: _Lines, text: str, start: int) -> tuple[Heredoc, ...]:
    words = text.split(None, 1)
    instruction = words[0].upper()
    if instruction == "ONBUILD" and len(words) > 1:
        instruction = words[1].split(None, 1)[0].upper()
    if instruction not in _HEREDOC_INSTRUCTIONS or "<<" not in text:
        return ()
    heredocs = []
    for word in _shell_words(text):
        match = _HEREDOC.match(word)
        if match is None:
            continue
        name = re.sub(r"['\"\\]", "", match[3])
        if not name:
            continue
        body = _heredoc_body(lines, name, start, strip_tabs=bool(match[2]))
        heredocs.append(Heredoc(name, body, name == match[3], bool(match[2])))
    return tuple(heredocs)


def _heredoc_body(lines: _Lines, name: str, start: int, *, strip_tabs: bool) -> str:
    body: list[str] = []
    while (line := lines.next()) is not None:
        content = line.lstrip("\t") if strip_tabs else line
        if content == name:
            return "".join(f"{row}\n" for row in body)
        body.append(content)
    raise DockerfileError(
        start,
        f"unterminated heredoc: {name}",
        hint=f"end it with a line that is just {name}; write a shift without spaces: 1<<2",
    )


def _shell_words(text: str) -> list[str]:
    """Split at unquoted spaces and keep the quotes, which is enough to find a `<<"EOF"`."""
    words, word, quote = [], "", ""
    for character in text:
        if quote:
            quote = "" if character == quote else quote
            word += character
        elif character in "'\"":
            quote = character
            word += character
        elif character.isspace() and word.rstrip().lstrip("0123456789") == "<<":
            word += character  # `<< EOF` is one word
        elif character.isspace() or character in ";|&()":
            words.append(word)
            word = ""
        else:
            word += character
    words.append(word)
    return [word for word in words if word]
