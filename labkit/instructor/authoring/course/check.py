"""The checks of a course that run none of its cells."""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from difflib import get_close_matches
from itertools import pairwise
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.grading.submissions.written import written_questions, written_solutions
from labkit.instructor.authoring.course.corrections.lesson_copy import LessonCopy, lesson_copies
from labkit.instructor.authoring.course.corrections.merge_command import describe_corrections
from labkit.instructor.authoring.course.images import undeclared_images
from labkit.instructor.authoring.course.outcomes import unknown_choices
from labkit.instructor.authoring.course.publish import locked_images
from labkit.instructor.authoring.course.released_ids import lost_ids
from labkit.instructor.authoring.course.upgrade import added_prerequisites
from labkit.instructor.authoring.exercise.incident_mistakes import incident_mistakes
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.authoring.exercise.solution_files import (
    describe_unwatched,
)
from labkit.instructor.authoring.exercise.validation import structural_mistakes
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.outline.lesson import Lesson, Step, part_places
from labkit.lessons.outline.question import question_before
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.needs import describe_need
from labkit.lessons.tutor.questions import read_question
from labkit.records.course.choices import name_after
from labkit.records.course.course_config import Course, available, load_course
from labkit.records.course.course_directory import COURSE_FILE, builtin_course
from labkit.records.course.image_lock import find_locked, lock_key
from labkit.records.course.links import links_in, notebooks_of, replaced_notebooks, supporting_files
from labkit.records.course.markup import source_of, without_marks
from labkit.records.course.notebook_file import read_document
from labkit.records.course.private_content import check_private_marks, public_document
from labkit.records.course.upgrade_clone import replacement_notices

_WARNING = "warning: "
_TAGS = (
    "diagnosis",
    "explanation",
    "keep",
    "parameters",
    "raises-exception",
    "resume",
    "try-in-lab",
)
_GENERATED = ("start.md", "cheat-sheet.md", "playground.ipynb", "tour.ipynb")


@dataclass(frozen=True, slots=True)
class CourseProblem:
    """A mistake in a file of the course. A warning does not prevent publishing."""

    file: str
    text: str
    is_warning: bool = False


def check_course(course: Course) -> list[CourseProblem]:
    """Return the problems of a course. This runs its checks files, but no cell."""
    checks = [(COURSE_FILE, _check_weeks(course))]
    for number, path in course.chapters.items():
        checks.append((f"notebooks/{path.name}", _check_chapter(course, number)))
    for name, folder in course.exercises.items():
        checks.append((f"exercises/{name}", _check_exercise(course, folder)))
    problems, copies = [], {copy.name: copy for copy in lesson_copies(course.root)}
    for file, check in checks:
        copy = copies.get(file) if course.root / file in _lessons(course) else None
        try:
            for text in _check_copy(copy, check) if copy else check:
                is_warning = text.startswith(_WARNING)
                problems.append(CourseProblem(file, text.removeprefix(_WARNING), is_warning))
        except LabkitError as error:
            problems.append(
                CourseProblem(file, "; ".join(filter(None, (error.message, error.hint))))
            )
    return [*problems, *_check_prerequisites(course), *_check_links(course)]


def _lessons(course: Course) -> list[Path]:
    return [*course.chapters.values(), *course.exercises.values()]


def _check_copy(copy: LessonCopy, check: Iterator[str]) -> Iterator[str]:
    """Yield the problems of a copy of labkit's lesson. Conflicts would cause others."""
    if conflicts := copy.conflicts():
        yield from conflicts
        return
    if corrections := describe_corrections(copy):
        yield f"{_WARNING}{corrections}"
    try:
        texts = list(check)
    except LabkitError as error:
        texts = ["; ".join(filter(None, (error.message, error.hint)))]
    for text in texts:
        if re.search(r"checks file|\.checks\.py", text) and not copy.yours(copy.checks_name):
            text += f". To change labkit's checks: labkit course edit checks {Path(copy.name).stem}"
        yield text


def describe_step(step: Step) -> str:
    """Return words by which an author finds a cell: JupyterLab does not show its ID."""
    first_line = step.source.strip().partition("\n")[0][:50]
    return step.task or f"the cell `{step.name or first_line}`"


