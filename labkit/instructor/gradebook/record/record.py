"""A list of facts, indexed by what they are about. It does no I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace
from functools import cache

from labkit.instructor.gradebook.lms.roster import Roster, parse_roster
from labkit.instructor.gradebook.policy import Policy, parse_policy
from labkit.instructor.gradebook.record.facts import (
    Checks,
    ClassList,
    Deadline,
    Decision,
    Fact,
    Replay,
    Reversal,
    Rules,
    Upload,
    WrittenMark,
)


class Record:
    """The facts of one exercise, oldest first. A fact's `number` is its position, from 1."""

    def __init__(self, facts: Iterable[Fact] = ()) -> None:
        self.facts: list[Fact] = []
        self.of_class: list[Fact] = []
        """The facts that are about no single student."""
        self.checks, self.deadline = Checks(), Deadline()
        self.modes_changed_at = 0
        """The number of the last fact in which a given file has another mode."""
        self.class_list, self.rules = ClassList(""), Rules("")
        self.uploads: dict[str, list[Upload]] = {}
        self.reversed: set[int] = set()
        self._by_name: dict[str, list[Fact]] = defaultdict(list)
        self._notebooks: dict[str, str] = {}
        for fact in facts:
            self.add(fact)

    def add(self, fact: Fact) -> None:
        self.facts.append(fact)
        name = getattr(fact, "student", None)
        (self.of_class if name is None else self._by_name[name]).append(fact)
        match fact:
            case Checks():
                if self.checks.executables not in (None, fact.executables):
                    self.modes_changed_at = fact.number
                self.checks = fact
            case Deadline():
                self.deadline = fact
            case ClassList():
                self.class_list = fact
            case Rules():
                self.rules = fact
            case Upload():
                self.uploads.setdefault(fact.student, []).append(fact)
            case Replay():
                self._notebooks[fact.notebook] = fact.work
            case Reversal():
                self.reversed.add(fact.of)

    def numbered(self, facts: Iterable[Fact], at: str = "") -> list[Fact]:
        """Return facts with the numbers that they get if they are added next."""
        return [replace(f, number=n, at=at) for n, f in enumerate(facts, len(self.facts) + 1)]

    def with_facts(self, facts: Iterable[Fact]) -> Record:
        """Return the record as it will be with these facts."""
        return Record([*self.facts, *self.numbered(facts)])

    @property
    def roster(self) -> Roster | None:
        return _roster(self.class_list.text) if self.class_list.text else None

    @property
    def policy(self) -> Policy:
        return _policy(self.rules.text)

    def about(self, name: str) -> list[Fact]:
        """Return the facts about a student or group."""
        return self._by_name.get(name, [])

    def replays(self, student: str, work: str) -> list[Replay]:
        return [f for f in self.about(student) if isinstance(f, Replay) and f.work == work]

    def last_replay(self, student: str, work: str) -> Replay | None:
        return next(reversed(self.replays(student, work)), None)

    def decisions(self, name: str) -> list[Decision]:
        """Return the decisions on a student or group that were not taken back."""
        facts = self.about(name)
        return [f for f in facts if isinstance(f, Decision) and f.number not in self.reversed]

    def written_marks(self, name: str) -> list[WrittenMark]:
        """Return the marks of a student's or group's answers that were not taken back."""
        facts = self.about(name)
        return [f for f in facts if isinstance(f, WrittenMark) and f.number not in self.reversed]

    def has_notebook(self, replay: Replay) -> bool:
        """Return whether a replay's executed notebook is still of its work."""
        return bool(replay.notebook) and self._notebooks[replay.notebook] == replay.work


@cache
def _roster(text: str) -> Roster:
    return parse_roster(text.encode(), "the roster")


@cache
def _policy(text: str) -> Policy:
    return parse_policy(text.encode(), "the policy")
