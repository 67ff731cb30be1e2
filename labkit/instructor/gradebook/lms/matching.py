"""The join of submissions and a roster. A name counts only if no other student has it."""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass

from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.lms.roster import Person, Roster, fold

_BY_NAME, _BY_GROUP, _BY_ACCOUNT = 1, 2, 3


@dataclass(frozen=True)
class Match:
    """The students to whom a submission may belong. Of two matches, the higher `rank` is surer."""

    people: tuple[Person, ...] = ()
    rank: int = 0
    is_group: bool = False

    @property
    def owners(self) -> tuple[Person, ...]:
        """Return the students who get the mark: none if the match is ambiguous."""
        return self.people if self.is_group or len(self.people) == 1 else ()


class RosterIndex:
    """A roster, indexed by everything that identifies a student or group."""

    def __init__(self, roster: Roster) -> None:
        self._platform = roster.platform
        self._people: dict[tuple[str, str], list[Person]] = defaultdict(list)
        for person in roster.people:
            origin = person.origin
            accounts = (origin.login, origin.email, origin.email.partition("@")[0])
            keys = {
                ("group", fold(person.group)),
                ("id", origin.id),
                ("label", person.label),
                *(("account", account.casefold()) for account in accounts),
                *(("name", name) for name in _rotations(origin.name)),
            }
            for key in keys:
                if key[1]:
                    self._people[key].append(person)

    def match(self, student: str, origin: Origin) -> Match:
        """Return the people that the name of a submission and its origin identify."""
        names = (fold(origin.name), fold(student))
        # A group comes first: Moodle numbers groups and participants independently.
        if members := self._find("group", *names):
            return Match(members, _BY_GROUP, is_group=True)
        if origin.id and origin.platform and origin.platform == self._platform:
            return Match(self._by_platform_id(origin), _BY_ACCOUNT)
        # Moodle's numbers are valid in one assignment only, and mean nothing elsewhere.
        has_ids = {origin.platform, self._platform} <= {"", "canvas"}
        accounts = [account.casefold() for account in (origin.email, origin.login, student)]
        if people := (
            (self._find("id", origin.id, student) if has_ids else ())
            or self._find("account", *accounts)
            or self._find("label", student)
        ):
            return Match(people, _BY_ACCOUNT)
        if (people := self._find("name", *names)) or origin.platform:
            return Match(people, _BY_NAME)
        # A clone of GitHub Classroom is called ASSIGNMENT-LOGIN or ASSIGNMENT-GROUP.
        pieces = student.casefold().split("-")
        for suffix in ("-".join(pieces[start:]) for start in range(1, len(pieces))):
            if people := self._find("account", suffix):
                return Match(people, _BY_NAME)
            if members := self._find("group", fold(suffix)):
                return Match(members, _BY_NAME, is_group=True)
        return Match()

    def _by_platform_id(self, origin: Origin) -> tuple[Person, ...]:
        people = self._find("id", origin.id)
        # Under a name that is not the participant's, the number is that of an unlisted group.
        if people and origin.platform == "moodle" and people[0].group:
            return people if fold(origin.name) == fold(people[0].origin.name) else ()
        return people

    def _find(self, kind: str, *values: str) -> tuple[Person, ...]:
        """Return the people with the first of `values` that anybody has."""
        keys = ((kind, value) for value in values)
        return next((tuple(self._people[key]) for key in keys if key in self._people), ())


def _rotations(name: str) -> set[str]:
    """Return a folded name beginning with each of its words: platforms differ in their order."""
    words = [fold(word) for word in re.split(r"[\s,_]+", name)]
    return {"".join(words[start:] + words[:start]) for start in range(len(words))}
