"""A record format for JSON values that contain raw bytes: a JSON header followed by the bytes.

A 1.5 MB value is neither enlarged by a third, as in base64, nor scanned for quotes. The header has
`{"": LENGTH}` in place of each byte string.
"""

from __future__ import annotations

import json
from typing import Any

from labkit.base.errors import InvalidParameter

_LENGTH_BYTES = 4


def dumps(value: Any) -> bytes:
    """Encode a value made of lists, dicts with string keys, strings, numbers, None and bytes."""
    blobs: list[bytes] = []

    def extract_blob(blob: Any) -> dict[str, int]:
        if not isinstance(blob, bytes):
            raise TypeError(f"cannot encode a value of type {type(blob).__name__}")
        blobs.append(blob)
        return {"": len(blob)}

    text = json.dumps(
        value, separators=(",", ":"), ensure_ascii=False, default=extract_blob
    ).encode()
    return b"".join((len(text).to_bytes(_LENGTH_BYTES, "big"), text, *blobs))


def loads(record: bytes) -> Any:
    """Decode a record written by `dumps`. Raises InvalidParameter if it is malformed."""
    end = _LENGTH_BYTES + int.from_bytes(record[:_LENGTH_BYTES], "big")
    if len(record) < end or end == _LENGTH_BYTES:
        raise InvalidParameter(f"cannot read a record: {record[:20]!r} is not the start of one")
    text = record[_LENGTH_BYTES:end]
    offset = end

    def restore_blob(mapping: dict[str, Any]) -> Any:
        nonlocal offset
        size = mapping.get("")
        if size is None or len(mapping) > 1:
            return mapping
        if type(size) is not int or not 0 <= size <= len(record) - offset:
            raise ValueError(f"there are no {size!r:.40} bytes more")
        offset += size
        return record[offset - size : offset]

    try:
        value = json.loads(text, object_hook=restore_blob)
    except (ValueError, TypeError, RecursionError) as error:
        raise InvalidParameter(
            f"cannot read a record: {text[:60]!r} is not JSON: {error}"
        ) from None
    if offset != len(record):
        raise InvalidParameter(f"cannot read a record: {len(record) - offset} bytes too many")
    return value
