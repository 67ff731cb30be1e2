"""Frames for writes that a follower forwards to the leader, and for their results."""

from __future__ import annotations

from typing import Any, NamedTuple

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.raft.errors import BadMessage
from labkit.cluster.store.errors import OutcomeUnknown, ProposalDropped, SessionExpired
from labkit.cluster.store.interface import Written
from labkit.cluster.store.sessions import Answer

_MARK = b"\xff" * 8
"""A marker in place of a Raft frame's sequence number, which never gets this large."""
_ERRORS: dict[str, type[LabkitError]] = {
    kind.__name__: kind
    for kind in (Conflict, OutcomeUnknown, InvalidParameter, ProposalDropped, SessionExpired)
}


class ForwardedWrite(NamedTuple):
    """A follower's request to write a group; `number` is its request ID."""

    number: int
    record: bytes


class ForwardedResult(NamedTuple):
    """The result of a forwarded write."""

    number: int
    answer: Answer


def encode_request(number: int, record: bytes) -> bytes:
    """Return the frame for a forwarded write."""
    return _MARK + dumps(["write", number, record])


def encode_result(number: int, answer: Answer) -> bytes:
    """Return the frame for the result of a forwarded write."""
    if not isinstance(answer, LabkitError):
        return _MARK + dumps(["written", number, answer])
    name = type(answer).__name__
    # A non-leader has written nothing, so the follower can retry with the next leader.
    kind = name if name in _ERRORS else ProposalDropped.__name__
    return _MARK + dumps(["refused", number, [kind, answer.message, answer.hint]])


def is_forwarded(frame: bytes) -> bool:
    """Return whether a frame is a forwarding frame, not a Raft message."""
    return frame.startswith(_MARK)


def decode_forwarded(frame: bytes) -> ForwardedWrite | ForwardedResult:
    """Decode a forwarding frame. Raises BadMessage if it is malformed."""
    decoded: Any = None
    try:
        decoded = loads(frame[len(_MARK) :])
        kind, number, content = decoded
        if type(number) is not int or number < 1:
            raise TypeError
        if kind == "write" and isinstance(content, bytes):
            return ForwardedWrite(number, content)
        if kind == "written":
            return ForwardedResult(number, tuple(_written(*answer) for answer in content))
        if kind == "refused":
            name, message, hint = content
            return ForwardedResult(number, _ERRORS[name](str(message), hint=hint and str(hint)))
    except (TypeError, ValueError, KeyError, InvalidParameter):
        pass
    raise BadMessage(f"cannot read a forwarded write: {decoded!r:.80}")


def _written(revision: Any, refused: Any) -> Written:
    if type(revision) is not int or not (refused is None or isinstance(refused, str)):
        raise TypeError
    return Written(revision, refused)
