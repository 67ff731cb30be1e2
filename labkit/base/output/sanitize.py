"""Sanitising of untrusted text for terminals and files.

A terminal interprets control characters, so a name with an escape sequence could colour, move or
hide the output around it. JSON can encode a lone surrogate, which Python accepts in a string but
cannot write as UTF-8.
"""

from __future__ import annotations

import re
from typing import Any

# Not compiled here, because every command imports this module and few need the patterns.
_SURROGATE = "[\ud800-\udfff]"
# C0, DEL and C1 except tab and newline, and the bidirectional overrides and isolates.
_CONTROL_CHARS = "[\\x00-\\x08\\x0b-\\x1f\\x7f-\\x9f\u202a-\u202e\u2066-\u2069]"
# ECMA-48: a control sequence, a string such as a title or a link, or a short escape sequence.
_ESCAPE_SEQUENCE = r"\x1b(?:\[[0-?]*[ -/]*[@-~]|[\]PX^_][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-~])"


def strip_ansi(text: str) -> str:
    """Return `text` without its escape sequences: colours, cursor movements, titles and links."""
    return re.sub(_ESCAPE_SEQUENCE, "", text)


def for_terminal(text: str) -> str:
    """Return `text` with its control characters escaped, except for newlines and tabs."""
    if text.isascii() and text.replace("\n", "").isprintable():
        return text
    return _replace_in_string(re.sub(_CONTROL_CHARS, _escape_match, text))


def _escape_match(match: re.Match[str]) -> str:
    code = ord(match.group())
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"


def _replace_in_string(text: str) -> str:
    return text if text.isascii() else re.sub(_SURROGATE, "\N{REPLACEMENT CHARACTER}", text)


def replace_surrogates(value: Any) -> Any:
    """Replace lone surrogates with U+FFFD in a string, or in all strings of a JSON document."""
    if isinstance(value, str):
        return _replace_in_string(value)
    if isinstance(value, list):
        return [replace_surrogates(element) for element in value]
    if isinstance(value, dict):
        return {
            replace_surrogates(key): replace_surrogates(element) for key, element in value.items()
        }
    return value
