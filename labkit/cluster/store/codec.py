"""The encoding of the store's log entries and snapshots."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.store.interface import Batch, Op, Stored

_PIECE_BYTES = 500_000
_ITEM_BYTES = 100
"""The estimated size of a key in a chunk, excluding its value."""


class Group(NamedTuple):
    """A list of batches that are committed together as one log entry.

    `client` is a unique client ID and `number` is its sequence number, starting at 1, so a group
    that is sent twice is applied once (dissertation 6.3). Without a client ID it is applied each
    time.
    """

    batches: tuple[Batch, ...]
    client: str = ""
    number: int = 0


def pack_group(group: Group) -> bytes:
    """Encode a group as a log record."""
    return dumps([group.client, group.number, [batch.wishes for batch in group.batches]])


def unpack_group(record: Any) -> Group:
    """Decode a group. Raises InvalidParameter if the record is malformed."""
    if not isinstance(record, bytes):
        raise InvalidParameter(f"not a record of the store: {record!r:.80}")
    fields = loads(record)
    try:
        client, number, batches = fields
        if not isinstance(client, str) or type(number) is not int:
            raise TypeError
        return Group(tuple(Batch(tuple(map(_unpack_op, ops))) for ops in batches), client, number)
    except (TypeError, ValueError):
        raise InvalidParameter(f"not a group of batches: {fields!r:.80}") from None


def _unpack_op(fields: Any) -> Op:
    key, value, based_on = fields
    if not isinstance(key, str) or not key:
        raise TypeError
    if not (value is None or isinstance(value, bytes)):
        raise TypeError
    if not (based_on is None or (type(based_on) is int and based_on >= 0)):
        raise TypeError
    return Op(key, value, based_on)


def pack_items(items: Sequence[Stored]) -> Iterator[bytes]:
    """Encode stored key-value pairs as records of about half a megabyte each."""
    begin = size = 0
    for number, item in enumerate(items):
        size += len(item.value) + _ITEM_BYTES
        if size > _PIECE_BYTES:
            yield dumps(items[begin : number + 1])
            begin, size = number + 1, 0
    if begin < len(items):
        yield dumps(items[begin:])


def unpack_items(record: bytes) -> Iterator[Stored]:
    """Decode the keys of one record. Raises InvalidParameter."""
    try:
        for key, value, revision, created in loads(record):
            yield Stored(key, value, revision, created)
    except (TypeError, ValueError):
        raise InvalidParameter("not a record of keys") from None
