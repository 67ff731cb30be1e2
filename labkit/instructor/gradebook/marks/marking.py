"""The function from a record to the grades."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property

from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.marks.attempts import attempts, newest
from labkit.instructor.gradebook.marks.changes import (
    CORRECTED,
    fall,
    is_mismatch_explained,
    mark_changes,
)
from labkit.instructor.gradebook.marks.class_doubts import Comparison
from labkit.instructor.gradebook.marks.contenders import (
    Contender,
    Field,
    choose,
    field_of,
    terms_of,
)
from labkit.instructor.gradebook.marks.decisions import Standing, standing
from labkit.instructor.gradebook.marks.grade import ABSENT, MARKED, Grade
from labkit.instructor.gradebook.marks.lateness import Lateness, late_reasons, penalty
from labkit.instructor.gradebook.marks.seats import Claim, Seat, seats
from labkit.instructor.gradebook.marks.written import with_mark
from labkit.instructor.gradebook.policy import Terms
from labkit.instructor.gradebook.record.facts import (
    Action,
    Basis,
    Checks,
    Decision,
    Reversal,
    Upload,
    WrittenMark,
)
from labkit.instructor.gradebook.record.record import Record
from labkit.lessons.checks.report import format_points

_DRAFT = ReviewReason(ReasonKind.DRAFT, "Moodle calls the submission a draft (not submitted)")


class ClassState:
    """What a record says about the whole class. No decision changes it."""

    def __init__(self, record: Record) -> None:
        self._record = record
        self.newest = {
            student: newest(attempts(uploads)).upload
            for student, uploads in sorted(record.uploads.items())
        }
        claims = [Claim(name, u.origin, not u.is_missing) for name, u in self.newest.items()]
        found = seats(claims, record.roster) if claims else ()
        self.seats = sorted(found, key=lambda seat: (seat.label.casefold(), seat.label))
        replays = {name: record.last_replay(name, u.work) for name, u in self.newest.items()}
        self.results = [replay.result for replay in replays.values() if replay]
        self.pending = [student for student, replay in replays.items() if replay is None]
        """The students whose newest upload no run has reached."""

    @cached_property
    def comparison(self) -> Comparison:
        return Comparison(self.results, self._record.checks)

    @cached_property
    def model(self) -> Result | None:
        """A result that tells the maximum and the questions for a student who has none."""
        conditions = self._record.checks.conditions
        return max(
            self.results, key=lambda r: (r.conditions == conditions, not r.edition), default=None
        )

    def needed(self) -> Iterator[Upload]:
        """Yield the uploads whose marks decide a grade. A group's come once for each member."""
        for seat in self.seats:
            if seat.source:
                yield from (each.upload for each in field_of(seat, self._record).contenders)


class Marks:
    """The grades of a record that grows. A decision costs only its own student's work."""

    def __init__(self, record: Record) -> None:
        self._record = record
        self._seen = len(record.facts)
        self._state: ClassState | None = None
        self._grades: dict[str, Grade | None] = {}

    @property
    def state(self) -> ClassState:
        added, self._seen = self._record.facts[self._seen :], len(self._record.facts)
        decided = [f.student for f in added if isinstance(f, Decision | WrittenMark | Reversal)]
        if self._state is None or len(decided) < len(added):
            self._state, self._grades = ClassState(self._record), {}
        elif names := set(decided):
            for seat in self._state.seats:
                if not names.isdisjoint((seat.label, seat.listed_as, seat.source)):
                    self._grades.pop(seat.label, None)
        return self._state

    def grades(self) -> list[Grade]:
        """Return a row for each student, apart from those who are `pending`."""
        state = self.state
        for seat in state.seats:
            if seat.label not in self._grades:
                self._grades[seat.label] = grade(seat, self._record, state)
        return [row for seat in state.seats if (row := self._grades[seat.label])]


def grade(seat: Seat, record: Record, state: ClassState) -> Grade | None:
    """Return one student's grade, or None while their newest upload waits for its first replay.

    A late penalty comes last, so it also applies to written answers and to points set by hand.
    """
    group = seat.source if seat.is_member else ""
    decided = standing(record, group, [name for name in seat.names if name != group])
    if seat.source:
        field = field_of(seat, record)
        if (choice := choose(field, seat, record, decided)) is None:
            return None
        counted, floor = choice.counted, choice.floor
        row, late, terms = _replayed(seat, counted, record, decided), counted.late, field.terms
        row.review += [*choice.reasons, *_outdated(field, counted, record.checks)]
        row.review += state.comparison.doubts.get(seat.source, ())
        works = counted.upload.work, field.newest.upload.work
        _note_choice(row, counted, field)
    elif state.model is not None:
        row, late, works, floor = _absent(seat, state.model), Lateness(), ("", ""), 0
        terms = terms_of(seat, row.origin, record)
    else:
        return None
    row.review += seat.doubts
    row.basis = Basis(*works, row.score, row.max)
    _apply_decisions(row, decided)
    _add_written_answers(row, record)
    _apply_terms(row, late, terms, floor)
    row.basis = replace(row.basis, reasons=[reason.key for reason in row.review])
    unsettled = decided.unsettled(row.review, row.basis)
    row.review = decided.changed_facts(row.basis) + _with_one_earlier_mark(unsettled)
    return row


def _with_one_earlier_mark(reasons: list[ReviewReason]) -> list[ReviewReason]:
    """Keep only the highest, if both a replay and the student saw more before a correction."""
    earlier = [reason for reason in reasons if reason.kind == ReasonKind.EARLIER_MARK]
    highest = max(earlier, key=lambda reason: reason.facts.get("offer", 0), default=None)
    return [r for r in reasons if r.kind != ReasonKind.EARLIER_MARK or r is highest]


