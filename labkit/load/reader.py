"""The read-back: it asks an application for each acknowledged write, until it can tell its state.

`read_back` needs only an address, the two requests and the writes. As a process
(`python -m labkit.load.reader`), it reads a `ReadJob` from stdin and prints a `ReadResult`.
"""

from __future__ import annotations

import asyncio
import json
import random
import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import cycle
from typing import NamedTuple

from labkit.base.types import JsonDict
from labkit.load.exchange import Exchange, Target, open_socket
from labkit.load.process import run_as_child
from labkit.load.request import ID, Request, id_pattern, ids, is_acknowledgement
from labkit.load.writes import (
    FAILED,
    FOUND,
    MISSED,
    MISSES_MIN,
    Answer,
    State,
    Write,
    required_mentions,
    required_misses,
    result_of,
    state_of,
)

_CONNECTIONS = 4
"""Python's own HTTP server lets five connections wait."""
_BODY_MAX = 32 << 20
_PAUSE_S = 0.5
_FAILURES_MAX = 8
"""After so many failed reads in a row, the rest would fail too."""
_SAMPLE_SIZE, _SAMPLE_READS = 20, 4
_SERIES = 0xFF


@dataclass
class ReadJob:
    """What to read back, and what earlier read-backs have shown."""

    target: Target
    write: Request
    read: Request
    id_prefix: str
    timeout_s: float
    """How long the store may go without showing another of the missing writes."""
    writes: Sequence[Write] = ()
    replicas: int = 1
    """The most replicas that any workload has."""
    mentions: int | None = None
    """The result of `required_mentions`, or None if no write has been read yet."""
    lost: Sequence[str] = ()
    """The IDs that are known to be lost. They are read once more, but not waited for."""
    number: int = 0
    """How many read-backs came before."""


@dataclass
class ReadResult:
    """The outcome of a read-back. Without `mentions`, not one write could be read."""

    mentions: int | None
    absent: dict[str, State] = field(default_factory=dict)
    problem: str = ""
    hint: str = ""


class _Response(NamedTuple):
    status: int
    ids: Counter[str]
    description: str

    def about(self, identifier: str) -> Answer:
        return Answer(self.status, self.ids[identifier])


async def read_back(job: ReadJob) -> ReadResult:
    """Return the writes that are not present. The first time, prove that the read shows a write."""
    reader = _Reader(job)
    if job.mentions is None and (failure := await reader.prove()):
        return failure
    return await reader.check()


