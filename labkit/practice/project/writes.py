"""Writing to a trial's application, and finding out later whether those writes are still there."""

from __future__ import annotations

import asyncio
import json
import shlex
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TypeVar
from urllib.parse import urlencode

from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.load.application import FILE
from labkit.load.exchange import Exchange, Target, open_socket
from labkit.load.reader import ReadJob, ReadResult, read_back
from labkit.load.request import Request, ids, is_acknowledgement, new_id_prefix
from labkit.load.request import with_response_fields as read_path_of
from labkit.load.writes import State, Write
from labkit.practice.project.members import broken
from labkit.practice.project.requirement import NotApplicable
from labkit.practice.project.runner import Unmet
from labkit.practice.project.trial import START_S, Trial

_T = TypeVar("_T")
_WRITES = 6
"""If each of two replicas has data of its own, so many writes and their reads show it."""
_STORE_S = 15.0
"""How long a worker may take to store a write, as for `load`."""
_BODY_MAX = 1 << 20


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


def ledger_of(trial: Trial) -> Ledger:
    """Return an empty ledger. Raises NotApplicable if the application takes no writes."""
    if trial.app.is_poll:
        return Votes(trial)
    if not (trial.app.write and trial.app.read):
        raise NotApplicable(f"{FILE} names no request that writes")
    return MarkedWrites(trial, trial.app.write, trial.app.read)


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


class MarkedWrites(Ledger):
    """Writes that each carry an ID, and are read back as `load --read` does."""

    def __init__(self, trial: Trial, write: Request, read: Request) -> None:
        super().__init__(trial)
        self.target: Callable[[], Target] = trial.target
        self._job = ReadJob(Target("", 0), write, read, new_id_prefix(), _STORE_S, replicas=2)
        self._ids = ids(self._job.id_prefix, 0)
        self._stored: list[Write] = []

    def write(self) -> None:
        writes = [self._acknowledged() for _ in range(_WRITES)]
        result = self._read(writes, _STORE_S)
        if result.mentions is None:
            problem = f"{result.problem}\n{self.trial.explanation()}".strip()
            raise Unmet(problem, f"`read` in {FILE} shows what `write` has stored")
        if result.absent:
            problem = "\n".join([_absence(result, writes), self.trial.explanation()]).strip()
            raise Unmet(problem, "every acknowledged write can be read back")
        self._stored += writes

    def expect_kept(self, hint: str) -> Verdict:
        expected = f"all {len(self._stored)} writes are still there"
        try:
            # Once a new write can be read, a missing old one is not just late.
            self._read([self._acknowledged()], _STORE_S)
        except Unmet as error:
            found = f"the application no longer takes writes: {error.found}"
            return expect(False, expected=expected, found=found, hint=hint)
        result = self._read(self._stored, 1.0)
        found = _absence(result, self._stored)
        return expect(not result.absent, expected=expected, found=found, hint=hint)

    def _acknowledged(self) -> Write:
        """Repeat a write while the application may still be starting. Raises Unmet."""
        request, writes = self._job.write, []

        def attempt() -> Verdict:
            identifier, target = next(self._ids), self.target()
            exchange = Exchange(target, request, identifier, _BODY_MAX)
            problem = _run(_exchanged(exchange, target))
            if not problem and is_acknowledgement(exchange.status):
                path = read_path_of(self._job.read.path, exchange.body)
                writes.append(Write(identifier, time.time(), path))
            elif not problem:
                problem = f"{exchange.rejection()}: {exchange.first_line()}"
            # A route answers 404 until it is programmed.
            is_refused = 0 < exchange.status < 500 and exchange.status != 404
            is_final = bool(problem) and (is_refused or bool(broken(self.trial.members())))
            return expect(writes, expected="", found=problem, final=is_final)

        if not (verdict := eventually(attempt, START_S)):
            cause = self.trial.explanation() or self.trial.diagnosis()
            raise Unmet(f"{verdict.found}\n{cause}", f"{request.method} {request.path} succeeds")
        return writes[0]

    def _read(self, writes: list[Write], timeout_s: float) -> ReadResult:
        job = replace(self._job, target=self.target(), writes=writes, timeout_s=timeout_s)
        result = _run(read_back(job))
        self._job.mentions, self._job.number = result.mentions, job.number + 1
        return result


def _absence(result: ReadResult, writes: list[Write]) -> str:
    states = list(result.absent.values())
    texts = {
        State.LOST: "are not found",
        State.INCONSISTENT: "are found only by some reads, as if each replica had data of its own",
        State.UNREAD: f"could not be read: {result.problem}",
    }
    counts = {text: states.count(state) for state, text in texts.items() if state in states}
    return "; ".join(f"{count} of {len(writes)} {text}" for text, count in counts.items())


async def _exchanged(exchange: Exchange, target: Target) -> str:
    """Send a request. Return why it has failed, or ""."""
    try:
        with open_socket(target) as sock:
            async with asyncio.timeout(target.timeout_s):
                await exchange.run(sock)
    except (OSError, EOFError) as error:
        return exchange.describe(error)[1]
    return ""


def _run(coroutine: Coroutine[None, None, _T]) -> _T:
    # A check runs in a kernel's cell, whose thread has an event loop already.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, coroutine).result()
