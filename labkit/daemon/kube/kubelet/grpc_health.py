"""A client for grpc.health.v1.Health/Check, for gRPC probes.

One unary call without TLS needs only a few HTTP/2 frames (RFC 9113). The response's headers are not
decoded: a call that ends without a message has failed.
"""

from __future__ import annotations

import asyncio
import struct

from labkit.kubeapi.version import PROBE_USER_AGENT

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RST_STREAM, _SETTINGS, _GOAWAY = 0, 1, 3, 4, 7
_END_STREAM = _ACK = 1
_END_HEADERS, _PADDED = 4, 8
_FRAME_BYTES_MAX = 16384
_STATUSES = ("UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN")


def _frame(type_: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack("!BBI", type_, flags, stream) + payload


def _request(authority: str, service: str) -> bytes:
    headers = {
        ":method": "POST",
        ":scheme": "http",
        ":path": "/grpc.health.v1.Health/Check",
        ":authority": authority,
        "content-type": "application/grpc",
        "te": "trailers",
        "user-agent": PROBE_USER_AGENT,
    }
    # HPACK literals without indexing (RFC 7541, 6.2.2). Every length fits in seven bits.
    block = b"".join(
        b"\0%c%s%c%s" % (len(name), name.encode(), len(value), value.encode())
        for name, value in headers.items()
    )
    service_name, size = service.encode(), bytearray()
    length = len(service_name)
    while length > 127:  # a protobuf varint
        size.append(length & 127 | 128)
        length >>= 7
    # The byte 0x0A is the protobuf tag of field 1, `service`.
    message = b"\n" + size + bytes([length]) + service_name
    return (
        _PREFACE
        + _frame(_SETTINGS, 0, 0)
        + _frame(_HEADERS, _END_HEADERS, 1, block)
        + _frame(_DATA, _END_STREAM, 1, struct.pack("!BI", 0, len(message)) + message)
    )


async def check_health(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, authority: str, service: str
) -> str:
    """Return "" if the service is SERVING, or else the kubelet's failure message.

    Raises OSError and IncompleteReadError.
    """
    writer.write(_request(authority, service))
    body = b""
    # A gRPC message has a five-byte prefix that ends with its length. The status is in the next two
    # bytes: the tag 0x08 and the value.
    while len(body) < 5 or len(body) < 5 + min(int.from_bytes(body[1:5], "big"), 2):
        head = await reader.readexactly(9)
        length, (type_, flags, stream) = (
            int.from_bytes(head[:3], "big"),
            struct.unpack("!BBI", head[3:]),
        )
        # An answer in HTTP/1.1 starts with "HTT", which reads as a length of over 4 MB.
        if length > _FRAME_BYTES_MAX:
            return f"error: health rpc probe failed: {authority} does not speak HTTP/2"
        payload = await reader.readexactly(length)
        if type_ == _SETTINGS and not flags & _ACK:
            writer.write(_frame(_SETTINGS, _ACK, 0))
            await writer.drain()
        elif type_ == _DATA and stream == 1 and payload:
            body += payload[1 : length - payload[0]] if flags & _PADDED else payload
        elif type_ in (_RST_STREAM, _GOAWAY) or (stream == 1 and flags & _END_STREAM):
            return (
                "error: health rpc probe failed: the server does not implement "
                f'grpc.health.v1.Health, or does not know the service "{service}"'
            )
    code = body[6] if body[5:6] == b"\x08" else 0  # the field is omitted for UNKNOWN
    status = _STATUSES[code] if code < len(_STATUSES) else str(code)
    return "" if status == "SERVING" else f'service unhealthy (responded with "{status}")'
