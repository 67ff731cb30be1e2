"""Upgrading the progress that releases up to 0.2.0 stored to today's part and question IDs.

They stored a prediction and its review card under the question's wording, and a chapter's steps
under `steps:NN`. A part counted as finished when 80% of its steps had run. upgrade.json describes
their chapters, by `CHAPTER/ID`:

    parts       the IDs of the part's steps, one string for each release in which they differ
    questions   `wordings`: hashes of the question's text; `renamed`: the later text of its choices
    was_right   the text of a right choice that has no successor, in any release up to 0.11

A key tells its format, and one file may hold both: a synced computer can bring old entries back.
So they are translated whenever they are read, and never rewritten.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from labkit.records.course.course_config import POLL_FOLDER
from labkit.records.course.course_copy import MARK

_FINISHED_SHARE = 0.8


def upgrade_progress(stored: Mapping[str, list[Any]]) -> dict[str, list[Any]]:
    """Return the values of an answers file, oldest first by key, under today's keys.

    A translated value counts as older than any that was stored under today's key.
    """
    upgraded: dict[str, list[Any]] = {}
    translated: dict[str, list[Any]] = {}
    for key, values in stored.items():
        kind, _, name = key.partition(":")
        # A prediction also stays under its wording, which a question outside a chapter still uses.
        if kind != "steps" and not (kind == "card" and _current_key(name)):
            upgraded[key] = values
        for value in values:
            for new_key, new_value in _translations(kind, name, value):
                upgraded.setdefault(new_key, [])
                translated.setdefault(new_key, []).append(new_value)
    return {key: [*translated.get(key, ()), *values] for key, values in upgraded.items()}


def upgrade_projects(
    course: Mapping[str, list[Any]], places: Mapping[str, Any]
) -> dict[str, list[Any]]:
    """Return the values of the file `course`, with the milestones under their project's key.

    Releases up to 0.11 had one list of milestones, and kept the folder of the last `project start`
    in the file `places`. Neither is written any more, so that folder owns the list for good.
    """
    upgraded, location = dict(course), places.get("project")
    if isinstance(location, str):
        # They stored the poll's folder as an absolute path too, and the copy may have moved since.
        folder = Path(location)
        is_in_copy = os.path.isfile(folder.parent / MARK) or not os.path.isdir(folder.parent)
        if folder.name == POLL_FOLDER and is_in_copy:
            location = POLL_FOLDER
        upgraded["project"] = [location, *course.get("project", ())]
    else:
        location = POLL_FOLDER
    if "milestones" in course:
        key = f"milestones:{location}"
        upgraded[key] = [*upgraded.pop("milestones"), *course.get(key, ())]
    return upgraded


def lacks_checks(mark: object) -> bool:
    """Return whether a mark is only a score and its maximum, as releases up to 0.10.0 stored it."""
    return isinstance(mark, list) and len(mark) == 2


def was_expected(key: str, choice: str) -> bool:
    """Return whether a choice that the question `key` no longer offers was the right one."""
    return bool(_table()["was_right"].get(key) == choice)


def _translations(kind: str, name: str, value: object) -> Iterator[tuple[str, object]]:
    """Yield the entries that today's labkit would have stored in place of `KIND:NAME`, if any."""
    if kind == "steps" and isinstance(value, list):
        yield f"ran:{name}", value
        yield f"parts:{name}", _finished_parts(name, frozenset(map(str, value)))
    elif kind == "card" and (key := _current_key(name)):
        yield f"card:{key}", value
    elif kind == "predicted" and isinstance(value, str) and (key := _current_key(name)):
        yield f"predicted:{key}", _table()["questions"][key].get("renamed", {}).get(value, value)


@cache
def _table() -> dict[str, dict[str, Any]]:
    return dict(json.loads(Path(__file__).with_suffix(".json").read_bytes()))


@cache
def _keys_by_wording() -> dict[str, str]:
    questions = _table()["questions"]
    return {wording: key for key in questions for wording in questions[key]["wordings"]}


def _current_key(wording: str) -> str | None:
    """Return `CHAPTER/ID` of the question that had this wording."""
    digest = hashlib.sha256(wording.encode("utf-8", "replace")).hexdigest()[:12]
    return _keys_by_wording().get(digest)


def _parts(number: str) -> dict[str, list[str]]:
    prefix = f"{number}/"
    entries = _table()["parts"].items()
    return {key.removeprefix(prefix): value for key, value in entries if key.startswith(prefix)}


@cache
def _finished_parts(number: str, ran: frozenset[str]) -> list[str]:
    """Return the IDs of the parts that those releases showed as finished after these steps."""
    return [
        part
        for part, releases in _parts(number).items()
        for steps in map(str.split, releases)
        if len(ran.intersection(steps)) / len(steps) >= _FINISHED_SHARE
    ]


def earlier_steps(number: str) -> set[str]:
    """Return the IDs of a chapter's steps in all of those releases."""
    return {step for part in _parts(number).values() for step in " ".join(part).split()}