def _check_weeks(course: Course) -> Iterator[str]:
    weeks = [week for week in course.sections if not week.is_draft]
    for week in weeks:
        if week.due and week.release and week.due <= week.release:
            yield f"{week.title} is due ({week.due}) before it is released: correct its dates"
    dates = [(week.title, week.date) for week in weeks if week.date]
    for (previous_title, previous_date), (title, date) in pairwise(dates):
        if date < previous_date:
            yield (
                f"{title} ({date}) would be released before {previous_title} ({previous_date}): "
                "correct the date, or move the week"
            )
    for notice in replacement_notices(course.replaced):
        yield f"{_WARNING}{notice}"
    for kind, listed in (("chapters", course.chapters), ("exercises", course.exercises)):
        for name, path in available(course.root, kind).items():
            if path not in listed.values() and path not in course.replaced:
                yield (
                    f"{_WARNING}students do not get your {path.relative_to(course.root)}: "
                    f'no week has "{name}" under {kind}'
                )


def _check_prerequisites(course: Course) -> Iterator[CourseProblem]:
    """Yield each as its chapter's problem, so that it does not hold up an earlier week."""
    orders = {"the course": tuple(course.chapters)}
    for name, route in course.routes.items():
        if not route.is_excerpt and route.chapters not in orders.values():
            orders[f"the route {name}"] = route.chapters
    for subject, order in orders.items():
        for position, number in enumerate(order):
            required = course.prerequisites.get(number, [])
            met = [other for other in required if other in order[:position]]
            if missing := ", ".join(other for other in required if other not in met):
                later = added_prerequisites(course.chapters[number].stem)
                yield CourseProblem(
                    f"notebooks/{course.chapters[number].name}",
                    f"chapter {number} requires {missing}, which {subject} does not have before "
                    f"it. Add or move that, or write under [prerequisites] in {COURSE_FILE}: "
                    f"{number} = {json.dumps(met)}",
                    is_warning=set(required) - set(met) <= later,
                )


def _check_chapter(course: Course, number: str) -> Iterator[str]:
    path = course.chapters[number]
    document = read_document(path)
    check_private_marks(document, path.name)
    cells = public_document(document)["cells"]
    ids = {cell.get("id") for cell in cells}
    if None in ids or len(ids) < len(cells):
        yield "its cells lack unique IDs: copy them into a new notebook in JupyterLab"
        return
    if not cells or cells[0]["cell_type"] != "markdown" or source_of(cells[0])[:2] != "# ":
        yield "it must begin with a Markdown cell that has its title: # TITLE"
    lesson, places = load_lesson(number, path), part_places(cells)
    for name, route in course.routes.items():
        for place in route.places([number]):
            if place not in (number, *places):
                yield f"it has no part {place}, which the route {name} lists in {COURSE_FILE}"
    if not places:
        yield f'it has no part: add a cell with `import labkit; labkit.part("{number}.1")`'
    for position, place in enumerate(places, 1):
        if place != f"{number}.{position}":
            yield f'labkit.part("{place}") must be labkit.part("{number}.{position}")'
    yield from _check_cells(document["cells"], number)
    yield from _check_steps(lesson)
    questions = [cell for cell in cells if without_marks(source_of(cell)).startswith("%%ask")]
    if len(questions) > sum(bool(step.question) for step in lesson.steps):
        yield "a question has no experiment: each %%ask needs a code cell after it"
    yield from _check_lock(course, [name for part in lesson.parts for name in part.pulls])
    for name, step in undeclared_images(lesson).items():
        yield (
            f"{_WARNING}{describe_step(step)} uses the undeclared image {name}: add `#| pulls: "
            f"{name}` to its part's first cell, or `#| names: images {name}` if it is not pulled"
        )
    for cell_id, kind in lost_ids(course, lesson).items():
        yield (
            f"a {kind} that students have received is gone. Restore its cell, or add "
            f'chapter.retire("{cell_id}") to {path.stem}.checks.py'
        )
    for cell_id in sorted(lesson.retired & ids):
        yield f"the cell {cell_id} is retired, but still there: remove it from chapter.retire"


