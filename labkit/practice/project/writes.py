"""Writing to a trial's application, and finding out later whether those writes are still there."""

from __future__ import annotations

import asyncio
import json
import shlex
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TypeVar
from urllib.parse import urlencode

from labkit.base.errors import LabkitError
from labkit.commands.lab.scenario_variables import with_variables
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load import refusals
from labkit.load.application import FILE, POLL_REQUIREMENTS
from labkit.load.connections import Connections
from labkit.load.exchange import Target
from labkit.load.reader import ReadJob, ReadResult, read_back
from labkit.load.request import ids, new_id_prefix
from labkit.load.results import LoadSummary
from labkit.load.scenario import Scenario
from labkit.load.session import SETUP, Session
from labkit.load.writes import State, Write, write_of
from labkit.practice.project.members import broken
from labkit.practice.project.requirement import NotApplicable
from labkit.practice.project.runner import Unmet
from labkit.practice.project.trial import START_S, Trial

_T = TypeVar("_T")
_WRITES = 6
"""If each of two replicas has data of its own, so many writes and their reads show it."""
_STORE_S = 15.0
"""How long a worker may take to store a write, as for `load`."""
_EMPTY_STORE = (
    "The check starts with an empty store, where no token from elsewhere is valid. "
    f"Register and log in with `setup` in {FILE}."
)


class Ledger(ABC):
    """What a trial has written."""

    def __init__(self, trial: Trial) -> None:
        self.trial = trial

    @abstractmethod
    def write(self) -> None:
        """Write something new, and see it stored. Raises Unmet."""

    @abstractmethod
    def expect_kept(self, hint: str) -> Verdict:
        """Return whether everything that `write` has stored is still there."""

    @abstractmethod
    def load_arguments(self) -> list[str]:
        """Return the arguments with which `load` writes."""

    def expect_counted(self, load: LoadSummary) -> Iterator[Verdict]:
        """Judge the writes of a run with `load_arguments`, if `load` cannot read them back."""
        del load
        yield from ()


def ledger_of(trial: Trial) -> Ledger:
    """Return an empty ledger.

    Raises NotApplicable if the application takes no writes, or CannotJudge if they are unknown.
    """
    if scenario := scenario_of(trial):
        return MarkedWrites(trial, scenario)
    if trial.app.requirements == POLL_REQUIREMENTS:
        return Votes(trial)
    if trial.app.stores or trial.app.data_directory:
        raise CannotJudge(
            f"{FILE} names a store, but no request that writes to it",
            hint="`labkit project start` records `write` and `read`",
        )
    raise NotApplicable(f"{FILE} names no request that writes")


def scenario_of(trial: Trial) -> Scenario | None:
    """Return the application's scenario, with the project's variables. Raises Unmet."""
    scenario = trial.app.scenario
    try:
        return scenario and with_variables(scenario, trial.directory, {})
    except LabkitError as error:
        raise Unmet(f"{error.message}; {error.hint}", f"each variable that {FILE} names") from None


def expect_survival(trial: Trial, disturb: Callable[[], None], hint: str) -> Verdict:
    """Write, disturb the application, and read the writes again."""
    ledger = ledger_of(trial)
    ledger.write()
    disturb()
    return ledger.expect_kept(hint)


class Votes(Ledger):
    """The poll's votes. A vote carries no ID, so only the totals tell."""

    expected: dict[str, int]

    def totals(self) -> dict[str, int]:
        page = self.trial.page("/votes")
        try:
            return {str(choice): int(total) for choice, total in json.loads(page).items()}
        except (ValueError, TypeError, AttributeError, OverflowError):
            raise Unmet(page[:200], 'totals such as {"tea": 0} for GET /votes') from None

    @staticmethod
    def form(totals: dict[str, int]) -> str:
        """Return the body of a vote for the first choice."""
        return urlencode({"choice": next(iter(totals), "tea")})

    def write(self) -> None:
        before = self.totals()
        choice = next(iter(before), "tea")
        # After a redirect, BusyBox's wget posts again, so the total may grow by more than one.
        self.trial.request("/", f"--post-data {shlex.quote(self.form(before))}")
        self.expected = after = self.totals()
        if after.get(choice, 0) <= before.get(choice, 0):
            found = f"the totals are {after}. {self.trial.diagnosis()}"
            raise Unmet(found, f"a new vote for {choice}")

    def expect_kept(self, hint: str) -> Verdict:
        totals, expected = self.totals(), f"the totals {self.expected}"
        return expect(totals == self.expected, expected=expected, found=totals, hint=hint)

    def load_arguments(self) -> list[str]:
        self.expected = self.totals()
        return ["--path", "/", "-d", self.form(self.expected), "--rate", "10"]

    def expect_counted(self, load: LoadSummary) -> Iterator[Verdict]:
        counted = sum(self.totals().values()) - sum(self.expected.values())
        is_complete = counted >= load["answered"]
        if not is_complete:
            self.trial.lost_writes += load["answered"] - counted
            self.trial.blame(self.trial.app.stores, "args", "command")
        yield expect(
            is_complete,
            expected=f"all {load['answered']} confirmed votes are counted",
            found=f"only {max(counted, 0)} are",
            hint="Redis must write each vote to its volume before it answers: see `--appendonly`.",
        )


