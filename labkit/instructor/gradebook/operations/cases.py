"""The cases that need the instructor, and the decisions on them."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, replace

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks import decisions
from labkit.instructor.gradebook.marks.counted_attempt import StudentAttempt, work_of
from labkit.instructor.gradebook.marks.difference import Mark, mark_of
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.marks.written import revised
from labkit.instructor.gradebook.operations.names import find_student
from labkit.instructor.gradebook.operations.outcome import Outcome, write
from labkit.instructor.gradebook.record.facts import (
    Action,
    Decision,
    Fact,
    Upload,
    UploadChoice,
    WrittenMark,
)

_TITLES = {
    ReasonKind.UNSEEN: "Not downloaded yet",
    ReasonKind.OUTDATED: "To be graded again",
    ReasonKind.ROSTER: "Unclear whose work it is",
    ReasonKind.NO_MARK: "No mark",
    ReasonKind.REMOVED: "Removed from the platform",
    ReasonKind.DRAFT: "Only a draft",
    ReasonKind.UPLOADS: "Several uploads",
    ReasonKind.FILES: "Unclear files",
    ReasonKind.BLANK: "Untouched notebook",
    ReasonKind.DECISION: "Changed since you decided",
    ReasonKind.MISMATCH: "The student saw another mark",
    ReasonKind.EARLIER_MARK: "A mark has fallen",
    ReasonKind.GRADER: "The grader may be at fault",
    ReasonKind.WITHDRAWN: "Withdrawn variant",
    ReasonKind.PENALTY: "Unclear late penalty",
    ReasonKind.LATE: "Late",
    ReasonKind.SOLUTION: "Like your solution",
    ReasonKind.SAME_CODE: "Same code as a classmate",
    ReasonKind.COPYING: "Signs of copying",
    ReasonKind.SEED: "Unexpected seed",
    ReasonKind.VARIANT: "Unexpected variant",
    ReasonKind.EDITION: "Earlier edition",
    ReasonKind.CONDUCT: "Stopped by the sandbox",
    ReasonKind.OTHER: "Other",
}
"""The heading of each kind of case, in the order in which to work through them."""
_ORDER = {kind: index for index, kind in enumerate(_TITLES)}


@dataclass(frozen=True, kw_only=True)
class Case:
    """A student's grade, and why it is listed. Like cases have the same `kind` and `title`."""

    key: str
    """It changes with the case, so that nobody decides what they have not seen."""
    row: Grade
    kind: ReasonKind
    title: str
    reason: str
    """One sentence, or "" if there is nothing to decide."""
    other_reasons: list[str]

    @property
    def student(self) -> str:
        return self.row.student


@dataclass(frozen=True)
class Option:
    """A `choice` for `decide`, and the mark that it gives after written answers and penalties."""

    choice: str
    label: str
    mark: Mark


@dataclass(frozen=True, kw_only=True)
class UploadOption:
    """An upload that `choose_upload` can let count. Without a `result`, it needs grading first."""

    work: str
    label: str
    time: str
    """When it was handed in, in the platform's words, or "" if that is unknown."""
    mark: Mark | None
    is_counted: bool
    problem: str
    result: Result | None
    upload: Upload


def case_key(row: Grade) -> str:
    basis = row.basis
    shown = (basis.work, basis.newest, basis.replayed, row.score, *row.review)
    return f"{hashlib.sha256(ascii(shown).encode()).hexdigest()[:24]}:{row.student}"


def case_of(row: Grade) -> Case:
    """Return any student's case. Its reason is the one that holds the mark back, if any does."""
    doubts = row.doubts
    reasons = sorted(row.review, key=lambda reason: (reason not in doubts, _ORDER[reason.kind]))
    sentences = [_sentence(reason) for reason in dict.fromkeys(reasons)]
    kind = reasons[0].kind if reasons else ReasonKind.OTHER
    return Case(
        key=case_key(row),
        row=row,
        kind=kind,
        title=_TITLES[kind] if reasons else "",
        reason=sentences[0] if sentences else "",
        other_reasons=sentences[1:],
    )


def _sentence(text: str) -> str:
    first = text.partition(" ")[0]
    is_word = first.rstrip(":,").isalpha() and first != "labkit"  # a file's name keeps its case
    text = text[:1].upper() + text[1:] if is_word else text
    return text if text.endswith((".", "?", "!", "…")) else f"{text}."


def open_cases(directory: GradeDirectory) -> list[Case]:
    """Return the cases to decide, like ones together. A grading run may still add others."""
    cases = [case_of(row) for row in directory.grades() if row.review]
    return sorted(cases, key=lambda case: _ORDER[case.kind])


def options(directory: GradeDirectory, case: Case) -> list[Option]:
    """Return the ways to decide a case without typing points."""
    found = []
    for choice, label in decisions.choices(case.row).items():
        decision = decisions.chosen(case.row, choice, "", None, is_bulk=False)
        mark = _mark_with(directory, case.student, decision)
        found.append(Option(choice, label.partition(":")[0], mark))
    return found


def _mark_with(directory: GradeDirectory, student: str, fact: Fact) -> Mark:
    return mark_of(next((r for r in directory.grades_with([fact]) if r.student == student), None))


