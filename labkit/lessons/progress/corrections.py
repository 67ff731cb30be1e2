"""Which checks judge an exercise of a course copy, so that a mark can tell when they change."""

from __future__ import annotations

from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_of, is_course
from labkit.records.course.editions import edition_folder
from labkit.records.course.incident_files import INCIDENTS_FILE


def current_checks(copy: Path, exercise: str) -> str:
    """Return the identity of the checks of the learner's edition, or "" if it is unknown."""
    with suppress(LabkitError, OSError):
        if folder := _checks_folder(copy, exercise):
            notebook = copy / "exercises" / exercise / f"{exercise}.ipynb"
            return _identity(edition_folder(folder, notebook))
    return ""


def is_corrected(copy: Path, exercise: str, checks: str) -> bool:
    """Return whether the checks with this identity are known to have been replaced."""
    with suppress(LabkitError, OSError):
        # Most learners have the latest edition. Finding another means reading their notebook.
        if checks and (folder := _checks_folder(copy, exercise)) and _identity(folder) != checks:
            return current_checks(copy, exercise) not in ("", checks)
    return False


def _checks_folder(copy: Path, exercise: str) -> Path | None:
    if (copy / "exercises" / exercise / "checks.py").is_file():
        return copy / "exercises" / exercise
    return load_course(copy if is_course(copy) else course_of(copy)).exercises.get(exercise)


def _identity(folder: Path) -> str:
    files = (folder / "checks.py", folder / INCIDENTS_FILE)
    return _identity_of(folder, tuple(hash(path.read_bytes()) for path in files if path.is_file()))


@lru_cache(maxsize=256)
def _identity_of(folder: Path, _contents: tuple[int, ...]) -> str:
    from labkit.lessons.checks.fingerprint import checks_identity  # a server needs it only now

    try:
        return checks_identity(folder, ())
    except (SyntaxError, ValueError):  # Check reports a damaged file
        return ""
