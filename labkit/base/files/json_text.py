"""Reading a user's JSON, which may be nested more deeply than Python's parser can follow."""

from __future__ import annotations

import json
import re
from typing import Any

DEPTH_MAX = 100
"""The nesting of a YAML or JSON file."""
TOO_DEEP = f"exceeded max depth of {DEPTH_MAX}"
# Strings are matched whole, so that brackets inside them are not counted.
_BRACKETS = re.compile(r'"(?:[^"\\]|\\.)*"?|[\[\]{}]', re.DOTALL)


def is_nested_beyond(text: str, limit: int) -> bool:
    """Return whether JSON has more than `limit` levels, without parsing it.

    Hitting CPython's recursion limit inside its C code has been seen to corrupt the interpreter's
    depth counter.
    """
    if text.count("[") + text.count("{") <= limit:
        return False
    depth = 0
    for match in _BRACKETS.finditer(text):
        mark = match.group()
        depth += (mark in "[{") - (mark in "]}")
        if depth > limit:
            return True
    return False


def load_json(text: str) -> Any:
    """Return the value of a JSON text. Raises ValueError, also beyond DEPTH_MAX."""
    if is_nested_beyond(text, DEPTH_MAX):
        raise ValueError(TOO_DEEP)
    return json.loads(text)
