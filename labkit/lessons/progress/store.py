"""A learner's stored progress. Only `records/course/check_scores.py` also knows one of its keys.

The files are in the answers directory (`records/course/answers.py`):

    course      `route`; `ran:NN` and `parts:NN`, the IDs of a chapter's steps that ran and of its
                finished parts; `attempts:NN`, the failures at each requirement; and the keys
                of `projects.py`
    places      `last-part`, in which a step last succeeded; `last-cells`, the cells on screen
    marks       an exercise's latest marks, for the course panel; no grader reads them.
                `scores:NAME` has each check's score, and `SOURCE:NAME` a score, its maximum and
                the identity of the checks that gave it
    notebook    `predicted:KEY`, the latest choice's name; `counted:KEY`, that before the result;
                `chosen-at:KEY`, when the one that counts was made
    practice    `card:KEY`, a review card; the state of the commands `drill`, `exam` and `review`

The IDs of all computers that share a course copy count, and the highest of their counts.
What holds only for one lab is stored in that lab instead: see `lessons/tutor/journal.py`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, get_args

from labkit.base.errors import LabkitError
from labkit.lessons.outline.lesson import Lesson, Part, Step
from labkit.lessons.progress.corrections import current_checks, is_corrected
from labkit.lessons.progress.upgrade import lacks_checks, upgrade_progress
from labkit.records.course.answers import (
    answers_file,
    read_all_versions,
    record,
    update,
)
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.check_scores import MARKS, latest_scores
from labkit.records.course.course_config import TOPIC_NAMES, load_course
from labkit.records.course.course_copy import copy_around
from labkit.records.course.course_directory import builtin_course

if TYPE_CHECKING:
    from labkit.lessons.checks.checklist import Checklist


_COURSE, _PLACES, _PREDICTIONS = "course", "places", "notebook"
PRACTICE = "practice"
_PREDICTED, _COUNTED, _CARD = "predicted:", "counted:", "card:"
_CHOSEN_AT = "chosen-at:"
_MarkSource = Literal["check", "required", "handin"]
"""`required` is the last check without its optional levels."""
_snapshot: ContextVar[dict[str, list[Any]] | None] = ContextVar("progress", default=None)


def _builtin_topics() -> dict[str, tuple[str, ...]]:
    topics: dict[str, tuple[str, ...]] = dict.fromkeys(TOPIC_NAMES, ())
    with suppress(LabkitError):  # the grader's sandbox hides the course
        for number, topic in load_course(builtin_course()).topics.items():
            topics[topic] += (number,)
    return topics


TOPICS = _builtin_topics()
"""The topics of practice, with their chapters in labkit's own course."""


def _read_versions(name: str) -> dict[str, list[Any]]:
    """Return what each computer has stored in one of the files, oldest first, by key."""
    return upgrade_progress(read_all_versions(answers_file(name)))


def _read(name: str = "") -> dict[str, Any]:
    """Return the latest values in one of the files, by default the current notebook's."""
    return {key: values[-1] for key, values in _read_versions(name).items()}


def chosen_route() -> str:
    """Return the name of the route that the learner chose, or ""."""
    return str(_read(_COURSE).get("route", ""))


def record_route(name: str) -> None:
    """Record the learner's choice of a route."""
    update("route", lambda _: name, exercise=_COURSE)


@contextmanager
def progress_snapshot() -> Iterator[None]:
    """Read the finished steps and parts once for a block that records none.

    The course's contents ask about each of its parts, and are drawn again after every cell.
    """
    token = _snapshot.set(_read_versions(_COURSE))
    try:
        yield
    finally:
        _snapshot.reset(token)


def _stored_ids(key: str) -> list[str]:
    versions = _snapshot.get()
    if versions is None:
        versions = _read_versions(_COURSE)
    ids: list[str] = []
    for stored in versions.get(key, ()):
        if isinstance(stored, list):
            ids += map(str, stored)
    return list(dict.fromkeys(ids))


def _add_id(key: str, cell_id: str) -> None:
    def add(_: object) -> list[str]:
        return list(dict.fromkeys([*_stored_ids(key), cell_id]))

    if cell_id not in _stored_ids(key):
        update(key, add, exercise=_COURSE)


def steps_done(number: str) -> list[str]:
    """Return the IDs of the steps of a chapter that have run."""
    return _stored_ids(f"ran:{number}")


def record_step(number: str, step: str) -> None:
    """Record that a step has run."""
    _add_id(f"ran:{number}", step)


def parts_done(number: str) -> set[str]:
    """Return the IDs of the finished parts of a chapter."""
    return set(_stored_ids(f"parts:{number}"))


def record_part(number: str, part: str) -> None:
    """Record that a part is finished. It stays finished when its cells change."""
    _add_id(f"parts:{number}", part)


def failed_attempts(number: str) -> dict[str, dict[str, int]]:
    """Return how many attempts failed on each requirement in a chapter, by step and title."""
    attempts: dict[str, dict[str, int]] = {}
    for stored in _read_versions(_COURSE).get(f"attempts:{number}", ()):
        for step, counts in stored.items() if isinstance(stored, dict) else ():
            if _has_counts(counts):
                highest = attempts.setdefault(step, {})
                for title, count in counts.items():
                    highest[title] = max(count, highest.get(title, 0))
    return attempts


