"""One request, as a handler sees it, and the replies that it can give."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple
from urllib.parse import quote

from labkit.base.errors import InvalidParameter, NotFound
from labkit.grading.reports.result import slug
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.operations.cases import Case, open_cases
from labkit.instructor.gradebook.operations.outcome import Outcome
from labkit.instructor.gradebook.pages.marking_page import AnswerGroup, answer_groups
from labkit.instructor.gradebook.pages.page import render_page
from labkit.instructor.gradebook.review.inbox import LIMITS
from labkit.instructor.gradebook.review.workspace import Workspace


class Redirect(NamedTuple):
    """An address below the page's root."""

    path: str


class Download(NamedTuple):
    name: str
    data: bytes


class Document(NamedTuple):
    """A page that is complete in itself, such as a student's report. It runs no script."""

    html: str


Reply = str | Redirect | Download | Document
Handler = Callable[["Visit"], Reply]


class Step(NamedTuple):
    """What to do next with an exercise, and the page for that."""

    label: str
    page: str


def exercise_path(name: str) -> str:
    return f"exercises/{quote(name, safe='')}/"


def student_path(student: str) -> str:
    """Return the address of a student's page, below that of the exercise."""
    return f"students/{slug(student)}"


@dataclass(kw_only=True)
class Visit:
    """A request for `path` below `root`. `values` has the parts of its address, and its query."""

    workspace: Workspace
    root: str
    path: str
    values: Mapping[str, str]
    form: Mapping[str, list[str]] = field(default_factory=dict)
    refusal: tuple[str, ...] = ()
    """Why the form was refused, if it is being shown again."""

    def typed(self, name: str, default: str = "") -> str:
        return self.form.get(name, [default])[0].strip()

    def number(self, name: str, label: str) -> float:
        """Read a field with either decimal sign. Raises InvalidParameter."""
        try:
            return float(self.typed(name).replace(",", "."))
        except ValueError:
            raise InvalidParameter(f"{label} must be a number") from None

    @property
    def exercise(self) -> str:
        return self.values.get("exercise", "")

    @property
    def directory(self) -> GradeDirectory:
        """The grades of the exercise in the address. Raises NotFound."""
        if directory := self.workspace.directory(self.exercise):
            return directory
        raise NotFound(
            f"{self.exercise} has no grades yet", hint="drop its download on the first page"
        )

    @cached_property
    def title(self) -> str:
        """The title of the exercise in the address. Raises NotFound."""
        directory = self.workspace.directory(self.exercise)
        return directory.title if directory else self.workspace.assignment(self.exercise).title

    @cached_property
    def grades(self) -> list[Grade]:
        directory = self.workspace.directory(self.exercise)
        return directory.grades() if directory else []

    @cached_property
    def names(self) -> dict[str, str]:
        """What people call each student, by their name in the record. Namesakes keep that."""
        counts = Counter(row.origin.name for row in self.grades)
        return {
            row.student: (counts[row.origin.name] == 1 and row.origin.name) or row.student
            for row in self.grades
        }

    @cached_property
    def cases(self) -> list[Case]:
        return open_cases(self.directory) if self.grades else []

    @cached_property
    def questions(self) -> dict[str, list[AnswerGroup]]:
        return answer_groups(self.grades)

    @cached_property
    def unmarked(self) -> list[AnswerGroup]:
        return [g for groups in self.questions.values() for g in groups if not g.is_marked]

    @property
    def is_grading(self) -> bool:
        runs = self.workspace.runs.current()
        return any(run.exercise == self.exercise and not run.is_stopped for run in runs)

    @property
    def next_step(self) -> Step | None:
        if self.cases:
            return Step("Decide the cases", "cases")
        if self.unmarked:
            return Step("Mark the written answers", "answers")
        return Step("Return the marks", "return") if self.grades and not self.is_grading else None

    @property
    def next_page(self) -> str:
        return step.page if (step := self.next_step) else ""

    def refreshed(self) -> Visit:
        """Return this visit without what it has read of the grades."""
        return Visit(workspace=self.workspace, root=self.root, path=self.path, values=self.values)

    def page(self, template: str, **values: Any) -> str:
        """Render a template of `pages/templates/review`."""
        notices = self.workspace.notices
        number = self.values.get("did", "")
        is_known = number.isdecimal() and len(number) < 10 and int(number) < len(notices)
        return render_page(
            f"review/{template}.html",
            visit=self,
            root=self.root,
            base=self.root + exercise_path(self.exercise),
            notice=notices[int(number)] if is_known else None,
            exercise_path=exercise_path,
            student_path=student_path,
            limits=LIMITS,
            **values,
        )

    def go(self, page: str) -> Redirect:
        """Lead to a page of the exercise."""
        return Redirect(exercise_path(self.exercise) + page)

    def done(self, text: str, outcome: Outcome, page: str) -> Redirect:
        """Lead to a page of the exercise, which says what the action did and offers to undo it."""
        self.workspace.publish_soon(self.directory)
        notice = self.workspace.announce(self.exercise, text, outcome, self.path)
        return self.go(f"{page}{'&' if '?' in page else '?'}did={notice.number}")