class MarkedWrites(Ledger):
    """Writes that each carry an ID, and are read back as `load --read` does."""

    def __init__(self, trial: Trial, scenario: Scenario) -> None:
        super().__init__(trial)
        self.target: Callable[[], Target] = trial.target
        self._job = ReadJob(
            target=Target("", 0),
            scenario=scenario,
            id_prefix=new_id_prefix(),
            timeout_s=_STORE_S,
            rate=scenario.rate or ReadJob.rate,
            replicas=2,
        )
        self._ids = ids(self._job.id_prefix, 1)
        self._stored: list[Write] = []

    def write(self) -> None:
        writes = [self._acknowledged() for _ in range(_WRITES)]
        result = self._read(writes)
        if not result.is_controlled:
            problem = f"{result.problem}\n{self.trial.explanation()}".strip()
            raise Unmet(problem, f"`read` in {FILE} shows what `write` has stored")
        if result.absent:
            problem = "\n".join([_absence(result, writes), self.trial.explanation()]).strip()
            raise Unmet(problem, "every acknowledged write can be read back")
        self._stored += writes

    def expect_kept(self, hint: str) -> Verdict:
        expected = f"all {len(self._stored)} writes are still there"
        try:
            self._acknowledged()  # it waits for an application that is still starting
        except Unmet as error:
            found = f"the application no longer takes writes: {error.found}"
            return expect(False, expected=expected, found=found, hint=hint)
        result = self._read(self._stored)
        found = _absence(result, self._stored)
        return expect(not result.absent, expected=expected, found=found, hint=hint)

    def load_arguments(self) -> list[str]:
        return ["--scenario", FILE]

    def _acknowledged(self) -> Write:
        """Repeat a write while the application may still be starting. Raises Unmet."""
        scenario, writes = self._job.scenario, []

        def attempt() -> Verdict:
            time.sleep(scenario.rate and 1 / scenario.rate)
            session, identifier = Session(scenario, self._job.session), next(self._ids)
            sent = _run(session.write(self.target(), Connections(), identifier))
            self._job.session, status = session.state, sent.exchange.status
            if not sent.exchange.failure:
                writes.append(write_of(scenario, identifier, time.time(), sent.values))
                return expect(True, expected="", found="")
            problem = sent.exchange.describe()[1]
            require_no_rate_limit(problem)
            if 400 <= status < 500 and SETUP not in problem:
                problem += f": {sent.exchange.first_line()}"
            if refusals.asks_for_login(sent.exchange) and not scenario.setup:
                problem += f"\n{_EMPTY_STORE}"
            # A route answers 404 until it is programmed.
            is_refused = 0 < status < 500 and status != 404 and refusals.ERROR not in problem
            is_final = is_refused or bool(broken(self.trial.members()))
            return expect(False, expected="", found=problem, final=is_final)

        if not (verdict := eventually(attempt, START_S)):
            cause = self.trial.explanation() or self.trial.diagnosis()
            raise Unmet(f"{verdict.found}\n{cause}", f"{scenario.write.request} succeeds")
        return writes[0]

    def _read(self, writes: list[Write]) -> ReadResult:
        """Read writes back. Raises CannotJudge if the scenario cannot show them."""
        seen = [write.id for write in self._stored]
        job = replace(self._job, target=self.target(), writes=writes, seen=seen)
        result = _run(read_back(job))
        self._job.session, self._job.number = result.session, job.number + 1
        require_no_rate_limit(result.problem)
        if result.is_final:
            raise CannotJudge(f"the reads were inconclusive: {result.problem}", hint=result.hint)
        return result


def require_no_rate_limit(problem: str) -> None:
    """Raise CannotJudge if a text names a rate limit, which is no fault of the project."""
    if refusals.RATE_LIMIT in problem:
        hint = f"set `rate` in {FILE} to the requests per second that the application allows"
        raise CannotJudge(f"the requests were inconclusive: {problem}", hint=hint)


def _absence(result: ReadResult, writes: list[Write]) -> str:
    states = list(result.absent.values())
    texts = {
        State.LOST: "are not found",
        State.INCONSISTENT: "are found only by some reads, as if each replica had data of its own",
        State.UNFINISHED: f"are stored, but {result.unmet}",
        State.UNREAD: f"could not be read: {result.problem}",
    }
    counts = {text: states.count(state) for state, text in texts.items() if state in states}
    return "; ".join(f"{count} of {len(writes)} {text}" for text, count in counts.items())


def _run(coroutine: Coroutine[None, None, _T]) -> _T:
    # A check runs in a kernel's cell, whose thread has an event loop already.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, coroutine).result()
