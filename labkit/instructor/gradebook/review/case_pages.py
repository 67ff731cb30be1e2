"""One student's page, on which their case is decided, and the page for like cases together."""

from __future__ import annotations

from dataclasses import replace

from labkit.base.errors import NotFound
from labkit.grading.reports.result import slug
from labkit.instructor.gradebook.marks.difference import Mark, mark_of
from labkit.instructor.gradebook.marks.grade import Grade, describe_adjustments, report_view
from labkit.instructor.gradebook.marks.history import history
from labkit.instructor.gradebook.operations import cases, late_work
from labkit.instructor.gradebook.operations.cases import Case
from labkit.instructor.gradebook.operations.outcome import Outcome, undo
from labkit.instructor.gradebook.pages.html_report import render
from labkit.instructor.gradebook.review import student_work
from labkit.instructor.gradebook.review.late_pages import is_late, preview_page
from labkit.instructor.gradebook.review.visit import Document, Reply, Visit, student_path

_QUEUE_REACH = 60
"""How many cases before and after the current one are listed beside it."""
_TERMS = {
    "extension": "the extension",
    "days_late": "the days late",
    "bonus": "the bonus",
    "waiver": "the waiver",
}
_FOR_MANY = {"replayed": "Accept the replayed marks", "saved": "Give the saved or earlier marks"}


def show_first_case(visit: Visit) -> Reply:
    if not visit.cases:
        return visit.page("no_cases")
    query = f"?did={visit.values['did']}" if visit.values.get("did", "").isdecimal() else ""
    return visit.go(student_path(visit.cases[0].student) + query)


def _row(visit: Visit) -> Grade:
    for row in visit.grades:
        if slug(row.student) == visit.values["student"]:
            return row
    raise NotFound("there is no such student here, or their newest upload is being graded")


def show_student(visit: Visit) -> Reply:
    directory, row, queue = visit.directory, _row(visit), visit.cases
    case = cases.case_of(row)
    index = next((i for i, other in enumerate(queue) if other.student == row.student), None)
    first = max((index or 0) - _QUEUE_REACH, 0)
    terms, waived = late_work.terms(directory, row), None
    if is_late(row) and not terms.waiver:
        outcome = late_work.set_term(directory, row.student, "waiver", 1, preview=True)
        waived = _mark_after(row, outcome)
    with directory.reading():
        events = history(row, directory.record)
    uploads = cases.uploads(directory, case)
    counted = next((option.upload for option in uploads if option.is_counted), None)
    options = [o for o in cases.options(directory, case) if row.review or o.choice != "keep"]
    # A student without a case has the class in place of the queue.
    others = [other.row for other in queue] if index is not None else visit.grades
    position = [other.student for other in others].index(row.student)
    return visit.page(
        "student",
        case=case,
        row=row,
        number=None if index is None else index + 1,
        queue=queue[first : first + 2 * _QUEUE_REACH],
        like=[other for other in queue if other.kind == case.kind] if row.review else [],
        previous=others[position - 1],
        following=others[(position + 1) % len(others)],
        # Someone who presses 1 from habit must not give a mark that can be forged.
        options=sorted(options, key=lambda option: option.choice == "saved"),
        uploads=uploads,
        comments=cases.used_comments(directory),
        adjustments=describe_adjustments(row),
        terms=terms,
        waived=waived,
        history=events,
        handed_in=counted and directory.contents.handed_in(counted),
        shown=visit.values.get("show", "checks"),
        work=student_work,
    )


def show_students_report(visit: Visit) -> Reply:
    return Document(render(report_view(_row(visit), visit.directory.title)))


def act_on_student(visit: Visit) -> Reply:
    directory, row = visit.directory, _row(visit)
    name, key, here = visit.names[row.student], visit.typed("case"), student_path(row.student)
    queue = [case.student for case in visit.cases]  # as it is before the action
    # The field shows the student's comment, so an empty one removes it.
    typed = visit.typed("comment", row.comment)
    comment = None if typed == row.comment else typed
    if (term := visit.typed("term")) in _TERMS:

        def change(*, preview: bool) -> Outcome:
            value = visit.number("value", _TERMS[term])
            return late_work.set_term(directory, row.student, term, value, preview=preview)

        if "preview" in visit.form:
            return preview_page(visit, lambda: change(preview=True))
        outcome = change(preview=False)
        text = f"Set {_TERMS[term]} of {name}"
    elif work := visit.typed("upload"):
        outcome, text = cases.choose_upload(directory, key, work), f"Chose an upload of {name}"
    elif (number := visit.typed("undo")).isdecimal():
        outcome = undo(directory, [int(number)])
        visit.workspace.forget(visit.exercise, {int(number)})
        return visit.done("Took it back", outcome, f"{here}?show=history")
    else:
        choice = visit.typed("choice")
        points = "" if choice == "comment" else visit.typed("points")
        outcome = cases.decide(directory, [key], choice, points=points, comment=comment)
        text = f"Saved the comment for {name}" if choice == "comment" else f"Decided {name}"
    if comment is not None and "choice" not in visit.form:
        key = cases.case_of(_row(visit.refreshed())).key
        saved = cases.decide(directory, [key], "comment", comment=comment)
        outcome = replace(outcome, undo=outcome.undo + saved.undo)
    return visit.done(text, outcome, _page_after(visit.refreshed(), row.student, queue))


def _page_after(visit: Visit, student: str, queue: list[str]) -> str:
    """Return the next case's page, unless this student had no case or still has one."""
    left = {case.student for case in visit.cases}
    if student not in queue or student in left:
        return student_path(student)
    following = next((name for name in queue[queue.index(student) :] if name in left), None)
    return student_path(following) if following else visit.next_page or "cases"


def _like_cases(visit: Visit) -> list[Case]:
    return [case for case in visit.cases if case.kind == visit.values["kind"]]


def show_like_cases(visit: Visit) -> Reply:
    if not (like := _like_cases(visit)):
        return visit.go("cases")
    keys, marks = [case.key for case in like], {}
    for choice, label in _FOR_MANY.items():
        if len(keys) > 1:
            outcome = cases.decide(visit.directory, keys, choice, preview=True)
            after = {change.student: change.after for change in outcome.changes}
            taken = (case for case in like if case.student not in outcome.refused)
            if given := {
                case.student: after.get(case.student, mark_of(case.row)) for case in taken
            }:
                marks[choice] = label, given
    return visit.page(
        "together", like=like, marks=marks, comments=cases.used_comments(visit.directory)
    )


def decide_like_cases(visit: Visit) -> Reply:
    keys, like = visit.form.get("case", []), _like_cases(visit)
    outcome = cases.decide(
        visit.directory,
        keys,
        visit.typed("choice"),
        points=visit.typed("points"),
        comment=visit.typed("comment") or None,
    )
    text = f"Decided {len(keys) - len(outcome.refused)} of {len(like)} cases"
    return visit.done(text, outcome, visit.refreshed().next_page or "cases")


def _mark_after(row: Grade, outcome: Outcome) -> Mark:
    return next((c.after for c in outcome.changes if c.student == row.student), mark_of(row))
