"""The files that go back to the platform, with who is left out of each."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.instructor.gradebook.exports.grade_sheet import assignment_columns
from labkit.instructor.gradebook.exports.stale import changed_since, count_changes
from labkit.instructor.gradebook.operations import returning
from labkit.instructor.gradebook.operations.returning import Export
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.review.visit import Download, Reply, Visit


@dataclass(frozen=True)
class _Offer:
    """An export as it would be now, or the `problem` that prevents it."""

    export: Export | None = None
    problem: LabkitError | None = None


def _offer(make: Callable[[], Export]) -> _Offer:
    try:
        return _Offer(export=make())
    except LabkitError as error:
        return _Offer(problem=error)


def _sheet(visit: Visit) -> Export:
    return returning.filled_sheet(
        visit.directory,
        column=visit.typed("column"),
        zero_missing="zero_missing" in visit.form,
        replace="replace" in visit.form,
    )


def _platform(visit: Visit) -> str:
    """Return the platform that takes a sheet and the reports back, or "" for any other."""
    if visit.directory.record.sheet:
        return returning.stored_sheet(visit.directory).platform
    platforms = (row.origin.platform for row in visit.grades)
    return next((name for name in platforms if name in ("moodle", "canvas")), "")


def show_exports(visit: Visit) -> Reply:
    if not visit.grades:
        return visit.go("")
    directory = visit.directory
    with directory.reading() as state:
        stored = returning.stored_sheet(directory) if directory.record.sheet else None
        last, pending = {fact.kind: fact for fact in directory.record.exports}, len(state.pending)
    return visit.page(
        "return",
        pending=pending,
        # A case such as late or copied work does not hold its mark back.
        open_exported=sum(case.row.final_score is not None for case in visit.cases),
        platform=_platform(visit),
        stored=stored,
        columns=assignment_columns(stored) if stored else [],
        sheet=_offer(lambda: _sheet(visit)),
        feedback=_offer(lambda: returning.feedback(directory, preview=True)),
        exported={kind: (f.at, changed_since(f, visit.grades)) for kind, f in last.items()},
        count_changes=count_changes,
    )


def download_export(visit: Visit) -> Reply:
    if "preview" in visit.form:
        return show_exports(visit)
    directory, kind = visit.directory, visit.typed("export")
    if kind in ("csv", "xlsx"):
        return _download_table(visit, kind)
    if kind not in ("sheet", "feedback"):
        raise InvalidParameter(f"there is no export {kind!r}")
    export = _sheet(visit) if kind == "sheet" else returning.feedback(directory)
    returning.record_export(directory, export)
    return Download(export.name, export.data)


def _download_table(visit: Visit, suffix: str) -> Reply:
    grades = returning.finished_grades(visit.directory)
    publication = Publisher(visit.directory).publish()
    path = publication.table if suffix == "csv" else publication.spreadsheet
    name, data = f"{visit.exercise}.{suffix}", path.read_bytes()
    if not _platform(visit):  # then the table is how marks are returned
        marks: dict[str, float | None] = {
            row.student: row.final_score for row in grades if row.final_score is not None
        }
        export = Export(
            kind="table", name=name, data=data, count=len(marks), platform="", marks=marks
        )
        returning.record_export(visit.directory, export)
    return Download(name, data)
