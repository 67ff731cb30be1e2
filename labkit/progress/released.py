"""Translation of the progress that earlier releases stored to today's part and question IDs.

Up to 0.2.0, a prediction was stored under its question's wording, and a part counted as finished
when 80% of its steps had run. released.json describes the chapters of those releases, by
`CHAPTER/ID`:

    parts       the IDs of the part's steps, one string for each release in which they differ
    questions   `wordings`: hashes of the question's text; `expected`: the choice that was right;
                `renamed`: the later text of choices that were reworded

An answer is stored as the text of its choice. So `choices` has today's text of each choice that a
later release had, and that has been reworded since.

Stored entries are translated when they are read and are never rewritten, so an entry that has no
translation is not lost.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path
from typing import Any

_FINISHED_SHARE = 0.8


@cache
def _table() -> dict[str, dict[str, Any]]:
    text = Path(__file__).with_suffix(".json").read_text(encoding="utf-8")
    return dict(json.loads(text))


@cache
def _keys_by_wording() -> dict[str, str]:
    questions = _table()["questions"]
    return {wording: key for key in questions for wording in questions[key]["wordings"]}


def _in_chapter(section: str, number: str) -> dict[str, Any]:
    prefix = f"{number}/"
    entries = _table()[section].items()
    return {key.removeprefix(prefix): value for key, value in entries if key.startswith(prefix)}


def current_key(key: str) -> str:
    """Return `CHAPTER/ID` if `key` is the wording of a released question, or else `key`."""
    wording = hashlib.sha256(key.encode("utf-8", "replace")).hexdigest()[:12]
    return _keys_by_wording().get(wording, key)


def current_choice(key: str, choice: str) -> str:
    """Return the latest known wording of a choice of the question `key`."""
    return str(_table()["questions"].get(key, {}).get("renamed", {}).get(choice, choice))


def chosen_among(choices: Sequence[str], key: str, stored: object) -> str | None:
    """Return the one of `choices` that a stored answer to the question `key` means, or None.

    An instructor's copy of a chapter keeps the earlier wording, so the stored text comes first.
    """
    if not isinstance(stored, str):
        return None
    reworded = _table()["choices"].get(key, {}).get(stored)
    return next((choice for choice in (stored, reworded) if choice in choices), None)


def was_expected(key: str, choice: str) -> bool:
    """Return whether `choice` was the right answer to the question `key` when it was released."""
    return bool(_table()["questions"].get(key, {}).get("expected") == choice)


def finished_parts(number: str, done: Iterable[str]) -> set[str]:
    """Return the IDs of the parts that an earlier release showed as finished after `done`."""
    ran = set(done)
    return {
        part
        for part, releases in _in_chapter("parts", number).items()
        for steps in map(str.split, releases)
        if len(ran.intersection(steps)) / len(steps) >= _FINISHED_SHARE
    }


def earlier_steps(number: str) -> set[str]:
    """Return the IDs of a chapter's steps in all of those releases."""
    return {
        step for part in _in_chapter("parts", number).values() for step in " ".join(part).split()
    }


def released_ids(number: str) -> dict[str, str]:
    """Return the kind (`part`, `step` or `question`) of each ID in a chapter's last release."""
    parts = _in_chapter("parts", number)
    return {
        **{step: "step" for releases in parts.values() for step in releases[-1].split()},
        **dict.fromkeys(parts, "part"),
        **dict.fromkeys(_in_chapter("questions", number), "question"),
    }
