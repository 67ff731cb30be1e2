"""The encoding of gossip messages as UDP datagrams."""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterator
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.cluster.gossip.table import GossipRecord
from labkit.cluster.gossip.types import (
    Ack,
    Member,
    Message,
    Ping,
    PingRequest,
    Records,
    Status,
    Sync,
)

_KINDS: dict[str, type[Any]] = {
    kind.__name__: kind for kind in (Ping, Ack, PingRequest, Sync, Records)
}
_MEMBERS, _RECORDS = 400, 32
"""The maximum numbers of members and records in one datagram of 64 kB."""
_BYTES_MAX = 4 << 20


def pack(message: Message) -> Iterator[bytes]:
    """Encode a message as one datagram, or as several if it is too large."""
    for fragment in _fragment(message):
        text = json.dumps([type(fragment).__name__, *fragment], separators=(",", ":"))
        yield zlib.compress(text.encode(), 1)


def _fragment(message: Message) -> Iterator[Message]:
    if isinstance(message, Records):
        for at in range(0, len(message.records), _RECORDS):
            yield message._replace(records=message.records[at : at + _RECORDS])
    elif isinstance(message, Sync):
        count = max(-(-len(message.members) // _MEMBERS), -(-len(message.records) // _RECORDS), 1)
        for index in range(count):
            yield message._replace(
                members=message.members[index * _MEMBERS : (index + 1) * _MEMBERS],
                records=message.records[index * _RECORDS : (index + 1) * _RECORDS],
                reply=message.reply and index == count - 1,
            )
    else:
        yield message


def unpack(data: bytes) -> Message:
    """Decode one datagram written by `pack`. Raises InvalidParameter if it is malformed."""
    try:
        reader = zlib.decompressobj()
        kind, *fields = json.loads(reader.decompress(data, _BYTES_MAX))
        raw = _KINDS[kind](*fields)
        message: Message
        if isinstance(raw, Sync):
            message = raw._replace(members=_members(raw.members), records=_records(raw.records))
        elif isinstance(raw, Records):
            message = raw._replace(records=_records(raw.records))
        else:
            message = raw._replace(rumours=_members(raw.rumours))
    except (ValueError, TypeError, KeyError, zlib.error) as error:
        raise InvalidParameter(f"cannot decode a gossip message: {error}") from None
    return message


def _members(rows: Any) -> tuple[Member, ...]:
    return tuple(
        Member(int(name), int(incarnation), Status(status)) for name, incarnation, status in rows
    )


def _records(rows: Any) -> tuple[GossipRecord, ...]:
    return tuple(
        GossipRecord(str(key), int(owner), int(time), value, str(scope))
        for key, owner, time, value, scope in rows
    )
