"""Taking in a platform's sheet, and what goes back to the platform. Only final marks do."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePath

from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.instructor.gradebook.exports.feedback import feedback_zip, plan_feedback
from labkit.instructor.gradebook.exports.grade_sheet import CellChange, fill_sheet
from labkit.instructor.gradebook.exports.gradescope import gradescope_results
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.lms.matching import RosterIndex
from labkit.instructor.gradebook.lms.roster import Roster, parse_roster
from labkit.instructor.gradebook.marks.grade import Grade, comments_digest
from labkit.instructor.gradebook.operations.names import find_student
from labkit.instructor.gradebook.operations.outcome import Outcome, write
from labkit.instructor.gradebook.record.facts import Exported, Fact
from labkit.instructor.gradebook.sheet_intake import is_older, older_note, sheet_facts


@dataclass(frozen=True, kw_only=True)
class Export:
    """A file for the platform. `kind` is "sheet", "feedback", "table" or "gradescope"."""

    kind: str
    name: str
    data: bytes
    count: int
    """The marks that were entered, or the reports."""
    platform: str
    marks: dict[str, float | None]
    """The mark of each student in it. None is a 0 for handing in nothing."""
    comments: dict[str, str] = field(default_factory=dict)
    """The `comments_digest` of each student, if it has comments."""
    left_out: dict[str, list[str]] = field(default_factory=dict)
    """The other students, by a reason that follows their number, as in "2 handed in nothing"."""
    column: str = ""
    cells: list[CellChange] = field(default_factory=list)


def belongs_to(directory: GradeDirectory, sheet: Roster) -> bool:
    """Return whether a sheet lists anybody who has handed in work here."""
    index = RosterIndex(sheet)
    with directory.reading() as state:
        return any(index.match(name, u.origin).people for name, u in state.newest.items())


def take_sheet(
    directory: GradeDirectory, data: bytes, name: str, *, modified: float = 0.0
) -> Outcome:
    """Take in a worksheet, a gradebook or a roster. `modified` is the time of its file."""
    sheet = replace(parse_roster(data, name), modified=modified)
    if not belongs_to(directory, sheet):
        raise InvalidParameter(
            f"cannot use {name}: none of its students has a submission here",
            hint="download the sheet of this course and this assignment",
        )
    # A platform's sheet must not replace a list of the instructor's own, which may have the groups.
    roster = directory.record.roster
    is_roster = not sheet.platform or roster is None or roster.platform == sheet.platform
    return _take(directory, sheet, is_roster=is_roster)


def _take(directory: GradeDirectory, sheet: Roster, *, is_roster: bool) -> Outcome:
    with directory.reading():
        notes = [older_note(sheet)] if is_older(sheet, directory.record) else []
        outcome = write(directory, lambda: _news(directory, sheet, is_roster=is_roster))
    return replace(outcome, notes=[*notes, *outcome.notes])


def _news(directory: GradeDirectory, sheet: Roster, *, is_roster: bool) -> list[Fact]:
    with directory.reading() as state:
        return sheet_facts(sheet, state.newest, directory.record, is_roster=is_roster)


def stored_sheet(directory: GradeDirectory) -> Roster:
    """Return the newest sheet of a platform that was taken in. Raises NotFound."""
    with directory.reading():
        kept = directory.record.sheet
    if kept is None:
        raise NotFound(
            "there is no sheet to fill", hint="give Moodle's worksheet or Canvas' gradebook"
        )
    return parse_roster(kept.text.encode(kept.encoding), kept.name)


def filled_sheet(
    directory: GradeDirectory,
    *,
    column: str = "",
    zero_missing: bool = False,
    replace: bool = False,
) -> Export:
    """Return the `stored_sheet` with the marks. Raises LabkitError."""
    sheet, grades = stored_sheet(directory), finished_grades(directory)
    return _filled(directory, sheet, grades, column, zero_missing=zero_missing, replace=replace)


def take_and_fill(
    directory: GradeDirectory,
    sheet: Roster,
    *,
    column: str = "",
    zero_missing: bool = False,
    replace: bool = False,
) -> tuple[Outcome, Export]:
    """Take in what a sheet says, and return it with the marks. It may list a part of the class."""
    with directory.reading():
        finished_grades(directory)
        # A sheet that is refused must change nothing.
        grades = directory.grades_with(_news(directory, sheet, is_roster=False))
        export = _filled(
            directory, sheet, grades, column, zero_missing=zero_missing, replace=replace
        )
        return _take(directory, sheet, is_roster=False), export


def _filled(
    directory: GradeDirectory,
    sheet: Roster,
    grades: Sequence[Grade],
    column: str,
    *,
    zero_missing: bool,
    replace: bool,
) -> Export:
    titles = (directory.title, grades[0].exercise)
    filled = fill_sheet(
        sheet, grades, column=column, titles=titles, zero_missing=zero_missing, replace=replace
    )
    unplaced = {"have no row of their own in the sheet": filled.unplaced} if filled.unplaced else {}
    return Export(
        kind="sheet",
        name=f"{PurePath(sheet.name).stem}.filled.csv",
        data=filled.data,
        count=filled.filled,
        platform=sheet.platform,
        marks=filled.marks,
        left_out=filled.unchanged | unplaced,
        column=filled.column,
        cells=filled.changes,
    )


def feedback(directory: GradeDirectory, *, preview: bool = False) -> Export:
    """Return the zip file of reports, without its `data` in a preview. Raises LabkitError."""
    grades = finished_grades(directory)
    plan = plan_feedback(grades)
    return Export(
        kind="feedback",
        name="feedback.zip",
        data=b"" if preview else feedback_zip(plan, directory.title),
        count=len(plan.reports),
        platform=next(row.origin.platform for row in grades if row.origin.feedback_prefix),
        marks={row.student: row.final_score for row in plan.recipients},
        comments={row.student: comments_digest(row) for row in plan.recipients},
        left_out=plan.left_out,
    )


def gradescope(directory: GradeDirectory, student: str = "") -> Export:
    """Return Gradescope's results.json for a student, or for the only one. Raises LabkitError."""
    rows = finished_grades(directory)
    if student:
        rows = find_student(rows, student)[1]
    elif len(rows) > 1:
        raise InvalidParameter(
            f"results.json is for one student, and {directory.path} has {len(rows)}",
            hint="name the student after the directory",
        )
    row = rows[0]
    return Export(
        kind="gradescope",
        name="results.json",
        data=json.dumps(gradescope_results(row), indent=1).encode(),
        count=1,
        platform="gradescope",
        marks={} if row.final_score is None else {row.student: row.final_score},
        comments={row.student: comments_digest(row)},
    )


def record_export(directory: GradeDirectory, export: Export, *, file: str = "") -> None:
    """Record that an export was handed over, or is written to this `file` among the grades."""
    final = (row.student for row in directory.grades() if row.final_score is not None)
    unreachable = sorted(set(final) - export.marks.keys())
    fact = Exported(export.kind, export.marks, unreachable, file, export.comments)
    directory.amend(lambda: [] if directory.record.exports[-1:] == [fact] else [fact])


def finished_grades(directory: GradeDirectory) -> list[Grade]:
    """Return a directory's grades. Raises Conflict if a run has not reached every submission."""
    with directory.reading() as state:
        grades = directory.grades()
        if state.pending or not grades:
            raise Conflict(
                f"the grading of {directory.path} has not finished",
                hint="repeat the labkit grade command: it continues where it stopped",
            )
    return grades
