"""A list of facts, indexed by what they are about. It does no I/O."""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy
from dataclasses import replace
from functools import cache
from typing import TypeVar

from labkit.instructor.gradebook.lms.roster import Roster, parse_roster
from labkit.instructor.gradebook.policy import Policy, parse_policy
from labkit.instructor.gradebook.record.facts import (
    Checks,
    ClassList,
    Deadline,
    Decision,
    Exported,
    Fact,
    GradeSheet,
    LatePolicy,
    Replay,
    Reversal,
    Rules,
    Status,
    Upload,
    WrittenMark,
)

_F = TypeVar("_F", bound=Fact)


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
        self.late_policy: LatePolicy | None = None
        self.sheet: GradeSheet | None = None
        self.exports: list[Exported] = []
        self.uploads: dict[str, list[Upload]] = {}
        self.statuses: dict[str, list[Status]] = {}
        """What the worksheets say, by Moodle's number: a name can change."""
        self.participants: dict[str, str] = {}
        """The number of a student whose statuses are those of a group, by the group's name."""
        self.reversed: set[int] = set()
        self._by_name: dict[str, list[Fact]] = {}
        self._notebooks: dict[str, str] = {}
        for fact in facts:
            self.add(fact)

    def add(self, fact: Fact) -> None:
        self.facts.append(fact)
        name = getattr(fact, "student", None)
        if name is None or (isinstance(fact, Reversal) and not name):
            self.of_class.append(fact)
        else:
            _append(self._by_name, name, fact)
        match fact:
            case Upload(rival_of=""):
                _append(self.uploads, fact.student, fact)
            case Replay():
                self._notebooks[fact.notebook] = fact.work
            case Status():
                number = fact.student.rpartition("_")[2]
                _append(self.statuses, number, fact)
                if fact.uploader:
                    self.participants.setdefault(fact.uploader, number)
            case Exported():
                self.exports.append(fact)
            case Checks():
                if self.checks.executables not in (None, fact.executables):
                    self.modes_changed_at = fact.number
                self.checks = fact
            case Reversal():
                self.reversed.add(fact.of)
                if not fact.student:
                    self._settle()
            case _ if name is None:
                self._settle()

    def _settle(self) -> None:
        """Let the last of each of the class's settings hold that was not taken back."""
        self.deadline, self.rules, self.late_policy = Deadline(), Rules(""), None
        for fact in self.of_class:
            match fact:
                case _ if fact.number in self.reversed:
                    pass
                case Deadline():
                    self.deadline = fact
                case ClassList():
                    self.class_list = fact
                case GradeSheet():
                    self.sheet = fact
                case Rules():
                    self.rules = fact
                case LatePolicy():
                    self.late_policy = fact

    def numbered(self, facts: Iterable[Fact], at: str = "") -> list[Fact]:
        """Return facts with the numbers that they get if they are added next."""
        return [replace(f, number=n, at=at) for n, f in enumerate(facts, len(self.facts) + 1)]

    def with_facts(self, facts: Iterable[Fact]) -> Record:
        """Return the record as it will be with these facts."""
        record = copy(self)
        for name, value in vars(self).items():
            if isinstance(value, list | dict | set):
                setattr(record, name, copy(value))
        for fact in self.numbered(facts):
            record.add(fact)
        return record

    @property
    def roster(self) -> Roster | None:
        return _roster(self.class_list.text) if self.class_list.text else None

    @property
    def policy(self) -> Policy:
        """The last policy file, with the late rule that was set last."""
        policy, late = _policy(self.rules.text), self.late_policy
        if late and (policy.late is None or late.number > self.rules.number):
            return replace(policy, late=late.rule)
        return policy

    def about(self, name: str) -> list[Fact]:
        """Return the facts about a student or group."""
        return self._by_name.get(name, [])

    def rivals(self, student: str, work: str) -> list[Upload]:
        """Return the other notebooks that came with a student's work."""
        uploads = (fact for fact in self.about(student) if isinstance(fact, Upload))
        return list(
            {upload.work: upload for upload in uploads if upload.rival_of == work and work}.values()
        )

    def replays(self, student: str, work: str) -> list[Replay]:
        return [f for f in self.about(student) if isinstance(f, Replay) and f.work == work]

    def last_replay(self, student: str, work: str) -> Replay | None:
        return next(reversed(self.replays(student, work)), None)

    def in_force(self, name: str, kind: type[_F]) -> list[_F]:
        """Return the facts of one kind about a student or group that were not taken back."""
        facts = self.about(name)
        return [f for f in facts if isinstance(f, kind) and f.number not in self.reversed]

    def decisions(self, name: str) -> list[Decision]:
        return self.in_force(name, Decision)

    def written_marks(self, name: str) -> list[WrittenMark]:
        return self.in_force(name, WrittenMark)

    def has_notebook(self, replay: Replay) -> bool:
        """Return whether a replay's executed notebook is still of its work."""
        return bool(replay.notebook) and self._notebooks[replay.notebook] == replay.work


def _append(index: dict[str, list[_F]], key: str, fact: _F) -> None:
    """Give a key a new list, because `with_facts` shares the old one."""
    index[key] = [*index.get(key, ()), fact]


@cache
def _roster(text: str) -> Roster:
    return parse_roster(text.encode(), "the roster")


@cache
def _policy(text: str) -> Policy:
    return parse_policy(text.encode(), "the policy")
