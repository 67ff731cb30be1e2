"""What one read says about one write, and the controls that give it the right to say so.

Real services redirect, ignore parameters, and report errors with status 200. So each read-back
first makes a fresh write, which must read as present, and asks for an ID that was never written,
which must not. Those two responses then show what presence and absence look like.
"""

from __future__ import annotations

import asyncio
import re
import string
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from labkit.load import refusals
from labkit.load.connections import Connections
from labkit.load.exchange import Exchange, Target
from labkit.load.request import ID, id_pattern, placeholders
from labkit.load.session import Session
from labkit.load.writes import (
    FAILED,
    FOUND,
    MISSED,
    Answer,
    Write,
    required_mentions,
    result_of,
    write_of,
)

PAUSE_S = 0.5
_PAGE_HINT = f"let the read ask for one write, with {ID} or {{{{response.FIELD}}}}"
_ALPHABETS = (string.digits, "abcdef", "ABCDEF", string.ascii_lowercase, string.ascii_uppercase)


class Inconclusive(Exception):
    """A control has failed. With `is_final`, so would that of every later read-back."""

    def __init__(self, problem: str, hint: str, *, is_final: bool = False) -> None:
        super().__init__(problem)
        self.hint, self.is_final = refusals.hint_for(problem) or hint, is_final


class Response(NamedTuple):
    """The response to a read, with the run's IDs that it contains."""

    exchange: Exchange
    status: int
    """0 if there was no complete response, and 200 for a redirect that shows a write."""
    ids: Counter[str]
    refusal: str
    """The error or the redirect that it is, without anything that varies by the write."""
    description: str

    def about(self, identifier: str) -> Answer:
        shows_others = len(self.ids) > (identifier in self.ids)
        return Answer(self.status, self.ids[identifier], self.refusal, shows_others)


