"""`labkit exercise release` for a supervised exam: one directory for all, without any check."""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.practice.exam.definition import EXAM_FILE, UNOPENED, Exam
from labkit.records.course.given_files import HANDOUT
from labkit.records.course.incident_files import CARRIED, INCIDENTS_FILE, carried_files


def release_exam(exam: Exam, out: Path) -> Path:
    """Write OUT/NAME and return it. Raises LabkitError."""
    target, prefix = out / exam.name, f"cannot release {exam.name}"
    if target.exists():
        raise Conflict(f"{prefix}: {target} exists", hint="remove it, or give another --out")
    if target.resolve().is_relative_to(exam.folder):
        raise InvalidParameter(f"{prefix} into its own directory", hint="give another --out")
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=out, prefix=".releasing-") as staging:
        handout = Path(staging, exam.name)
        handout.mkdir(mode=0o700)
        for name in (EXAM_FILE, f"{exam.name}.ipynb"):
            shutil.copy(exam.folder / name, handout)
        for task, exercise in zip(exam.tasks, exam.exercises, strict=True):
            if not task.kinds:
                folder = release_exercise(exercise, handout / UNOPENED)
                shutil.rmtree(folder / HANDOUT)
                for name, data in carried_files(folder).items():
                    (folder / CARRIED).mkdir(exist_ok=True)
                    (folder / name).write_bytes(data)
                for name in ("checks.py", "exercise.toml", INCIDENTS_FILE):
                    (folder / name).unlink(missing_ok=True)
        return handout.rename(target)
