"""A written question's answers across the class, for marking them.

Names are folded away, and the order is that of the answers' digests, so marking is blind. Students
with the same answer, such as a group or all who wrote nothing, are marked together, unless the
question is on an incident and they had different faults.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, field

from labkit.grading.submissions.upgrade import CAUSE_QUESTION
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.marks import written
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.record.facts import WrittenMark
from labkit.instructor.gradebook.record.record import Record
from labkit.records.course.incident_question import ANSWER_ID
from labkit.records.course.pictures import DATA_URL


@dataclass
class AnswerGroup:
    """An answer, and the students who gave it."""

    answer: WrittenAnswer
    rows: list[Grade] = field(default_factory=list)

    @property
    def key(self) -> str:
        """The ID of this answer in the URL of its page."""
        return _key(self.rows[0], self.answer)

    @property
    def text(self) -> str:
        return self.answer.text or "(no answer)"

    @property
    def is_marked(self) -> bool:
        return self.answer.score is not None


def _key(row: Grade, answer: WrittenAnswer) -> str:
    """Return what the answers that are marked together have in common."""
    if answer.id != ANSWER_ID or not answer.text:
        return answer.digest
    shared = (answer.digest, answer.question, row.variants)
    return hashlib.sha256(ascii(shared).encode()).hexdigest()[:24]


def answer_groups(grades: Sequence[Grade]) -> dict[str, list[AnswerGroup]]:
    """Return the different answers to each question, by its ID."""
    questions: dict[str, dict[str, AnswerGroup]] = {}
    for row in grades:
        for answer in row.written:
            groups = questions.setdefault(answer.id, {})
            if row.is_zeroed or (row.score is None and not answer.text):
                continue
            group = groups.setdefault(_key(row, answer), AnswerGroup(answer))
            group.rows.append(row)
            if answer.score is None:  # a latecomer reopens the group
                group.answer = answer
    result = {}
    for question, groups in questions.items():
        if groups:
            result[question] = [groups[key] for key in sorted(groups)]
    return result


@dataclass(frozen=True, kw_only=True)
class MarkingNotes:
    """What helps to mark an answer."""

    earlier: WrittenMark | None
    """The mark of an earlier version of the answer."""
    is_on_incident: bool
    asks_for_cause: bool
    quoted_share: float
    has_twin: bool
    rubric: list[tuple[float, str]]
    reference: str
    reference_pictures: list[str]


def marking_notes(groups: Sequence[AnswerGroup], index: int, record: Record) -> MarkingNotes:
    """Return the notes on the answer `groups[index]`."""
    group = groups[index]
    answer = group.answer
    reference = record.checks.solutions.get(answer.id, "")
    earlier = (written.marks_for(record, row.names, answer.id) for row in group.rows)
    is_on_incident = answer.id == ANSWER_ID
    if is_on_incident and answer.text:  # one variant has other names for each seed
        reference = "\n\n".join(dict.fromkeys(row.incident_answer for row in group.rows))
    return MarkingNotes(
        earlier=next((marks[-1] for marks in earlier if marks), None),
        is_on_incident=is_on_incident,
        asks_for_cause=CAUSE_QUESTION in answer.question,
        quoted_share=max(row.quoted_share for row in group.rows) if is_on_incident else 0,
        has_twin=any(other.answer.text == answer.text for other in groups if other is not group),
        rubric=written.rubric(record, answer.id),
        reference=DATA_URL.sub("", reference).strip(),
        reference_pictures=DATA_URL.findall(reference),
    )
