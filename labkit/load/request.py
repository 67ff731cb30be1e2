"""One request of a load run, with its placeholders.

`{{id}}` stands for a value that no other request has, in this run or an earlier one. So if a
response contains that value, the application has stored this very write.
"""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import count
from typing import Any
from urllib.parse import quote, urljoin, urlsplit

from labkit.base.errors import InvalidParameter

ID = "{{id}}"
ID_LENGTH = 18
"""Every ID is this long, so none contains another. Redis compresses only longer strings."""
BODY_MAX = 1 << 20
PLACEHOLDER = re.compile(r"\{\{\s*([\w.-]+)\s*\}\}")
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
    omitted: tuple[str, ...] = ()
    """The headers, in lowercase, that are not to get their default values."""
    secrets: tuple[str, ...] = ()
    """Values of the session, which `conceal` masks like those of the headers."""

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Request:
        """Return the request of which `asdict` made `fields`."""
        headers = tuple(map(tuple, fields["headers"]))
        omitted = tuple(fields["omitted"])
        return cls(fields["method"], fields["path"], headers, fields["body"], omitted)

    def __str__(self) -> str:
        """Return the method and the path. A query may hold a secret."""
        return f"{self.method} {self.path.partition('?')[0]}"

    @property
    def changes_data(self) -> bool:
        """Whether the method is one that writes."""
        return self.method not in ("GET", "HEAD", "OPTIONS")

    @property
    def has_id(self) -> bool:
        """Whether each request gets a value of its own."""
        return any(ID in text for text in self.texts)

    @property
    def texts(self) -> list[str]:
        """The parts that can have placeholders."""
        return [self.path, self.body or "", *(value for _, value in self.headers)]

    def header(self, name: str) -> str:
        """Return the value of a header, given in lowercase, or ""."""
        return next((value for key, value in self.headers if key.lower() == name), "")

    def filled(self, values: Mapping[str, str], in_headers: Mapping[str, str]) -> Request:
        """Return the request with values for its placeholders, each escaped for its place."""
        content_type = self.header("content-type")
        escape: Callable[[str], str] = str
        if "json" in content_type:
            escape = _in_json
        elif "urlencoded" in content_type:
            escape = _in_url
        return replace(
            self,
            path=filled_path(self.path, values),
            headers=tuple((name, fill(value, in_headers).strip()) for name, value in self.headers),
            body=self.body and fill(self.body, values, escape),
        )

    def conceal(self, text: str) -> str:
        """Mask the secrets, and the values of the headers, in a text that the server has sent."""
        for secret in _secrets_of(self.headers, self.secrets):
            text = text.replace(secret, "***")
        return text


@lru_cache(maxsize=8)
def _secrets_of(headers: tuple[tuple[str, str], ...], values: tuple[str, ...]) -> list[str]:
    parts = [form(value) for value in values for form in (str, _in_url, _in_json)]
    for name, value in headers:
        if name.lower() not in PUBLIC_HEADERS:
            parts += re.split(r"[\s;=:]+", value)
    return [part for part in parts if len(part) >= _SECRET_MIN]


def placeholders(texts: Iterable[str]) -> set[str]:
    """Return the names of the placeholders in some texts."""
    return {name for text in texts for name in PLACEHOLDER.findall(text)}


def fill(text: str, values: Mapping[str, str], escape: Callable[[str], str] = str) -> str:
    """Replace the placeholders that have a value."""
    return PLACEHOLDER.sub(lambda m: escape(values[m[1]]) if m[1] in values else m[0], text)


def filled_path(path: str, values: Mapping[str, str]) -> str:
    """Fill a path. It may begin with a captured URL, whose host is ignored."""
    start = PLACEHOLDER.match(path)
    if start is None or start[1] not in values:
        return fill(path, values, _in_url)
    return path_of(values[start[1]]) + fill(path[start.end() :], values, _in_url)


def path_of(url: str, base: str = "/") -> str:
    """Return the path and the query of a URL, which may be relative to the path `base`."""
    try:
        parts = urlsplit(urljoin(f"http://host{base}", url))
    except ValueError:
        return base
    return f"/{parts.path.removeprefix('/')}" + (f"?{parts.query}" if parts.query else "")


def _in_url(value: str) -> str:
    return quote(value, safe="", errors="surrogateescape")


def _in_json(value: str) -> str:
    return json.dumps(value)[1:-1]


def is_acknowledgement(status: int) -> bool:
    """Return whether a status confirms a write. A form is confirmed by a redirect to a page."""
    return 200 <= status < 300 or status in (302, 303)


def new_id_prefix() -> str:
    """Return the start that all IDs of one run share."""
    return f"w{secrets.token_hex(4)}"


def ids(prefix: str, series: int, first: int = 0) -> Iterator[str]:
    """Yield IDs in ascending order. Each process of a run needs a `series` of its own."""
    return (f"{prefix}{series:02x}{number:07}" for number in count(first))


def id_pattern(prefix: str) -> re.Pattern[bytes]:
    """Return the pattern of one run's IDs."""
    return re.compile(re.escape(prefix).encode() + rb"[0-9a-f]{2}\d{7}")


def parse_request(
    path: str, method: str = "", lines: Sequence[str] = (), body: str | None = None
) -> Request:
    """Return the request that curl sends for `-X`, `-H` and `-d`. Raises InvalidParameter."""
    method = method or ("GET" if body is None else "POST")
    if not _TOKEN.fullmatch(method) or method != method.upper() or method == "CONNECT":
        raise InvalidParameter(f"-X: cannot send the method {method!r}", hint="-X POST")
    if body is not None and len(body) > BODY_MAX:
        raise InvalidParameter("-d: the body is larger than 1 MiB", hint="send a smaller one")
    parsed = [_parse_header(line) for line in lines]
    headers = [(name, value) for name, value in parsed if value is not None]
    if body is not None and all(name.lower() != "content-type" for name, _ in parsed):
        headers.append(("Content-Type", "application/x-www-form-urlencoded"))
    omitted = tuple(name.lower() for name, value in parsed if value is None)
    return Request(method, path, tuple(headers), body, omitted)


def check_path(subject: str, path: str) -> None:
    """Raise InvalidParameter unless a request can have this path. `subject` names it."""
    if not path.startswith("/") or not path.isprintable():
        raise InvalidParameter(f"{subject} must begin with /", hint=f"{subject} /orders")
    if " " in PLACEHOLDER.sub("", path):
        raise InvalidParameter(f"{subject} must not contain spaces: write %20")


def header_lines(text: str) -> list[str]:
    """Return the headers in a file's text."""
    return [line.strip() for line in text.splitlines() if line.strip()]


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
