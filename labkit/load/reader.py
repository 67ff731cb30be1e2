"""The read-back: it asks an application for each acknowledged write, until it can tell its state.

`read_back` needs only an address, the scenario and the writes. As a process
(`python -m labkit.load.reader`), it reads a `ReadJob` from stdin. It prints what it is waiting for
as JSON strings, and then a `ReadResult`.
"""

from __future__ import annotations

import asyncio
import json
import random
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field

from labkit.base.types import JsonDict
from labkit.load import controls, refusals
from labkit.load.controls import ControlledReads, Inconclusive, Response
from labkit.load.exchange import Target
from labkit.load.process import run_as_child
from labkit.load.request import fill, ids
from labkit.load.scenario import Scenario
from labkit.load.session import Session, SessionState
from labkit.load.writes import (
    FAILED,
    FOUND,
    MISSED,
    MISSES_MIN,
    State,
    Write,
    required_misses,
    state_of,
)

_CONNECTIONS = 4
"""Python's own HTTP server lets five connections wait."""
_FAILURES_MAX = 8
"""After so many reads in a row without an answer, the rest would get none either."""
_SAMPLE_SIZE, _SAMPLE_READS = 20, 4
_CONTROL_IDS = 5000
"""The IDs that one read-back has for its controls. They sort before those of all other writes."""
_VANISHED_S = 1.5
"""The wait for writes that were stored before. No queue can hold them, as it can hold new ones."""


@dataclass(kw_only=True)
class ReadJob:
    """What to read back, and what earlier read-backs have shown."""

    target: Target
    scenario: Scenario
    id_prefix: str
    timeout_s: float
    """How long the store may go without showing another of the missing writes."""
    rate: float = 10.0
    """The reads per second, if the application limits them."""
    session: SessionState | None = None
    writes: Sequence[Write] = ()
    replicas: int = 1
    """The most replicas that any workload has."""
    seen: Sequence[str] = ()
    """The IDs that an earlier read has found."""
    given_up: Sequence[str] = ()
    """The IDs that are known to have failed. They are read once more, but not waited for."""
    number: int = 0
    """How many read-backs came before."""


@dataclass
class ReadResult:
    """The outcome of a read-back. `problem` and `hint` are about the unread writes."""

    absent: dict[str, State] = field(default_factory=dict)
    problem: str = ""
    hint: str = ""
    is_controlled: bool = False
    """Whether the controls have held. Otherwise no write counts as lost."""
    is_final: bool = False
    """Whether no later read-back can do better."""
    rejected: list[str] = field(default_factory=list)
    """The unread writes whose reads kept getting an error, while the controls held."""
    unmet: str = ""
    """What the read of an unfinished write shows instead of its condition."""
    session: SessionState | None = None

    @classmethod
    def from_json(cls, fields: JsonDict) -> ReadResult:
        absent = {key: State(state) for key, state in fields["absent"].items()}
        session = SessionState.from_json(fields["session"])
        return cls(**{**fields, "absent": absent, "session": session})


async def read_back(job: ReadJob, report: Callable[[str], None] = lambda _: None) -> ReadResult:
    """Return the writes that are not present. `report` is told what a wait is for."""
    session = Session(job.scenario, job.session)
    reader = _Reader(job, session, report)
    try:
        result = await reader.check()
    except Inconclusive as error:
        # On one page of a list, the writes that it shows are there all the same.
        unread = reader.not_found(job.writes) if error.is_final else job.writes
        absent: dict[str, State] = {write.id: State.UNREAD for write in unread}
        result = ReadResult(absent, str(error), error.hint, is_final=error.is_final)
    result.session = session.state
    return result


