"""Answers to questions whose choices have been reworded since.

An answer is stored as the text of its choice. So rewording.json has, by `CHAPTER/ID`:

    choices     today's text of each choice that was reworded
    was_right   the text of a right choice that may have no successor
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any


@cache
def _table() -> dict[str, dict[str, Any]]:
    return dict(json.loads(Path(__file__).with_suffix(".json").read_bytes()))


def chosen_among(choices: Sequence[str], key: str, stored: object) -> str | None:
    """Return the one of `choices` that a stored answer to the question `key` means, or None.

    An instructor's copy of a chapter keeps the earlier wording, so the stored text comes first.
    """
    if not isinstance(stored, str):
        return None
    reworded = _table()["choices"].get(key, {}).get(stored)
    return next((choice for choice in (stored, reworded) if choice in choices), None)


def was_expected(key: str, choice: str) -> bool:
    """Return whether a choice that the question `key` no longer offers was the right one."""
    return bool(_table()["was_right"].get(key) == choice)
