"""A client for grpc.health.v1.Health/Check, for gRPC probes.

One unary call without TLS needs only HTTP/2, and two messages with one field each.
"""

from __future__ import annotations

import asyncio
import struct

from h2 import events
from h2.connection import H2Connection
from h2.exceptions import ProtocolError

from labkit.base.kubeapi.version import PROBE_USER_AGENT

_STREAM = 1
_READ_BYTES = 1 << 14
_SETTINGS_FRAME = 4
_ENDS = (events.StreamEnded, events.StreamReset, events.ConnectionTerminated)
_STATUSES = ("UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN")


def _request_message(service: str) -> bytes:
    name, size = service.encode(), bytearray()
    length = len(name)
    while length > 127:  # a protobuf varint
        size.append(length & 127 | 128)
        length >>= 7
    # The byte 0x0A is the protobuf tag of field 1, `service`.
    message = b"\n" + size + bytes([length]) + name
    return struct.pack("!BI", 0, len(message)) + message


async def _call(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, authority: str, service: str
) -> bytes:
    """Return the body of the response, or b"" if the call has failed.

    Raises OSError, IncompleteReadError and ProtocolError.
    """
    headers = {
        ":method": "POST",
        ":scheme": "http",
        ":path": "/grpc.health.v1.Health/Check",
        ":authority": authority,
        "content-type": "application/grpc",
        "te": "trailers",
        "user-agent": PROBE_USER_AGENT,
    }
    connection = H2Connection()
    connection.initiate_connection()
    connection.send_headers(_STREAM, list(headers.items()))
    connection.send_data(_STREAM, _request_message(service), end_stream=True)
    writer.write(connection.data_to_send())
    # h2 would take another protocol's first bytes for the length of a frame, and wait for it.
    data = await reader.readexactly(4)
    if data[3] != _SETTINGS_FRAME:
        raise ProtocolError
    body = b""
    while data:
        for event in connection.receive_data(data):
            if isinstance(event, events.DataReceived):
                body += event.data
            elif isinstance(event, events.TrailersReceived):
                return body if dict(event.headers).get(b"grpc-status") == b"0" else b""
            elif isinstance(event, _ENDS):
                return b""
        writer.write(connection.data_to_send())
        await writer.drain()
        data = await reader.read(_READ_BYTES)
    raise ConnectionResetError("the server closed the connection")


async def check_health(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, authority: str, service: str
) -> str:
    """Return "" if the service is SERVING, or else the kubelet's failure message.

    Raises OSError and IncompleteReadError.
    """
    try:
        body = await _call(reader, writer, authority, service)
    except ProtocolError:
        return f"error: health rpc probe failed: {authority} does not speak HTTP/2"
    # A gRPC message has a five-byte prefix. The status follows as the tag 0x08 and the value.
    if len(body) < 5:
        return (
            "error: health rpc probe failed: the server does not implement "
            f'grpc.health.v1.Health, or does not know the service "{service}"'
        )
    code = int.from_bytes(body[6:7]) if body[5:6] == b"\x08" else 0  # omitted for UNKNOWN
    status = _STATUSES[code] if code < len(_STATUSES) else str(code)
    return "" if status == "SERVING" else f'service unhealthy (responded with "{status}")'
