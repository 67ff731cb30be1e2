"""One visitor who plays a scenario: it logs in, keeps cookies and captures, writes and reads.

A disturbance may end a login, as when a server kept its sessions in memory. The session then sends
the setup again. A step that was accepted before may now be refused, as a second registration is.
If the store has lost the account, that registration succeeds, and the reads can show the loss.

Only the setup changes the session. The cookies of a write's own requests end with that write, so
that a message such as "order … was created" is not carried into a read.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from labkit.load import refusals
from labkit.load.connections import Connections
from labkit.load.cookies import Cookies, SetCookie, cookie_header, with_cookies_of
from labkit.load.exchange import BadResponse, Exchange, Target
from labkit.load.request import Request, fill, is_acknowledgement, placeholders
from labkit.load.scenario import ENVIRONMENT_PREFIX, Scenario, Step

SETUP = "in the setup"
_LOGIN_PAUSE_S = 2.0
"""Logins are often limited in rate, so the setup is not repeated sooner."""
_SETUP_TIMEOUT_S = 10.0
"""Hashing a password is slow on purpose."""
_FIRST_LINE_MAX, _BODY_MAX, _READ_MAX = 1 << 10, 4 << 20, 32 << 20
_STALE_SETUP = (400, 404, 422)
"""So is a form answered whose session has ended, or a write into something that is gone."""


@dataclass(frozen=True, repr=False)
class SessionState:
    """What the sender and the reader of a run share. It holds secrets, and is never stored."""

    values: Mapping[str, str] = field(default_factory=dict)
    cookies: Cookies = ()
    steps_sent: int = 0
    """So many steps of the setup may have had their effect."""
    logins: int = 0
    """How often the whole setup was sent."""
    confirmation: str | None = None
    """The path to which a write has redirected that a read then found, or "" if to none."""

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> SessionState:
        return cls(**{**fields, "cookies": tuple(SetCookie(*item) for item in fields["cookies"])})


class Sent(NamedTuple):
    """The last request of a write, which has succeeded unless that has a `failure`."""

    exchange: Exchange
    values: Mapping[str, str]
    """What its read needs."""
    may_be_stored: bool = False
    """Whether the application may have stored a write that has failed."""


class Session:
    """A scenario, and how far the application knows its visitor."""

    def __init__(self, scenario: Scenario, state: SessionState | None = None) -> None:
        self.scenario, self.state = scenario, state or _new_state(scenario)
        self._read_names = scenario.read_names
        write = scenario.write
        self._needs_values = bool(placeholders(write.request.texts) - {"id"})
        self._is_write = write.request.changes_data or scenario.read is not None
        self._body_max = _BODY_MAX if scenario.read or write.captures else _FIRST_LINE_MAX
        self._lock, self._next_login_at = asyncio.Lock(), 0.0
        self._failed_setup: Exchange | None = None

    # -- the setup ---------------------------------------------------------------------------------

    async def start(self, target: Target) -> Exchange | None:
        """Send the setup unless that has been done. Return the step that has failed, if any."""
        if self.scenario.setup and not self.state.logins:
            await self.log_in(target, 0)
        return None if self.state.logins else self._failed_setup

    async def log_in(self, target: Target, refused_logins: int) -> bool:
        """Send the setup, unless another task just has. Return whether there is a newer login."""
        async with self._lock:
            is_due = time.monotonic() >= self._next_login_at
            if self.scenario.setup and self.state.logins == refused_logins and is_due:
                timeout_s = max(target.timeout_s, _SETUP_TIMEOUT_S)
                self._failed_setup = await self._set_up(replace(target, timeout_s=timeout_s))
                if self._failed_setup or refused_logins:
                    self._next_login_at = time.monotonic() + _LOGIN_PAUSE_S
        return self.state.logins != refused_logins

    async def _set_up(self, target: Target) -> Exchange | None:
        values, cookies = dict(self.state.values), self.state.cookies
        failed, steps_sent = None, self.state.steps_sent
        for index, step in enumerate(self.scenario.setup):
            was_sent = index < self.state.steps_sent
            has_values = step.captures.keys() <= values.keys()
            if step.once and was_sent and has_values:
                continue
            request = _prepared(step.request, values, values, cookies, target)
            exchange = await Connections().send(target, request, "", _BODY_MAX)
            _check_step(exchange, step, values)
            cookies = with_cookies_of(exchange, cookies)
            is_unanswered = exchange.is_connected and not exchange.status
            if not exchange.failure or is_unanswered:
                steps_sent = max(steps_sent, index + 1)
            # Some applications answer a second registration with status 500.
            may_be_refused = has_values and (was_sent or (step.once and exchange.status < 500))
            if exchange.failure and not (may_be_refused and exchange.status):
                failed = _named(exchange, f"{SETUP}, {step.request}")
                break
        logins = self.state.logins + (failed is None)
        self.state = replace(
            self.state, values=values, cookies=cookies, steps_sent=steps_sent, logins=logins
        )
        return failed

    # -- writes and reads --------------------------------------------------------------------------

    async def write(self, target: Target, connections: Connections, identifier: str) -> Sent:
        """Send the scenario's steady request, after a new login if the application wants one."""
        if not self.scenario.setup:
            return await self._write(target, connections, identifier)
        if failed := await self.start(target):
            return Sent(failed, {})
        logins = self.state.logins
        sent = await self._write(target, connections, identifier)
        status = sent.exchange.status
        may_need_login = sent.exchange.failure and (
            0 < status < 400 or status in _STALE_SETUP or refusals.asks_for_login(sent.exchange)
        )
        if may_need_login and await self.log_in(target, logins) and not sent.may_be_stored:
            return await self._write(target, connections, identifier)
        return sent

    async def _write(self, target: Target, connections: Connections, identifier: str) -> Sent:
        values, cookies = dict(self.state.values), self.state.cookies
        for step in self.scenario.before_write:
            request = _prepared(step.request, values, values, cookies, target)
            exchange = await connections.send(target, request, "", _BODY_MAX)
            _check_step(exchange, step, values)
            if exchange.failure:
                return Sent(_named(exchange, f"before the write, {step.request}"), {})
            cookies = with_cookies_of(exchange, cookies)
        step = self.scenario.write
        request = step.request
        if cookies or self._needs_values:  # most runs have neither, and send at a high rate
            request = _prepared(request, values, values, cookies, target)
        exchange = await connections.send(target, request, identifier, self._body_max)
        if exchange.failure:
            return Sent(exchange, {}, may_be_stored=exchange.is_connected)
        if reason := self._refusal(exchange):
            exchange.failure = BadResponse("status", reason)
            return Sent(exchange, {}, may_be_stored=exchange.status < 300)
        if self._read_names <= {"id"}:
            return Sent(exchange, {})
        _capture(exchange, step, values, identifier)
        needed = {name: values[name] for name in self._read_names & values.keys()}
        return Sent(exchange, needed, may_be_stored=bool(exchange.failure))

    def _refusal(self, exchange: Exchange) -> str:
        """Return why a complete response does not confirm the steady request, or ""."""
        if not self._is_write:
            return refusals.describe(exchange) if exchange.status == 429 else ""
        is_refused = not is_acknowledgement(exchange.status) or refusals.error_in(exchange)
        if is_refused or refusals.asks_for_login(exchange):
            return refusals.describe(exchange)
        if self._is_unusual(refusals.redirect_of(exchange)):
            return f"{refusals.describe(exchange)}, unlike a write that is stored"
        return ""

    def _is_unusual(self, redirect: str) -> bool:
        """Return whether a write was answered otherwise than one that was then found.

        A form that has failed is often shown again with status 200, or leads back to an earlier
        page. Any other redirect may be to the new record.
        """
        if (usual := self.state.confirmation) is None:
            return False
        if not (usual and redirect):
            return usual != redirect
        steps = (*self.scenario.setup, *self.scenario.before_write)
        earlier = {"/", *(step.request.path.partition("?")[0] for step in steps)}
        return redirect.partition("?")[0] in earlier - {usual.partition("?")[0]}

    async def read(self, target: Target, identifier: str, values: Mapping[str, str]) -> Exchange:
        """Read a write, with the `values` that it was made with, and with today's login."""
        logins = self.state.logins
        exchange = await self._read(target, identifier, values)
        if refusals.asks_for_login(exchange) and await self.log_in(target, logins):
            return await self._read(target, identifier, values)
        return exchange

    async def _read(self, target: Target, identifier: str, values: Mapping[str, str]) -> Exchange:
        assert self.scenario.read is not None
        in_headers = {**values, **self.state.values}
        values = {**self.state.values, **values}
        request = _prepared(self.scenario.read, values, in_headers, self.state.cookies, target)
        return await Connections().send(target, request, identifier, _READ_MAX)


