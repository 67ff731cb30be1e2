"""Records and directories of grades, made from the results of the tables of cases."""

from dataclasses import fields, replace

from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.marks.changes import cause_of
from labkit.instructor.gradebook.marks.decisions import decide
from labkit.instructor.gradebook.marks.marking import ClassState, Marks
from labkit.instructor.gradebook.record.facts import Action, Replay, Upload
from labkit.instructor.gradebook.record.record import Record
from labkit.instructor.gradebook.sheet_intake import sheet_facts


class Book:
    """A record in memory. The functions below take it or a `GradeDirectory`."""

    def __init__(self, *rows, roster=None):
        self.record = Record()
        save(self, *rows)
        if roster is not None:
            save_roster(self, roster)

    def add(self, *facts):
        for fact in self.record.numbered(facts):
            self.record.add(fact)

    def grades(self):
        return Marks(self.record).grades()


def save(book, *rows, work="files"):
    """Record each row as an upload and its replay. New `work` is surely the student's newest."""
    for row in rows:
        result = Result(**{field.name: getattr(row, field.name) for field in fields(Result)})
        known = book.record.uploads.get(row.student, [])
        works = [*(upload.work for upload in known), work]
        origin = replace(getattr(row, "origin", Origin()), sequence=works.index(work) + 1)
        is_missing = row.status == "missing"
        upload = Upload(
            student=row.student,
            work=work,
            origin=origin,
            attempt=row.attempt,
            is_missing=is_missing,
        )
        replay = Replay(
            work=work, result=result, cause=cause_of(result, book.record.replays(row.student, work))
        )
        book.add(*([] if upload in known else [upload]), replay)


def save_roster(book, roster):
    """Record a roster, and the statuses if it is Moodle's worksheet."""
    book.add(*sheet_facts(roster, ClassState(book.record).newest, book.record))


def mark(book, name, points=None, comment=None):
    """Record a decision on a student or group. Without points, it accepts the mark."""
    rows = [row for row in book.grades() if name in (row.student, row.submitted_as)]
    action = Action.KEEP if points is None else Action.POINTS
    book.add(decide(name, rows, action, points, comment))


def offering(points, text="a reason"):
    """Return a reason for review that offers the mark which the student saw."""
    return ReviewReason(ReasonKind.MISMATCH, text, offer=points)
