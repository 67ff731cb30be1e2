"""The source of a request's value: an earlier response, and the capture that finds it there.

Load-testing tools call this correlation. A token is known by its looks. A number such as 1 could
come from anywhere, so it is traced only where a name says that it is a key.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from labkit.load.captures import Query, as_text, json_of
from labkit.load.request import path_of
from labkit.practice.project.start.fields import Field
from labkit.practice.project.start.recording import Recorded

_KEY_NAME = re.compile(r"(?i:(.*[_.-])?(id|uuid|pk|key|slug|code|result)s?)|.*[a-z]Ids?")
_TOKEN_NAME = re.compile(r"(?i)csrf|xsrf|token|nonce")
_TOKEN = re.compile(r"(?=.*\d)(?=.*[A-Za-z])[!-~]{8,}|[!-~]{20,}")
_IDENTIFIER = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_FORM_NAME = re.compile(r"""<(?:input|meta)\b[^<>]*?\sname ?= ?["']?([^"'\s<>]+)""")
_DEPTH_MAX = 8
_CONTEXT_MAX = 24


class Source(NamedTuple):
    """A value in a response, and what to call it."""

    exchange: Recorded
    query: Query
    name: str


def source_of(field: Field, earlier: Sequence[Recorded]) -> Source | None:
    """Return where a field's value came from, given the exchanges before its request."""
    if _is_token(field, earlier):
        return _source_of_token(field, earlier)
    return _source_of_key(field, earlier) if field.value else None


def source_of_path(path: str, earlier: Sequence[Recorded]) -> tuple[Source, str] | None:
    """Return the response that gave a new record's URL with which `path` begins, and that URL."""
    for exchange in reversed(earlier):
        if not (exchange.request.changes_data and exchange.has_succeeded):
            continue
        queries = [Query("header", "Location")]
        queries += [query for query, _, value in _leaves(exchange) if "/" in value]
        for query in queries:
            url = path_of(query.find(exchange) or "")
            has_key = re.search(r"\d", re.sub(r"/v\d+\b", "", url))
            if has_key and (path == url or path.startswith((f"{url.rstrip('/')}/", f"{url}?"))):
                return Source(exchange, query, "location"), url
    return None


def _is_token(field: Field, earlier: Sequence[Recorded]) -> bool:
    """Return whether a value looks generated, and was in a response before any request had it."""
    if not (_TOKEN.fullmatch(field.value) or (field.value and _TOKEN_NAME.search(field.name))):
        return False
    if field.place == "header" and field.name.lower() in ("accept", "host"):
        return False
    for exchange in earlier:
        if any(other.value == field.value for other in exchange.fields):
            return False
        if field.value in exchange.text or any(_queries_for(field.value, exchange)):
            return True
    return False


def _source_of_token(field: Field, earlier: Sequence[Recorded]) -> Source | None:
    # A response to a request that has the token can only repeat it.
    givers = [item for item in reversed(earlier) if item.has_succeeded]
    givers = [item for item in givers if not item.sends(field.value)]
    for exchange in givers:
        for query, name in _queries_for(field.value, exchange):
            return Source(exchange, query, name)
    for exchange in givers:  # the form was shown again after a mistake, with another token
        if (query := Query("form", field.name)).find(exchange):
            return Source(exchange, query, field.name)
    for exchange in givers:
        if pattern := _pattern_for(field.value, exchange):
            return Source(exchange, pattern, field.name)
    return None


def _queries_for(value: str, exchange: Recorded) -> Iterator[tuple[Query, str]]:
    """Yield each capture that finds exactly this value in a response, with a name for it."""
    candidates = [(query, name) for query, name, leaf in _leaves(exchange) if leaf == value]
    names = dict.fromkeys(_FORM_NAME.findall(exchange.text))
    if value[:6] in exchange.text:  # parsing a page takes long; the rest may be escaped in it
        candidates += [(Query("form", name), name) for name in names]
    candidates += [(Query("cookie", name), name) for name in exchange.cookie_names]
    candidates += [(Query("header", name), name) for name in exchange.header_names]
    for query, name in candidates:
        if query.find(exchange) in (value, unquote(value)):
            yield query, name


def _pattern_for(value: str, exchange: Recorded) -> Query | None:
    """Return a regular expression that finds a value by the text before it."""
    before, is_there, _ = exchange.body.decode(errors="replace").partition(value)
    context = re.split(r"[^ -~]|localhost:\d+|\d{3,}|\{\{", before[-_CONTEXT_MAX:])[-1].lstrip()
    extra = re.escape("".join(sorted(set(re.findall(r"[^\w-]", value)))))
    literal = re.escape(context).replace("\\ ", " ")
    query = Query("regex", rf"{literal}([\w{extra}-]+)")
    return query if is_there and context and query.find(exchange) == value else None


def _source_of_key(field: Field, earlier: Sequence[Recorded]) -> Source | None:
    """Return the response that has given a key, such as the 7 of `/orders/7` or `order_id=7`."""
    is_named = field.place != "header" and _KEY_NAME.fullmatch(field.name)
    if not (is_named or field.place == "path"):
        return None
    sources = []
    for exchange in reversed(earlier):
        if exchange.request.changes_data and exchange.has_succeeded:
            sources += [
                Source(exchange, query, name)
                for query, name, value in _leaves(exchange)
                if value == field.value and (not name or _KEY_NAME.fullmatch(name))
            ]
    noun = re.sub(r"(?i)[_-]?ids?$|s$", "", field.name).lower()

    def rank(source: Source) -> tuple[bool, bool]:
        """On empty data every first key is 1, so prefer that of the thing which the name says."""
        is_own_key = source.name.lower().strip("_") in ("", "id", "pk", "uuid")
        collection = source.exchange.request.path.rstrip("/").rpartition("/")[2]
        place = source.query.argument + (collection if is_own_key else "")
        return noun not in place.lower(), not is_own_key

    best = min(sources, key=rank, default=None)
    return best and best._replace(name=f"{noun or 'new'}_id")


def _leaves(exchange: Recorded) -> Iterator[tuple[Query, str, str]]:
    """Yield the capture, the name and the text of each string and integer in a JSON response."""

    def walk(value: object, path: str, name: str, depth: int) -> Iterator[tuple[Query, str, str]]:
        if type(value) in (str, int):
            yield Query("json", path), name, as_text(value)
        elif isinstance(value, dict) and depth < _DEPTH_MAX:
            for key, item in value.items():
                step = f".{key}" if _IDENTIFIER.fullmatch(key) else f"[{json.dumps(key)}]"
                yield from walk(item, path + step, key, depth + 1)
        elif isinstance(value, list) and depth < _DEPTH_MAX:
            for index, item in enumerate(value):
                yield from walk(item, f"{path}[{index}]", name, depth + 1)

    return walk(json_of(exchange.body), "$", "", 0)