class _Reader:
    def __init__(self, job: ReadJob) -> None:
        self._job, self._mentions = job, job.mentions or 0
        self._pattern = id_pattern(job.id_prefix)
        self._unused_ids = ids(job.id_prefix, _SERIES - job.number % 0x80)
        self._reads: defaultdict[str, str] = defaultdict(str)
        self._problem = ""

    async def _send(self, request: Request, identifier: str) -> _Response:
        target = self._job.target
        exchange = Exchange(target, request, identifier, _BODY_MAX)
        try:
            with open_socket(target) as sock:
                async with asyncio.timeout(target.timeout_s):
                    await exchange.run(sock)
        except (OSError, EOFError) as error:
            return _Response(0, Counter(), exchange.describe(error)[1])
        if len(exchange.body) == _BODY_MAX:
            return _Response(0, Counter(), "the response is larger than 32 MiB")
        mentions = Counter(match.decode() for match in self._pattern.findall(exchange.body))
        return _Response(exchange.status, mentions, str(exchange.rejection()))

    async def _get(self, path: str, identifier: str) -> _Response:
        return await self._send(replace(self._job.read, path=path), identifier)

    # -- whether the read shows a write at all -----------------------------------------------------

    async def prove(self) -> ReadResult | None:
        """Learn how a response shows a write. Return the reason if none does in time."""
        writes = [write for write in self._job.writes if write.read_path]
        if not writes:
            problem = f"the write's response is not JSON with the field for {self._job.read.path}"
            hint = "send one write with curl, and look at its response"
            return ReadResult(mentions=None, problem=problem, hint=hint)
        deadline, unused = time.monotonic() + self._job.timeout_s, next(self._unused_ids)
        for write in cycle((writes[0], writes[-1])):
            control = await self._get(write.read_path, unused)
            response = await self._get(write.read_path, write.id)
            mentions = required_mentions(
                control.about(unused),
                response.about(write.id),
                is_asked_by_id=ID in write.read_path,
            )
            if mentions is not None:
                self._mentions = mentions
                break
            if time.monotonic() > deadline:
                return self._unreadable(write, response, control)
            await asyncio.sleep(_PAUSE_S / 2)
        return None

    def _unreadable(self, write: Write, response: _Response, control: _Response) -> ReadResult:
        read = f"GET {write.read_path.replace(ID, write.id)}"
        problem = f"after {self._job.timeout_s:g} s, {read}: {response.description}"
        hint = "check --read, and that the write is stored; a slow store needs --read-timeout"
        if response.about(write.id).has_content and not 0 < control.status < 500:
            problem = f"the read of an ID that was never written fails ({control.description})"
            hint = "let the application answer 404 then: an error would prove no loss"
        elif response.about(write.id).has_content:
            problem += f", but the response does not show the write's ID {write.id}"
            hint = f"put {ID} into a value that --read returns; a slow store needs --read-timeout"
        return ReadResult(mentions=None, problem=problem, hint=hint)

    # -- the state of every write ------------------------------------------------------------------

    async def check(self) -> ReadResult:
        """Read every write, give the store time for the missing ones, and then decide."""
        writes, lost = self._job.writes, set(self._job.lost)
        await self._read(writes)
        deadline = await self._wait_for([write for write in writes if write.id not in lost])
        late = [write for write in writes if FOUND in self._reads[write.id].partition(MISSED)[2]]
        is_inconsistent = await self._is_any_missed(late)
        while is_inconsistent and time.monotonic() < deadline:  # a replica may only be behind
            await asyncio.sleep(_PAUSE_S)
            is_inconsistent = await self._is_any_missed(late)
        # Reads from before the store's time was up prove nothing, except that a write was found.
        self._reads = defaultdict(str, dict.fromkeys(self._found(writes), FOUND))
        missing = [write for write in self._not_found(writes) if write.id not in lost]
        is_cheap = len(_by_path(missing)) <= _SAMPLE_SIZE
        misses = required_misses(self._job.replicas) if is_inconsistent or is_cheap else MISSES_MIN
        await self._decide(missing + late if is_inconsistent else missing, misses)
        states = {write.id: state_of(self._reads[write.id], misses) for write in writes}
        gone = [write for write in missing if states[write.id] is State.LOST]
        if gone and not is_inconsistent and await self._is_partial_list(gone[0]):
            states |= {write.id: State.UNREAD for write in gone}
        absent: dict[str, State] = {
            key: state for key, state in states.items() if state != State.PRESENT
        }
        has_unread = any(absent.get(write.id) is State.UNREAD for write in missing)
        return ReadResult(self._mentions, absent, self._problem if has_unread else "")

    def _found(self, writes: Sequence[Write]) -> list[str]:
        return [write.id for write in writes if FOUND in self._reads[write.id]]

    def _not_found(self, writes: Sequence[Write]) -> list[Write]:
        return [write for write in writes if FOUND not in self._reads[write.id]]

    async def _read(self, writes: Sequence[Write]) -> bool:
        """Read each write once. Return False if that was given up, because the reads fail."""
        groups = list(_by_path(writes).values())
        random.shuffle(groups)  # else a round-robin proxy could always choose the same replica
        failures = 0

        async def work() -> None:
            nonlocal failures
            while groups and failures < _FAILURES_MAX:
                group = groups.pop()
                if not group[0].read_path:
                    self._problem = "the write's response lacked the field that --read needs"
                    continue
                response = await self._get(group[0].read_path, group[0].id)
                results = [result_of(response.about(write.id), self._mentions) for write in group]
                for write, result in zip(group, results, strict=True):
                    self._reads[write.id] += result
                failures = failures + 1 if FAILED in results else 0
                if failures:
                    self._problem = f"the reads failed ({response.description})"

        await asyncio.gather(*(work() for _ in range(_CONNECTIONS)))
        return failures < _FAILURES_MAX

    async def _wait_for(self, writes: Sequence[Write]) -> float:
        """Read the missing writes again while that shows anything new. Return when time is up."""
        deadline, last_progress = 0.0, None
        while True:
            pending = self._not_found(writes)
            progress = len(pending), sum(MISSED in self._reads[write.id] for write in pending)
            if progress != last_progress:
                deadline, last_progress = time.monotonic() + self._job.timeout_s, progress
            if not pending or time.monotonic() > deadline:
                return deadline
            await asyncio.sleep(_PAUSE_S)
            # Samples from both ends show progress, and leave the store its time to catch up.
            oldest, rest = pending[:_SAMPLE_SIZE], pending[_SAMPLE_SIZE:]
            await self._read(oldest + rest[-_SAMPLE_SIZE:])
            is_unanswered = progress[1] < len(pending)
            if is_unanswered or self._found(pending):
                await self._read(self._not_found(pending))

    async def _is_any_missed(self, found: Sequence[Write]) -> bool:
        """Return whether reads miss some of the writes that were found before."""
        sample = found[-_SAMPLE_SIZE:]
        for _ in range(_SAMPLE_READS if len(_by_path(sample)) > 2 else 4 * _SAMPLE_READS):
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

    async def _is_partial_list(self, missing: Write) -> bool:
        """Return whether a read that lists many writes may just be leaving some of them out.

        A list of the first or the newest N is full if one more write does not lengthen it.
        """
        if self._job.read.path != missing.read_path or ID in missing.read_path:
            return False
        self._problem = (
            f"GET {missing.read_path} does not grow with each write, so it may show only some of "
            f"them; let --read ask for one write, with {ID}"
        )
        before, identifier = await self._get(missing.read_path, ""), next(self._unused_ids)
        if not is_acknowledgement((await self._send(self._job.write, identifier)).status):
            self._problem = (
                f"a write failed that was to show whether {missing.read_path} is complete"
            )
            return True
        deadline = time.monotonic() + self._job.timeout_s
        while time.monotonic() < deadline:
            after = await self._get(missing.read_path, "")
            if identifier in after.ids:
                return not (before.status and before.ids.keys() <= after.ids.keys())
            await asyncio.sleep(_PAUSE_S)
        return True


def _by_path(writes: Sequence[Write]) -> dict[str, list[Write]]:
    """Group the writes that one read covers."""
    groups: dict[str, list[Write]] = {}
    for write in writes:
        groups.setdefault(write.read_path.replace(ID, write.id), []).append(write)
    return groups


async def _main(fields: JsonDict, stdin: asyncio.StreamReader) -> None:
    fields["target"] = Target(**fields["target"])
    fields["writes"] = [Write(*write) for write in fields["writes"]]
    for name in ("write", "read"):
        fields[name] = Request.from_json(fields[name])
    reading = asyncio.create_task(read_back(ReadJob(**fields)))
    orphaned = asyncio.create_task(stdin.read())
    await asyncio.wait([reading, orphaned], return_when=asyncio.FIRST_COMPLETED)
    if reading.done():
        print(json.dumps(vars(reading.result())), flush=True)


if __name__ == "__main__":
    run_as_child(_main)
