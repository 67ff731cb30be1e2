"""Reading what 0.9.0 and earlier stored in a directory of grades."""

from __future__ import annotations

import re
from typing import Any

_KINDS_BY_PHRASE = {
    "earns less than with labkit": "earlier_mark",
    "the same code, character for character": "same_code",
    "has the code of the exercise's own solution": "solution",
    "the receipt shows": "mismatch",
    "the saved %check shows": "mismatch",
}
_FALL = re.compile(r"earns less than with labkit 0.8.0, which gave (\S+) to the same files")


def upgraded_result(stored: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a stored `Result` as today's labkit would have written them."""
    fields = dict(stored)
    if "review_kinds" not in fields:
        fields["review_kinds"] = [_kind_of(reason) for reason in fields.get("review", ())]
    old, new = fields.pop("earlier_score", None), fields.get("score")
    if None not in (old, new) and old != new:
        fields["changes"] = [{"old": old, "new": new, "cause": "labkit was upgraded from 0.8.0"}]
    return fields


def _kind_of(reason: str) -> str:
    kinds = (kind for phrase, kind in _KINDS_BY_PHRASE.items() if phrase in reason)
    return next(kinds, "other")


def upgraded_reason(reviewed: str) -> str:
    """Return a reason that marks.json settles in today's words, so that it stays settled."""
    return _FALL.sub(r"the same files got \1 before", reviewed)
