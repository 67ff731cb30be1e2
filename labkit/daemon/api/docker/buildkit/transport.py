"""gRPC on a connection that is open already, for which grpclib has no public interface."""

from __future__ import annotations

import struct
from asyncio import StreamReader, StreamWriter, Transport
from collections.abc import Mapping
from contextlib import closing, suppress
from typing import Any

from grpclib import const
from grpclib.client import Channel
from grpclib.encoding.base import CodecBase, StatusDetailsCodecBase
from grpclib.exceptions import GRPCError
from grpclib.protocol import H2Protocol
from grpclib.server import Server

from labkit.daemon.api.docker.buildkit import messages
from labkit.daemon.api.docker.buildkit.messages import Message
from labkit.daemon.api.docker.pipes import let_data_accumulate

_READ_BYTES = 1 << 18
_PROMPT_READS = 100
"""A small build needs fewer, and is never delayed. A long list of files is read in batches."""
_ACCUMULATE_S = 0.005
_UNDECODED_BYTES_MAX = 32 << 20
"""BuildKit's largest message has 16 MiB. grpclib would buffer one of any size."""
_PREFACE_BYTES = 24
"""The text with which a client begins, before its first frame (RFC 9113, 3.4)."""
_FRAME_HEADER = struct.Struct("!I5s")
"""A frame's length and type in one number, then its flags and stream (RFC 9113, 4.1)."""
_FRAME_BYTES_MAX = 1 << 14


class _Codec(CodecBase):
    __content_subtype__ = "proto"
    undecoded_bytes = 0
    """What the connection has received since its last complete message."""

    def encode(self, message: Message, message_type: Any) -> bytes:
        del message_type
        return bytes(message.SerializeToString())

    def decode(self, data: bytes, message_type: Any) -> Message:
        self.undecoded_bytes = 0
        return data if message_type is bytes else message_type.FromString(data)


class _ErrorCodec(StatusDetailsCodecBase):
    def encode(self, status: const.Status, message: str | None, details: Any) -> bytes:
        error = messages.Error(code=status.value, message=message, details=details)
        return bytes(error.SerializeToString())

    def decode(self, status: const.Status, message: str | None, data: bytes) -> None:
        """Ignore the details of a client's error, which are Go's stack traces."""


def join_data_frames(data: bytes) -> tuple[bytes, bytes]:
    """Join the consecutive DATA frames of each stream. Return them, and an incomplete last frame.

    The client sends the name of each file in a frame of its own, and h2 takes longer for a frame
    than the builder takes for a file. Frames with flags, such as END_STREAM, stay as they are.
    """
    joined = bytearray()
    position = open_at = 0
    open_stream = None
    while position + _FRAME_HEADER.size <= len(data):
        length_and_type, stream = _FRAME_HEADER.unpack_from(data, position)
        length, start = length_and_type >> 8, position + _FRAME_HEADER.size
        if start + length > len(data):
            break
        is_plain_data = not length_and_type & 0xFF and not stream[0]
        total = len(joined) - open_at - _FRAME_HEADER.size + length
        if is_plain_data and stream == open_stream and total <= _FRAME_BYTES_MAX:
            _FRAME_HEADER.pack_into(joined, open_at, total << 8, stream)
            joined += data[start : start + length]
        else:
            open_at, open_stream = len(joined), stream if is_plain_data else None
            joined += data[position : start + length]
        position = start + length
    return bytes(joined), data[position:]


async def _receive(
    reader: StreamReader, writer: StreamWriter, protocol: H2Protocol, codec: _Codec
) -> None:
    """Pass what arrives to `protocol` until the connection ends or a message is too large."""
    incomplete, reads = b"", 0
    assert isinstance(writer.transport, Transport)
    while data := await reader.read(_READ_BYTES):
        codec.undecoded_bytes += len(data)
        if codec.undecoded_bytes > _UNDECODED_BYTES_MAX or protocol.connection.is_closing():
            return
        frames, incomplete = join_data_frames(incomplete + data)
        protocol.data_received(frames)
        reads += 1
        if reads > _PROMPT_READS and len(data) < _FRAME_BYTES_MAX:
            await let_data_accumulate(writer.transport, _ACCUMULATE_S)


async def _refuse(_stream: object) -> None:
    raise GRPCError(const.Status.UNIMPLEMENTED, "the lab's builder does not have this method")


class _Methods(dict[str, const.Handler]):
    """Handlers by path. Go cannot read grpclib's own response for a method that is missing."""

    def get(self, path: str, _default: Any = None) -> const.Handler:
        refusal = const.Handler(_refuse, const.Cardinality.STREAM_STREAM, None, None)
        return super().get(path, refusal)


class ConnectedServer(Server):
    """A gRPC server for one connection. `methods` has the handlers by path."""

    def __init__(self, methods: Mapping[str, const.Handler]) -> None:
        self._counting_codec = _Codec()
        super().__init__([], codec=self._counting_codec, status_details_codec=_ErrorCodec())
        self._mapping = _Methods(methods)

    async def serve(self, reader: StreamReader, writer: StreamWriter) -> None:
        """Serve until the connection ends. Then close it, and cancel the calls in progress."""
        protocol = self._protocol_factory()
        protocol.connection_made(writer.transport)
        with suppress(EOFError, ConnectionError), closing(protocol.processor):
            protocol.data_received(await reader.readexactly(_PREFACE_BYTES))
            await _receive(reader, writer, protocol, self._counting_codec)


class ConnectedChannel(Channel):
    """A gRPC client for one connection, which never dials another."""

    def __init__(self, reader: StreamReader, writer: StreamWriter) -> None:
        self._reader, self._writer, self._counting_codec = reader, writer, _Codec()
        super().__init__("localhost", codec=self._counting_codec)
        self._protocol = self._only_protocol = self._protocol_factory()
        self._only_protocol.connection_made(writer.transport)

    async def _create_connection(self) -> H2Protocol:
        raise ConnectionResetError("the client has closed its session")

    async def run(self) -> None:
        """Receive until the connection ends. Then close it, and fail the calls in progress."""
        with suppress(ConnectionError), closing(self):
            await _receive(self._reader, self._writer, self._only_protocol, self._counting_codec)
