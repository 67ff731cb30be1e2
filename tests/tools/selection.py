"""Which tests a change can affect, from the imports and from the record of earlier runs."""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import PurePosixPath

from tests.support.plugins.tiers import DEFAULT_TIERS, possible_tiers
from tests.support.project import Project, closure
from tests.support.record import RECORD, Entry, Group

INSTALLED = {
    "pyproject.toml": "tests/",
    "constraints.txt": "tests/",
    "Makefile": "tests/",
    "native/": "tests/",
    "tests/support/plugins/": "tests/",
    "labkit/jupyter/labextension/": "tests/browser/",
}
"""Files that no record sees, because they act through the installation, and what they reach."""
BEFORE_LANDING = ("quick", "long")
COSTLY_BUDGET_S = 180
"""The time for tests of the tiers release and slow, beyond those that always run."""
UNRECORDED_S, UNRECORDED_UNIT_S = 30, 3
"""The time that a costly test is taken to need, until one of its group has been recorded."""
TRACING_FACTOR = 2
"""How much longer a unit test takes while it is recorded. Other tests mostly wait for processes."""
UNRECORDED = "have no current record"
_LESSON_FILE = re.compile(r"(?:notebooks|exercises)/(\d\d(?=-)|build-[a-z]+)")


@dataclass(frozen=True)
class Choice:
    """A group of tests that a change can affect."""

    file: str
    tier: str
    lesson: str | None
    """None for all tests of the tier, in a file whose record may be out of date."""
    seconds: float
    reason: str
    nearness: int = 0
    """How many directories the test's place has in common with the changed file's."""
    is_own: bool = False
    """Whether the test, or the lesson that it is about, is what has changed."""

    @property
    def is_costly(self) -> bool:
        return self.tier not in BEFORE_LANDING


def is_test(file: str) -> bool:
    return any(fnmatchcase(file, f"tests/{name}/*") for name in DEFAULT_TIERS) and (
        PurePosixPath(file).match("test_*.py")
    )


def _place(file: str) -> tuple[str, ...]:
    """Return `("load",)` for both labkit/load/causes.py and tests/lab/load/test_survival.py."""
    directories = PurePosixPath(file).parent.parts
    return directories[{"tests": 2, "labkit": 1}.get(file.partition("/")[0], 0) :]


def _nearness(test: str, changed: str) -> int:
    place = _place(test)
    return len(place) if _place(changed)[: len(place)] == place else 0


def _expected_seconds(test: str, group: Group) -> float:
    is_unit = test.startswith("tests/unit/")
    if group.seconds is not None:
        return group.seconds / (TRACING_FACTOR if is_unit else 1)
    if group.tier in BEFORE_LANDING:
        return 0
    return group.tests * (UNRECORDED_UNIT_S if is_unit else UNRECORDED_S)


def _may_affect(changed: str, test: str) -> bool:
    """Without a record, only other test files and the manual can be ruled out."""
    is_manual = changed.startswith("docs/") or changed in ("CHANGELOG.md", "CONTRIBUTING.md")
    return not is_test(changed) and not (is_manual and not test.startswith("tests/unit/"))


