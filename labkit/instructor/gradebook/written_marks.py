"""The instructor's marks for written answers. No grading run changes their file."""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.grading.reports.result import Result, write_atomically
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.marks import read_entries

_FILE = "written-marks.json"


@dataclass(frozen=True)
class WrittenMark:
    """The mark of one answer. It counts while the answer has this `digest`."""

    points: float
    comment: str
    digest: str


class WrittenMarks:
    """The marks in a directory of grades. Raises InvalidParameter if their file is damaged."""

    def __init__(self, out: Path) -> None:
        self._path = out / _FILE
        self._marks: dict[str, dict[str, WrittenMark]] = {}
        for question, entries in read_entries(self._path).items():
            try:
                marks = {student: WrittenMark(**entry) for student, entry in entries.items()}
                for mark in marks.values():
                    if not isinstance(mark.comment, str) or not 0 <= mark.points < math.inf:
                        raise TypeError
            except (TypeError, AttributeError):
                raise InvalidParameter(
                    f"{self._path}: a mark for the question {question!r} is invalid",
                    hint='expected {"points": NUMBER, "comment": "TEXT", "digest": "…"}',
                ) from None
            self._marks[question] = marks

    def get(self, row: Result, answer: WrittenAnswer) -> WrittenMark | None:
        """Return the student's mark, or else the group's. It may be for an earlier answer."""
        marks = self._marks.get(answer.id, {})
        return marks.get(row.student) or marks.get(row.submitted_as)

    def set(
        self, rows: Sequence[Result], answer: WrittenAnswer, points: float, comment: str
    ) -> None:
        """Give the same mark to all `rows`."""
        marks = self._marks.setdefault(answer.id, {})
        for row in rows:
            marks[row.student] = WrittenMark(points, comment, answer.digest)

    def rubric(self, question: str) -> list[tuple[float, str]]:
        """Return the comments in use for a question with their points, the oldest first."""
        marks = self._marks.get(question, {}).values()
        return list(dict.fromkeys((mark.points, mark.comment) for mark in marks if mark.comment))

    def revise(self, answer: WrittenAnswer, points: float, comment: str) -> None:
        """Change every mark that has the points and the comment of `answer`."""
        marks = self._marks.get(answer.id, {})
        for student, mark in marks.items():
            if (mark.points, mark.comment) == (answer.score, answer.comment):
                marks[student] = replace(mark, points=points, comment=comment)

    def apply(self, row: Result) -> None:
        """Add a row's written answers to its score and its maximum."""
        answers = []
        for answer in row.written:
            mark = self.get(row, answer)
            if row.is_zeroed:
                answers.append(replace(answer, score=0.0))
            elif mark is not None and mark.digest == answer.digest:
                answers.append(replace(answer, score=mark.points, comment=mark.comment))
            else:
                answers.append(answer)
        row.written = answers
        row.max = round(row.max + sum(answer.points for answer in answers), 6)
        if row.score is not None:
            row.score = round(row.score + row.written_score, 6)
        if row.unmarked and row.status in ("ok", "partial", "blank"):
            row.status = "unmarked"

    def save(self) -> None:
        """Replace the file."""
        text = json.dumps(self._marks, default=asdict, indent=1, ensure_ascii=False)
        write_atomically(self._path, text + "\n")
