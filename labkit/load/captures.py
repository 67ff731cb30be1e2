"""The values that a scenario takes from a response, for later requests or for a condition.

json $.user.token      a JSONPath (RFC 9535); the first match counts
header Location
form csrf_token        the <input> or the <meta> of that name in an HTML page
cookie XSRF-TOKEN      one that this response has set
regex id=(\\d+)        the first group, or else the whole match
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import unquote

from labkit.base.errors import InvalidParameter
from labkit.load.request import path_of

if TYPE_CHECKING:
    from jsonpath import CompoundJSONPath, JSONPath

    from labkit.load.exchange import Exchange

KINDS = ("json", "header", "form", "cookie", "regex")
RESPONSE_FIELD = "field"
"""The kind behind `{{response.rows.0.key}}`, whose parts are keys or indexes as the JSON has it."""
_VALUE_MAX = 1 << 14


class Query(NamedTuple):
    """Where a value is in a response."""

    kind: str
    argument: str

    def __str__(self) -> str:
        return f"{self.kind} {self.argument}"

    def find(self, exchange: Exchange) -> str | None:
        """Return the value, or None if the response has none that a request can carry."""
        with suppress(ValueError, LookupError, TypeError, RecursionError, re.error):
            for value in _FINDERS[self.kind](self.argument, exchange):
                text = as_text(value)
                is_scalar = isinstance(value, str | int | float)
                return text if is_scalar and text.isprintable() and len(text) < _VALUE_MAX else None
        return None


def as_text(value: object) -> str:
    """Return a string as it is, and any other value as JSON."""
    return value if isinstance(value, str) else json.dumps(value)


def parse_query(text: str) -> Query:
    """Return the query for such a text as `json $.token`. Raises InvalidParameter."""
    kind, _, argument = text.strip().partition(" ")
    argument = argument.strip()
    if kind not in KINDS or not argument or not argument.isprintable():
        raise InvalidParameter(f"a value comes from {', '.join(KINDS)}, and then its name or path")
    try:
        if kind == "json":
            _json_path(argument)
        elif kind == "regex":
            re.compile(argument)
    except (ValueError, re.error, RecursionError, OverflowError) as error:
        reason = str(error).partition("\n")[0]
        raise InvalidParameter(f"{argument} is not valid after `{kind}`: {reason}") from None
    return Query(kind, argument)


@lru_cache(maxsize=2)
def json_of(body: bytes) -> Any:
    """Return a body's JSON, or None. One list is often asked about many writes."""
    try:
        return json.loads(body)
    except (ValueError, RecursionError):
        return None


@lru_cache(maxsize=32)
def _json_path(text: str) -> JSONPath | CompoundJSONPath:
    import jsonpath  # it would slow the start of every sender and reader

    try:
        return jsonpath.compile(text)
    except jsonpath.JSONPathError as error:
        raise ValueError(error.args[0]) from None


def _in_json(path: str, exchange: Exchange) -> Iterable[object]:
    import jsonpath

    document = json_of(exchange.body)
    if not isinstance(document, dict | list):  # the library would parse a string once more
        return [document] if path == "$" else []
    try:
        return _json_path(path).findall(document)
    except jsonpath.JSONPathError:
        return []


def _in_field(path: str, exchange: Exchange) -> Iterable[object]:
    value = json_of(exchange.body)
    for key in path.split("."):
        value = value[int(key) if isinstance(value, list) else key]
    return [value]


def _in_header(name: str, exchange: Exchange) -> Iterable[object]:
    values = exchange.headers(name.lower())
    if name.lower() == "location":
        return [path_of(value, exchange.request.path) for value in values]
    return values


def _in_cookie(name: str, exchange: Exchange) -> Iterable[object]:
    pairs = (line.partition(";")[0].partition("=") for line in exchange.headers("set-cookie"))
    return [unquote(value.strip('" ')) for key, _, value in pairs if key.strip() == name]


def _in_form(name: str, exchange: Exchange) -> Iterable[object]:
    from html.parser import HTMLParser

    values: list[object] = []

    class Fields(HTMLParser):
        def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
            attributes = dict(attrs)
            if tag in ("input", "meta") and attributes.get("name") == name:
                values.append(attributes.get("value" if tag == "input" else "content") or "")

    with suppress(AssertionError):  # its way of rejecting a malformed <![ section
        Fields().feed(exchange.body.decode(errors="replace"))
    return values


def _in_text(pattern: str, exchange: Exchange) -> Iterable[object]:
    match = re.search(pattern, exchange.body.decode(errors="replace"))
    return [match[1 if match.re.groups else 0]] if match else []


_FINDERS: dict[str, Callable[[str, Exchange], Iterable[object]]] = {
    "json": _in_json,
    RESPONSE_FIELD: _in_field,
    "header": _in_header,
    "form": _in_form,
    "cookie": _in_cookie,
    "regex": _in_text,
}
