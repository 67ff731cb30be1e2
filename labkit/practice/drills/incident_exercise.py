"""Finding the exercise whose edition decides on an incident, from a cell or a terminal."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import history
from labkit.grading.handin.instant import find_edition
from labkit.grading.sandbox.plan import STUDENT_HOME
from labkit.records.course.incident_files import CARRIED, read_variant_lists
from labkit.records.grader_mode import is_grading
from labkit.records.labs.incident_records import read_incident


def exercise_with(incident: str, paths: LabPaths) -> Path | None:
    """Return the directory that lists an incident's variants, if any. Raises InvalidParameter."""
    for folder in _candidates(incident, paths):
        if incident in read_variant_lists(folder):
            return folder.absolute()
    return None


def _candidates(incident: str, paths: LabPaths) -> Iterator[Path]:
    if is_grading():
        yield Path(STUDENT_HOME, os.getenv("LABKIT_EXERCISE", ""), CARRIED)
        return
    owner, opened = history.opened_exercise(paths)
    for directory in [Path(), opened] if owner else [Path()]:
        yield directory / CARRIED
        with suppress(LabkitError, OSError):  # it is no exercise's directory
            yield find_edition(directory=directory.absolute())
    # A terminal may be outside the student's copy, where the course cannot be found.
    if (record := read_incident(incident, paths)) and record.folder:
        yield Path(record.folder)
