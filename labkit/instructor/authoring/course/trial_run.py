"""`labkit course check --run`: a course's chapters and exercises, with right and wrong answers."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

from labkit.base.errors import CommandError, InvalidParameter, LabkitError
from labkit.client.disposable_lab import DisposableLab
from labkit.client.selection import Selection
from labkit.grading.runner import open_grader
from labkit.instructor.authoring.course.kernel import Kernel
from labkit.instructor.authoring.course.publish import write_preview
from labkit.instructor.authoring.course.walkthrough import Walkthrough
from labkit.instructor.authoring.exercise.validation import Finding, validate_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_config import BUILTIN, Course, number_of


def run_course(
    author: Selection, course: Course, names: Sequence[str], say: Callable[[str], None]
) -> Iterator[Finding]:
    """Run the chapters and exercises with these names or numbers, or all, in temporary labs."""
    if not find_spec("ipykernel"):
        raise CommandError("--run needs ipykernel", hint="install labkit with its extra [lab]")
    entries = [*course.chapters.values(), *course.exercises.values()]
    selected = [] if names else entries
    for name in names:
        matches = [p for p in entries if name.removeprefix(BUILTIN) in (p.stem, number_of(p))]
        if not matches:
            raise InvalidParameter(f"the course has no {name!r}", hint="labkit course ls")
        selected += matches
    with DisposableLab() as lab:
        environment = lab.environment()
        del environment["LABKIT_ANSWERS"]  # each chapter has a file of its own in the preview
        notebooks = write_preview(course, lab.directory / "course").folder / "notebooks"
        for path in selected:
            try:
                if path.is_dir():
                    yield from _run_exercise(author, Exercise.load(path), say)
                else:
                    yield _run_chapter(path, notebooks, environment)
            except (LabkitError, TimeoutError) as error:
                yield Finding(False, f"{path.stem}: {error}")


def _run_chapter(source: Path, notebooks: Path, environment: dict[str, str]) -> Finding:
    walk = Walkthrough(load_lesson(number_of(source), source), notebooks / source.name)
    with closing(Kernel(notebooks, environment)) as kernel:
        walk.give_all_answers(kernel)
    text = f"chapter {source.stem}: {walk.answers} answers tried"
    if walk.skipped:
        text += f"; {walk.skipped} cells skipped, whose needs this machine lacks"
    return Finding(not walk.problems, text, tuple(walk.problems))


def _run_exercise(
    author: Selection, exercise: Exercise, say: Callable[[str], None]
) -> Iterator[Finding]:
    with open_grader(exercise, author) as grader:
        grader.private = (exercise.folder, Path.home())
        for finding in validate_exercise(grader, say):
            yield replace(finding, text=f"exercise {exercise.name}: {finding.text}")
