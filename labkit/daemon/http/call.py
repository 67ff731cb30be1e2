"""Typed access to an HTTP request, with Docker's error messages for invalid input.

Booleans, numbers, times and filters arrive as text in the query, and bodies are JSON objects. Input
that cannot be parsed raises InvalidParameter here, so a handler never sees a wrong type.
"""

from __future__ import annotations

import asyncio
import base64
import json
import re
from collections.abc import Awaitable, Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.base.files.json_text import is_nested_beyond

Filters = dict[str, list[str]]
S_co = TypeVar("S_co", covariant=True)
T = TypeVar("T")

JSON_BODY_BYTES_MAX = 16 << 20
"""The size limit of a JSON body. Docker's daemon has none, but the kernel would reject arguments
and an environment larger than this anyway.
"""

_FALSE = frozenset({"", "0", "no", "false", "none"})
_INT = re.compile(r"[+-]?[0-9]+\Z")
_TIMESTAMP = re.compile(r"(-?[0-9]{1,12})(?:\.([0-9]{1,9})[0-9]*)?\Z")
_INT_MAX = (1 << 63) - 1
_DEPTH_MAX = 200


@dataclass(frozen=True, slots=True)
class Call(Generic[S_co]):
    """An HTTP request as it is passed to its handler.

    `state` is what the API serves (an Engine, or the lab), `params` the path's variables,
    `version` the API version of the path, `number` this request's number in the log.
    """

    request: web.Request
    state: S_co
    params: Mapping[str, str]
    version: tuple[int, int]
    number: int

    # -- the query -----------------------------------------------------------------------------

    def text(self, name: str) -> str | None:
        """Return a query value, or None if it is absent or empty (Docker treats both alike)."""
        value = self.request.query.get(name)
        if value and "\0" in value:
            raise InvalidParameter(f"invalid value for {name}: it contains a NUL byte")
        return value or None

    def texts(self, name: str) -> list[str]:
        """Return the non-empty values of a repeatable query parameter."""
        values = [value for value in self.request.query.getall(name, []) if value]
        if any("\0" in value for value in values):
            raise InvalidParameter(f"invalid value for {name}: it contains a NUL byte")
        return values

    def flag(self, name: str, *, default: bool = False) -> bool:
        """Return a boolean query value: everything except "", 0, no, false and none is true."""
        value = self.request.query.get(name)
        return default if value is None else value.strip().lower() not in _FALSE

    def integer(self, name: str) -> int | None:
        """Return an integer query value, or None if it is absent or empty."""
        value = self.request.query.get(name)
        if not value:
            return None
        if _INT.match(value) is None:
            raise InvalidParameter(f'strconv.Atoi: parsing "{value[:64]}": invalid syntax')
        if len(value) > 19 or abs(int(value)) > _INT_MAX:
            raise InvalidParameter(f'strconv.Atoi: parsing "{value[:64]}": value out of range')
        return int(value)

    def nanoseconds(self, name: str) -> int | None:
        """Return a Unix time `seconds[.fraction]` in nanoseconds, or None if absent, empty or 0."""
        value = self.request.query.get(name)
        if not value or value == "0":
            return None
        match = _TIMESTAMP.match(value)
        if match is None:
            raise InvalidParameter(f'invalid value for "{name}": value must be a unix timestamp')
        seconds, fraction = match.groups()
        return int(seconds) * 1_000_000_000 + int((fraction or "0").ljust(9, "0"))

    def filters(self) -> Filters:
        """Return the `filters` of a list request, normalised to `{"name": ["value", …]}`.

        Docker's client sends `{"name": {"value": true}}` and docker-py `{"name": ["value"]}`.
        Values marked false are dropped.
        """
        raw = self.request.query.get("filters")
        if not raw:
            return {}
        try:
            parsed = parse_json(raw)
        except InvalidParameter:
            raise InvalidParameter("invalid filter") from None
        if parsed is None:
            return {}
        if not isinstance(parsed, dict):
            raise InvalidParameter("invalid filter")
        return {name: _filter_values(values) for name, values in parsed.items()}

    def registry_login(self) -> dict[str, Any] | None:
        """Return the credentials in X-Registry-Auth, or None if the header is absent."""
        header = self.request.headers.get("X-Registry-Auth")
        return registry_auth(header) if header else None

    # -- the body ------------------------------------------------------------------------------

    async def body(self) -> dict[str, Any]:
        """Return the body as a JSON object. Raises InvalidParameter with Docker's message."""
        parsed = await _read_json(self.request)
        if parsed is None:
            raise InvalidParameter("invalid JSON: got EOF while reading request body")
        return _as_object(parsed)

    async def optional_body(self) -> dict[str, Any]:
        """Return the body as a JSON object, or `{}` if there is no body."""
        parsed = await _read_json(self.request)
        return {} if parsed is None else _as_object(parsed)


def registry_auth(header: str | None) -> dict[str, Any]:
    """Decode X-Registry-Auth (base64url JSON). Like Docker, ignore an invalid header."""
    if not header:
        return {}
    try:
        credentials = json.loads(base64.urlsafe_b64decode(header + "=" * (-len(header) % 4)))
    except (ValueError, RecursionError):
        return {}
    return credentials if isinstance(credentials, dict) else {}


