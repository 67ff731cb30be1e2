"""A chapter's checks: the file NAME.checks.py beside NAME.ipynb. See docs/chapters.md."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial, wraps
from pathlib import Path
from typing import Any, TypeVar, Unpack

from labkit.base.errors import InvalidParameter
from labkit.lessons.checks.checks import (
    Check,
    CheckOptions,
    Verdict,
    check,
    check_of,
    run_checks_file,
)
from labkit.lessons.checks.expectations import expect_command, expect_image, expect_running
from labkit.lessons.outline.lesson import Lesson, Premise, Step, Wait, WrongAnswer, read_lesson
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.upgrade_advice import refuse_checks_in_metadata
from labkit.records.course.files import chapter_path
from labkit.records.course.notebook_file import read_document
from labkit.records.course.private_content import public_document
from labkit.records.course.recorded_base import checks_file

_Requirement = TypeVar("_Requirement", bound=Callable[[Attempt], Any])
_Outcome = Callable[[Attempt], str | None]
_Undo = Callable[[Attempt], str | None]


@dataclass
class StepChecks:
    """Everything that a checks file says about one cell. `Chapter.step` describes the fields."""

    hint: str
    mistakes: Mapping[str, str]
    waits: Sequence[Wait]
    right: list[str]
    wrong: list[WrongAnswer]
    undo_actions: list[str | _Undo]
    checks: list[Check] = field(default_factory=list)
    read_outcome: _Outcome | None = None
    premises: Sequence[Premise] = ()
    invites_experiments: bool = False

    def check(
        self,
        *,
        title: str,
        wait_s: float = 0,
        wrong: Sequence[str] = (),
        stop: bool = True,
        **options: Unpack[CheckOptions],
    ) -> Callable[[_Requirement], _Requirement]:
        """Declare a check as `@check` does. It is judged only if those above it are met.

        `wrong` lists answers that it must refuse.
        """
        if options.get("hidden"):
            raise InvalidParameter(
                f"the check {title!r} cannot be hidden: a chapter shows every requirement",
                hint="move it to an exercise",
            )
        mark = check(title=title, wait_s=wait_s, stop=stop, **options)

        def add(function: _Requirement) -> _Requirement:
            # `@check` sets an attribute, which a bound method cannot take, so it gets a wrapper.
            self.checks.append(check_of(mark(wraps(function)(partial(function)))))
            self.wrong += [WrongAnswer(_unindented(typed), title) for typed in wrong]
            return function

        return add

    def require_container(self, name: str, image: str, command: str) -> None:
        """Add three requirements: the container `name` runs, from `image`, with `command`."""
        other_image = "busybox" if image == "alpine" else "alpine"
        run = f"%docker run --name {name}"

        @self.check(title=f"a container named `{name}` is running", wrong=[f"{run} {image} true"])
        def runs(world: Attempt) -> Verdict:
            return expect_running(world, name)

        @self.check(title=f"its image is `{image}`", wrong=[f"{run} -d {other_image} sleep 1d"])
        def has_image(world: Attempt) -> Verdict:
            return expect_image(world.container(name).image, image)

        @self.check(title=f"its command is `{command}`", wrong=[f"{run} -d {image} sleep 601"])
        def has_command(world: Attempt) -> Verdict:
            return expect_command(world.container(name).command, command)

    def undo(self, function: _Undo) -> _Undo:
        """Add a function that restores what an attempt changed, where commands do not suffice.

        If it replaces something that the learner can see, it returns a sentence that says so.
        """
        self.undo_actions.append(function)
        return function

    def outcome(self, function: _Outcome) -> _Outcome:
        """Set the function that returns the name of the choice which the output proves, or None."""
        self.read_outcome = function
        return function


class Chapter:
    """The checks of one notebook. A checks file assigns one to the variable `chapter`."""

    def __init__(self) -> None:
        self.steps: dict[str, StepChecks] = {}
        self.retired: set[str] = set()

    def retire(self, cell_ids: str) -> None:
        """Declare that these released cells were deleted on purpose. Spaces separate the IDs."""
        self.retired.update(cell_ids.split())

    def step(
        self,
        cell_id: str,
        *,
        hint: str = "",
        mistakes: Mapping[str, str] | None = None,
        waits: Sequence[Wait] = (),
        undo: Sequence[str] = (),
        right: Sequence[str] = (),
        failing: Sequence[str] = (),
        premises: Sequence[Premise] = (),
        invites_experiments: bool = False,
    ) -> StepChecks:
        """Describe the cell with this ID, this `#| name:`, or for `#| task: 07.1`, "Task 07.1".

        `hint` is for `%hint`. `mistakes` maps regular expressions for likely wrong answers to their
        explanations. The commands in `undo` restore what an attempt changed or removed, before the
        cell runs again. For tests, `right` lists answers besides the notebook's own, and `failing`
        those with which the cell itself fails. The cell is held back unless its `premises` hold.
        If the text below it `invites_experiments` in a view, no card interrupts those.
        """
        if cell_id in self.steps:
            raise InvalidParameter(f"the cell {cell_id} is described twice")
        self.steps[cell_id] = StepChecks(
            hint,
            mistakes or {},
            waits,
            [_unindented(typed) for typed in right],
            [WrongAnswer(_unindented(typed)) for typed in failing],
            list(undo),
            premises=premises,
            invites_experiments=invites_experiments,
        )
        return self.steps[cell_id]


def _unindented(answer: str) -> str:
    """Return an answer; one that begins and ends with a line break is an indented block."""
    is_block = answer.startswith("\n") and answer.rstrip(" ").endswith("\n")
    return textwrap.dedent(answer).strip("\n") if is_block else answer


def load_lesson(number: str, notebook: Path | None = None) -> Lesson:
    """Read a notebook, by default the course's, and its checks file if it has one.

    Raises InvalidParameter if the file cannot be run, or does not fit the notebook.
    """
    notebook = notebook or chapter_path(number)
    document = public_document(read_document(notebook))
    lesson = read_lesson(number, document)
    if (path := checks_file(notebook)).is_file():
        lesson = _with_checks_file(lesson, path, notebook)
    refuse_checks_in_metadata(lesson, document, notebook.stem)
    return lesson


def _with_checks_file(lesson: Lesson, path: Path, notebook: Path) -> Lesson:
    steps = {step.id: step for step in lesson.steps}
    chapter = _run_file(path, path.stat().st_mtime_ns)
    described: set[str] = set()
    for key, checks in chapter.steps.items():
        ids = [s.id for s in lesson.steps if key in (s.id, s.name, s.task)]
        cell_id = ids[0] if ids else key
        problem = _mismatch(steps.get(cell_id), checks)
        if len(ids) > 1:
            problem = "is not the only one of that name"
        elif cell_id in described:
            problem = "is already described under another name"
        described.add(cell_id)
        if problem:
            raise InvalidParameter(
                f"cannot use {path.name}: the cell {key} {problem}",
                hint=f"save {notebook.name}, and compare with its `#| name:` and `#| task:` lines",
            )
        steps[cell_id] = _with_checks(steps[cell_id], checks)
    return replace(lesson, steps=tuple(steps.values()), retired=frozenset(chapter.retired))


@lru_cache
def _run_file(path: Path, _modified_ns: int) -> Chapter:
    """Run each version of a file once, so that the parts of a chapter get equal lessons."""
    try:
        chapter = getattr(run_checks_file(path), "chapter", None)
    except Exception as error:
        reason = f"{type(error).__name__}: {error}"
        raise InvalidParameter(
            f"cannot read {path.name}: {reason}", hint=f"`python {path}` shows the line"
        ) from error
    if not isinstance(chapter, Chapter):
        raise InvalidParameter(f"{path.name} defines no chapter", hint="add `chapter = Chapter()`")
    return chapter


def _mismatch(step: Step | None, checks: StepChecks) -> str:
    if step is None:
        return "is not a step of the notebook"
    needs_gap = checks.checks or checks.undo_actions or checks.hint or checks.mistakes
    if needs_gap and step.gap is None:
        return "is neither a gap nor a task"
    if checks.read_outcome and not step.question:
        return "follows no question"
    for wait in checks.waits:
        if wait.line not in step.source:
            return f"has no line with {wait.line!r}"
    return ""


def _with_checks(step: Step, checks: StepChecks) -> Step:
    gap = step.gap
    if gap is not None:
        gap = replace(
            gap,
            nudge=checks.hint,
            mistakes=checks.mistakes,
            checks=tuple(checks.checks),
            undo_actions=tuple(checks.undo_actions),
            right=tuple(checks.right),
            wrong=tuple(checks.wrong),
        )
    return replace(
        step,
        gap=gap,
        waits=tuple(checks.waits),
        read_outcome=checks.read_outcome,
        premises=tuple(checks.premises),
        invites_experiments=checks.invites_experiments,
    )
