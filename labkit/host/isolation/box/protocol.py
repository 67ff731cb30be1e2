"""The frames exchanged between the daemon and a box, as defined in native/box.h."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from dataclasses import dataclass, field

from labkit.base.errors import SystemFailure
from labkit.host.isolation.spec import Step

MAX_FRAME = 1 << 20
_FIXED_FIELDS = 4
_FIELDS_PER_STEP = 6


@dataclass(frozen=True, slots=True)
class BoxReply:
    """The result of one box operation.

    On failure, `message` names the call, object and reason, and `hint` the next step. `steps` is
    always set.
    """

    ok: bool
    result: dict[str, object] = field(default_factory=dict)
    steps: tuple[Step, ...] = ()
    errno: int = 0
    call: str = ""
    message: str = ""
    hint: str = ""


def encode_request(operation: str, arguments: Sequence[str | bytes]) -> bytes:
    """Encode a request as a length-prefixed frame. Raises SystemFailure if it is too long."""
    payload = bytearray()
    for value in (operation, *arguments):
        data = value.encode("utf-8", "surrogateescape") if isinstance(value, str) else value
        payload += struct.pack("=I", len(data)) + data
    if len(payload) > MAX_FRAME:
        raise SystemFailure(
            f"cannot send {operation} to the box: the request is too large ({len(payload)} bytes)"
        )
    return struct.pack("=I", len(payload)) + bytes(payload)


def _fields(data: bytes) -> list[bytes]:
    fields, offset = [], 0
    while offset < len(data):
        (size,) = struct.unpack_from("=I", data, offset)
        offset += 4
        if offset + size > len(data):
            raise SystemFailure("the box sent a malformed reply")
        fields.append(data[offset : offset + size])
        offset += size
    return fields


def _text(data: bytes) -> str:
    return data.decode("utf-8", "replace")


_INTEGER_FIELDS = frozenset(
    "inner_pid exit_code signal timed_out truncated uid gid no_new_privs".split()  # noqa: SIM905
)
_BYTES_FIELDS = frozenset({"stdout", "stderr", "text"})


def decode_reply(data: bytes) -> BoxReply:
    """Decode a reply without its length prefix. Numbers become int; output stays bytes."""
    fields = _fields(data)
    try:
        ok, errno, call, count = fields[:_FIXED_FIELDS]
        steps, index = [], _FIXED_FIELDS
        for _ in range(int(count)):
            name, step_call, detail, start, end, error = fields[index : index + _FIELDS_PER_STEP]
            steps.append(
                Step(
                    _text(name),
                    _text(step_call),
                    _text(detail),
                    int(start),
                    int(end),
                    "child",
                    int(error),
                )
            )
            index += _FIELDS_PER_STEP
        result: dict[str, object] = {}
        for key, value in zip(fields[index::2], fields[index + 1 :: 2], strict=True):
            name_text = _text(key)
            if name_text in _INTEGER_FIELDS:
                result[name_text] = int(value)
            else:
                result[name_text] = value if name_text in _BYTES_FIELDS else _text(value)
    except ValueError as error_:
        raise SystemFailure("the box sent a malformed reply") from error_
    return BoxReply(ok == b"ok", result, tuple(steps), int(errno), _text(call))
