"""Decoding of text files in the encodings that editors use.

Notepad writes a byte-order mark (BOM) before UTF-8, and PowerShell's `>` writes UTF-16. Both are
read. Latin-1 and Windows-1252 cannot be told from a damaged file, so they are rejected with the
file's name and the line.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from pathlib import Path
from typing import IO, Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.json_text import DEPTH_MAX

FILE_BYTES_MAX = 16 << 20
"""The size of an input that is read whole. The largest manifests of operators have about 5 MiB."""
SETTINGS_BYTES_MAX = 4 << 20
"""The size of a Compose file or an env file. The largest real ones have a few hundred kilobytes."""
DOCKERFILE_BYTES_MAX = 1 << 20

_UNUSUAL_WHITESPACE = "[\u00a0\u1680\u2000-\u200d\u202f\u205f\u2060\u3000\ufeff]"
_FENCE = re.compile(r"\s*(```|~~~)")


def read_stream(stream: IO[bytes], name: str, limit: int = FILE_BYTES_MAX) -> bytes:
    """Read a user's input to its end. Raises OSError, and InvalidParameter beyond `limit` bytes."""
    data = stream.read(limit + 1)
    check_size(len(data), name, limit)
    return data


def read_bytes(path: Path, name: str = "", limit: int = FILE_BYTES_MAX) -> bytes:
    """Read a user's file as `read_stream` does. It may be a pipe, or a device without an end."""
    with path.open("rb") as file:
        return read_stream(file, name or str(path), limit)


def check_size(size: int, name: str, limit: int = FILE_BYTES_MAX) -> None:
    """Raise InvalidParameter if an input has more than `limit` bytes, a whole number of MiB."""
    if size > limit:
        raise InvalidParameter(
            f"cannot read {name}: it is larger than {limit >> 20} MiB",
            hint="check that it is the right input; large data belongs in an image or a volume",
        )


def decode_exactly(data: bytes, name: str) -> str:
    """Decode the contents of the file `name`, dropping only its byte-order mark.

    Raises InvalidParameter naming the file and the line that cannot be decoded.
    """
    try:
        return data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        if error.encoding != "utf-8":
            raise InvalidParameter(
                f"{name} is damaged, or is not text: it begins as {error.encoding.upper()}, but "
                "the rest is not valid in that encoding",
                hint="save it as UTF-8",
            ) from None
        line = len(error.object[: error.start + 1].splitlines())
        raise InvalidParameter(
            f"{name}, line {line}: byte 0x{error.object[error.start]:02x} is not UTF-8 text",
            hint="save the file as UTF-8; it may be stored as Latin-1 or Windows-1252 now",
        ) from None


def decode(data: bytes, name: str) -> str:
    """Like `decode_exactly`, but lone carriage returns (old Macs, some exports) end lines too."""
    text = decode_exactly(data, name)
    return text if "\n" in text else text.replace("\r", "\n")


def describe_bom(data: bytes) -> str:
    """Return the encoding that a byte-order mark indicates, as editors name it; "" without one."""
    names = {"utf-8-sig": "UTF-8 with a byte-order mark", "utf-16": "UTF-16", "utf-32": "UTF-32"}
    return names.get(json.detect_encoding(data), "")


def read_text(path: Path, name: str = "", limit: int = FILE_BYTES_MAX) -> str:
    """Read a user's text file; `name` is used in error messages.

    Raises OSError, and InvalidParameter as `read_bytes` and `decode` do.
    """
    return decode(read_bytes(path, name, limit), name or str(path))


def describe_yaml_error(error: Exception, text: str) -> str:
    """Return a PyYAML error as one line: its location, the problem and any known cause."""
    mark = getattr(error, "problem_mark", None)
    location = f"line {mark.line + 1}: " if mark is not None else ""
    cause = describe_yaml_cause(error, text) or describe_unusual_whitespace(text)
    return f"{location}{getattr(error, 'problem', None) or error}" + (f"; {cause}" if cause else "")


def describe_yaml_cause(error: Exception, text: str) -> str:
    """Describe the fence, comment, tab or nesting that caused a PyYAML error, or return ""."""
    mark = getattr(error, "problem_mark", None)
    if mark is None:
        return ""
    if "maximum nesting depth" in str(error):  # libyaml has read ahead to its own, higher limit
        return f"a file may have a depth of {DEPTH_MAX}"
    if cause := _describe_foreign_line(text, mark.line + 1):
        return cause
    lines = text.split("\n")
    # Elsewhere on the line, and in JSON, a tab is allowed.
    if mark.line < len(lines) and lines[mark.line].startswith("\t", mark.column):
        return "indent with spaces: YAML allows no tab there"
    return ""


def _describe_foreign_line(text: str, failed_line: int) -> str:
    """Describe a pasted code fence, or a comment in JSON. An indented fence may be in a value."""
    is_json = text.lstrip().startswith(("{", "[", "//"))
    for number, line in enumerate(text.split("\n")[:failed_line], 1):
        if is_json and line.lstrip().startswith("//"):
            return f"line {number} is a // comment, which neither JSON nor YAML has: delete it"
        fence = _FENCE.match(line)
        if fence and (number == failed_line or fence.start(1) == 0):
            return f"line {number} is a Markdown fence ({fence[1]}): keep only the text inside it"
    return ""


def read_settings(data: bytes, name: str) -> dict[str, Any]:
    """Parse a settings file that contains a JSON object; a blank file gives an empty one.

    Raises InvalidParameter naming the file.
    """
    text = decode(data, name)
    if not text.strip():
        return {}
    try:
        settings = json.loads(text)
    except (ValueError, RecursionError) as error:
        cause = _describe_foreign_line(text, getattr(error, "lineno", 0))
        cause = cause or describe_unusual_whitespace(text)
        reason = f"{cause} ({error})" if cause else str(error)
        raise InvalidParameter(f"{name} is not JSON: {reason}") from None
    if not isinstance(settings, dict):
        raise InvalidParameter(f"{name} must contain a JSON object")
    return settings


def describe_unusual_whitespace(text: str) -> str:
    """Describe the first character that looks like a space but is not one to a parser, or return
    "".

    Text copied from web pages and chats often contains such characters.
    """
    match = re.search(_UNUSUAL_WHITESPACE, text)
    if match is None:
        return ""
    import unicodedata

    line = text.count("\n", 0, match.start()) + 1
    name = unicodedata.name(match[0], "a character without a name").lower()
    return f"line {line} has a {name} (U+{ord(match[0]):04X}), which only looks like a space"


def check_keys(found: Iterable[str], known: Iterable[str], name: str) -> None:
    """Raise InvalidParameter for a key that looks like a misspelling of a known key.

    It would otherwise be ignored silently. Other unknown keys may belong to another program.
    """
    from difflib import get_close_matches

    known = sorted(known)
    for key in found:
        matches = get_close_matches(key.lower().replace("-", "_"), known, n=1, cutoff=0.75)
        if matches and key not in known:
            raise InvalidParameter(
                f"{name}: unknown key {key!r}", hint=f"did you mean {matches[0]}?"
            )
