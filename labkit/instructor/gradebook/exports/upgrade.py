"""The files with marks that 0.11.0 and earlier left among the grades."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from labkit.base.files.written_files import WrittenFiles
from labkit.grading.reports.output_files import OutputFiles
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import comments_digest
from labkit.instructor.gradebook.marks.marking import Marks
from labkit.instructor.gradebook.record.facts import Exported
from labkit.instructor.gradebook.record.record import Record

_KINDS = {"*.filled.csv": "sheet", "feedback.zip": "feedback", "results.json": "gradescope"}


def unrecorded_exports(directory: GradeDirectory, files: WrittenFiles) -> Iterator[Exported]:
    """Yield a fact for each export of an earlier release, with what it had at its time."""
    record = directory.record
    unrecorded = files.names() - {fact.file for fact in record.exports}
    for pattern, kind in _KINDS.items():
        for path in directory.path.glob(pattern):
            if path.name in unrecorded and record.facts:
                times = [datetime.fromisoformat(fact.at).timestamp() for fact in record.facts]
                written = max(path.stat().st_mtime, times[0])
                then = Marks(Record(record.facts[: sum(time <= written for time in times)]))
                final = [row for row in then.grades() if row.final_score is not None]
                marks = {row.student: row.score for row in final}
                comments = {row.student: comments_digest(row) for row in final if kind != "sheet"}
                yield Exported(kind, marks, [], path.name, comments)


def remove_review_page(directory: GradeDirectory, files: OutputFiles) -> None:
    """Delete the static page of an earlier release, which has the marks of its time."""
    files.remove(directory.path / "review.html")