def _filter_values(values: Any) -> list[str]:
    if isinstance(values, dict):
        enabled = [value for value, is_enabled in values.items() if is_enabled]
    elif isinstance(values, list):
        enabled = values
    else:
        raise InvalidParameter("invalid filter")
    if not all(isinstance(value, str) for value in enabled):
        raise InvalidParameter("invalid filter")
    return list(enabled)


def _check_pairs(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a JSON object, rejecting strings with lone surrogates or NUL bytes.

    Go's decoder replaces lone surrogates; they are rejected here because neither a record nor a
    file name can hold them. A NUL byte truncates a string in every system call.
    """
    for pair in pairs:
        for key_or_value in pair:
            _check_strings(key_or_value)
    return dict(pairs)


def _check_strings(value: Any) -> None:
    if isinstance(value, str):
        if "\0" in value:
            raise ValueError("a string contains a NUL byte")
        if not value.isascii():
            # This raises UnicodeEncodeError for a lone surrogate.
            value.encode()
    elif isinstance(value, list):
        for item in value:
            _check_strings(item)


def _refuse_constant(constant: str) -> Any:
    raise ValueError(f"{constant} is not a JSON value")


def _parse_integer(digits: str) -> int:
    if len(digits) > 20 or abs(int(digits)) > _INT_MAX:
        raise ValueError(f"json: cannot unmarshal number {digits[:40]} into an int64")
    return int(digits)


_DECODER = json.JSONDecoder(
    object_pairs_hook=_check_pairs, parse_constant=_refuse_constant, parse_int=_parse_integer
)
_ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False)


async def _read_json(request: web.Request) -> Any:
    """Return the parsed body, or None if the request has none."""
    if not request.body_exists:
        return None
    raw = await request.read()
    content_type = request.headers.get("Content-Type", "")
    if content_type.partition(";")[0].strip().lower() != "application/json":
        if not raw:
            return None
        problem = "unsupported" if content_type else "malformed"
        tail = ": must be 'application/json'" if content_type else ": mime: no media type"
        raise InvalidParameter(f"{problem} Content-Type header ({content_type[:100]}){tail}")
    if not raw.strip():
        raise InvalidParameter("invalid JSON: got EOF while reading request body")
    try:
        return parse_json(raw.decode())
    except UnicodeDecodeError:
        raise InvalidParameter("invalid JSON: a string is not valid UTF-8") from None


def parse_json(text: str) -> Any:
    """Parse JSON, rejecting values that records, file names and system calls cannot hold.

    Raises InvalidParameter for those, for invalid JSON and for excessive nesting.
    """
    if is_nested_beyond(text, _DEPTH_MAX):
        raise InvalidParameter("invalid JSON: exceeded max depth")
    try:
        return _DECODER.decode(text)
    except UnicodeError:
        raise InvalidParameter("invalid JSON: a string is not valid UTF-8") from None
    except json.JSONDecodeError as error:
        if error.msg == "Extra data":
            raise InvalidParameter("unexpected content after JSON") from None
        raise InvalidParameter(f"invalid JSON: {error.msg} (at byte {error.pos})") from None
    except ValueError as error:
        raise InvalidParameter(f"invalid JSON: {error}") from None


def _as_object(value: Any) -> dict[str, Any]:
    if isinstance(value, dict):
        return value
    kind = {list: "array", str: "string", bool: "bool", type(None): "null"}.get(
        type(value), "number"
    )
    raise InvalidParameter(f"invalid JSON: json: cannot unmarshal {kind} into an object")


def json_response(
    value: Any, *, status: int = 200, headers: Mapping[str, str] | None = None
) -> web.Response:
    """Return a JSON response in Docker's format: compact, on one line, with a final newline."""
    return encoded_json_response(json_text(value), status=status, headers=headers)


def json_text(value: Any) -> bytes:
    """Encode `value` as compact JSON for a response body."""
    return _ENCODER.encode(value).encode("utf-8", "replace")


def encoded_json_response(
    text: bytes, *, status: int = 200, headers: Mapping[str, str] | None = None
) -> web.Response:
    """Return a response whose body is already encoded JSON."""
    return web.Response(
        body=text + b"\n", status=status, content_type="application/json", headers=headers
    )


_RUNNING: set[asyncio.Task[Any]] = set()


async def run_shielded(work: Awaitable[T]) -> T:
    """Run `work` to completion even if the client disconnects.

    A handler is cancelled when its connection closes, which would leave a start or a removal half
    done. The task is stored here because the event loop keeps only weak references.
    """
    task = asyncio.ensure_future(work)
    _RUNNING.add(task)
    task.add_done_callback(_discard_task)
    return await asyncio.shield(task)


def _discard_task(task: asyncio.Task[Any]) -> None:
    _RUNNING.discard(task)
    if not task.cancelled():
        task.exception()  # mark it as retrieved: the client may have disconnected
