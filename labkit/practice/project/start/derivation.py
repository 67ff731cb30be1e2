"""The scenarios that a recording suggests. This is pure, and only a replay proves one of them.

The request that sends the word is the write, and a later one whose response shows it is the read.
The setup has what changed data before the write, and the pages that gave it a cookie or a value.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, cast

from labkit.base.errors import InvalidParameter
from labkit.load.request import ID, Request, placeholders
from labkit.load.scenario import ENVIRONMENT_PREFIX, GENERATED, RESPONSE_PREFIX
from labkit.load.scenario_table import ScenarioTable, StepTable, parse_scenario
from labkit.practice.project.start.credentials import EMAIL, Credentials
from labkit.practice.project.start.fields import Field, rewrite
from labkit.practice.project.start.recording import Recorded
from labkit.practice.project.start.sources import Source, source_of, source_of_path

_WRITES_MAX, _READS_MAX, _PAGES_MAX = 2, 3, 5
_FILE_PATH = re.compile(r"(?i)\.(css|m?js|map|ico|png|jpe?g|gif|svg|webp|woff2?|ttf)(\?|$)")
_QUERY_PATH = re.compile(r"(?i)graphql|search|query|list|find|get")
_DEFAULT_TYPE = re.compile(r"(?i)application/(json|x-www-form-urlencoded)(; ?charset=utf-8)?")
_UNIQUE_NAME = re.compile(r"(?i)user.?name|slug|sku|idempotency-key")
_SIMPLE_PATH = re.compile(r"json \$((?:\.\w+|\[\d+\])+)")


@dataclass(frozen=True)
class Proposal:
    """A scenario that is not proven yet."""

    table: ScenarioTable
    variables: Mapping[str, str] = field(repr=False)
    """The secrets that it names as `{{env.NAME}}`."""
    writing: int
    """A number that proposals share if they differ only in their read."""


class _Variant(NamedTuple):
    """One reading of a recording."""

    write: Recorded
    is_flipped: bool = False
    has_origin: bool = False
    keeps_pages: bool = False
    """Whether the setup has the earlier GETs too. One such as /init may create the tables."""


def derive(recording: Sequence[Recorded], word: str, dotenv: Mapping[str, str]) -> list[Proposal]:
    """Return proposals, the likeliest first. Raises InvalidParameter if there is none.

    `dotenv` has the project's variables, one of which may hold a password that was typed.
    """
    credentials = Credentials(recording, word, dotenv)
    writes = _writes(recording, word, credentials)
    variants = [_Variant(write) for write in writes]
    if credentials.has_passwords:
        variants.insert(1, _Variant(writes[0], is_flipped=True))
    if writes[0].has_origin:
        variants.append(_Variant(writes[0], has_origin=True))
    variants.append(_Variant(writes[0], keeps_pages=True))
    proposals: list[Proposal] = []
    problem = None
    for number, (write, is_flipped, has_origin, keeps_pages) in enumerate(variants):
        tables = []
        for read in _reads(recording, write, word):
            credentials = Credentials(recording, word, dotenv, is_flipped=is_flipped)
            table = _Script(recording, word, credentials, write).table(
                read, keeps_pages=keeps_pages
            )
            if has_origin:  # some frameworks insist on it, and others reject one they do not know
                table["headers"] = [*table.get("headers", []), "Origin: http://localhost"]
            try:
                scenario = parse_scenario(table)
            except InvalidParameter as error:
                problem = problem or error
                continue
            variables = {name: credentials.variables[name] for name in scenario.environment_names}
            assert scenario.read is not None
            asks_for_one = scenario.read.has_id or bool(scenario.key_names)
            tables.append((not asks_for_one, Proposal(table, variables, number)))
        # A list may be one page of many, so a read that asks for the one record is better.
        for _, proposal in sorted(tables, key=lambda item: item[0])[:_READS_MAX]:
            if all(proposal.table != other.table for other in proposals):
                proposals.append(proposal)
    if not proposals:
        raise InvalidParameter(f"the requests make no scenario: {problem and problem.message}")
    return proposals


def _writes(recording: Sequence[Recorded], word: str, credentials: Credentials) -> list[Recorded]:
    """Return the requests that may have stored the word. Raises InvalidParameter."""
    senders = [exchange for exchange in recording if exchange.sends(word)]
    if not senders:
        raise InvalidParameter(
            f"no request has contained {word}", hint="type it into something that you create"
        )
    accepted = [exchange for exchange in senders if exchange.has_succeeded]
    accepted = [item for item in accepted if item.request.changes_data] or accepted
    if not accepted:
        raise InvalidParameter(
            f"the application has refused {word}, with status {senders[-1].status}",
            hint="correct the request, and send it again",
        )
    # A form with a mistake is often answered with status 200, so the last attempt counts.
    latest = {item.operation: item for item in accepted if _reads(recording, item, word)}
    if not latest:
        raise InvalidParameter(
            f"{word} was sent, but no later response has shown it",
            hint="load the page that shows what you have created",
        )
    return sorted(latest.values(), key=credentials.has_password)[:_WRITES_MAX]


def _reads(recording: Sequence[Recorded], write: Recorded, word: str) -> list[Recorded]:
    reads: dict[tuple[object, ...], Recorded] = {}
    for exchange in recording[recording.index(write) + 1 :]:
        request = exchange.request
        is_query = request.method == "POST" and _QUERY_PATH.search(request.path)
        is_read = request.method == "GET" or is_query
        if is_read and exchange.shows(word) and exchange.operation != write.operation:
            reads.setdefault(exchange.operation, exchange)
    return list(reads.values())[: 2 * _READS_MAX]


class _Script:
    """The steps of one scenario. Writing a step adds captures to earlier ones, or adds a step."""

    def __init__(
        self, recording: Sequence[Recorded], word: str, credentials: Credentials, write: Recorded
    ) -> None:
        self._word, self._credentials, self._write = word, credentials, write
        self._before = list(recording[: recording.index(write)])
        self._requests: dict[Recorded, Request] = {}
        self._captures: dict[Recorded, dict[str, str]] = {}
        self._names = {"id", *GENERATED}
        self._per_write: set[Recorded] = set()
        """The pages that are loaded before each write, because a token may be good only once."""
        self._abandoned = {
            exchange
            for index, exchange in enumerate(self._before)
            if credentials.has_password(exchange)
            and any(
                later.operation == exchange.operation and later.has_succeeded
                for later in self._before[index + 1 :]
            )
        }
        self._before = [item for item in self._before if item not in self._abandoned]
        self._history = recording

    def table(self, read: Recorded, *, keeps_pages: bool) -> ScenarioTable:
        """Return the scenario with this read."""
        required = [*self._required_steps(), *(self._pages() if keeps_pages else ())]
        for exchange in (*required, self._write, read):
            self._add(exchange)
        steps = [exchange for exchange in self._before if exchange in self._requests]
        last_change = max((steps.index(s) for s in steps if s.request.changes_data), default=-1)
        forms = [item for item in steps[last_change + 1 :] if item in self._per_write]
        setup = [item for item in steps if item not in forms or item in required]
        shared = self._shared_headers([*steps, self._write, read])
        table = ScenarioTable()
        if setup:
            table["setup"] = [self._step(item, shared, is_setup=True) for item in setup]
        if shared:
            table["headers"] = shared
        writing = [self._step(exchange, shared) for exchange in (*forms, self._write)]
        table["write"] = writing if forms else writing[0]
        table["read"] = self._step(read, shared)
        return table

    def _pages(self) -> list[Recorded]:
        """Return the first pages that were loaded, each once."""
        pages: dict[tuple[object, ...], Recorded] = {}
        for exchange in self._before:
            is_page = not (
                exchange.request.changes_data or _FILE_PATH.search(exchange.request.path)
            )
            if is_page and exchange.has_succeeded and not exchange.sends(self._word):
                pages.setdefault(exchange.operation, exchange)
        return list(pages.values())[:_PAGES_MAX]

    def _required_steps(self) -> Iterator[Recorded]:
        """Yield the requests that have changed data, begun a session or ended one."""
        cookies: set[str] = set()
        for exchange in self._before:
            is_rehearsal = exchange.operation == self._write.operation
            if not exchange.has_succeeded or is_rehearsal:
                continue
            is_logout = re.search(r"(?i)(log|sign)[-_]?out", exchange.request.path)
            has_new_cookie = not cookies.issuperset(exchange.cookie_names)
            changes_data = exchange.request.changes_data or self._credentials.has_password(exchange)
            if changes_data or is_logout or has_new_cookie:
                cookies.update(exchange.cookie_names)
                yield exchange

    # -- values ----------------------------------------------------------------------------------

    def _add(self, exchange: Recorded) -> None:
        if exchange in self._requests:
            return
        known = [*self._before, self._write]
        earlier = known[: known.index(exchange)] if exchange in known else known
        request = self._with_script_cookies(exchange, earlier)
        start = ""
        if located := source_of_path(request.path, earlier):
            source, url = located
            start = self._capture(source, exchange)
            request = replace(request, path=request.path.removeprefix(url))
        request = rewrite(request, lambda item: self._value(item, exchange, earlier))
        self._requests[exchange] = replace(request, path=start + request.path)

    def _with_script_cookies(self, exchange: Recorded, earlier: Sequence[Recorded]) -> Request:
        """Keep a cookie in which the page's script has put a token. The others are not ours."""
        set_by_server = {name for item in self._history for name in item.cookie_names}
        pairs = [
            f"{name}={value}"
            for name, value in exchange.sent_cookies.items()
            if name not in set_by_server and source_of(Field("header", name, value), earlier)
        ]
        cookie = [("Cookie", "; ".join(pairs))] if pairs else []
        return replace(exchange.request, headers=(*exchange.request.headers, *cookie))

    def _value(self, item: Field, exchange: Recorded, earlier: Sequence[Recorded]) -> str:
        is_write = exchange is self._write
        has_ids = is_write or exchange not in self._before
        has_word = has_ids and self._word in item.value
        placeholder = self._credentials.placeholder_for(item)
        if placeholder and not (has_word and placeholder.startswith("{{user")):
            return placeholder
        is_typed_word = has_word and (is_write or item.value == self._word)
        if not is_typed_word and (source := self._source(item, exchange, earlier)):
            return self._capture(source, exchange)
        if is_write and not has_word and item.place != "path":
            # These are usually unique, so a second write with the same one would be refused.
            if EMAIL.fullmatch(item.value):
                return f"{ID}@example.com"
            if _UNIQUE_NAME.fullmatch(item.name) and not item.value.isdigit():
                return ID
        value = self._credentials.conceal(item)
        return value.replace(self._word, ID) if has_ids else value

    def _source(
        self, item: Field, exchange: Recorded, earlier: Sequence[Recorded]
    ) -> Source | None:
        if source := source_of(item, earlier):
            return source
        # An abandoned attempt is not replayed, but its response had the form for the next one.
        source = source_of(item, self._history[: self._history.index(exchange)])
        if source and source.exchange in self._abandoned:
            for page in reversed(earlier):
                if page.has_succeeded and source.query.find(page):
                    return source._replace(exchange=page)
        return None

    def _capture(self, source: Source, user: Recorded) -> str:
        """Return the placeholder for a value, which its step now captures."""
        query = str(source.query)
        if source.exchange is self._write and (path := _SIMPLE_PATH.fullmatch(query)):
            parts = re.findall(r"\w+", path[1])
            return "{{" + RESPONSE_PREFIX + ".".join(parts) + "}}"
        self._add(source.exchange)
        if user is self._write and source.query.kind in ("form", "regex"):
            self._per_write.add(source.exchange)
        captures = self._captures.setdefault(source.exchange, {})
        name = next((name for name, other in captures.items() if other == query), "")
        if not name:
            stem = re.sub(r"^[^a-z]+|[^a-z0-9]+", "_", source.name.lower()).strip("_") or "value"
            names = (f"{stem}_{n}" if n > 1 else stem for n in range(1, len(self._names) + 2))
            name = next(name for name in names if name not in self._names)
            self._names.add(name)
            captures[name] = query
        return f"{{{{{name}}}}}"

    # -- the table -------------------------------------------------------------------------------

    def _header_lines(self, exchange: Recorded) -> list[str]:
        request = self._requests[exchange]
        lines = []
        for name, value in request.headers:
            if name.lower() == "content-type":
                looks_like_json = re.match(r"\[|\{(?!\{)", request.body or "")
                is_implied = _DEFAULT_TYPE.fullmatch(value) and (
                    bool(looks_like_json) == ("json" in value)
                )
                if is_implied or not request.body:
                    continue
            lines.append(f"{name}: {value}")
        return lines

    def _shared_headers(self, steps: Sequence[Recorded]) -> list[str]:
        """Return the headers that every request has, once the values in them are captured."""
        shared = []
        for line in self._header_lines(self._write):
            names = placeholders([line])
            missing = {name for name in names if not name.startswith(ENVIRONMENT_PREFIX)}
            is_everywhere = not line.lower().startswith("content-type") and "id" not in names
            for step in steps:
                is_everywhere &= bool(missing) or line in self._header_lines(step)
                missing -= self._captures.get(step, {}).keys()
            if is_everywhere and line in self._header_lines(steps[-1]):
                shared.append(line)
        return shared

    def _step(
        self, exchange: Recorded, shared: Sequence[str], *, is_setup: bool = False
    ) -> str | StepTable:
        request = self._requests[exchange]
        line = request.path
        if request.method != "GET":
            line = f"{request.method} {line} {request.body or ''}".strip()
        step: dict[str, Any] = {
            "request": line,
            "headers": [line for line in self._header_lines(exchange) if line not in shared],
            "capture": self._captures.get(exchange),
            "once": is_setup and self._is_needed_once(exchange),
        }
        step = {key: value for key, value in step.items() if value}
        return cast(StepTable, step) if len(step) > 1 else line

    def _is_needed_once(self, exchange: Recorded) -> bool:
        """Return whether a step creates something, and a new login can do without it."""
        if not exchange.request.changes_data or self._credentials.is_login(exchange):
            return False
        later = self._before[self._before.index(exchange) + 1 :]
        if self._credentials.has_password(exchange):
            return any(map(self._credentials.is_login, later))
        return any(map(self._credentials.has_password, self._before)) and not exchange.cookie_names
