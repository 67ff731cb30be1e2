"""Encoding of a request's path, query string and body."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import quote, urlencode


def encode_query(query: Mapping[str, Any] | None) -> str:
    """Encode a query string as Go's client does: sorted keys, true as 1, mappings as JSON."""
    if not query:
        return ""
    pairs: list[tuple[str, str]] = []
    for key in sorted(query):
        value = query[key]
        if value is None or value is False:
            continue
        for item in value if isinstance(value, list | tuple) else [value]:
            if item is True:
                item = "1"
            elif isinstance(item, Mapping):
                item = jsonlib.dumps(item, separators=(",", ":"), sort_keys=True)
            pairs.append((key, str(item)))
    return "?" + urlencode(pairs) if pairs else ""


def encode_body(
    json_body: Any, body: bytes | Iterable[bytes] | None, headers: Mapping[str, str] | None
) -> tuple[Any, dict[str, str]]:
    """Return the encoded request body and the headers to send with it."""
    merged = {"User-Agent": "labkit", **(headers or {})}
    if json_body is None:
        if body is not None and not isinstance(body, bytes):
            merged["Transfer-Encoding"] = "chunked"
        return body, merged
    merged.setdefault("Content-Type", "application/json")
    return jsonlib.dumps(json_body, separators=(",", ":")).encode() + b"\n", merged


def escape_path(path: str) -> str:
    """Percent-encode a URL path as Go's client does."""
    return quote(path, safe="/:@+,=~!$&()*;")


def is_stream(data: Any) -> bool:
    """Return whether a body is an iterable of chunks, which can be sent only once."""
    return data is not None and not isinstance(data, bytes)
