"""An exam's directory: exam.json, a notebook with the instructions, and the tasks."""

from __future__ import annotations

import hashlib
import unicodedata
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_settings
from labkit.lessons.checks.exercise import Exercise, Limits

EXAM_FILE = "exam.json"
TASKS = "tasks"
"""The instructor's directory with an exercise for each task."""
UNOPENED = ".tasks"
"""The directory in a release with what students get of the instructor's own exercises."""


@dataclass(frozen=True)
class ExamTask:
    """A task: a drill of one of `kinds`, or without them an exercise of the instructor's."""

    name: str
    points: float
    kinds: tuple[str, ...]


@dataclass(frozen=True)
class Exam:
    """An exam. Its random `id` keeps the variants unknown until it is handed out."""

    folder: Path
    name: str
    id: str
    minutes: int
    tasks: tuple[ExamTask, ...]

    @classmethod
    def load(cls, folder: Path) -> Exam:
        """Read the instructor's or a student's directory. Raises InvalidParameter."""
        path = folder / EXAM_FILE
        try:
            fields = read_settings(path.read_bytes(), str(path))
            tasks = tuple(
                ExamTask(f"task-{number}", float(task["points"]), tuple(task["kinds"]))
                for number, task in enumerate(fields["tasks"], 1)
            )
            name = Path(fields["name"]).name
            return cls(folder.resolve(), name, str(fields["id"]), int(fields["minutes"]), tasks)
        except (OSError, LookupError, TypeError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else "it is damaged"
            raise InvalidParameter(
                f"cannot read {path}: {reason}", hint="use the exam's directory, as it was written"
            ) from None

    def seed(self, student: str, task: str) -> int:
        """Return the seed of a student's variant of a task."""
        digest = hashlib.sha256(f"{self.id}/{identity(student)}/{task}".encode()).digest()
        return 1 + int.from_bytes(digest) % 10**9

    @cached_property
    def exercises(self) -> list[Exercise]:
        """The tasks with their checks. Raises InvalidParameter for a release."""
        if not (self.folder / TASKS).is_dir():
            raise InvalidParameter(
                f"{self.folder} is the students' version of the exam, without checks",
                hint="give the directory that labkit exam assign wrote",
            )
        return [Exercise.load(self.folder / TASKS / task.name) for task in self.tasks]

    def as_exercise(self) -> Exercise:
        """Return the whole exam as the exercise under which it is found, stored and reported."""
        checks = tuple(check for exercise in self.exercises for check in exercise.checks)
        return replace(
            self.exercises[0],
            folder=self.folder,
            name=self.name,
            title=self.name,
            limits=Limits(cell_s=120, total_s=900),
            checks=checks,
            editable=(),
            listed_files=(),
        )


def is_exam(folder: Path) -> bool:
    """Return whether a directory is an exam's. An exercise may give a file named exam.json."""
    return (folder / EXAM_FILE).is_file() and not (folder / "checks.py").exists()


def identity(student: str) -> str:
    """Return a student's name or number without letter case, accents and punctuation."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", student.casefold())))
