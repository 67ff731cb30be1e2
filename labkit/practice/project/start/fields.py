"""The values in a request: segments of its path, parameters, fields of its body, and headers."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Literal, NamedTuple
from urllib.parse import quote, quote_plus, unquote, unquote_plus

from labkit.load.request import PLACEHOLDER, Request

Place = Literal["path", "parameter", "body", "header"]
_PART = re.compile(r'(\bname="([^"\r\n]*)"\r\n(?:[^\r\n]+\r\n)*\r\n)(.*?)(?=\r\n--)', re.DOTALL)
_SCHEME = re.compile(r"(?i)(bearer|token|jwt|basic) +")
_DEPTH_MAX = 32


class Field(NamedTuple):
    """A value that a request carries. A segment of the path has the name of the one before it."""

    place: Place
    name: str
    value: str


Rule = Callable[[Field], str]
"""A function that returns a field's value, with placeholders wherever it is to vary."""


def fields_of(request: Request) -> list[Field]:
    """Return every value of a request."""
    fields = []

    def collect(field: Field) -> str:
        fields.append(field)
        return field.value

    rewrite(request, collect)
    return fields


def rewrite(request: Request, rule: Rule) -> Request:
    """Return the request with each value replaced by the rule's, encoded for its place."""

    def apply(place: Place, name: str, value: str) -> str:
        return rule(Field(place, name, _plain(value)))

    request = replace(request, body=request.body and _plain(request.body))
    path, _, query = request.path.partition("?")
    segments = [unquote(segment) for segment in path.split("/")]
    path = "/".join(
        _encoded(apply("path", before, segment), _in_path) if segment else ""
        for before, segment in zip(["", *segments], segments, strict=False)
    )
    if query:
        path += f"?{_form(query, partial(apply, 'parameter'))}"
    body = request.body and _body(request, request.body, partial(apply, "body"))
    headers = tuple(
        (name, _header(name, _plain(value), partial(apply, "header")))
        for name, value in request.headers
    )
    return replace(request, path=path, body=body, headers=headers)


def _plain(text: str) -> str:
    """Return a recorded text in which nothing can be taken for a placeholder."""
    return re.sub(r"\{(?=\{)", "{ ", text)


_Apply = Callable[[str, str], str]


def _header(name: str, value: str, apply: _Apply) -> str:
    if name.lower() == "content-type":
        return value
    if name.lower() == "cookie":
        pairs = (pair.strip().partition("=") for pair in value.split(";"))
        return "; ".join(f"{key}={apply(f'cookie {key}', text)}" for key, _, text in pairs)
    scheme = match[0] if (match := _SCHEME.match(value)) else ""
    return scheme + apply(name, value.removeprefix(scheme))


def _body(request: Request, body: str, apply: _Apply) -> str:
    content_type = request.header("content-type").lower()
    if body.lstrip().startswith(("{", "[")):
        try:
            return _json(json.loads(body), "", apply, 0)
        except (ValueError, RecursionError):
            return apply("", body)
    if "urlencoded" in content_type:
        return _form(body, apply)
    if "multipart/" in content_type:
        return _PART.sub(lambda part: part[1] + apply(part[2], part[3]), body)
    return apply("", body)


def _form(text: str, apply: _Apply) -> str:
    pairs = []
    for key, equals, value in (pair.partition("=") for pair in text.split("&")):
        name = unquote_plus(key)
        if equals:
            value = _encoded(apply(name, unquote_plus(value)), _in_form)
            pairs.append(f"{_in_form(name)}={value}")
        else:
            pairs.append(_encoded(apply("", name), _in_form))
    return "&".join(pairs)


def _json(value: object, name: str, apply: _Apply, depth: int) -> str:
    if depth > _DEPTH_MAX:
        raise RecursionError
    if isinstance(value, dict):
        pairs = (
            f"{json.dumps(_plain(key))}: {_json(item, key, apply, depth + 1)}"
            for key, item in value.items()
        )
        return f"{{{', '.join(pairs)}}}"
    if isinstance(value, list):
        return f"[{', '.join(_json(item, name, apply, depth + 1) for item in value)}]"
    if isinstance(value, str):
        return f'"{_encoded(apply(name, value), _in_json)}"'
    return apply(name, str(value)) if type(value) is int else json.dumps(value)


def _encoded(text: str, encode: Callable[[str], str]) -> str:
    """Encode all of a text but its placeholders."""
    parts = PLACEHOLDER.split(text)
    return "".join(
        f"{{{{{part}}}}}" if index % 2 else encode(part) for index, part in enumerate(parts)
    )


def _in_path(text: str) -> str:
    return quote(text, safe="@:+,=;", errors="replace")


def _in_form(text: str) -> str:
    return quote_plus(text, safe="@/[]", errors="replace")


def _in_json(text: str) -> str:
    return json.dumps(text)[1:-1]