class ControlledReads:
    """The requests of one read-back. `prove` must come first."""

    def __init__(
        self, session: Session, target: Target, ids: Iterator[str], timeout_s: float, rate: float
    ) -> None:
        """`ids` are unused ones. Once the application has shown a limit, `rate` is kept to."""
        assert session.scenario.read is not None
        self._session, self._target, self._ids = session, target, ids
        self._read, self._timeout_s, self._rate = session.scenario.read, timeout_s, rate
        self._never_written = next(ids)
        self._pattern = id_pattern(self._never_written[:9])
        self._key_names = sorted(placeholders([self._read.path, self._read.body or ""]) - {"id"})
        self._has_ids = session.scenario.write.request.has_id
        """Without them, a write is known only by the key that the application has given it."""
        self._keys: dict[str, tuple[str, ...]] = {}
        self._is_limited, self._next_at = bool(session.scenario.rate), 0.0
        self._mentions = 1
        self._absence: Answer | None = None
        self._fresh = Write("", 0, "")

    def key_of(self, write: Write) -> tuple[str, ...]:
        """Return a value that writes share if one request reads them all."""
        values = (write.values.get(name, "") for name in self._key_names)
        return (write.id if self._read.has_id else "", *values)

    async def get(self, write: Write) -> Response:
        await self._keep_to_rate()
        exchange = await self._session.read(self._target, write.id, write.values)
        self._is_limited |= exchange.status == 429
        if exchange.failure:
            stage, reason = exchange.describe()
            return Response(exchange, exchange.status * (stage == "status"), Counter(), "", reason)
        if exchange.is_truncated:
            return Response(exchange, 0, Counter(), "", "the response is larger than 32 MiB")
        # A redirect can only repeat an ID that the request has, as when it adds a slash.
        is_asked_by_id = self._read.has_id or self._pattern.search(exchange.request.path.encode())
        if not is_asked_by_id and (ids := self._ids_in(refusals.record_in_redirect(exchange))):
            return Response(exchange, 200, ids, "", refusals.describe(exchange))
        ids = self._ids_in(exchange.body)
        refusal = refusals.redirect_of(exchange) or refusals.error_in(exchange)
        status = 401 if refusals.asks_for_login(exchange) and refusal else exchange.status
        general = re.sub(r"[\w-]*\d[\w-]*", "", refusal) or refusal
        return Response(exchange, status, ids, general, refusals.describe(exchange))

    def _ids_in(self, content: bytes) -> Counter[str]:
        return Counter(match.decode() for match in self._pattern.findall(content))

    async def _keep_to_rate(self) -> None:
        if self._is_limited:
            now = time.monotonic()
            start = max(now, self._next_at)
            self._next_at = start + 1 / self._rate
            await asyncio.sleep(start - now)

    async def judge(self, write: Write, response: Response) -> str:
        """Return FOUND, MISSED or FAILED."""
        answer = response.about(write.id)
        result = result_of(answer, self._mentions, self._absence)
        if result != FAILED or not answer.may_show_absence:
            return result
        if answer.has_content and answer.shows_others and not self._read.has_id:
            # A store that has lost a record gives its number to the next, perhaps to an
            # unacknowledged write. But a record that has another number is no evidence.
            keys = {self._keys[other] for other in response.ids if other in self._keys}
            if not keys or self.key_of(write) in keys:
                return MISSED
        if self._absence is None:
            # Some servers crash on a record that does not exist, so this is not asked earlier.
            self._absence = (await self._get_never_written()).about(self._never_written)
        return result_of(answer, self._mentions, self._absence)

    async def _get_never_written(self) -> Response:
        values = dict(self._fresh.values)
        if not self._read.has_id:
            values |= {name: _made_up(values[name]) for name in self._session.scenario.key_names}
        return await self.get(self._fresh._replace(id=self._never_written, values=values))

    def describe(self, write: Write, response: Response) -> str:
        """Return what came instead of a write."""
        answer = response.about(write.id)
        if not answer.has_content:
            return response.description
        if answer.shows_others and len(response.ids) == 1:
            return f"{response.description} with another record, {next(iter(response.ids))}"
        if answer.shows_others:
            return f"{response.description} with other records, perhaps one page of a list"
        return f"{response.description}, but the response does not show the write's ID {write.id}"

    # -- the controls ------------------------------------------------------------------------------

    async def prove(self, writes: Sequence[Write]) -> None:
        """Learn how a response shows a write, and how its absence. Raises Inconclusive."""
        self._keys = {write.id: self.key_of(write) for write in writes}
        self._fresh, confirmation = await self._write()
        if not self._has_ids and len(set(self._keys.values())) < len(self._keys):
            raise Inconclusive(
                "two writes got the same key, so a read cannot tell them apart",
                f"the store may have lost its counter; to find out, put {ID} into a stored value",
                is_final=True,
            )
        asks_for_one = self._read.has_id or not self._has_ids
        deadline, pause_s = time.monotonic() + self._timeout_s, PAUSE_S / 10
        while True:
            response = await self.get(self._fresh)
            control = await self._get_never_written() if asks_for_one else response
            absence, answer = control.about(self._never_written), response.about(self._fresh.id)
            mentions = required_mentions(absence, answer, is_asked_by_id=asks_for_one)
            if mentions is not None:
                break
            if time.monotonic() > deadline:
                raise self._unproven(self._fresh, response, control)
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_S)
        self._mentions = mentions
        self._absence = absence if asks_for_one or not self._session.scenario.key_names else None
        self._session.state = replace(self._session.state, confirmation=confirmation)

    async def _write(self) -> tuple[Write, str]:
        """Make a write that is acknowledged. Return it, and the path to which it has redirected."""
        deadline, session = time.monotonic() + self._timeout_s, self._session
        while True:
            await self._keep_to_rate()
            identifier = next(self._ids)
            sent = await session.write(self._target, Connections(), identifier)
            if not sent.exchange.failure:
                write = write_of(session.scenario, identifier, time.time(), sent.values)
                self._keys[identifier] = self.key_of(write)
                return write, refusals.redirect_of(sent.exchange)
            if time.monotonic() > deadline:
                problem = f"a fresh write, as a control, fails: {sent.exchange.describe()[1]}"
                raise Inconclusive(problem, "read the application's log")
            # Another version may confirm in another way. The read will tell.
            session.state = replace(session.state, confirmation=None)
            await asyncio.sleep(PAUSE_S)

    def _unproven(self, fresh: Write, response: Response, control: Response) -> Inconclusive:
        answer, absence = response.about(fresh.id), control.about(self._never_written)
        if answer.has_content and not absence.is_no_record and not absence.has_content:
            return Inconclusive(
                f"the read of an ID that was never written fails ({control.description})",
                "let the application answer 404 then: an error would prove no loss",
            )
        if answer.has_content and not self._has_ids:
            return Inconclusive(
                f"the read of a key that was never given out succeeds ({control.description})",
                f"let the application answer 404 then, or put {ID} into a value that it stores",
            )
        read = f"{self._read.method} {fresh.read_path.replace(ID, fresh.id)}"
        problem = f"{self._timeout_s:g} s after a fresh write, {read}: "
        problem += self.describe(fresh, response)
        hint = "check the read, and that the write is stored; a slow store needs --read-timeout"
        if answer.has_content and answer.shows_others:
            hint = f"{_PAGE_HINT}; a slow store needs --read-timeout"
        elif answer.has_content:
            problem += ", and is like that for an ID that was never written" * self._read.has_id
            hint = f"put {ID} into a value that the read returns; a slow store needs --read-timeout"
            if self._session.scenario.key_names:
                hint += f". If the application stores no text of yours, leave {ID} out"
        return Inconclusive(problem, hint)

    async def confirm(self, attempts: int) -> None:
        """Raise Inconclusive unless the fresh write is still found, so that the reads worked."""
        description = ""
        for _ in range(attempts):
            response = await self.get(self._fresh)
            if await self.judge(self._fresh, response) == FOUND:
                return
            description = self.describe(self._fresh, response)
        problem = f"a fresh write was found at first, but not later ({description})"
        raise Inconclusive(problem, "run it again")

    async def require_whole_list(self, missing: Write, attempts: int) -> None:
        """Raise Inconclusive if a read that shows other writes may just be leaving this one out.

        A list of the newest N is full if one more write pushes another out of it. If replicas have
        separate data, that one comes back within a few `attempts`.
        """
        before, (fresh, _) = await self.get(missing), await self._write()
        deadline = time.monotonic() + self._timeout_s
        while await self.judge(fresh, response := await self.get(fresh)) != FOUND:
            if time.monotonic() > deadline:
                raise self._unproven(fresh, response, response)
            await asyncio.sleep(PAUSE_S / 4)
        dropped = before.ids.keys() - {missing.id}
        for _ in range(attempts):
            dropped -= (await self.get(missing)).ids.keys()
            if not dropped:
                self._fresh = fresh
                return
        shown = len(before.ids.keys() - {missing.id})
        what = f"one page of a list, with {shown} of the writes" if shown > 1 else "another record"
        problem = f"{self._read} shows only {what}: each new write pushes an older one out"
        raise Inconclusive(problem, _PAGE_HINT, is_final=True)


def _made_up(key: str) -> str:
    """Return a key of the same form that no record is likely to have: `/n/1000007` for `/n/7`."""

    def other(word: re.Match[str]) -> str:
        if word[0].isdigit() and len(word[0]) < 10:
            return str(int(word[0]) + 1_000_000)
        return word[0][:-6] + "".join(map(_next_character, word[0][-6:]))

    return re.sub(r"[0-9A-Za-z]+(?=[^0-9A-Za-z]*$)", other, key[:1000], count=1)


def _next_character(character: str) -> str:
    alphabet = next(item for item in _ALPHABETS if character in item)
    return alphabet[(alphabet.index(character) + 1) % len(alphabet)]
