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


class Uploader(NamedTuple):
    """A name under which work came. Of two for one student, the higher `weight` counts."""

    name: str
    origin: Origin
    weight: int = 0


@dataclass(frozen=True, kw_only=True)
class Student:
    """A student who gets a row. `uploader` is the name of their uploads, or "" for none."""

    label: str
    uploader: str
    person: Person | None = None
    listed_as: str = ""
    group: str = ""
    """The `uploader`, if that is a group."""
    doubts: tuple[ReviewReason, ...] = ()

    @property
    def names(self) -> list[str]:
        """The names that facts about the student may have, the most personal last."""
        return list(dict.fromkeys(filter(None, (self.group, self.listed_as, self.label))))

    def identity(self, origin: Origin) -> Origin:
        """Return the roster's identity of the student, with what only their upload knows."""
        if self.person is None:
            return origin
        listed = self.person.origin
        if not self.group:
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


def assign(
    uploaders: Sequence[Uploader], roster: Roster
) -> tuple[dict[str, str], dict[str, Match]]:
    """Return the name that counts for each label on the roster, and the match of each name.

    Of several names for one student the surest counts. If two are equally sure, neither does.
    """
    index = RosterIndex(roster)
    matches = {name: index.match(name, origin) for name, origin, _ in uploaders}
    names_by_label: dict[str, list[tuple[int, int, str]]] = defaultdict(list)
    for name, _, weight in uploaders:
        for person in matches[name].owners:
            names_by_label[person.label].append((weight, matches[name].rank, name))
    assigned = {}
    for label, ranked in names_by_label.items():
        best, *rest = sorted(ranked, reverse=True)
        if not rest or rest[0][:2] < best[:2]:
            assigned[label] = best[2]
    return assigned, matches


def list_students(uploaders: Sequence[Uploader], roster: Roster | None) -> Iterator[Student]:
    """Yield each student on the roster, and one for each other name that has uploads."""
    if roster is None:
        yield from (Student(label=name, uploader=name) for name, _, _ in uploaders)
        return
    assigned, matches = assign(uploaders, roster)
    possible_names: dict[str, list[str]] = defaultdict(list)
    counted = set(assigned.values())
    for name, match in sorted(matches.items()):
        for person in match.people:
            possible_names[person.label].append(name)
        if name not in counted:
            people = [person.label for person in match.people[:5]]
            text = f"not assigned on the roster: it may be the work of {', '.join(people)}"
            reason = ReviewReason(
                ReasonKind.ROSTER, text if people else "not on the roster", people=people
            )
            yield Student(label=name, uploader=name, doubts=(reason,))
    for person in roster.people:
        uploader, is_taken = assigned.get(person.label, ""), person.label in matches
        group = uploader if uploader and matches[uploader].is_group else ""
        label = f"{person.label} (roster)" if is_taken else person.label
        others = [name for name in possible_names[person.label] if name != uploader]
        text = f"may be this student's, not counted: {', '.join(others)}"
        yield Student(
            label=uploader if uploader and not group else label,
            uploader=uploader,
            person=person,
            listed_as="" if is_taken else person.label,
            group=group,
            doubts=(ReviewReason(ReasonKind.ROSTER, text, others=others),) if others else (),
        )
