"""The final grades: the grader's results, joined with the roster and the marks set by hand.

`merge` does no I/O. For each student it applies, in this order: a mark set by hand, which replaces
the checks' points; the marks of written answers, which are added; and the policy. So a late penalty
also applies to a mark that was set by hand.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from labkit.grading.reports.result import MARKED, Result
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.lms.matching import Match, RosterIndex
from labkit.instructor.gradebook.lms.roster import Person, Roster
from labkit.instructor.gradebook.marks import Mark
from labkit.instructor.gradebook.policy import Policy, late_doubts
from labkit.instructor.gradebook.written_marks import WrittenMarks
from labkit.lessons.checks.report import format_points

ABSENT = "nothing was handed in"
"""The reason of a student who is on the roster only."""
DRAFT = ReviewReason(ReasonKind.DRAFT, "Moodle calls the submission a draft (not submitted)")


def merge(
    results: Sequence[Result],
    roster: Roster | None,
    marks: Mapping[str, Mark],
    *,
    due: str = "",
    pending: Sequence[Result] = (),
    policy: Policy | None = None,
    written: WrittenMarks | None = None,
) -> list[Result]:
    """Return a row for each student. `results` stay unchanged.

    `due` is an ISO time. `pending` stands for the submissions that are not graded yet: they have
    no row, but their students are not reported as absent.
    """
    rows = [replace(result, review=list(result.review)) for result in (*results, *pending)]
    if roster is not None and rows:
        rows = list(_with_roster(rows, roster))
    waiting = {result.student for result in pending}
    rows = [row for row in rows if (row.submitted_as or row.student) not in waiting]
    for row in rows:
        if due and not row.origin.late and row.origin.submitted > due:
            row.origin = replace(row.origin, late=f"late, at {row.origin.submitted}")
        if row.origin.is_draft and row.reason != ABSENT:
            row.review.append(DRAFT)
        row.review += policy.doubts(row, due) if policy else late_doubts(row)
        # The last mark wins: the group's, then one under the roster's label, then the student's.
        for key in dict.fromkeys((row.submitted_as, row.listed_as, row.student)):
            if key in marks:
                _apply(marks[key], row)
        if written is not None:
            written.apply(row)
        if policy is not None:
            policy.apply(row, due)
    return sorted(rows, key=lambda row: (row.student.casefold(), row.student))


def assign(rows: Sequence[Result], roster: Roster) -> tuple[dict[str, Result], dict[str, Match]]:
    """Return the row that counts for each label on the roster, and the match of each row.

    Of several rows for one student the surest counts. If two are equally sure, neither does.
    """
    index = RosterIndex(roster)
    matches = {row.student: index.match(row.student, row.origin) for row in rows}
    claims: dict[str, list[Result]] = defaultdict(list)
    for row in rows:
        for person in matches[row.student].owners:
            claims[person.label].append(row)

    def rank(row: Result) -> tuple[bool, bool, int]:
        return row.status == MARKED, row.status != "missing", matches[row.student].rank

    assigned = {}
    for label, claimants in claims.items():
        best, *rest = sorted(claimants, key=rank, reverse=True)
        if not rest or rank(rest[0]) < rank(best):
            assigned[label] = best
    return assigned, matches


def _with_roster(rows: Sequence[Result], roster: Roster) -> Iterator[Result]:
    assigned, matches = assign(rows, roster)
    candidates: dict[str, list[str]] = defaultdict(list)
    for student, match in matches.items():
        for person in match.people:
            candidates[person.label].append(student)
    counted = {row.student for row in assigned.values()}
    names = set(matches)
    for row in rows:
        if row.student not in counted:
            people = ", ".join(person.label for person in matches[row.student].people[:5])
            text = f"not assigned on the roster: it may be the work of {people}"
            row.list_for_review(ReasonKind.ROSTER, text if people else "not on the roster")
            yield row
    for person in roster.people:
        source = assigned.get(person.label)
        if source is not None and not matches[source.student].is_group:
            row = replace(source, origin=_joined(source.origin, person))
        else:
            label = f"{person.label} (roster)" if person.label in names else person.label
            row = _member(source, label, person) if source else _absent(rows[0], label, person)
        row.listed_as = person.label if person.label not in names else ""
        if others := [s for s in candidates[person.label] if not source or s != source.student]:
            text = f"may be this student's, not counted: {', '.join(others)}"
            row.review = [*row.review, ReviewReason(ReasonKind.ROSTER, text)]
            row.reason = row.reason if source else "no submission could be assigned"
        yield row


def _joined(origin: Origin, person: Person) -> Origin:
    """Return a roster's identity, with what only the submission knows."""
    listed = person.origin
    has_id = bool(listed.platform) or not origin.platform
    return replace(
        listed,
        platform=listed.platform or origin.platform,
        id=listed.id if has_id else origin.id,
        name=listed.name or origin.name,
        login=listed.login or origin.login,
        submitted=origin.submitted,
        late=listed.late or origin.late,
        is_draft=listed.is_draft or origin.is_draft,
        feedback_prefix=listed.feedback_prefix or origin.feedback_prefix,
    )


def _member(group: Result, label: str, person: Person) -> Result:
    origin = _joined(Origin(submitted=group.origin.submitted, late=group.origin.late), person)
    if group.origin.platform == "canvas" and group.origin.id == person.origin.id:
        origin = replace(origin, platform="canvas", feedback_prefix=group.origin.feedback_prefix)
    if group.origin.platform == "moodle":
        origin = replace(origin, feedback_prefix=group.origin.feedback_prefix)
    return replace(
        group,
        student=label,
        submitted_as=group.student,
        origin=origin,
        review=list(group.review),
    )


def _absent(other: Result, label: str, person: Person) -> Result:
    origin = replace(person.origin, late="")
    row = Result(
        label, other.exercise, "missing", ABSENT, None, other.max, "none", 0.0, "", origin=origin
    )
    row.written = [replace(answer, text="", pictures=[]) for answer in other.written]
    return row


def _apply(mark: Mark, row: Result) -> None:
    """Enter a decision in a row, and list the row again if the decision may be out of date."""
    row.comment = mark.comment or row.comment
    if mark.points is not None:
        earned = "no mark" if row.score is None else format_points(row.score)
        row.reason = f"the mark was set by hand; it was {earned} ({row.status})"
        row.status, row.score = MARKED, mark.points
        # Answers that came after the decision are marked as usual.
        row.is_zeroed = mark.is_whole and mark.work == row.work
    if row.score is not None:
        row.review = [reason for reason in row.review if not mark.settles(reason)]
    if mark.work != row.work:
        text = "other files were handed in after the mark or comment was set by hand"
        row.list_for_review(ReasonKind.DECISION, text)
    if mark.points is not None and mark.maximum not in (0, row.max):
        text = f"the mark was set when the maximum was {format_points(mark.maximum)}"
        row.list_for_review(ReasonKind.DECISION, text)
