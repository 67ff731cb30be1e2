"""The function from a record to the grades."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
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
from labkit.instructor.gradebook.marks.counted_attempt import (
    Choice,
    StudentAttempt,
    StudentWork,
    choose,
    student_terms,
    work_of,
)
from labkit.instructor.gradebook.marks.decisions import Standing, standing
from labkit.instructor.gradebook.marks.grade import ABSENT, FAILED, MARKED, Grade
from labkit.instructor.gradebook.marks.lateness import Lateness, late_reasons, penalty
from labkit.instructor.gradebook.marks.platform import Timeline
from labkit.instructor.gradebook.marks.students import Student, Uploader, list_students
from labkit.instructor.gradebook.marks.upgrade_reasons import with_upgraded_reasons
from labkit.instructor.gradebook.marks.written import with_mark
from labkit.instructor.gradebook.policy import Terms
from labkit.instructor.gradebook.record.facts import (
    Action,
    Allowance,
    Basis,
    Checks,
    Decision,
    Exported,
    Fact,
    Reversal,
    Upload,
    UploadChoice,
    WrittenMark,
)
from labkit.instructor.gradebook.record.record import Record
from labkit.lessons.checks.report import format_points

_DRAFT = ReviewReason(ReasonKind.DRAFT, "Moodle calls the submission a draft (not submitted)")
_BLANK = ReviewReason(ReasonKind.BLANK, "the notebook is as it was handed out")
_PERSONAL = (Decision, WrittenMark, UploadChoice, Allowance, Reversal)
"""The facts that change only their own student's grade."""


class ClassState:
    """What a record says about the whole class. No decision changes it."""

    def __init__(self, record: Record, earlier: ClassState | None = None) -> None:
        self._record = record
        self.newest = {
            student: newest(attempts(uploads)).upload
            for student, uploads in sorted(record.uploads.items())
        }
        uploaders = [Uploader(name, u.origin, not u.is_missing) for name, u in self.newest.items()]
        students = list(list_students(uploaders, record.roster)) if uploaders else []
        students = [*students, *_only_in_worksheets(students, record)]
        self.students = sorted(students, key=lambda row: (row.label.casefold(), row.label))
        for student in self.students:
            if len(uploads := record.uploads.get(student.uploader, ())) > 1:
                ranks = Timeline.of(student, record).ranks
                self.newest[student.uploader] = newest(attempts(uploads, ranks)).upload
        replays = {name: record.last_replay(name, u.work) for name, u in self.newest.items()}
        self.results = [replay.result for replay in replays.values() if replay]
        self.pending = [student for student, replay in replays.items() if replay is None]
        """The students whose newest upload no run has reached."""
        self.comparison = Comparison(list(filter(None, replays.values())), record.checks)
        if earlier and earlier.comparison.key == self.comparison.key:
            self.comparison = earlier.comparison

    @cached_property
    def model(self) -> Result | None:
        """A result that tells the maximum and the questions for a student who has none."""
        conditions = self._record.checks.conditions
        return max(
            self.results, key=lambda r: (r.conditions == conditions, not r.edition), default=None
        )

    def needed(self) -> Iterator[Upload]:
        """Yield the uploads whose marks decide a grade. A group's come once for each member."""
        for student in self.students:
            if student.uploader:
                yield from (attempt.upload for attempt in work_of(student, self._record).needed)


def _only_in_worksheets(students: list[Student], record: Record) -> Iterator[Student]:
    """Yield those who have handed in on Moodle, and are in neither a download nor the roster."""
    if record.roster is not None and record.roster.platform != "moodle":
        return
    numbers = {student.person.origin.id for student in students if student.person}
    numbers |= {own[-1].origin.id for own in record.uploads.values()}
    for number in record.statuses.keys() - numbers:
        statuses = record.statuses[number]
        current = Timeline(statuses, []).current
        if current and current.has_work and not any(s.work or s.uploader for s in statuses):
            yield Student(label=current.student, uploader="")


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
        added = [fact for fact in added if not isinstance(fact, Exported)]
        decided = [f.student for f in added if isinstance(f, _PERSONAL) and f.student]
        if self._state is None or len(decided) < len(added):
            self._state, self._grades = ClassState(self._record, self._state), {}
        elif names := set(decided):
            for student in self._state.students:
                if not names.isdisjoint((student.label, student.listed_as, student.uploader)):
                    self._grades.pop(student.label, None)
        return self._state

    def with_facts(self, facts: Sequence[Fact]) -> Marks:
        """Return the marks as they would be with these facts. These stay as they are."""
        self.grades()
        marks = Marks(self._record.with_facts(facts))
        marks._seen, marks._state, marks._grades = self._seen, self._state, dict(self._grades)
        return marks

    def grades(self) -> list[Grade]:
        """Return a row for each student, apart from those who are `pending`."""
        state = self.state
        for student in state.students:
            if student.label not in self._grades:
                self._grades[student.label] = grade(student, self._record, state)
        return [row for student in state.students if (row := self._grades[student.label])]


