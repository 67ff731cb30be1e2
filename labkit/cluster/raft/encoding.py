"""The encoding of Raft messages, for transports and traces.

`unpack` validates all external input, so a Node only receives fields of the right type and range.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.raft.errors import BadMessage
from labkit.cluster.raft.types import (
    Append,
    AppendReply,
    Config,
    Entry,
    EntryKind,
    InstallSnapshot,
    Message,
    ReadRequest,
    ReadResponse,
    SnapshotReply,
    TimeoutNow,
    Vote,
    VoteReply,
)

KINDS: dict[str, type[Any]] = {
    kind.__name__: kind
    for kind in (
        Vote,
        VoteReply,
        Append,
        AppendReply,
        InstallSnapshot,
        SnapshotReply,
        TimeoutNow,
        ReadRequest,
        ReadResponse,
    )
}

LARGEST = 2**53
"""The limit on numbers: larger ones are not exact in every JSON parser."""
_NUMBER_BYTES = 8


def pack(message: Message) -> list[Any]:
    """Return a message as `[kind, field, …]`. Commands must be serializable by `blobs.dumps`."""
    fields = [_pack_field(value) for value in message]
    return [type(message).__name__, *fields]


def encode_body(message: Message) -> bytes:
    """Encode a message body, which can be reused in the frames of several followers."""
    return dumps(pack(message))


def encode_numbered(number: int, body: bytes) -> bytes:
    """Prefix an encoded body with its sequence number."""
    return number.to_bytes(_NUMBER_BYTES, "big") + body


def decode(frame: bytes) -> tuple[int, Message]:
    """Decode a frame into its sequence number and message. Raises BadMessage if malformed."""
    try:
        return int.from_bytes(frame[:_NUMBER_BYTES], "big"), unpack(loads(frame[_NUMBER_BYTES:]))
    except BadMessage:
        raise
    except InvalidParameter as error:
        raise BadMessage(f"cannot read a frame: {error}") from None


def summarize_message(message: Message) -> list[Any]:
    """Return a message as JSON for views and traces, with bytes replaced by their length."""
    summary: list[Any] = _without_bytes(pack(message))
    return summary


def _without_bytes(value: Any) -> Any:
    if isinstance(value, bytes):
        return f"{len(value)} bytes"
    return [_without_bytes(item) for item in value] if isinstance(value, list) else value


def pack_entry(entry: Entry) -> list[Any]:
    """Return an entry as `[index, term, kind, data]`."""
    data = pack_config(entry.data) if entry.kind is EntryKind.CONFIG else entry.data
    return [entry.index, entry.term, int(entry.kind), data]


def pack_config(config: Config) -> list[list[int]]:
    """Return a configuration as three sorted lists: voters, outgoing voters, learners."""
    return [sorted(group) for group in config]


def _pack_field(value: Any) -> Any:
    if isinstance(value, Config):
        return pack_config(value)
    if isinstance(value, tuple) and all(isinstance(item, Entry) for item in value):
        return [pack_entry(entry) for entry in value]
    return value


def unpack(packed: Any) -> Message:
    """Validate and return a packed message. Raises BadMessage if malformed."""
    if not isinstance(packed, list) or not packed or not isinstance(packed[0], str):
        raise BadMessage(f"cannot read a message: {_short(packed)} is not one")
    kind = KINDS.get(packed[0])
    if kind is None:
        raise BadMessage(f"cannot read a message: there is no kind {_short(packed[0])}")
    names: tuple[str, ...] = kind._fields
    if len(packed) != len(names) + 1:
        raise BadMessage(f"cannot read {packed[0]}: it has {len(names)} fields: {', '.join(names)}")
    values = []
    for name, value in zip(names, packed[1:], strict=True):
        try:
            values.append(_READERS[name](value))
        except (TypeError, ValueError) as error:
            raise BadMessage(f"cannot read {packed[0]}.{name}: {error}") from None
    message: Message = kind(*values)
    if message.sender == 0:
        raise BadMessage(f"cannot read {packed[0]}: node ids start at 1")
    return message


def unpack_entry(packed: Any) -> Entry:
    """Validate and return a packed entry. Raises TypeError or ValueError."""
    if not isinstance(packed, list) or len(packed) != 4:
        raise TypeError(f"{_short(packed)} is not an entry")
    kind = EntryKind(_number(packed[2]))
    data = unpack_config(packed[3]) if kind is EntryKind.CONFIG else packed[3]
    return Entry(_number(packed[0]), _number(packed[1]), kind, data)


def unpack_config(packed: Any) -> Config:
    """Validate and return a packed configuration. Raises TypeError or ValueError."""
    if not isinstance(packed, list) or len(packed) != 3:
        raise TypeError(f"{_short(packed)} is not a configuration")
    groups = []
    for group in packed:
        if not isinstance(group, list):
            raise TypeError(f"{_short(group)} is not a list of nodes")
        groups.append(frozenset(_number(node) for node in group))
    if not groups[0] or 0 in frozenset().union(*groups):
        raise ValueError("a configuration needs voters, and node ids start at 1")
    return Config(*groups)


def _number(value: Any) -> int:
    if type(value) is not int:
        raise TypeError(f"{_short(value)} is not a whole number")
    if not 0 <= value < LARGEST:
        raise ValueError(f"{value} is out of range")
    return value


def _index_or_none(value: Any) -> int:
    return -1 if value == -1 and type(value) is int else _number(value)


def _flag(value: Any) -> bool:
    if type(value) is not bool:
        raise TypeError(f"{_short(value)} is neither true nor false")
    return value


def _bytes(value: Any) -> bytes:
    if not isinstance(value, bytes):
        raise TypeError(f"{_short(value)} is not bytes")
    return value


def _entries(value: Any) -> tuple[Entry, ...]:
    if not isinstance(value, list):
        raise TypeError(f"{_short(value)} is not a list of entries")
    return tuple(unpack_entry(entry) for entry in value)


def _context(value: Any) -> Any:
    if not isinstance(value, str | int):
        raise TypeError(f"{_short(value)} is neither a number nor a string")
    return value if isinstance(value, str) else _number(value)


def _short(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "…"


_READERS: dict[str, Callable[[Any], Any]] = dict.fromkeys(
    (
        "term",
        "sender",
        "last_index",
        "last_term",
        "prev_index",
        "prev_term",
        "commit",
        "round",
        "hint_index",
        "hint_term",
        "index_term",
        "offset",
    ),
    _number,
)
_READERS.update(
    index=_index_or_none,
    pre=_flag,
    transfer=_flag,
    granted=_flag,
    ok=_flag,
    done=_flag,
    entries=_entries,
    config=unpack_config,
    data=_bytes,
    context=_context,
)