def _has_counts(value: object) -> bool:
    return isinstance(value, dict) and all(type(count) is int for count in value.values())


def record_attempt(number: str, step: str, report: Checklist | None) -> None:
    """Record a judged attempt at a task that was never solved. None stands for a failed cell."""
    unmet = {"the cell runs without an error": report is None}
    if report is not None:
        unmet |= {result.check.title: result.outcome == "unmet" for result in report.results}

    def add(_: object) -> dict[str, dict[str, int]]:
        attempts = failed_attempts(number)
        counts = attempts.setdefault(step, {})
        for title, is_unmet in unmet.items():
            counts[title] = counts.get(title, 0) + is_unmet
        return attempts

    if step not in steps_done(number):
        with suppress(LabkitError):  # a statistic must not replace the learner's feedback
            update(f"attempts:{number}", add, exercise=_COURSE)


def complete_step(lesson: Lesson, step: Step) -> bool:
    """Record a step that succeeded, and return whether that finished its part.

    A part is finished when its tasks are solved; one without a task, when its last step has run.
    """
    record_step(lesson.number, step.id)
    part = next((part for part in lesson.parts if part.number == step.part), None)
    if part is None or part.id in parts_done(lesson.number):
        return False
    steps = [other for other in lesson.steps if other.part == step.part]
    required = {other.id for other in steps if other.task} or {steps[-1].id}
    if step.id not in required or not required <= set(steps_done(lesson.number)):
        return False
    record_part(lesson.number, part.id)
    return True


def part_progress(lesson: Lesson, part: Part, done: Iterable[str]) -> float:
    """Return the fraction of a part's steps that have run, from 0 to 1."""
    steps = [step.id for step in lesson.steps if step.part == part.number]
    return len(set(steps) & set(done)) / len(steps) if steps else 0.0


def finished(lesson: Lesson, part: Part, done: Iterable[str]) -> bool:
    """Return whether a part is recorded as finished, or its tasks or all its steps have run."""
    if part_progress(lesson, part, done) == 1 or part.id in parts_done(lesson.number):
        return True
    # A part that was split off has a new ID, but its tasks may have been solved before that.
    tasks = {step.id for step in lesson.steps if step.part == part.number and step.task}
    return bool(tasks) and tasks <= set(steps_done(lesson.number))


def is_bookmark_file(path: Path) -> bool:
    """Return whether a file of the answers directory only records where the learner stopped."""
    return path.name.startswith(_PLACES)


def last_part() -> str:
    """Return the part in which a step last succeeded, such as "05.2", or ""."""
    return str(_read(_PLACES).get("last-part", ""))


def record_last_part(number: str, part: int) -> bool:
    """Record the part in which a step has succeeded, and return whether it has changed."""
    if last_part() != f"{number}.{part}":
        with suppress(LabkitError):  # a bookmark must not replace the learner's feedback
            record("last-part", f"{number}.{part}", exercise=_PLACES)
            return True
    return False


def visited_cells() -> dict[str, str]:
    """Return the ID of the last visited cell by the notebook's path, the latest visit last."""
    cells = _read(_PLACES).get("last-cells")
    return cells if isinstance(cells, dict) else {}


def record_visit(notebook: str, cell_id: str) -> None:
    """Record the cell that the learner looks at. Raises LabkitError."""

    def move_to_end(_: object) -> dict[str, str]:
        cells = visited_cells()
        cells.pop(notebook, None)
        return {**cells, notebook: cell_id}

    update("last-cells", move_to_end, exercise=_PLACES)


def record_mark(
    directory: Path, exercise: str, source: _MarkSource, score: float | None, maximum: float
) -> None:
    """Record a mark, if `directory` is within that exercise in a course copy."""
    if copy := _copy_with(directory, exercise):
        with answers_of_copy(copy), suppress(LabkitError):  # the mark is still shown
            mark = [score, maximum, current_checks(copy, exercise)]
            record(f"{source}:{exercise}", mark, exercise=MARKS)


def record_judging_checks(copy: Path) -> None:
    """Before a copy is updated, add the checks that it has to each mark that names none."""
    with answers_of_copy(copy), suppress(LabkitError):
        for key, mark in _read(MARKS).items():
            source, _, exercise = key.partition(":")
            if source in get_args(_MarkSource) and lacks_checks(mark):
                record(key, [*mark, current_checks(copy, exercise)], exercise=MARKS)


