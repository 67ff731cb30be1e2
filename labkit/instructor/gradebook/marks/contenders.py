"""The attempts of a student that may count, and the choice among them.

The newest attempt counts, with two exceptions. Suppose that Di's punctual work earns 7, and a copy
that is five days late earns 9, less a penalty of 5. The punctual one counts, because a late copy
never costs her anything. And where only the times of the files say which upload is newer, a higher
mark for the older one makes the mark undecided.
"""

from __future__ import annotations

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
    status_of,
)
from labkit.instructor.gradebook.marks.seats import Seat
from labkit.instructor.gradebook.marks.written import with_mark
from labkit.instructor.gradebook.policy import Terms, policy_names
from labkit.instructor.gradebook.record.facts import Replay, Status, Upload
from labkit.instructor.gradebook.record.record import Record
from labkit.lessons.checks.report import format_points


@dataclass(frozen=True)
class Contender:
    """An attempt, with its lateness for one student, and the replays of its work."""

    attempt: Attempt
    origin: Origin
    late: Lateness
    replays: list[Replay]

    @property
    def upload(self) -> Upload:
        return self.attempt.upload


@dataclass(frozen=True)
class Field:
    """All attempts of a student, by the part that they can play."""

    terms: Terms
    newest: Contender
    rivals: list[Contender]
    """The attempts that count instead if they are worth more: as new, or less late."""
    unsure: list[Contender]
    """Other work that is older only by the times of its files."""
    unusable: list[Upload]
    """Later uploads that have nothing to replay."""

    @property
    def contenders(self) -> list[Contender]:
        """The attempts whose marks are needed."""
        return [self.newest, *self.rivals, *self.unsure]


@dataclass(frozen=True)
class Choice:
    """The attempt that counts, and the doubts about that."""

    counted: Contender
    reasons: list[ReviewReason]
    floor: float
    """What less late work is worth. No penalty takes the mark below it."""


def terms_of(seat: Seat, origin: Origin, record: Record) -> Terms:
    group = seat.source if seat.is_member else ""
    return record.policy.terms(policy_names(seat.label, seat.listed_as, origin, group))


def field_of(seat: Seat, record: Record) -> Field:
    """Return the attempts of a student who has uploads."""
    ordered = attempts(record.uploads[seat.source])
    last = newest(ordered)
    terms = terms_of(seat, seat.identity(last.upload.origin), record)
    usable = [attempt for attempt in ordered if attempt is last or not attempt.upload.problem]
    *older, head = _with_lateness(seat, usable, terms, record)
    last_by_days = {other.late.days: other for other in older if _is_less_late(other, head)}
    rivals, unsure = list(last_by_days.values()), []
    for other in older:
        if other not in rivals and other.attempt.order == last.order:
            rivals.append(other)
        elif other not in rivals and other.attempt.rank == last.rank:
            unsure.append(other)
    later = [attempt.upload for attempt in ordered if attempt.order > last.order]
    return Field(terms, head, rivals, unsure, [upload for upload in later if not upload.is_empty])


def _with_lateness(
    seat: Seat, usable: list[Attempt], terms: Terms, record: Record
) -> list[Contender]:
    about = record.about(seat.person.label if seat.person else seat.label)
    statuses = [fact for fact in about if isinstance(fact, Status)]

    def contender(attempt: Attempt, stated_days: float | None) -> Contender:
        origin = in_course_time(seat.identity(attempt.upload.origin), record.deadline)
        if status := status_of(attempt.work, statuses):
            origin = replace(origin, late=status.late or origin.late, is_draft=status.is_draft)
        time = status.time if status else ""
        late = lateness(origin, time, record.deadline, terms, stated_days)
        if origin.platform == "moodle" and terms.late and not status and stated_days is None:
            late = Lateness(None, "no worksheet from Moodle has this student", is_unreadable=True)
        replays = record.replays(seat.source, attempt.work)
        return Contender(attempt, replace(origin, late=late.text), late, replays)

    found = [contender(attempt, None) for attempt in usable]
    if terms.days_late is not None:
        # The days were given for the late work that the instructor knew, and not for later work.
        late = [index for index, each in enumerate(found) if each.late.text] or [len(found) - 1]
        known = [index for index in late if usable[index].first.number < record.rules.number]
        index = (known or late)[-1]
        found[index] = contender(usable[index], terms.days_late)
    return found


def _is_less_late(other: Contender, head: Contender) -> bool:
    if other.late.days is None:
        return False
    return head.late.days is None or other.late.days < head.late.days


def choose(field: Field, seat: Seat, record: Record, decided: Standing) -> Choice | None:
    """Return the attempt that counts, or None before the newest has been replayed."""

    def worth(contender: Contender) -> float:
        """Return the most that an attempt can come to, once all that is open has been marked."""
        result = contender.replays[-1].result
        given = decided.points_for(contender.upload.work)
        score = next(points for points in (given, result.score, result.max) if points is not None)
        for answer in (with_mark(answer, record, seat.names) for answer in result.written):
            score += answer.points * bool(answer.text) if answer.score is None else answer.score
        maximum = result.max + sum(answer.points for answer in result.written)
        return round(score - penalty(contender.late, field.terms.late, score, maximum), 6)

    if not field.newest.replays:
        return None
    replayed = [each for each in (field.newest, *field.rivals) if each.replays]
    # Points that were given in view of all uploads stay with the work that they were for.
    has_seen_all = decided.last and decided.last.basis.newest == field.newest.upload.work
    judged = [each for each in replayed if decided.points_for(each.upload.work) is not None]
    possible = judged if has_seen_all and judged else replayed
    counted = max(possible, key=lambda each: (worth(each), each.late.days == 0))
    floor = max((worth(each) for each in replayed if _is_less_late(each, counted)), default=0)
    reasons = [
        ReviewReason(ReasonKind.UPLOADS, f"a later upload was not graded: {u.problem}", work=u.work)
        for u in field.unusable
    ]
    for other in (each for each in field.unsure if each.replays):
        score = other.replays[-1].result.score
        if score is not None and worth(other) > worth(counted):
            text = (
                f"another upload got {format_points(score)}, and only the times of the files say "
                "that it is the older one"
            )
            offer = {"offer": score} if score > (counted.replays[-1].result.score or 0) else {}
            reasons.append(ReviewReason(ReasonKind.UPLOADS, text, work=other.upload.work, **offer))
    return Choice(counted, reasons, floor)
