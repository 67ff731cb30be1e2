"""What the last validation of an exercise on this computer has shown, for a later release."""

from __future__ import annotations

import hashlib
import json
import os
from contextlib import suppress
from pathlib import Path
from shlex import quote

from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.incident_files import read_variant_lists


def record_validation(lab: LabPaths, exercise: Exercise, failure: str, *, can_run: bool) -> None:
    """Store the first `failure`, or "". The exercise cannot run if its solution has failed."""
    record = {"version": _version(exercise), "failure": failure, "can_run": can_run}
    with suppress(OSError):  # a release then says that it was not validated
        _path(lab, exercise).parent.mkdir(parents=True, exist_ok=True)
        replace_file(_path(lab, exercise), json.dumps(record))


def validation_warning(lab: LabPaths, exercise: Exercise) -> str:
    """Return why an exercise is not known to work, or "". Raises InvalidParameter if it cannot."""
    if exercise.folder.is_relative_to(builtin_course() / "exercises"):
        return ""
    command = f"labkit exercise validate {quote(os.path.relpath(exercise.folder))}"
    try:
        record = json.loads(_path(lab, exercise).read_bytes())
        version, failure, can_run = record["version"], record["failure"], record["can_run"]
    except (OSError, ValueError, LookupError, TypeError):
        return f"{exercise.name} has not been validated on this computer: {command}"
    if version != _version(exercise):
        return f"{exercise.name} has changed since it was validated: {command}"
    if not can_run:
        raise InvalidParameter(
            f"cannot release {exercise.name}: it has not changed since this failed: {failure}",
            hint=f"correct it, and run: {command}",
        )
    return f"{exercise.name} failed its last validation ({failure}): {command}" if failure else ""


def _version(exercise: Exercise) -> str:
    lists = json.dumps(read_variant_lists(exercise.folder))
    lists += "".join(map(ascii, sorted(exercise.executables)))
    return hashlib.sha256(exercise.digest + lists.encode()).hexdigest()


def _path(lab: LabPaths, exercise: Exercise) -> Path:
    name = hashlib.sha256(bytes(exercise.folder)).hexdigest()
    return lab.own.home / "validations" / name
