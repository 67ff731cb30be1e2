"""The first page: the term's exercises, and its table of students."""

from __future__ import annotations

from labkit.base.errors import NotFound
from labkit.instructor.gradebook.operations.term import Stage, Term
from labkit.instructor.gradebook.pages.class_report import render_class_report
from labkit.instructor.gradebook.review.visit import (
    Document,
    Download,
    Redirect,
    Reply,
    Visit,
    exercise_path,
)
from labkit.instructor.gradebook.term import term_rows

_UPCOMING = 3
"""The number of exercises that are shown before they are due. The others are folded away."""


def show_term(visit: Visit) -> Reply:
    term = visit.workspace.term
    if term is None:
        return Redirect(exercise_path(visit.workspace.assignments()[0].name))
    exercises, graded = term.exercises(), term.graded()
    running = {run.exercise for run in visit.workspace.runs.current() if not run.is_stopped}
    later = [e for e in exercises if e.stage is Stage.OPEN and e.name not in running][_UPCOMING:]
    return visit.page(
        "term",
        exercises=[exercise for exercise in exercises if exercise not in later],
        later=later,
        running=running,
        graded=graded,
        rows=term_rows(graded),
    )


def download_table(visit: Visit) -> Reply:
    term = _term(visit)
    if visit.values["format"] == "xlsx":
        return Download("term.xlsx", term.xlsx())
    return Download("term.csv", term.csv().encode(errors="replace"))


def show_report(visit: Visit) -> Reply:
    return Document(render_class_report(_term(visit).graded(progress=True)))


def _term(visit: Visit) -> Term:
    if visit.workspace.term is None:
        raise NotFound(
            "this page has one exercise, and no term",
            hint="run labkit gradebook review without a directory",
        )
    return visit.workspace.term