def decide(
    directory: GradeDirectory,
    keys: Sequence[str],
    choice: str,
    *,
    points: str = "",
    comment: str | None = None,
    preview: bool = False,
) -> Outcome:
    """Decide cases with an option's choice, with "points", or only "comment" on them.

    A `comment` of None keeps the last one. One case that cannot be decided so raises LabkitError.
    Among several, it is `refused`, and so is a mark that was set by hand.
    """
    keys = list(dict.fromkeys(keys))
    if not keys:
        raise InvalidParameter("no student is selected")
    refused: dict[str, str] = {}
    is_bulk = len(keys) > 1

    def make() -> list[Decision]:
        rows, made = {row.student: row for row in directory.grades()}, []
        for key in keys:
            try:
                row = _row_of(key, rows)
                decision = decisions.chosen(row, choice, points, comment, is_bulk=is_bulk)
            except LabkitError as error:
                if not is_bulk:
                    raise
                refused[key.partition(":")[2]] = error.message
                continue
            if decision.action is not Action.COMMENT or comment is not None:
                made.append(decision)
            elif choice != "comment":
                refused[row.student] = f"{row.student} has no {choice} mark"
        return made

    return replace(write(directory, make, preview=preview), refused=refused)


def _row_of(key: str, rows: dict[str, Grade]) -> Grade:
    row = rows.get(key.partition(":")[2])
    if row is None or case_key(row) != key:
        raise Conflict(
            "the case was decided or graded again since it was shown", hint="look at it again"
        )
    return row


def set_mark(
    directory: GradeDirectory, name: str, points: str | None, comment: str | None
) -> Outcome:
    """Set the points of a student or a whole group. Without `points`, accept the mark."""

    def make() -> list[Decision]:
        student, rows = find_student(directory.grades(), name)
        if points is None:
            return [decisions.decide(student, rows, Action.KEEP, None, comment)]
        value = decisions.parse_mark(points, rows[0])
        return [decisions.decide(student, rows, Action.POINTS, value, comment)]

    return write(directory, make)


def clear_mark(directory: GradeDirectory, name: str) -> Outcome:
    """Take back every decision on the mark of a student or group, and the choice of an upload."""

    def make() -> Sequence[Fact]:
        student, rows = find_student(directory.grades(), name)
        label = rows[0].listed_as if rows[0].student == student else student
        return decisions.clear(directory.record, sorted({student, label}))

    return write(directory, make)


def uploads(directory: GradeDirectory, case: Case) -> list[UploadOption]:
    """Return a student's different uploads, oldest first."""
    with directory.reading() as state:
        student = next((s for s in state.students if s.label == case.student), None)
        if student is None or not student.uploader:
            return []
        attempts = {a.upload.work: a for a in work_of(student, directory.record).attempts}
        return [_upload_option(directory, case, attempt) for attempt in attempts.values()]


def _upload_option(directory: GradeDirectory, case: Case, attempt: StudentAttempt) -> UploadOption:
    upload, mark = attempt.upload, None
    files = directory.contents.handed_in(upload)
    if attempt.replays:
        mark = _mark_with(directory, case.student, UploadChoice(case.student, upload.work))
    return UploadOption(
        work=upload.work,
        label=(files and files.label.removeprefix(f"{upload.student}/")) or upload.attempt,
        time=attempt.time,
        mark=mark,
        is_counted=upload.work == case.row.basis.work,
        problem=upload.problem,
        upload=upload,
        result=attempt.replays[-1].result if attempt.replays else None,
    )


def choose_upload(
    directory: GradeDirectory, key: str, work: str, *, preview: bool = False
) -> Outcome:
    """Let one of a student's `uploads` count, until they hand in other files."""

    def make() -> list[UploadChoice]:
        case = case_of(_row_of(key, {row.student: row for row in directory.grades()}))
        if work not in (upload.work for upload in uploads(directory, case)):
            raise InvalidParameter(f"{case.student} has no such upload")
        return [UploadChoice(case.student, work)]

    return write(directory, make, preview=preview)


def mark_answers(
    directory: GradeDirectory,
    rows: Sequence[Grade],
    answer: WrittenAnswer,
    points: str,
    comment: str,
    *,
    everywhere: bool = False,
) -> Outcome:
    """Mark a written answer that these students gave.

    `everywhere` also changes each other mark that has this answer's points and comment so far.
    """
    value = decisions.parse_points(points, answer.points, "the question's maximum")
    mark = WrittenMark(
        student="", question=answer.id, digest=answer.digest, points=value, comment=comment
    )

    def make() -> list[WrittenMark]:
        others = revised(directory.record, answer, value, comment) if everywhere else []
        return [*others, *(replace(mark, student=row.student) for row in rows)]

    return write(directory, make)


def used_comments(directory: GradeDirectory) -> list[str]:
    """Return the comments of the decisions so far, the last one first."""
    with directory.reading():
        record = directory.record
        made = [
            f for f in record.facts if isinstance(f, Decision) and f.number not in record.reversed
        ]
    return list(dict.fromkeys(fact.comment for fact in reversed(made) if fact.comment))
