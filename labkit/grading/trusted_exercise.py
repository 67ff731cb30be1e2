"""Choosing the checks for a notebook that papermill was given, from nothing that a student wrote.

Loading an exercise runs its checks.py outside the sandbox. A student can send a checks.py, and a
course.toml with a whole course around it, and the instructor's script may change into that
directory. So a course that holds the submission counts only if the instructor has named it.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import ExitStack, chdir
from pathlib import Path

from labkit.base.errors import Forbidden, InvalidParameter
from labkit.grading.submissions.original import original_exercise
from labkit.grading.submissions.transcript import is_transcript_of
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_copy import learner_lab
from labkit.records.course.course_directory import SOURCE, builtin_course, course_files
from labkit.records.course.course_location import exercise_files, named_exercise
from labkit.records.course.notebook_file import Notebook
from labkit.records.exam_journal import refuse_during_exam

_HINT = "set LABKIT_EXERCISE to the path of your own copy of the exercise, such as ./07-volumes"


def trusted_exercise(
    notebook: Notebook, submitted: Sequence[Path], stack: ExitStack
) -> Exercise | None:
    """Return the exercise of LABKIT_EXERCISE, or else the course's one with the notebook's texts.

    `submitted` has the directories of the notebook and its files. Until `stack` closes, the working
    directory is in no course of the student's. Raises LabkitError.
    """
    requested = os.getenv("LABKIT_EXERCISE", "")
    if not requested and not any(cell.grade_id for cell in notebook.cells):
        return None
    refuse_during_exam("a check, a hint or a rehearsal", learner_lab())
    path, course = Path(requested).resolve(), _trusted_course(submitted)
    is_path = "/" in requested or requested == "."
    if course is None and not is_path:
        if not requested:
            return None
        raise Forbidden(
            f"cannot take the exercise {requested!r} from the course in {course_files()}: the "
            "notebook is inside that course, so its author could have written the checks",
            hint="if the course is yours, set LABKIT_COURSE to it",
        )
    if is_path and not (path / "checks.py").is_file():
        raise InvalidParameter(f"cannot grade the notebook: {path} has no checks.py", hint=_HINT)
    if course != course_files():
        stack.enter_context(chdir(course or path))  # settings come from the course

    if not requested:
        return _recognized(notebook, submitted, stack)
    folder = path if is_path else named_exercise(requested, exercise_files())
    if folder is None and (path / "checks.py").is_file() and not _holds(path, submitted):
        folder = path
    if folder is None:
        raise InvalidParameter(f"cannot grade the notebook: no exercise {requested!r}", hint=_HINT)
    return stack.enter_context(original_exercise(folder))


def _trusted_course(submitted: Sequence[Path]) -> Path | None:
    """Return the current course, or else LABKIT_COURSE if that one holds the submission."""
    course = course_files()
    root = course.parent if course.name == SOURCE else course
    if course == builtin_course() or not _holds(root.resolve(), submitted):
        return course
    configured = os.getenv("LABKIT_COURSE", "")
    return Path(configured).resolve() if os.path.isdir(configured) else None


def _holds(directory: Path, submitted: Sequence[Path]) -> bool:
    return any(path.is_relative_to(directory) for path in submitted)


def _recognized(notebook: Notebook, submitted: Sequence[Path], stack: ExitStack) -> Exercise | None:
    names = {directory.name for directory in submitted}
    for folder in sorted(exercise_files(), key=lambda folder: folder.name not in names):
        exercise = stack.enter_context(original_exercise(folder))
        if (
            is_transcript_of(notebook, folder.name)
            or exercise.shares_text(notebook)
            or (folder.name in names and exercise.recognises(notebook))
        ):
            return exercise
    return None