class _Reader:
    def __init__(self, job: ReadJob, session: Session, report: Callable[[str], None]) -> None:
        self._job, self._report = job, report
        unused_ids = ids(job.id_prefix, 0, job.number * _CONTROL_IDS)
        self._source = ControlledReads(session, job.target, unused_ids, job.timeout_s, job.rate)
        self._reads: defaultdict[str, str] = defaultdict(str)
        self._finished: set[str] = set()
        self._has_error: dict[str, bool] = {}
        """By ID, whether the latest read got an answer that is an error."""
        self._left_out: Write | None = None
        """A write whose read has shown others, but not itself."""
        self._problem = self._unmet = ""

    async def check(self) -> ReadResult:
        """Read every write, give the store time for the missing ones, and then decide."""
        writes, given_up = self._job.writes, set(self._job.given_up)
        attempts = required_misses(self._job.replicas)
        await self._source.prove(writes)
        await self._read(writes)
        if self._left_out:
            await self._source.require_whole_list(self._left_out, attempts)
        deadline = await self._wait_for([write for write in writes if write.id not in given_up])
        late = [write for write in writes if FOUND in self._reads[write.id].partition(MISSED)[2]]
        is_inconsistent = await self._is_any_missed(late)
        while is_inconsistent and time.monotonic() < deadline:  # a replica may only be behind
            self._report("some reads find a write that others miss")
            await asyncio.sleep(controls.PAUSE_S)
            is_inconsistent = await self._is_any_missed(late)
        # Reads from before the store's time was up prove nothing, except that a write was found.
        found = [write.id for write in writes if FOUND in self._reads[write.id]]
        self._reads = defaultdict(str, dict.fromkeys(found, FOUND))
        missing = [write for write in self.not_found(writes) if write.id not in given_up]
        is_cheap = len(self._groups(missing)) <= _SAMPLE_SIZE
        misses = attempts if is_inconsistent or is_cheap else MISSES_MIN
        await self._decide(missing + late if is_inconsistent else missing, misses)
        if missing:
            await self._source.confirm(attempts)
        return self._result(missing, misses)

    def _result(self, missing: Sequence[Write], misses: int) -> ReadResult:
        result = ReadResult(is_controlled=True)
        for write in self._job.writes:
            state = state_of(self._reads[write.id], misses)
            if state is State.PRESENT and write.id not in self._finished:
                state, result.unmet = State.UNFINISHED, self._unmet
            if state is not State.PRESENT:
                result.absent[write.id] = state
        for write in missing:
            if result.absent.get(write.id) is State.UNREAD:
                result.problem, result.hint = self._problem, refusals.hint_for(self._problem)
                if self._has_error.get(write.id):
                    result.rejected.append(write.id)
        return result

    def not_found(self, writes: Sequence[Write]) -> list[Write]:
        return [write for write in writes if FOUND not in self._reads[write.id]]

    def _groups(self, writes: Sequence[Write]) -> list[list[Write]]:
        """Group the writes that one read covers."""
        groups: dict[tuple[str, ...], list[Write]] = {}
        for write in writes:
            groups.setdefault(self._source.key_of(write), []).append(write)
        return list(groups.values())

    async def _read(self, writes: Sequence[Write]) -> bool:
        """Read each write once. Return False if that was given up, because the reads fail."""
        groups = self._groups(writes)
        random.shuffle(groups)  # else a round-robin proxy could always choose the same replica
        failures = 0

        async def work() -> None:
            nonlocal failures
            while groups and failures < _FAILURES_MAX:
                group = groups.pop()
                response = await self._source.get(group[0])
                failures = failures + 1 if response.status in (0, 429) else 0
                for write in group:
                    await self._record(write, response)

        await asyncio.gather(*(work() for _ in range(_CONNECTIONS)))
        return failures < _FAILURES_MAX

    async def _record(self, write: Write, response: Response) -> None:
        result = await self._source.judge(write, response)
        self._reads[write.id] += result
        self._has_error[write.id] = result == FAILED and response.status not in (0, 401, 429)
        if result == FAILED:
            self._problem = f"the reads failed ({self._source.describe(write, response)})"
        elif result == FOUND and self._is_finished(write, response):
            self._finished.add(write.id)
        elif result == MISSED and response.about(write.id).shows_others:
            self._left_out = write

    def _is_finished(self, write: Write, response: Response) -> bool:
        if (until := self._job.scenario.until) is None:
            return True
        values = {**write.values, "id": write.id}
        query = until.query._replace(argument=fill(until.query.argument, values))
        value = query.find(response.exchange)
        if value is not None and (value == fill(until.value, values)) == until.is_equal:
            return True
        shown = "missing" if value is None else f"still {response.exchange.shown(value)!r}"
        self._unmet = f"`{until.query}` is {shown}"
        return False

    async def _wait_for(self, writes: Sequence[Write]) -> float:
        """Read the missing writes again while that shows anything new. Return when time is up."""
        seen, progress_at, last_progress = set(self._job.seen), 0.0, None
        while True:
            pending = [write for write in writes if write.id not in self._finished]
            missing = self.not_found(pending)
            missed = [write for write in missing if MISSED in self._reads[write.id]]
            progress = len(pending), len(missing), len(missed)
            if progress != last_progress:
                progress_at, last_progress = time.monotonic(), progress
            # The fresh write has come through. If stored ones are gone, nothing more will come.
            has_vanished = any(write.id in seen for write in missed)
            patience_s = self._job.timeout_s
            if has_vanished and len(missing) == len(pending):
                patience_s = min(patience_s, _VANISHED_S)
            waited_s = time.monotonic() - progress_at
            if not pending or waited_s > patience_s:
                return progress_at + self._job.timeout_s
            if waited_s > _VANISHED_S:
                count = len(missing) or len(pending)
                what = "found" if missing else "finished"
                self._report(f"{count} of {len(self._job.writes)} writes are not {what} yet")
            await asyncio.sleep(controls.PAUSE_S)
            # Samples from both ends show progress, and leave the store its time to catch up.
            oldest, rest = pending[:_SAMPLE_SIZE], pending[_SAMPLE_SIZE:]
            await self._read(oldest + rest[-_SAMPLE_SIZE:])
            unfinished = [write for write in pending if write.id not in self._finished]
            has_news = len(unfinished) < len(pending) or self.not_found(missing) != missing
            if has_news or len(missed) < len(missing):
                await self._read(unfinished)

    async def _is_any_missed(self, found: Sequence[Write]) -> bool:
        """Return whether reads miss some of the writes that were found before."""
        sample = found[-_SAMPLE_SIZE:]
        for _ in range(_SAMPLE_READS if len(self._groups(sample)) > 2 else 4 * _SAMPLE_READS):
            await self._read(sample)
            if any(self._reads[write.id].endswith(MISSED) for write in sample):
                return True
        return False

    async def _decide(self, writes: Sequence[Write], misses: int) -> None:
        """Read each write until it is lost or inconsistent, or `misses` reads show neither."""
        for _ in range(misses + MISSES_MIN):  # a few reads may fail
            undecided = (State.UNREAD, State.PRESENT)
            writes = [
                item for item in writes if state_of(self._reads[item.id], misses) in undecided
            ]
            if not (writes and await self._read(writes)):
                return


def _print(message: object) -> None:
    print(json.dumps(message), flush=True)


async def _main(fields: JsonDict, stdin: asyncio.StreamReader) -> None:
    fields["target"] = Target(**fields["target"])
    fields["scenario"] = Scenario.from_json(fields["scenario"])
    fields["session"] = fields["session"] and SessionState.from_json(fields["session"])
    fields["writes"] = [Write(*write) for write in fields["writes"]]
    reading = asyncio.create_task(read_back(ReadJob(**fields), _print))
    orphaned = asyncio.create_task(stdin.read())
    await asyncio.wait([reading, orphaned], return_when=asyncio.FIRST_COMPLETED)
    if reading.done():
        _print(asdict(reading.result()))


if __name__ == "__main__":
    run_as_child(_main)