def grade(student: Student, record: Record, state: ClassState) -> Grade | None:
    """Return one student's grade, or None while their newest upload waits for its first replay.

    Each step returns a new grade. A late penalty comes last, so it also applies to written answers
    and to points set by hand.
    """
    own_names = [name for name in student.names if name != student.group]
    decided = standing(record, student.group, own_names)
    if student.uploader:
        work = work_of(student, record)
        choice = choose(work, student, record, decided)
        if choice is None:
            return None
        decided = with_upgraded_reasons(decided, choice.counted.replays)
        row = _replayed_grade(student, work, choice, record, decided)
        row = _with_reasons(row, *state.comparison.doubts.get(student.uploader, ()))
        late, terms, floor = choice.counted.late, work.terms, choice.floor
    elif state.model is not None:
        row = _absent_grade(student, state.model, Timeline.of(student, record).doubts())
        late, terms, floor = Lateness(), student_terms(student, row.origin, record), 0
    else:
        return None
    row = _with_reasons(row, *student.doubts)
    row = _with_decisions(row, decided)
    row = _with_written_answers(row, record)
    row = _with_policy(row, late, terms, floor)
    return _without_settled_reasons(row, decided) if row.review or decided.has_decisions else row


def _with_reasons(row: Grade, *reasons: ReviewReason) -> Grade:
    return replace(row, review=[*row.review, *reasons]) if reasons else row


def _without_settled_reasons(row: Grade, decided: Standing) -> Grade:
    """Keep every reason in the `basis`, and in `review` those that are still to be decided."""
    basis = replace(row.basis, reasons=[reason.key for reason in row.review])
    unsettled = _with_one_earlier_mark(decided.unsettled(row.review, basis))
    return replace(row, basis=basis, review=decided.changed_facts(basis) + unsettled)


def _with_one_earlier_mark(reasons: list[ReviewReason]) -> list[ReviewReason]:
    """Keep only the highest, if both a replay and the student saw more before a correction."""
    earlier = [reason for reason in reasons if reason.kind == ReasonKind.EARLIER_MARK]
    highest = max(earlier, key=lambda reason: reason.facts.get("offer", 0), default=None)
    return [r for r in reasons if r.kind != ReasonKind.EARLIER_MARK or r is highest]


def _replayed_grade(
    student: Student, work: StudentWork, choice: Choice, record: Record, decided: Standing
) -> Grade:
    """Return the last replay of the attempt that counts, with what the other replays add."""
    counted = choice.counted
    replay = counted.replays[-1]
    result = replay.result
    if has_reason(result.review, ReasonKind.MISMATCH) and is_mismatch_explained(counted.replays):
        others = [reason for reason in result.review if reason.kind != ReasonKind.MISMATCH]
        result = replace(result, review=others, evidence={})
    is_same_work = decided.last is not None and decided.last.basis.work == counted.upload.work
    # Grades from before uploads were kept are long returned, and get no new cases.
    is_untouched = result.status == "blank" and not result.review and counted.upload.content
    review = [
        *fall(counted.replays, decided.last if is_same_work else None),
        *result.review,
        *_withdrawn_variants(result),
        *([_DRAFT] if counted.origin.is_draft else []),
        *([_BLANK] if is_untouched and not is_same_work else []),
        *work.platform_doubts,
        *choice.reasons,
        *_outdated(work, counted, record.checks),
    ]
    notes = list(result.notes)
    if counted is work.chosen and counted is not work.newest:
        notes.append("your instructor chose this one of your uploads")
    elif counted.late.days != work.newest.late.days:
        notes.append("your earlier upload counts, because the later one would not get more")
    status = FAILED if (result.status, result.score) == ("partial", 0) else result.status
    fields = dict(vars(result))
    fields.update(student=student.label, attempt=counted.upload.attempt)
    fields.update(status=status, notes=notes, review=review)
    return Grade(
        **fields,
        origin=counted.origin,
        submitted_as=student.group,
        listed_as=student.listed_as,
        basis=Basis(
            work=counted.upload.work,
            newest=work.newest.upload.work,
            replayed=result.score,
            maximum=result.max,
        ),
        changes=mark_changes(counted.replays),
        notebook=replay.notebook if record.has_notebook(replay) else "",
    )


def _withdrawn_variants(result: Result) -> Iterator[ReviewReason]:
    for incident in result.incidents:
        if incident.get("is_withdrawn"):  # its checks may be wrong, or impossible to meet
            text = f"had the variant {incident['variant']}, which is withdrawn"
            yield ReviewReason(ReasonKind.WITHDRAWN, text, variant=incident["variant"])


