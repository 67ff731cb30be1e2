"""The number of hints that a student has read. The class report shows it; it costs no points.

Each copy of a course has its own counts. They are stored outside the exercise's lab, so that Start
again does not reset them.
"""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.paths import LabPaths
from labkit.base.stored_file import replace_file
from labkit.coursefiles.course_copy import STATE, copy_around
from labkit.lesson_labs.labs import all_labs

EXPLAIN = "%explain"
"""The key of the diagnoses that a student asked for during an incident."""


def hint_counts(exercise: str, directory: Path = Path()) -> dict[str, int]:
    """Return the number of hints that were read, by the name of the check or EXPLAIN.

    `directory` is in the course copy, if the exercise is in one.
    """
    copy = copy_around(directory)
    own, shared = _file(exercise, copy), _shared_file(exercise)
    is_heir = not own.exists() and shared.exists() and _was_first(exercise, copy)
    with suppress(OSError, ValueError, TypeError, AttributeError):
        stored = json.loads((shared if is_heir else own).read_bytes())
        return {key: int(count) for key, count in stored.items()}
    return {}


def count_hint(exercise: str, key: str, number: int = 0, directory: Path = Path()) -> None:
    """Record that the hint with this `number` was read, or without one, a further hint."""
    copy = copy_around(directory)
    own = _file(exercise, copy)
    with suppress(OSError, LabkitError):  # the hint is still shown
        own.parent.mkdir(parents=True, exist_ok=True)
        counts = hint_counts(exercise, directory)
        counts[key] = max(counts.get(key, 0), number) if number else counts.get(key, 0) + 1
        is_heir = not own.exists() and _was_first(exercise, copy)
        replace_file(own, json.dumps(counts))
        if is_heir:
            _shared_file(exercise).unlink(missing_ok=True)


def _file(exercise: str, copy: Path | None) -> Path:
    if copy is None:
        return _shared_file(f"{exercise}.outside")
    return copy / STATE / "local" / "hint-counts" / f"{exercise}.json"


def _shared_file(exercise: str) -> Path:
    """Return the file in which 0.8.0 counted for all copies together."""
    return LabPaths.from_environment().own.home / "hint-counts" / f"{exercise}.json"


def _was_first(exercise: str, copy: Path | None) -> bool:
    """Return whether this copy was the first to begin the exercise.

    Only that copy inherits the counts in the shared file.
    """
    for lab in all_labs():  # a lab that was created later has a number after the same name
        if lab.directory.name == exercise and lab.directory.exists() and not lab.is_temporary:
            return copy_around(lab.directory) == (copy and copy.resolve())
    return True
