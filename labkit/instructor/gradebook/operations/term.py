"""A course's term: how far each exercise has come, and the table of all marks."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum, auto
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.grading.review_reason import ReasonKind, has_reason
from labkit.instructor.gradebook.exports.stale import changed_since, count_changes
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.record.record import Record
from labkit.instructor.gradebook.spreadsheet import spreadsheet
from labkit.instructor.gradebook.tables import csv_text
from labkit.instructor.gradebook.term import GradedExercise, term_table
from labkit.records.course.course_config import Course
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.schedule import course_time, lesson_dates
from labkit.views.common.documents import counted


class Stage(StrEnum):
    """How far an exercise has come."""

    OPEN = auto()
    """Nothing is graded, and the deadline has not passed."""
    DUE = auto()
    GRADING = auto()
    """A run has not reached every upload, or the platform has work that no download had."""
    DECIDING = auto()
    READY = auto()
    """Every mark is final, and some have not been exported."""
    RETURNED = auto()
    UNREADABLE = auto()


@dataclass(frozen=True, kw_only=True)
class ExerciseState:
    """An exercise in the term. `path` is where its grades are, or will be."""

    name: str
    title: str
    path: Path
    source: Path | None = None
    """The exercise's own directory, if the course has it."""
    due: str = ""
    stage: Stage
    next_step: str
    cases: int = 0
    unmarked: int = 0


class Term:
    """The directories of grades in `folder`, kept open."""

    def __init__(self, course: Course, folder: Path) -> None:
        self.course = course
        self.folder = folder
        self._opened: dict[Path, GradeDirectory] = {}

    def _scan(self) -> tuple[dict[str, GradeDirectory], dict[Path, str]]:
        """Return each exercise's directory, and why each other one is not used."""
        found: dict[str, GradeDirectory] = {}
        problems = {}
        for path in sorted(grader.parent for grader in self.folder.glob("*/grader")):
            try:
                if path not in self._opened:
                    self._opened.setdefault(path, GradeDirectory(path))
                directory = self._opened[path]
                with directory.reading():
                    name = directory.record.checks.exercise
            except (LabkitError, OSError) as error:
                self._opened.pop(path, None)
                problems[path] = getattr(error, "message", str(error))
                continue
            if name and (first := found.setdefault(name, directory)) is not directory:
                problems[path] = f"{first.path.name} has the grades of {name} too, and counts"
        listed = self.course.exercises
        return {name: found[name] for name in (*listed, *found) if name in found}, problems

    def directory(self, name: str) -> GradeDirectory | None:
        """Return an exercise's grades, or None if it has none yet."""
        return self._scan()[0].get(name)

    def exercises(self) -> list[ExerciseState]:
        """Return the course's exercises in order, and then the other directories of grades."""
        found, problems = self._scan()
        states = {name: _graded_state(name, directory) for name, directory in found.items()}
        listed = []
        for name, source in self.course.exercises.items():
            state = states.pop(name, None) or self._ungraded_state(source)
            due = lesson_dates(self.course, name).due_text
            listed.append(replace(state, source=source, due=due))
        unreadable = [
            ExerciseState(
                name=path.name, title=path.name, path=path, stage=Stage.UNREADABLE, next_step=why
            )
            for path, why in problems.items()
        ]
        return [*listed, *states.values(), *unreadable]

    def _ungraded_state(self, source: Path) -> ExerciseState:
        name = title = source.name
        with suppress(LabkitError, OSError):  # grading it will tell what is wrong
            title = str(read_exercise_settings(source).get("title", name))
        due = lesson_dates(self.course, name).due
        stage, step = Stage.OPEN, "Grade the platform's download when the work is in."
        if due is not None and due < course_time(self.course):
            stage, step = Stage.DUE, "Download the submissions, and grade them."
        return ExerciseState(
            name=name, title=title, path=self.folder / name, stage=stage, next_step=step
        )

    def graded(self, *, progress: bool = False) -> list[GradedExercise]:
        """Return the exercises that have grades, in the course's order."""
        directories = self._scan()[0].values()
        return [
            GradedExercise(d.title, d.grades(), d.progress() if progress else {})
            for d in directories
            if d.grades()
        ]

    def table(self) -> tuple[tuple[str, ...], list[tuple[str, ...]]]:
        """Return the headings, and a row for each student."""
        return term_table(self.graded())

    def csv(self) -> str:
        return csv_text(*self.table())

    def xlsx(self) -> bytes:
        headings, rows = self.table()
        cells = ([*row[:2], *map(_as_number, row[2:])] for row in rows)
        return spreadsheet(self.course.title, headings, cells)


def _as_number(cell: str) -> float | str:
    return float(cell) if cell[0].isdigit() else cell


def _graded_state(name: str, directory: GradeDirectory) -> ExerciseState:
    with directory.reading() as state:
        grades, pending = directory.grades(), len(state.pending)
        stage, step = _next_step(grades, pending, directory.record)
    return ExerciseState(
        name=name,
        title=directory.title,
        path=directory.path,
        due=directory.record.deadline.due[:16],
        stage=stage,
        next_step=step,
        cases=sum(bool(row.review) for row in grades),
        unmarked=sum(row.unmarked for row in grades),
    )


def _next_step(grades: list[Grade], pending: int, record: Record) -> tuple[Stage, str]:
    if pending:
        return Stage.GRADING, f"Finish the grading of {counted(pending, 'upload')}."
    if unseen := sum(has_reason(row.review, ReasonKind.UNSEEN) for row in grades):
        return Stage.GRADING, f"Download again: Moodle has {counted(unseen, 'newer submission')}."
    if cases := sum(bool(row.review) for row in grades):
        return Stage.DECIDING, f"Decide {counted(cases, 'case')}."
    if unmarked := sum(row.unmarked for row in grades):
        return Stage.DECIDING, f"Mark {counted(unmarked, 'written answer')}."
    if not record.exports:
        return Stage.READY, "Return the marks."
    changed = changed_since_export(record, grades)
    if changed:
        return Stage.READY, f"Return the marks again: {count_changes(changed)} changed."
    return Stage.RETURNED, "Nothing is left to do."


def changed_since_export(record: Record, grades: list[Grade]) -> dict[str, str]:
    """Return `changed_since` for the last exports, with the marks that have become final since."""
    changed: dict[str, str] = {}
    for export in {fact.kind: fact for fact in record.exports}.values():
        final = (row.student for row in grades if row.final_score is not None)
        added = set(final) - export.marks.keys() - set(export.unreachable)
        for name, what in (changed_since(export, grades) | dict.fromkeys(added, "mark")).items():
            if changed.get(name) != "mark":
                changed[name] = what
    return changed
