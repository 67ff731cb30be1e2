"""The tag-length-value records of an encoded container spec, with validation."""

from __future__ import annotations

import os
import struct
from collections.abc import Iterable
from typing import Final

from labkit.base.errors import InvalidParameter

MAX_MESSAGE_BYTES: Final = 16 << 20
"""A safety limit against exhausting memory. The kernel has its own limit on arguments and
environment (a quarter of the stack limit).
"""
_TOO_LARGE = "argument list too long: the container's spec exceeds 16 MiB"
_MAGIC, _VERSION = 0x50534B4C, 1
_RECORD = struct.Struct("=HHI")


def text(value: str | os.PathLike[str], what: str) -> bytes:
    """Encode a NUL-terminated C string.

    Raises InvalidParameter, naming the field `what`, if the value contains a NUL byte.
    """
    data = os.fsencode(value)
    if b"\0" in data:
        raise InvalidParameter(f"invalid {what}: it contains a NUL byte")
    return data + b"\0"


class Message:
    """A builder for a spec message. Raises InvalidParameter if the message grows too large."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []
        self._size = 16

    def record(self, tag: int, body: bytes) -> None:
        if len(body) >= MAX_MESSAGE_BYTES or self._size + len(body) >= MAX_MESSAGE_BYTES:
            raise InvalidParameter(_TOO_LARGE)
        self._parts += (_RECORD.pack(tag, 0, len(body)), body)
        self._size += 8 + len(body)

    def text(self, tag: int, value: str | os.PathLike[str], what: str) -> None:
        if os.fspath(value):
            self.record(tag, text(value, what))

    def texts(self, tag: int, values: Iterable[str], what: str) -> None:
        body = b"".join([text(value, what) for value in values])
        if body:
            self.record(tag, body)

    def add_records(self, records: bytes) -> None:
        """Append records that were already encoded by another message."""
        self._size += len(records)
        if self._size > MAX_MESSAGE_BYTES:
            raise InvalidParameter(_TOO_LARGE)
        self._parts.append(records)

    def records(self) -> bytes:
        return b"".join(self._parts)

    def finish(self) -> bytes:
        return struct.pack("=IIII", _MAGIC, _VERSION, self._size, 0) + b"".join(self._parts)
