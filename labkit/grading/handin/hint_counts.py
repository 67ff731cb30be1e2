"""The number of hints that a student has read. The class report shows it; it costs no points.

Each copy of a course has its own counts. They are stored outside the exercise's lab, so that Start
again does not reset them.
"""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.grading.handin.upgrade_hint_counts import upgrade_hint_counts
from labkit.records.course.course_copy import STATE, copy_around

EXPLAIN = "%explain"
"""The key of the diagnoses that a student asked for during an incident."""


def hint_counts(paths: LabPaths, exercise: str, directory: Path = Path()) -> dict[str, int]:
    """Return the number of hints that were read, by the name of the check or EXPLAIN.

    `directory` is in the course copy, if the exercise is in one.
    """
    copy = copy_around(directory)
    path = upgrade_hint_counts(paths, _file(paths, exercise, copy), exercise, copy)
    with suppress(OSError, ValueError, TypeError, AttributeError):
        stored = json.loads(path.read_bytes())
        return {key: int(count) for key, count in stored.items()}
    return {}


def count_hint(
    exercise: str,
    key: str,
    number: int = 0,
    directory: Path = Path(),
    *,
    paths: LabPaths,
) -> None:
    """Record that the hint with this `number` was read, or without one, a further hint."""
    own = _file(paths, exercise, copy_around(directory))
    with suppress(OSError, LabkitError):  # the hint is still shown
        own.parent.mkdir(parents=True, exist_ok=True)
        counts = hint_counts(paths, exercise, directory)
        counts[key] = max(counts.get(key, 0), number) if number else counts.get(key, 0) + 1
        replace_file(own, json.dumps(counts))


def _file(paths: LabPaths, exercise: str, copy: Path | None) -> Path:
    if copy is None:
        return paths.own.home / "hint-counts" / f"{exercise}.outside.json"
    return copy / STATE / "local" / "hint-counts" / f"{exercise}.json"
