"""What becomes of dropped files. The page asks only for what they do not say."""

from __future__ import annotations

from dataclasses import replace

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.lms.roster import read_roster
from labkit.instructor.gradebook.operations.outcome import Outcome
from labkit.instructor.gradebook.operations.returning import belongs_to, take_sheet
from labkit.instructor.gradebook.review.exercise_pages import show_overview
from labkit.instructor.gradebook.review.inbox import Batch
from labkit.instructor.gradebook.review.recognition import recognize_exercise
from labkit.instructor.gradebook.review.term_pages import show_term
from labkit.instructor.gradebook.review.visit import Redirect, Reply, Visit, exercise_path
from labkit.instructor.gradebook.review.workspace import Assignment, Workspace
from labkit.instructor.gradebook.sheet_intake import is_older, older_note


def take(visit: Visit, received: Batch) -> Reply:
    """Grade a download that came with its sheet, take in a sheet alone, or else ask for more."""
    workspace, batch = visit.workspace, received
    if received.sheet:
        read_roster(received.sheet)
    if received.download:
        received.recognize_as(_recognized(workspace, received))
    if name := visit.values.get("batch"):
        batch = workspace.inbox.find(name)
        batch.absorb(received)
    if batch.download and batch.sheet and batch.exercise:
        return _start(visit, batch, workspace.assignment(batch.exercise))
    if not batch.download and (exercise := _exercise_of_sheet(visit, batch)):
        return _take_sheet(replace(visit, values={"exercise": exercise}), batch)
    return Redirect(f"incoming/{batch.path.name}")


def refused(visit: Visit) -> Reply:
    """Show the page again on which files were dropped."""
    if name := visit.values.get("batch"):
        return show_batch(replace(visit, path=f"incoming/{name}"))
    if visit.exercise:
        return show_overview(replace(visit, path=exercise_path(visit.exercise)))
    return show_term(replace(visit, path=""))


def _recognized(workspace: Workspace, batch: Batch) -> str:
    assert batch.download
    names = {each.source: each.name for each in workspace.assignments() if each.source}
    source = recognize_exercise(batch.download, list(names))
    return names[source] if source else ""


def _exercise_of_sheet(visit: Visit, batch: Batch) -> str:
    """Return the graded exercise that a sheet is for, or "" if it may be for a new one."""
    assert batch.sheet
    workspace, sheet = visit.workspace, read_roster(batch.sheet)
    if visit.exercise:
        return visit.exercise if visit.grades else ""
    if sheet.platform != "moodle":  # only Moodle numbers students anew in each assignment
        return ""
    names = [assignment.name for assignment in workspace.assignments()]
    fitting = [n for n in names if (found := workspace.directory(n)) and belongs_to(found, sheet)]
    return fitting[0] if len(fitting) == 1 else ""


def _take_sheet(visit: Visit, batch: Batch) -> Reply:
    sheet = batch.sheet
    assert sheet
    modified = sheet.stat().st_mtime
    outcome = take_sheet(visit.directory, sheet.read_bytes(), sheet.name, modified=modified)
    batch.remove()
    page = "return" if visit.next_page == "return" else ""
    return visit.done(f"Took in {sheet.name}", outcome, page)


def _start(visit: Visit, batch: Batch, assignment: Assignment) -> Reply:
    directory = visit.workspace.directory(assignment.name)
    sheet = read_roster(batch.sheet) if batch.sheet else None
    is_stale = directory and sheet and is_older(sheet, directory.record)
    visit.workspace.runs.start(batch, assignment.order())
    if sheet and is_stale:
        visit = replace(visit, values={"exercise": assignment.name})
        return visit.done("Grading has begun", Outcome(notes=[older_note(sheet)]), "")
    return Redirect(exercise_path(assignment.name))


def show_batch(visit: Visit) -> Reply:
    batch = visit.workspace.inbox.find(visit.values["batch"])
    if order := batch.order:
        return Redirect(exercise_path(order.exercise))
    return visit.page("incoming", batch=batch, assignments=visit.workspace.assignments())


def act_on_batch(visit: Visit) -> Reply:
    workspace, action = visit.workspace, visit.typed("action")
    batch = workspace.inbox.find(visit.values["batch"])
    order = batch.order
    if order and action == "stop":
        workspace.runs.stop(batch)
        return Redirect(exercise_path(order.exercise))
    if action == "discard":
        workspace.runs.stop(batch)
        batch.remove()
        return Redirect("")
    if not batch.download:
        raise InvalidParameter("there is nothing to grade yet", hint="drop the zip file too")
    if not (name := order.exercise if order else visit.typed("exercise")):
        raise InvalidParameter("choose the exercise")
    return _start(visit, batch, workspace.assignment(name))
