"""The pages on an exercise's whole class: its overview, its report and similar submissions."""

from __future__ import annotations

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.marks.grade import ABSENT
from labkit.instructor.gradebook.operations.outcome import undo
from labkit.instructor.gradebook.operations.term import changed_since_export
from labkit.instructor.gradebook.pages.class_report import exercise_section, render_class_report
from labkit.instructor.gradebook.pages.progress_report import class_progress
from labkit.instructor.gradebook.record.facts import UngradedFile
from labkit.instructor.gradebook.review.visit import Document, Reply, Visit, exercise_path
from labkit.instructor.gradebook.term import GradedExercise

_MAX_PAIRS = 50


def to_overview(visit: Visit) -> Reply:
    return visit.go("")


def show_overview(visit: Visit) -> Reply:
    workspace, grades = visit.workspace, visit.grades
    pending, ungraded, is_returned = 0, [], False
    if directory := workspace.directory(visit.exercise):
        with directory.reading() as state:
            record, pending = directory.record, len(state.pending)
            ungraded = [fact for fact in record.facts if isinstance(fact, UngradedFile)]
            is_returned = bool(record.exports) and not changed_since_export(record, grades)
    return visit.page(
        "overview",
        handed_in=sum(row.reason != ABSENT for row in grades),
        final=sum(row.final_score is not None for row in grades),
        pending=pending,
        is_returned=is_returned,
        cases={case.student: case for case in visit.cases},
        regraded=workspace.regraded.get(visit.exercise, []),
        ungraded=ungraded,
    )


def show_report(visit: Visit) -> Reply:
    if not visit.grades:
        return to_overview(visit)
    exercise = GradedExercise(visit.directory.title, visit.grades, visit.directory.progress())
    if "anonymous" in visit.values:
        return Document(render_class_report([exercise], is_anonymous=True))
    progress = class_progress([exercise], is_anonymous=False)
    return visit.page("report", section=exercise_section(exercise), progress=progress)


def show_similar(visit: Visit) -> Reply:
    with visit.directory.reading() as state:
        pairs = state.comparison.pairs
    return visit.page("similar", pairs=pairs[:_MAX_PAIRS], more=len(pairs[_MAX_PAIRS:]))


def undo_action(visit: Visit) -> Reply:
    """Take back the facts that a form names, and return to where they were made."""
    try:
        numbers = set(map(int, visit.typed("facts").split()))
    except ValueError:
        raise InvalidParameter("there is no such decision") from None
    outcome = undo(visit.directory, numbers)
    action = visit.workspace.forget(visit.exercise, numbers)
    page = action.place.removeprefix(exercise_path(visit.exercise)) if action else ""
    return visit.done(f"Undone: {action.text}" if action else "Undone", outcome, page)
