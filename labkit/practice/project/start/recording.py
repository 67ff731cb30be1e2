"""A recording: the requests of one use of an application, with their responses.

It holds what the user has typed, passwords included, so it exists only in memory.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property

from labkit.load import refusals
from labkit.load.exchange import Exchange, Target
from labkit.load.request import Request
from labkit.practice.project.start.fields import Field, fields_of

_WORDS = ("walrus", "badger", "falcon", "marmot", "turtle", "salmon")
_CLIENTS_OWN = re.compile(
    r"(?i)sec-.*|if-.*|accept-.*|proxy-.*|cache-control|connection|content-length|cookie|dnt|expect"
    r"|keep-alive|origin|pragma|priority|purpose|range|referer|te|transfer-encoding|upgrade.*"
    r"|user-agent|baggage|sentry-trace|traceparent|postman-token|x-request-id|x-correlation-id"
)
"""The headers that say nothing about the request, or that a replay must set anew."""
_LOCAL_HOST = re.compile(r"([\w.-]+\.)?localhost(:\d+)?|127\.0\.0\.1(:\d+)?")


def new_word() -> str:
    """Return a word that is easy to type, and that no application shows by chance."""
    return f"{secrets.choice(_WORDS)}{secrets.randbelow(900) + 100}"


class Recorded(Exchange):
    """An exchange that was watched, in the form in which a scenario's captures read one."""

    def __init__(
        self, request: Request, status: int, headers: Iterable[tuple[str, str]], body: bytes
    ) -> None:
        """`request` is as the client has sent it. The attribute keeps what a replay needs."""
        kept = tuple(filter(None, map(_replayed_header, request.headers)))
        super().__init__(Target("", 0), replace(request, headers=kept), "", len(body) + 1)
        self.status, self.body = status, body
        self._headers = [
            (name.lower().encode(errors="replace"), value.encode("latin-1", errors="replace"))
            for name, value in headers
        ]
        self.has_origin = bool(request.header("origin"))
        pairs = (pair.strip().partition("=") for pair in request.header("cookie").split(";"))
        self.sent_cookies = {name: value for name, _, value in pairs if value}

    @cached_property
    def fields(self) -> list[Field]:
        """The values of the request."""
        return fields_of(self.request)

    @cached_property
    def text(self) -> str:
        """The response's headers and body."""
        lines = [value.decode("latin-1") for _, value in self._headers]
        return "\n".join([*lines, self.body.decode(errors="replace")])

    @property
    def header_names(self) -> list[str]:
        return [name.decode() for name, _ in self._headers]

    @property
    def cookie_names(self) -> list[str]:
        """The cookies that the response sets or removes."""
        return [line.partition("=")[0].strip() for line in self.headers("set-cookie")]

    @cached_property
    def has_succeeded(self) -> bool:
        """Whether nothing shows that it was refused. After 307 or 308 a client sends it again."""
        return self.status < 400 and self.status not in (307, 308) and not refusals.error_in(self)

    @cached_property
    def operation(self) -> tuple[object, ...]:
        """A value that two attempts at the same thing share. GraphQL has one path for all."""
        body = [field for field in self.fields if field.place == "body"]
        queries = [field.value.partition("(")[0] for field in body if field.name == "query"]
        names = frozenset(field.name for field in body)
        path = re.sub(r"(?i)[?&](next|redirect\w*|return\w*)=[^&]*", "", self.request.path)
        return self.request.method, path, names, *queries

    def sends(self, text: str) -> bool:
        """Return whether a value of the request contains a text."""
        return any(text in field.value for field in self.fields)

    def shows(self, text: str) -> bool:
        """Return whether the response is a success whose body contains a text, or leads to it."""
        if self.status >= 300:
            return not self.sends(text) and text.encode() in refusals.record_in_redirect(self)
        return self.has_succeeded and text.encode() in self.body


def _replayed_header(header: tuple[str, str]) -> tuple[str, str] | None:
    name, value = header
    if _CLIENTS_OWN.fullmatch(name) or (name.lower() == "host" and _LOCAL_HOST.fullmatch(value)):
        return None
    if name.lower() == "accept":  # a browser lists a dozen types
        value = re.split("[,;]", value)[0].strip()
        return (name, value) if value not in ("*/*", "") else None
    return header
