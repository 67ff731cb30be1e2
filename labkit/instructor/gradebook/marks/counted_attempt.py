"""The attempts of a student that may count, and the choice among them.

The newest attempt counts, with two exceptions. Suppose that Di's punctual work earns 7, and a copy
that is five days late earns 9, less a penalty of 5. The punctual one counts, because a late copy
never costs her anything. And where only the times of the files say which upload is newer, a higher
mark for the older one makes the mark undecided.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.marks.attempts import Attempt, attempts, newest
from labkit.instructor.gradebook.marks.decisions import Standing
from labkit.instructor.gradebook.marks.lateness import (
    Lateness,
    in_course_time,
    lateness,
    penalty,
)
from labkit.instructor.gradebook.marks.platform import Timeline
from labkit.instructor.gradebook.marks.students import Student
from labkit.instructor.gradebook.marks.written import with_mark
from labkit.instructor.gradebook.policy import Terms, policy_names
from labkit.instructor.gradebook.record.facts import Allowance, Replay, Upload, UploadChoice
from labkit.instructor.gradebook.record.record import Record
from labkit.lessons.checks.report import format_points


@dataclass(frozen=True, kw_only=True)
class StudentAttempt:
    """An attempt, with its lateness for one student, and the replays of its work."""

    attempt: Attempt
    origin: Origin
    late: Lateness
    replays: list[Replay]
    time: str
    """When it was handed in, if the platform tells."""
    is_listed: bool
    """Whether a worksheet has its time."""

    @property
    def upload(self) -> Upload:
        return self.attempt.upload


@dataclass(frozen=True, kw_only=True)
class StudentWork:
    """All attempts of a student, by whether they can count."""

    terms: Terms
    attempts: list[StudentAttempt]
    newest: StudentAttempt
    chosen: StudentAttempt | None
    """The attempt that the instructor has chosen among all of these."""
    platform_doubts: list[ReviewReason]
    alternatives: list[StudentAttempt]
    """The attempts that count instead if they are worth more: as new, or less late."""
    possibly_newer: list[StudentAttempt]
    """Other work that is older only by the times of its files."""
    rivals: list[StudentAttempt]
    """The other notebooks in the newest upload."""
    unusable: list[Upload]
    """Later uploads that have nothing to replay."""

    @property
    def needed(self) -> list[StudentAttempt]:
        """The attempts whose marks are needed."""
        chosen = [self.chosen] if self.chosen else []
        return [self.newest, *chosen, *self.alternatives, *self.possibly_newer, *self.rivals]


@dataclass(frozen=True, kw_only=True)
class Choice:
    """The attempt that counts, and the doubts about that."""

    counted: StudentAttempt
    reasons: list[ReviewReason]
    floor: float
    """What less late work is worth. No penalty takes the mark below it."""


def terms_of(names: Sequence[str], record: Record) -> Terms:
    """Return the terms of the student with these `policy_names`. What was set last holds."""
    policy = record.policy
    values = policy.entries(names)
    numbers = dict.fromkeys(values, record.rules.number)
    in_file = set(values)
    for name in reversed(names):
        for fact in record.in_force(name, Allowance):
            if fact.term not in in_file or fact.number > record.rules.number:
                values[fact.term], numbers[fact.term] = fact.value, fact.number
    return Terms(late=policy.late, days_late_at=numbers.get("days_late", 0), **values)


def student_terms(student: Student, origin: Origin, record: Record) -> Terms:
    return terms_of(policy_names(student.label, student.listed_as, origin, student.group), record)


def work_of(student: Student, record: Record) -> StudentWork:
    """Return the attempts of a student who has uploads."""
    timeline = Timeline.of(student, record)
    ordered = attempts(record.uploads[student.uploader], timeline.ranks)
    last = newest(ordered)
    terms = student_terms(student, student.identity(last.upload.origin), record)
    usable = [attempt for attempt in ordered if attempt is last or not attempt.upload.problem]
    *older, latest = _with_lateness(student, usable, terms, timeline, record)
    last_by_days = {other.late.days: other for other in older if _is_less_late(other, latest)}
    alternatives, possibly_newer = list(last_by_days.values()), []
    for other in older:
        if other not in alternatives and other.attempt.order == last.order:
            alternatives.append(other)
        elif other not in alternatives and other.attempt.rank == last.rank:
            possibly_newer.append(other)
    later = [attempt.upload for attempt in ordered if attempt.order > last.order]
    rivals = [
        replace(
            latest,
            attempt=replace(last, upload=upload),
            replays=record.replays(student.uploader, upload.work),
        )
        for upload in record.rivals(student.uploader, last.work)
    ]
    return StudentWork(
        terms=terms,
        attempts=[*older, *rivals, latest],
        newest=latest,
        chosen=_chosen(student, [*older, *rivals, latest], ordered, record),
        platform_doubts=timeline.doubts(),
        alternatives=alternatives,
        possibly_newer=possibly_newer,
        rivals=rivals,
        unusable=[upload for upload in later if not upload.is_empty],
    )


def _chosen(
    student: Student, usable: list[StudentAttempt], ordered: list[Attempt], record: Record
) -> StudentAttempt | None:
    choices = [fact for name in student.names for fact in record.in_force(name, UploadChoice)]
    if not choices or any(attempt.first.number > choices[-1].number for attempt in ordered):
        return None
    return next((attempt for attempt in usable if attempt.upload.work == choices[-1].work), None)


def _with_lateness(
    student: Student, usable: list[Attempt], terms: Terms, timeline: Timeline, record: Record
) -> list[StudentAttempt]:
    def for_student(attempt: Attempt, stated_days: float | None) -> StudentAttempt:
        origin = in_course_time(student.identity(attempt.upload.origin), record.deadline)
        own = timeline.status_of(attempt.work)
        status = own or timeline.current
        if (
            status
            and status.has_work is not False
            and (status.late or status.is_draft or origin.is_draft)
        ):
            origin = replace(origin, late=status.late or origin.late, is_draft=status.is_draft)
        late = lateness(origin, status.time if status else "", record.deadline, terms, stated_days)
        needs_worksheet = origin.platform == "moodle" and terms.late and not terms.waiver
        if needs_worksheet and not own and stated_days is None:
            missing = "upload" if status else "student"
            text = f"no worksheet from Moodle has this {missing}"
            late = Lateness(days=None, text=text, is_unreadable=True)
        return StudentAttempt(
            attempt=attempt,
            origin=origin if origin.late == late.text else replace(origin, late=late.text),
            late=late,
            replays=record.replays(student.uploader, attempt.work),
            time=own.time if own else origin.submitted,
            is_listed=attempt.work in timeline.ranks,
        )

    result = [for_student(attempt, None) for attempt in usable]
    if terms.days_late is not None:
        # The days were given for the late work that the instructor knew, and not for later work.
        late = [index for index, attempt in enumerate(result) if attempt.late.text] or [
            len(result) - 1
        ]
        known = [index for index in late if usable[index].first.number < terms.days_late_at]
        index = (known or late)[-1]
        result[index] = for_student(usable[index], terms.days_late)
    return result


def _is_less_late(attempt: StudentAttempt, other: StudentAttempt) -> bool:
    if attempt.late.days is None:
        return False
    return other.late.days is None or attempt.late.days < other.late.days


def choose(work: StudentWork, student: Student, record: Record, decided: Standing) -> Choice | None:
    """Return the attempt that counts, or None before the newest has been replayed."""

    def worth(attempt: StudentAttempt) -> float:
        """Return the most that an attempt can come to, once all that is open has been marked."""
        result = attempt.replays[-1].result
        given = decided.points_for(attempt.upload.work)
        score = next(points for points in (given, result.score, result.max) if points is not None)
        for answer in (with_mark(answer, record, student.names) for answer in result.written):
            score += answer.points * bool(answer.text) if answer.score is None else answer.score
        maximum = result.max + sum(answer.points for answer in result.written)
        return round(score - penalty(attempt.late, work.terms.late, score, maximum), 6)

    if not work.newest.replays:
        return None
    if work.chosen and work.chosen.replays:
        return Choice(counted=work.chosen, reasons=[], floor=0)
    replayed = [attempt for attempt in (work.newest, *work.alternatives) if attempt.replays]
    if len(replayed) == 1 and not (work.unusable or work.possibly_newer):
        return Choice(counted=work.newest, reasons=[], floor=0)
    # Points that were given in view of all uploads stay with the work that they were for.
    has_seen_all = decided.last and decided.last.basis.newest == work.newest.upload.work
    judged = [other for other in replayed if decided.points_for(other.upload.work) is not None]
    possible = judged if has_seen_all and judged else replayed
    counted = max(possible, key=lambda attempt: (worth(attempt), attempt.late.days == 0))
    floor = max((worth(other) for other in replayed if _is_less_late(other, counted)), default=0)
    return Choice(counted=counted, reasons=list(_doubts(work, counted, worth)), floor=floor)


def _doubts(
    work: StudentWork, counted: StudentAttempt, worth: Callable[[StudentAttempt], float]
) -> Iterator[ReviewReason]:
    """Yield a reason for each upload that the student may have meant to count instead."""
    for upload in work.unusable:
        text = f"a later upload was not graded: {upload.problem}"
        yield ReviewReason(ReasonKind.UPLOADS, text, work=upload.work)
    for other in work.possibly_newer:
        score = other.replays[-1].result.score if other.replays else None
        if score is None or worth(other) == worth(counted):
            continue
        # A worksheet that came later speaks for its upload, and the times of the files against it.
        is_disputed = other.is_listed and other.attempt.first.number > counted.attempt.first.number
        if is_disputed or worth(other) > worth(counted):
            text = (
                f"another upload got {format_points(score)}, and only the times of the files say "
                "that it is the older one"
            )
            offer = {"offer": score} if score > (counted.replays[-1].result.score or 0) else {}
            yield ReviewReason(ReasonKind.UPLOADS, text, work=other.upload.work, **offer)