def _check_cells(cells: Iterable[dict[str, Any]], number: str) -> Iterator[str]:
    for position, cell in enumerate(cells, 1):
        for tag in cell.get("metadata", {}).get("tags", ()):
            # Other tools have tags too, so only a near miss is a mistake.
            similar = get_close_matches(tag.lower(), _TAGS, cutoff=0.8)
            if similar and tag not in _TAGS:
                yield f"cell {position} has the tag `{tag}`: write `{similar[0]}`"
        leave = re.match(r"%lab leave (\d+)", source_of(cell))
        if leave and leave[1] != number:
            yield f"`{leave[0]}` must be `%lab leave {number}`"


def _check_steps(lesson: Lesson) -> Iterator[str]:
    for step in lesson.steps:
        name, gap = describe_step(step), step.gap
        for need in f"{step.needs} {step.why.needs if step.why else ''}".split():
            describe_need(need)
        if gap and not gap.checks:
            yield f"{name} has no check: add a @step.check to the checks file"
        if not step.task and step.source.lower().startswith("# task"):
            yield f"{name} shows its answer: begin it with `#| task: {lesson.number}.{step.part}`"
        if step.question and step.expected not in read_question(step.question).choices:
            yield f"the question above {name} has no right choice: mark it as `- [x] CHOICE`"
        if step.question and not (step.read_outcome or step.outcome):
            yield f"{name} answers a question, but has no @step.outcome in the checks file"
        yield from _check_choices(lesson, step)


def _check_choices(lesson: Lesson, step: Step) -> Iterator[str]:
    predicted = question_before(lesson, step).names.by_words if step.question else {}
    for words in [*predicted, *(step.why.choices if step.why else ())]:
        if re.search(r"[^$]\{ *#[^{}]*\}$", words):
            yield f"students would read the name in `{words}`: write it as ` {{#one-word}}`"
    for unknown in unknown_choices(lesson, step):
        names = ", ".join(own[0] for own in predicted.values())
        yield (
            f"the outcome of {describe_step(step)} returns {unknown!r}, but the choices are named "
            f"{names}. If you reworded that choice, end its line with {{#{name_after(unknown)}}}. "
            "If none is meant, return None"
        )


def _check_exercise(course: Course, folder: Path) -> Iterator[str]:
    exercise = Exercise.load(folder)
    yield from _check_lock(course, exercise.images)
    if mistakes := list(incident_mistakes(exercise)):
        yield from mistakes
        return
    if unwatched := describe_unwatched(exercise):
        yield f"{_WARNING}{unwatched}"
    if exercise.solution_path.is_file():
        if mistakes := list(structural_mistakes(exercise)):
            yield from mistakes
            return  # a release would only repeat one of them
        for number, question in enumerate(written_questions(exercise.notebook), 1):
            if question.id not in written_solutions(exercise):
                yield (
                    f"written question {number} has no model answer that students lack: write "
                    "one into its cell of solution.ipynb"
                )
    with tempfile.TemporaryDirectory() as directory:
        release_exercise(exercise, Path(directory))


def _check_lock(course: Course, images: Iterable[str]) -> Iterator[str]:
    lock = locked_images(course)
    for name in sorted(set(map(lock_key, images))):
        if not find_locked(lock, name):
            yield f"{_WARNING}the image {name} is not locked: run `labkit images lock {name}`"


def _check_links(course: Course) -> Iterator[CourseProblem]:
    pages = notebooks_of(course) | supporting_files(course)
    # A link to one of labkit's notebooks that the course drops is published as plain text.
    builtin = load_course(builtin_course())
    known = {*pages, *_GENERATED, *notebooks_of(builtin), *replaced_notebooks(builtin)}
    if course.page:
        pages[course.page.name] = course.page
    for page, path in pages.items():
        for target in sorted(set(links_in(page, path)) - known):
            if not _is_exercise_file(course, target):
                yield CourseProblem(page, f"dead link: students get no {target}")


def _is_exercise_file(course: Course, target: str) -> bool:
    name, _, file = target.removeprefix("exercises/").partition("/")
    if name not in course.exercises:
        return False
    try:
        exercise = Exercise.load(course.exercises[name])
    except LabkitError:  # the exercise's own check reports why, and its files are not known
        return True
    return exercise.folder / file in (*exercise.files, *exercise.given_files)
