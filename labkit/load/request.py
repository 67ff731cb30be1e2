"""The requests of a load run: one that is sent at a steady rate, and one that reads a write back.

`{{id}}` stands for a value that no other request has, in this run or an earlier one. So if a
response contains that value, the application has stored this very write.
"""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any
from urllib.parse import quote

from labkit.base.errors import InvalidParameter

ID = "{{id}}"
ID_LENGTH = 18
"""Every ID is this long, so none contains another. Redis compresses only longer strings."""
BODY_MAX = 1 << 20
_PLACEHOLDER = re.compile(r"\{\{\s*([\w.-]+)\s*\}\}")
_RESPONSE_FIELD = re.compile(r"\{\{response\.([\w.-]+)\}\}")
_TOKEN = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_OWN_HEADERS = ("connection", "content-length", "transfer-encoding")
PUBLIC_HEADERS = ("accept", "accept-encoding", "accept-language", "content-type", "host")
_SECRET_MIN = 6
"""Masking a shorter value would garble responses that contain it by chance."""


@dataclass(frozen=True, slots=True, repr=False)
class Request:
    """An HTTP request. Its headers and its body may hold secrets, and are never stored."""

    method: str = "GET"
    path: str = "/"
    headers: tuple[tuple[str, str], ...] = ()
    body: str | None = None

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Request:
        """Return the request of which `asdict` made `fields`."""
        return cls(**{**fields, "headers": tuple(map(tuple, fields["headers"]))})

    @property
    def changes_data(self) -> bool:
        """Whether the method is one that writes."""
        return self.method not in ("GET", "HEAD", "OPTIONS")

    @property
    def has_id(self) -> bool:
        """Whether each request gets a value of its own."""
        return any(
            ID in text for text in (self.path, self.body or "", *dict(self.headers).values())
        )

    def conceal(self, text: str) -> str:
        """Mask the values of the headers in a text that the server has sent."""
        for name, value in self.headers:
            if name.lower() not in PUBLIC_HEADERS:
                for part in re.split(r"[\s;=:]+", value):
                    text = text.replace(part, "***") if len(part) >= _SECRET_MIN else text
        return text


def is_acknowledgement(status: int) -> bool:
    """Return whether a status confirms a write. A form is confirmed by a redirect to a page."""
    return 200 <= status < 300 or status in (302, 303)


def new_id_prefix() -> str:
    """Return the start that all IDs of one run share."""
    return f"w{secrets.token_hex(4)}"


def ids(prefix: str, series: int) -> Iterator[str]:
    """Yield IDs in ascending order. Each process of a run needs a `series` of its own."""
    return (f"{prefix}{series:02x}{number:07}" for number in count())


def id_pattern(prefix: str) -> re.Pattern[bytes]:
    """Return the pattern of one run's IDs."""
    return re.compile(re.escape(prefix).encode() + rb"[0-9a-f]{2}\d{7}")


def parse_request(
    path: str, method: str = "", header_lines: Sequence[str] = (), body: str | None = None
) -> Request:
    """Return the request that curl sends for `-X`, `-H` and `-d`. Raises InvalidParameter."""
    _check_path("--path", path)
    method = method or ("GET" if body is None else "POST")
    if not _TOKEN.fullmatch(method) or method != method.upper() or method == "CONNECT":
        raise InvalidParameter(f"-X: cannot send the method {method!r}", hint="-X POST")
    if body is not None and len(body) > BODY_MAX:
        raise InvalidParameter("-d: the body is larger than 1 MiB", hint="send a smaller one")
    parsed = [_parse_header(line) for line in header_lines]
    headers = [(name, value) for name, value in parsed if value is not None]
    if body is not None and all(name.lower() != "content-type" for name, _ in parsed):
        headers.append(("Content-Type", "application/x-www-form-urlencoded"))
    _check_placeholders([path, body or "", *(value for _, value in headers)], f"write {ID}")
    return Request(method, path, tuple(headers), body)


def parse_read(path: str, write: Request) -> Request:
    """Return the GET that reads `write` back, with its credentials. Raises InvalidParameter."""
    _check_path("--read", path)
    hint = f"write {ID}, or {{{{response.FIELD}}}} for a field of the write's JSON response"
    _check_placeholders([_RESPONSE_FIELD.sub("", path)], hint)
    if not write.has_id:
        raise InvalidParameter(
            f"--read cannot tell the writes apart: neither --path nor -d contains {ID}",
            hint=f"put it into a value that the application stores, as in -d 'item={ID}'",
        )
    headers = [
        (name, value)
        for name, value in write.headers
        if name.lower() not in ("content-type", "accept-encoding") and ID not in value
    ]
    return Request("GET", path, tuple(headers))


def with_response_fields(path: str, response: bytes) -> str:
    """Fill in each `{{response.FIELD}}` of a read's path. Return "" if the JSON lacks one."""

    def field(match: re.Match[str]) -> str:
        value = json.loads(response)
        for key in match[1].split("."):
            value = value[int(key) if isinstance(value, list) else key]
        if not isinstance(value, str | int):
            raise TypeError
        return quote(str(value), safe="")

    try:
        return _RESPONSE_FIELD.sub(field, path)
    except (ValueError, LookupError, TypeError, RecursionError):
        return ""


def _check_path(flag: str, path: str) -> None:
    if not path.startswith("/") or not path.isprintable():
        raise InvalidParameter(f"{flag} must begin with /", hint=f"{flag} /orders")
    if " " in _PLACEHOLDER.sub("", path):
        raise InvalidParameter(f"{flag} must not contain spaces: write %20")


def _check_placeholders(texts: Iterable[str], hint: str) -> None:
    for text in texts:
        for match in _PLACEHOLDER.finditer(text):
            if match[0] != ID:
                raise InvalidParameter(f"there is no placeholder {match[0]} here", hint=hint)


def _parse_header(line: str) -> tuple[str, str | None]:
    """Return a name and its value. As in curl, `Name:` removes a header and `Name;` is empty."""
    name, colon, value = line.partition(":")
    is_empty = not colon and line.endswith(";")
    name = name.removesuffix(";") if is_empty else name
    # The message does not quote the line, which may hold a secret.
    if not (colon or is_empty) or not _TOKEN.fullmatch(name) or not value.strip().isprintable():
        raise InvalidParameter(
            "-H: a header is a name, a colon and a value on one line",
            hint="-H 'Content-Type: application/json'",
        )
    if name.lower() in _OWN_HEADERS:
        raise InvalidParameter(f"-H: load sets the header {name} itself", hint="leave it out")
    return name, "" if is_empty else value.strip() or None