def record_checks(
    directory: Path, exercise: str, scores: Mapping[str, float | None], points: Mapping[str, float]
) -> None:
    """Store the scores of the checks that have just run, and the exercise's total.

    The total uses each check's latest score, so stages that are checked one by one add up. `points`
    has what every check is worth, by name. A score of None marks a check that this machine cannot
    run. It is left out of the maximum, so that the learner can finish without it.
    """
    if copy := _copy_with(directory, exercise):
        with answers_of_copy(copy), suppress(LabkitError):
            latest = {**latest_scores(exercise), **scores}
            record(f"scores:{exercise}", latest, exercise=MARKS)
            names = [name for name in points if latest.get(name, 0) is not None] or list(points)
            score = round(sum(latest.get(name) or 0 for name in names), 6)
            maximum = round(sum(points[name] for name in names), 6)
            record_mark(directory, exercise, "check", score, maximum)


def _copy_with(directory: Path, exercise: str) -> Path | None:
    copy = copy_around(directory)
    is_within = copy and directory.absolute().is_relative_to(copy / "exercises" / exercise)
    return copy if is_within else None


def latest_mark(copy: Path, exercise: str, source: _MarkSource) -> dict[str, float] | None:
    """Return the `score` and `max` of the last check or hand-in, if it had a mark.

    It `is_outdated` if the checks have been corrected since.
    """
    match _read(MARKS).get(f"{source}:{exercise}"):
        case [int() | float() as score, int() | float() as maximum, *checks]:
            is_outdated = is_corrected(copy, exercise, str(checks[0]) if checks else "")
            return {"score": score, "max": maximum, "is_outdated": is_outdated}
    return None


def record_choice(key: str, choice: str) -> None:
    """Store the answer to a question of the current notebook, which may be an exercise."""
    record(_PREDICTED + key, choice)
    if answers_file() == answers_file(_PREDICTIONS):  # an exercise's are handed in, not reviewed
        _record_choice_time(key)


def expected_for(key: str) -> str | None:
    """Return the prediction stored under `key`, or None."""
    answer = _predictions(_read()).get(key)
    return answer if isinstance(answer, str) and answer else None


def store_prediction(key: str, choice: str) -> None:
    """Store the answer to a chapter's question."""
    record(_PREDICTED + key, choice, exercise=_PREDICTIONS)
    _record_choice_time(key)


def _record_choice_time(key: str) -> None:
    if _COUNTED + key not in _read(_PREDICTIONS):
        record(_CHOSEN_AT + key, int(time.time()), exercise=_PREDICTIONS)


def choice_times() -> dict[str, int]:
    """Return the Unix time of each counted answer in the chapters that has one, by key."""
    return {
        key.removeprefix(_CHOSEN_AT): value
        for key, value in _read(_PREDICTIONS).items()
        if key.startswith(_CHOSEN_AT) and isinstance(value, int) and 0 <= value < 1e11
    }


def store_judged_choice(key: str, choice: str) -> None:
    """Store an answer that got its verdict at once, so that only the first one counts."""
    store_prediction(key, choice)
    update(_COUNTED + key, lambda first: first or choice, exercise=_PREDICTIONS)


def stored_predictions() -> dict[str, object]:
    """Return the predictions that were made in the chapters, by key."""
    return _predictions(_read(_PREDICTIONS))


def settle_prediction(key: str) -> None:
    """Record the current prediction as the one that counts, when its result is first shown.

    The learner can still change their choice afterwards, but that does not affect the review.
    """
    if (choice := expected_for(key)) and _COUNTED + key not in _read():
        record(_COUNTED + key, choice)


def counted_predictions() -> dict[str, object]:
    """Return the chapters' predictions without the changes that were made after the result."""
    answers = _read(_PREDICTIONS)
    return {key: answers.get(_COUNTED + key, last) for key, last in _predictions(answers).items()}


def _predictions(answers: dict[str, Any]) -> dict[str, object]:
    """Return the predictions by key."""
    return {
        key.removeprefix(_PREDICTED): answers[key] for key in answers if key.startswith(_PREDICTED)
    }


def stored_cards() -> dict[str, object]:
    """Return the stored review cards by key, in the order of their creation."""
    stored = _read(PRACTICE)
    return {key.removeprefix(_CARD): stored[key] for key in stored if key.startswith(_CARD)}


def update_card(key: str, change: Callable[[object], dict[str, object]]) -> None:
    """Store what `change` returns as a review card, with no other update in between."""
    update(_CARD + key, change, exercise=PRACTICE)


def load_state(name: str, **fields: type) -> dict[str, Any]:
    """Return the stored state of a command, or {} unless it has these fields with these types."""
    state = _read(PRACTICE).get(name)
    is_valid = isinstance(state, dict) and all(
        isinstance(state.get(field), kind) for field, kind in fields.items()
    )
    return dict(state or {}) if is_valid else {}


def save_state(name: str, state: Mapping[str, Any] | None) -> None:
    """Store the state of a command."""
    record(name, state, exercise=PRACTICE)


def change_state(name: str, loaded: dict[str, Any], **changes: Any) -> None:
    """Change fields of a drill's state, unless another command has ended or replaced the drill."""

    def change(stored: Any) -> Any:
        is_same = isinstance(stored, dict) and all(
            stored.get(field) == loaded[field] for field in ("seed", "names")
        )
        return {**stored, **changes} if is_same else stored

    update(name, change, exercise=PRACTICE)