def _absent_grade(student: Student, model: Result, unseen: list[ReviewReason]) -> Grade:
    reason = "no submission could be assigned" if student.doubts else ABSENT
    return Grade(
        student=student.label,
        exercise=model.exercise,
        status="missing",
        reason="the submission has not been downloaded"
        if unseen and not student.doubts
        else reason,
        review=[] if student.doubts else unseen,
        score=None,
        max=model.max,
        attempt="none",
        seconds=0.0,
        fingerprint="",
        written=[replace(answer, text="", pictures=[]) for answer in model.written],
        origin=replace(student.person.origin, late="") if student.person else Origin(),
        listed_as=student.listed_as,
        basis=Basis(maximum=model.max),
    )


def _outdated(work: StudentWork, counted: StudentAttempt, checks: Checks) -> list[ReviewReason]:
    """Return a reason if an attempt that may count lacks a replay with today's checks."""
    has_lost_points = counted.replays[-1].result.status != "ok"
    unjudged = [other for other in work.possibly_newer if has_lost_points and not other.replays]
    for attempt in [work.chosen] if work.chosen else (work.newest, *work.alternatives, *unjudged):
        result = attempt.replays[-1].result if attempt.replays else None
        if result is None or (result.score is not None and not _is_current(result, checks)):
            text = (
                "graded in an earlier run, with another version of the exercise or other options: "
                "grade this submission again"
                if attempt is counted
                else "another upload may count, and today's checks have not judged it: grade again"
            )
            return [ReviewReason(ReasonKind.OUTDATED, text, conditions=checks.conditions)]
    return []


def _is_current(result: Result, checks: Checks) -> bool:
    version = checks.editions.get(result.edition, result.version)
    return checks.conditions in ("", result.conditions) and version == result.version


def _with_decisions(row: Grade, decided: Standing) -> Grade:
    """Enter the instructor's points, or else tell the student how the checks' have changed."""
    given, notes = decided.given, row.notes
    change = row.changes[-1] if row.changes and row.score is not None else None
    if not (given or change or decided.comment):
        return row
    if given or (change and change.cause == CORRECTED):
        notes = [note for note in notes if note != row.correction]
    if given is None:
        if change:
            old, new = format_points(change.old), format_points(change.new)
            notes = [*notes, f"graded again: {old} points before, and {new} now; {change.cause}"]
        return replace(row, comment=decided.comment, notes=notes)
    if cause := _why_earlier_mark(row, given.points):
        now = format_points(row.score or 0)
        notes = [*notes, f"{cause}, and the checks give {now} points now; your earlier mark stands"]
    before = row.reason if row.score is None else f"the checks gave {format_points(row.score)}"
    # Answers that came after the decision are marked as usual.
    is_for_this_work = decided.points_for(row.basis.work) is not None
    return replace(
        row,
        status=MARKED,
        score=given.points,
        reason=f"the mark was set by hand; {before}",
        comment=decided.comment,
        notes=notes,
        is_set_by_hand=given.action is Action.POINTS,
        is_zeroed=given.points == 0 and row.score is None and is_for_this_work,
    )


def _why_earlier_mark(row: Grade, points: float | None) -> str:
    """Return what has lowered the checks' points, if `points` are the mark from before, or ""."""
    if row.score is None or points is None or points <= row.score:
        return ""
    if any(change.old == points for change in row.changes):
        return row.changes[-1].cause
    offers = (r.facts.get("offer") for r in row.review if r.kind == ReasonKind.EARLIER_MARK)
    return CORRECTED if row.correction and points in offers else ""


def _with_written_answers(row: Grade, record: Record) -> Grade:
    if not row.written:
        return row
    written = [
        replace(answer, score=0.0) if row.is_zeroed else with_mark(answer, record, row.names)
        for answer in row.written
    ]
    maximum = round(row.max + sum(answer.points for answer in written), 6)
    row = replace(row, written=written, max=maximum)
    if row.score is None:
        return row
    is_unmarked = row.unmarked and row.status in ("ok", "partial", FAILED, "blank")
    status = "unmarked" if is_unmarked else row.status
    return replace(row, status=status, score=round(row.score + row.written_score, 6))


def _with_policy(row: Grade, late: Lateness, terms: Terms, floor: float) -> Grade:
    """Apply the policy, and keep the earned mark and each adjustment beside the score."""
    earned = row.score or 0
    deducted = min(penalty(late, terms.late, earned, row.max), round(max(earned - floor, 0), 6))
    row = _with_reasons(row, *late_reasons(late, terms.late, row.origin.platform, deducted))
    adjustments = {}
    if terms.late and late.days and terms.late.deducted_by != "platform":
        beyond = " beyond the extension" if terms.extension else ""
        days = f"{late.days} {'days' if late.days > 1 else 'day'}"
        adjustments[f"{days} late{beyond}"] = -deducted or 0.0  # never -0.0
    if terms.bonus:
        adjustments["bonus"] = terms.bonus
    if row.score is None or not adjustments:
        return row
    score = round(row.score + sum(adjustments.values()), 6)
    return replace(row, score=score, earned=row.score, adjustments=adjustments)