def _replayed(seat: Seat, counted: Contender, record: Record, decided: Standing) -> Grade:
    """Return the last replay of the work that counts, with what its earlier replays add."""
    replays = counted.replays
    row = Grade(**vars(replays[-1].result), origin=counted.origin, changes=mark_changes(replays))
    row.student, row.listed_as, row.attempt = seat.label, seat.listed_as, counted.upload.attempt
    row.submitted_as = seat.source if seat.is_member else ""
    row.notebook = replays[-1].notebook if record.has_notebook(replays[-1]) else ""
    row.notes, row.review = list(row.notes), list(row.review)
    if has_reason(row.review, ReasonKind.MISMATCH) and is_mismatch_explained(replays):
        row.review = [reason for reason in row.review if reason.kind != ReasonKind.MISMATCH]
        row.evidence = {}
    is_same_work = decided.last is not None and decided.last.basis.work == counted.upload.work
    row.review[:0] = fall(replays, decided.last if is_same_work else None)
    for incident in row.incidents:
        if incident.get("is_withdrawn"):  # its checks may be wrong, or impossible to meet
            text = f"had the variant {incident['variant']}, which is withdrawn"
            row.list_for_review(ReasonKind.WITHDRAWN, text, variant=incident["variant"])
    if row.origin.is_draft:
        row.review.append(_DRAFT)
    return row


def _absent(seat: Seat, model: Result) -> Grade:
    origin = replace(seat.person.origin, late="") if seat.person else Origin()
    reason = "no submission could be assigned" if seat.doubts else ABSENT
    row = Grade(seat.label, model.exercise, "missing", reason, None, model.max, "none", 0.0, "")
    row.origin, row.listed_as = origin, seat.listed_as
    row.written = [replace(answer, text="", pictures=[]) for answer in model.written]
    return row


def _outdated(field: Field, counted: Contender, checks: Checks) -> list[ReviewReason]:
    """Return a reason if an attempt that may count lacks a replay with today's checks."""
    has_lost_points = counted.replays[-1].result.status != "ok"
    unjudged = [other for other in field.unsure if has_lost_points and not other.replays]
    for contender in (field.newest, *field.rivals, *unjudged):
        result = contender.replays[-1].result if contender.replays else None
        if result is None or (result.score is not None and not _is_current(result, checks)):
            text = (
                "graded in an earlier run, with another version of the exercise or other options: "
                "grade this submission again"
                if contender is counted
                else "another upload may count, and today's checks have not judged it: grade again"
            )
            return [ReviewReason(ReasonKind.OUTDATED, text, conditions=checks.conditions)]
    return []


def _is_current(result: Result, checks: Checks) -> bool:
    version = checks.editions.get(result.edition, result.version)
    return checks.conditions in ("", result.conditions) and version == result.version


def _note_choice(row: Grade, counted: Contender, field: Field) -> None:
    if counted.late.days != field.newest.late.days:
        row.notes.append("your earlier upload counts, because the later one would not get more")


def _apply_decisions(row: Grade, decided: Standing) -> None:
    """Enter the instructor's points, or else tell the student how the checks' have changed."""
    row.comment, given = decided.comment, decided.given
    change = row.changes[-1] if row.changes and row.score is not None else None
    if given or (change and change.cause == CORRECTED):
        row.notes = [note for note in row.notes if note != row.correction]
    if given is None:
        if change:
            old, new = format_points(change.old), format_points(change.new)
            row.notes.append(f"graded again: {old} points before, and {new} now; {change.cause}")
        return
    before = row.reason if row.score is None else f"the checks gave {format_points(row.score)}"
    # Answers that came after the decision are marked as usual.
    is_for_this_work = decided.points_for(row.basis.work) is not None
    row.is_zeroed = given.points == 0 and row.score is None and is_for_this_work
    row.is_set_by_hand = given.action is Action.POINTS
    row.status, row.score, row.reason = MARKED, given.points, f"the mark was set by hand; {before}"


def _add_written_answers(row: Grade, record: Record) -> None:
    row.written = [
        replace(answer, score=0.0) if row.is_zeroed else with_mark(answer, record, row.names)
        for answer in row.written
    ]
    row.max = round(row.max + sum(answer.points for answer in row.written), 6)
    if row.score is not None:
        row.score = round(row.score + row.written_score, 6)
    if row.unmarked and row.status in ("ok", "partial", "blank"):
        row.status = "unmarked"


def _apply_terms(row: Grade, late: Lateness, terms: Terms, floor: float) -> None:
    """Apply the policy, and keep the earned mark and each adjustment beside the score."""
    score = row.score or 0
    deducted = min(penalty(late, terms.late, score, row.max), round(max(score - floor, 0), 6))
    row.review += late_reasons(late, terms.late, row.origin.platform, deducted)
    if row.score is None:
        return
    if terms.late and late.days and terms.late.deducted_by != "platform":
        beyond = " beyond the extension" if terms.extension else ""
        days = f"{late.days} {'days' if late.days > 1 else 'day'}"
        row.adjustments[f"{days} late{beyond}"] = -deducted or 0.0  # never -0.0
    if terms.bonus:
        row.adjustments["bonus"] = terms.bonus
    if row.adjustments:
        row.earned, row.score = row.score, round(row.score + sum(row.adjustments.values()), 6)