def _new_state(scenario: Scenario) -> SessionState:
    values = {ENVIRONMENT_PREFIX + name: value for name, value in scenario.environment.items()}
    # The password has every kind of character on which a policy may insist.
    values |= {"user": f"labkit{secrets.token_hex(4)}", "password": f"Xy7!{secrets.token_hex(8)}"}
    return SessionState(values)


def _prepared(
    request: Request,
    values: Mapping[str, str],
    in_headers: Mapping[str, str],
    cookies: Cookies,
    target: Target,
) -> Request:
    """Return a request with its values and cookies. Only `{{id}}` is left."""
    request = replace(request.filled(values, in_headers), secrets=tuple(in_headers.values()))
    if cookies and (kept := cookie_header(cookies, target.name, request.path)):
        others = [header for header in request.headers if header[0].lower() != "cookie"]
        value = "; ".join(filter(None, [request.header("cookie"), kept]))
        return replace(request, headers=(*others, ("Cookie", value)))
    return request


def _check_step(exchange: Exchange, step: Step, values: dict[str, str]) -> None:
    """Give a step before the write its `failure`, or else add its captures to `values`."""
    if exchange.failure:
        return
    if exchange.status >= 400:
        said = exchange.first_line() if exchange.body.lstrip()[:1] not in b"<" else ""
        reason = refusals.describe(exchange) + (f" ({said})" if said else "")
        exchange.failure = BadResponse("status", reason)
    elif refusals.error_in(exchange):
        exchange.failure = BadResponse("status", refusals.describe(exchange))
    else:
        _capture(exchange, step, values)


def _capture(exchange: Exchange, step: Step, values: dict[str, str], identifier: str = "") -> None:
    """Add all captures of a step to `values`, or else set the exchange's `failure`."""
    captured = {}
    for name, query in step.captures.items():
        argument = fill(query.argument, {**values, "id": identifier})
        if (value := query._replace(argument=argument).find(exchange)) is None:
            reason = f"{refusals.describe(exchange)}, without the {query} for {{{{{name}}}}}"
            exchange.failure = BadResponse("status", reason)
            return
        captured[name] = value
    values |= captured


def _named(exchange: Exchange, step: str) -> Exchange:
    """Say in a failure which step it was."""
    stage, reason = exchange.describe()
    exchange.failure = BadResponse(stage, f"{step}: {reason}")
    return exchange
