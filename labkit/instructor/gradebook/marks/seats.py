"""Who gets a row in the gradebook, and whose uploads count for it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.lms.matching import Match, RosterIndex
from labkit.instructor.gradebook.lms.roster import Person, Roster


class Claim(NamedTuple):
    """A name under which work came. Of two for one student, the higher `weight` counts."""

    student: str
    origin: Origin
    weight: int = 0


@dataclass(frozen=True)
class Seat:
    """A student's row. `source` is the name of their uploads, or "" if they have none."""

    label: str
    source: str
    person: Person | None = None
    listed_as: str = ""
    is_member: bool = False
    """Whether `source` is a group."""
    doubts: tuple[ReviewReason, ...] = ()

    @property
    def names(self) -> list[str]:
        """The names that facts about the student may have, the most personal last."""
        group = self.source if self.is_member else ""
        return list(dict.fromkeys(filter(None, (group, self.listed_as, self.label))))

    def identity(self, origin: Origin) -> Origin:
        """Return the roster's identity of the student, with what only their upload knows."""
        if self.person is None:
            return origin
        listed = self.person.origin
        if not self.is_member:
            has_id = bool(listed.platform) or not origin.platform
            return replace(
                origin,
                platform=listed.platform or origin.platform,
                id=listed.id if has_id else origin.id,
                name=listed.name or origin.name,
                login=listed.login or origin.login,
                email=listed.email,
                feedback_prefix=listed.feedback_prefix or origin.feedback_prefix,
            )
        is_sender = origin.platform == "canvas" and origin.id == listed.id
        gets_files = is_sender or origin.platform == "moodle"
        return replace(
            origin,
            platform="canvas" if is_sender else listed.platform,
            id=listed.id,
            name=listed.name,
            login=listed.login,
            email=listed.email,
            feedback_prefix=origin.feedback_prefix if gets_files else listed.feedback_prefix,
        )


def assign(claims: Sequence[Claim], roster: Roster) -> tuple[dict[str, str], dict[str, Match]]:
    """Return the name that counts for each label on the roster, and the match of each name.

    Of several names for one student the surest counts. If two are equally sure, neither does.
    """
    index = RosterIndex(roster)
    matches = {claim.student: index.match(claim.student, claim.origin) for claim in claims}
    claimants: dict[str, list[tuple[int, int, str]]] = defaultdict(list)
    for student, _, weight in claims:
        for person in matches[student].owners:
            claimants[person.label].append((weight, matches[student].rank, student))
    assigned = {}
    for label, ranked in claimants.items():
        best, *rest = sorted(ranked, reverse=True)
        if not rest or rest[0][:2] < best[:2]:
            assigned[label] = best[2]
    return assigned, matches


def seats(claims: Sequence[Claim], roster: Roster | None) -> Iterator[Seat]:
    """Yield a seat for each student on the roster, and for each other name that has uploads."""
    if roster is None:
        yield from (Seat(claim.student, claim.student) for claim in claims)
        return
    assigned, matches = assign(claims, roster)
    candidates: dict[str, list[str]] = defaultdict(list)
    counted = set(assigned.values())
    for student, match in sorted(matches.items()):
        for person in match.people:
            candidates[person.label].append(student)
        if student not in counted:
            people = [person.label for person in match.people[:5]]
            text = f"not assigned on the roster: it may be the work of {', '.join(people)}"
            reason = ReviewReason(
                ReasonKind.ROSTER, text if people else "not on the roster", people=people
            )
            yield Seat(student, student, doubts=(reason,))
    for person in roster.people:
        source, is_taken = assigned.get(person.label, ""), person.label in matches
        is_member = bool(source) and matches[source].is_group
        label = f"{person.label} (roster)" if is_taken else person.label
        others = [student for student in candidates[person.label] if student != source]
        text = f"may be this student's, not counted: {', '.join(others)}"
        yield Seat(
            source if source and not is_member else label,
            source,
            person,
            listed_as="" if is_taken else person.label,
            is_member=is_member,
            doubts=(ReviewReason(ReasonKind.ROSTER, text, others=others),) if others else (),
        )