class Selector:
    def __init__(self, project: Project, record: dict[str, Entry]) -> None:
        self.project, self.record = project, record
        self.tests = [file for file in project.files if is_test(file)]
        self.loaded_by = defaultdict(set)
        for file, loaded in project.loads.items():
            for other in loaded:
                self.loaded_by[other].add(file)
        self.users = defaultdict(set)
        """The tests whose record has each entry."""
        for test in self.tests:
            for entry in record.get(test, Entry()).used:
                self.users[entry].add(test)
        self.patterns = [entry for entry in self.users if "*" in entry]
        missing = self.users.keys() - {*project.files, *self.patterns}
        self.outdated = {test for entry in missing for test in self.users[entry]}
        """A record that names a file which has moved says nothing about what that file loads."""

    def choose(self, changes: list[str]) -> list[Choice]:
        """Return every group of tests that the changed files can affect."""
        changes = [changed for changed in changes if changed != RECORD]
        reasons = {changed: self._reasons(changed) for changed in changes}
        choices = []
        for test in self.tests:
            for group in self._groups(test, test in changes):
                options = [
                    self._choice(test, group, changed, reasons[changed].get(test))
                    for changed in changes
                ]
                options = [choice for choice in options if choice]
                if options:
                    choices.append(
                        max(
                            options,
                            key=lambda choice: (
                                choice.is_own,
                                choice.nearness,
                                choice.reason != UNRECORDED,
                            ),
                        )
                    )
        return choices

    def _groups(self, test: str, has_changed: bool) -> list[Group]:
        entry = self.record.get(test, Entry())
        if entry.groups and not has_changed:
            return entry.groups
        tiers = sorted(possible_tiers(self.project.root, test))
        return [Group(tier, None, 1, entry.seconds([tier]) or None) for tier in tiers]

    def _choice(self, test: str, group: Group, changed: str, reason: str | None) -> Choice | None:
        lesson = _LESSON_FILE.match(changed)
        if lesson and group.lesson and group.lesson != lesson[1]:
            return None
        nearness = _nearness(test, changed)
        is_own = test == changed
        if lesson and group.lesson and (nearness or not _place(test)):
            is_own, reason = True, f"are about {changed}"
        is_in_doubt = (group.seconds is None or test in self.outdated) and _may_affect(
            changed, test
        )
        if reason is None and is_in_doubt:
            reason = UNRECORDED
        if reason is None:
            return None
        seconds = _expected_seconds(test, group)
        return Choice(test, group.tier, group.lesson, seconds, reason, nearness, is_own)

    def _reasons(self, changed: str) -> dict[str, str]:
        """Return the test files that a changed file reaches, each with the most direct reason."""
        reasons = {}
        for start, directory in INSTALLED.items():
            if changed.startswith(start):
                reached = [test for test in self.tests if test.startswith(directory)]
                reasons |= dict.fromkeys(reached, f"depend on {start}, which no record sees")
        if not reasons:
            reached = self._reached(self._stand_ins(changed))
            reasons |= dict.fromkeys(reached, f"use the code around {changed}")
        reasons |= dict.fromkeys(self._reached({changed}), f"used {changed} when recorded")
        reasons |= dict.fromkeys(self._loading({changed}) & {*self.tests}, f"import {changed}")
        if changed in self.tests:
            reasons[changed] = "have changed"
        return reasons

    def _loading(self, files: set[str]) -> set[str]:
        return closure(files, lambda file: self.loaded_by.get(file, ()))

    def _reached(self, files: set[str], *, by_patterns: bool = True) -> set[str]:
        """Return the test files that load or have used any of these files."""
        entries = self._loading(files)
        if by_patterns:
            for pattern in self.patterns:
                if any(fnmatchcase(file, pattern) for file in entries):
                    entries = entries | {pattern}
        users = {test for entry in entries for test in self.users.get(entry, ())}
        return users | entries.intersection(self.tests)

    def _stand_ins(self, changed: str) -> set[str]:
        """Return the files that count as changed too, in case the record has missed this one."""
        is_seen = bool(self._reached({changed}, by_patterns=False))
        if changed in self.project.loads or is_test(changed):
            if is_seen or is_test(changed):
                return set()
            # A module that no recorded test has loaded, such as a new one.
            importers = closure([changed], self._importers_if_unseen) - {changed}
            return importers or self._neighbours(changed, ".py")
        if changed.startswith(("labkit/", "tests/")):
            # Only the first test to read such a file opens it, if its module keeps the content.
            return self._neighbours(changed, ".py")
        return set() if is_seen else self._neighbours(changed, PurePosixPath(changed).suffix)

    def _importers_if_unseen(self, module: str) -> set[str]:
        is_seen = self._reached({module}, by_patterns=False)
        return set() if is_seen else self.project.importers.get(module, set())

    def _neighbours(self, changed: str, suffix: str) -> set[str]:
        """Return the other files of this kind, in the nearest directory that has some."""
        is_code = changed.startswith(("labkit/", "tests/"))
        paths = map(PurePosixPath, self.project.loads if is_code else self.project.files)
        paths = [path for path in paths if path.suffix == suffix and str(path) != changed]
        for directory in PurePosixPath(changed).parents:
            if files := {str(path) for path in paths if path.parent == directory}:
                return files
        return set()


def within_budget(choices: list[Choice], workers: int) -> tuple[list[Choice], list[Choice]]:
    """Return what `make verify` runs, and what it leaves.

    Nearly every lesson and drill uses the engine, so one edit can affect a day of costly tests.
    Only those of the edited package run: the nearest first, and the shortest among equals.
    """
    taken, left, budget_s = [], [], COSTLY_BUDGET_S * workers
    for choice in sorted(choices, key=lambda choice: (-choice.nearness, choice.seconds)):
        guards_the_package = choice.tier == "release" and choice.nearness > 1
        if choice.is_own or guards_the_package or not choice.is_costly:
            taken.append(choice)
        elif choice.nearness and choice.seconds <= min(budget_s, COSTLY_BUDGET_S):
            taken.append(choice)
            budget_s -= choice.seconds
        else:
            left.append(choice)
    return taken, left
