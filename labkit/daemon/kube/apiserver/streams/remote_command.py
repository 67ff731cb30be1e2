"""The exec and attach subresources (remotecommand): a process's stdio, terminal and exit code.

Clients use either numbered WebSocket channels or SPDY streams; `RemoteCommandClient` covers both.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
from collections.abc import AsyncIterator, Mapping
from typing import Any, Protocol

import orjson
from aiohttp import WSMsgType, web

from labkit.daemon.kube.apiserver.streams.connector import PodStream
from labkit.daemon.kube.apiserver.streams.spdy import SpdyConnection, SpdyStream
from labkit.daemon.kube.apiserver.streams.spdy_transport import over_socket

_WEBSOCKETS = (
    "v5.channel.k8s.io",
    "v4.channel.k8s.io",
    "v4.base64.channel.k8s.io",
    "channel.k8s.io",
    "base64.channel.k8s.io",
)
_CHANNELS = {"stdout": 1, "stderr": 2, "error": 3}
_INPUT_CHANNELS = {0: "stdin", 4: "resize"}
# v5's close signal; the next byte names the channel that the client closed.
_CLOSED = 255
# The kubelet's DefaultStreamCreationTimeout.
_STREAM_CREATION_TIMEOUT_S = 30.0


class RemoteCommandClient(Protocol):
    """The client side of an exec or attach session."""

    async def say(self, channel: str, data: bytes) -> None:
        """Send output on `stdout` or `stderr`, or the final status on `error`."""

    def heard(self) -> AsyncIterator[tuple[str, bytes]]:
        """Yield `stdin` and `resize` messages until the client leaves. Empty stdin means EOF."""


async def serve_remote_command(
    request: web.Request, stream: PodStream, wanted: Mapping[str, bool]
) -> web.StreamResponse:
    """Accept the upgrade and relay the streams until the process or the client ends.

    `wanted` holds which of stdin, stdout, stderr and tty the client requested.
    """
    try:
        if request.headers.get("Upgrade", "").lower() == "websocket":
            socket = web.WebSocketResponse(protocols=_WEBSOCKETS, max_msg_size=0)
            await socket.prepare(request)
            await _relay(_WebSocketClient(socket), stream)
            await socket.close()
            return socket

        async def serve(connection: SpdyConnection) -> None:
            await _relay(await _SpdyClient.accept(connection, wanted), stream)

        return await over_socket(request, "v4.channel.k8s.io", serve)
    finally:
        await stream.close()


async def _relay(client: RemoteCommandClient, stream: PodStream) -> None:
    async def copy_input() -> None:
        async for channel, data in client.heard():
            if channel == "stdin":
                await stream.write(data)
            else:
                with contextlib.suppress(ValueError, KeyError, TypeError):
                    size = orjson.loads(data)
                    await stream.resize(int(size["Height"]), int(size["Width"]))

    async def copy_output() -> None:
        while (chunk := await stream.read()) is not None:
            channel, data = chunk
            await client.say("stderr" if channel == 2 else "stdout", data)
        await client.say("error", orjson.dumps(_exit_status(stream.exit_code)))

    input_task, output_task = (
        asyncio.ensure_future(copy_input()),
        asyncio.ensure_future(copy_output()),
    )
    try:
        await asyncio.wait({input_task, output_task}, return_when=asyncio.FIRST_COMPLETED)
        if input_task.done() and input_task.exception() is not None:
            await output_task  # the process closed its input but may still write output
    finally:
        for task in (input_task, output_task):
            task.cancel()
        await asyncio.gather(input_task, output_task, return_exceptions=True)


def _exit_status(code: int | None) -> dict[str, Any]:
    if not code:
        return {"metadata": {}, "status": "Success"}
    return {
        "metadata": {},
        "status": "Failure",
        "reason": "NonZeroExitCode",
        "message": f"command terminated with non-zero exit code: exit status {code}",
        "details": {"causes": [{"reason": "ExitCode", "message": str(code)}]},
    }


class _WebSocketClient:
    """A client that uses WebSocket messages whose first byte is the channel.

    The base64 protocols use text, with the channel as a digit. Before v4 the error channel has no
    Status, only the message of a failure.
    """

    def __init__(self, socket: web.WebSocketResponse) -> None:
        self._socket = socket
        protocol = socket.ws_protocol or ""
        self._is_base64 = "base64" in protocol
        self._has_status = protocol.startswith("v")

    async def say(self, channel: str, data: bytes) -> None:
        if channel == "error" and not self._has_status:
            data = orjson.loads(data).get("message", "").encode()
            if not data:
                return
        if self._is_base64:
            await self._socket.send_str(f"{_CHANNELS[channel]}{base64.b64encode(data).decode()}")
        else:
            await self._socket.send_bytes(bytes((_CHANNELS[channel],)) + data)

    async def heard(self) -> AsyncIterator[tuple[str, bytes]]:
        async for message in self._socket:
            if message.type not in (WSMsgType.BINARY, WSMsgType.TEXT) or not message.data:
                continue
            text = message.data  # the Python client sends text messages
            payload = text.encode() if isinstance(text, str) else text
            channel, data = payload[0], payload[1:]
            if self._is_base64:
                channel, data = channel - ord("0"), base64.b64decode(data)
            if channel == _CLOSED and data[:1] == b"\x00":
                yield "stdin", b""
            elif channel in _INPUT_CHANNELS and data:
                yield _INPUT_CHANNELS[channel], data


class _SpdyClient:
    """A client that opens one SPDY stream for each channel."""

    def __init__(self, streams: dict[str, SpdyStream], connection: SpdyConnection) -> None:
        self._streams = streams
        self._connection = connection

    @classmethod
    async def accept(cls, connection: SpdyConnection, wanted: Mapping[str, bool]) -> _SpdyClient:
        """Wait until the client has opened every stream that it requested."""
        names = {"error"} | {name for name in ("stdin", "stdout", "stderr") if wanted.get(name)}
        if wanted.get("tty"):
            # A terminal merges stderr into stdout, so the kubelet expects no stream for it.
            names = (names | {"resize"}) - {"stderr"}
        streams: dict[str, SpdyStream] = {}
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_STREAM_CREATION_TIMEOUT_S):
                while names - streams.keys():
                    stream = await connection.opened.get()
                    if stream is None:
                        raise ConnectionResetError("the client has left")
                    streams[stream.headers.get("streamtype", "")] = stream
        return cls(streams, connection)

    async def say(self, channel: str, data: bytes) -> None:
        if channel == "error":
            for name in ("stdout", "stderr"):
                if name in self._streams:
                    await self._streams[name].write(b"", last=True)
        stream = self._streams.get(channel)
        if stream is not None:
            await stream.write(data, last=channel == "error")

    async def heard(self) -> AsyncIterator[tuple[str, bytes]]:
        messages: asyncio.Queue[tuple[str, bytes]] = asyncio.Queue(1)

        async def read_stream(name: str, stream: SpdyStream) -> None:
            while data := await stream.read():
                await messages.put((name, data))
            await messages.put((name, b""))

        async def wait_for_end() -> None:
            while await self._connection.opened.get() is not None:
                pass
            await messages.put(("", b""))

        tasks = [
            asyncio.ensure_future(read_stream(name, self._streams[name]))
            for name in ("stdin", "resize")
            if name in self._streams
        ]
        tasks.append(asyncio.ensure_future(wait_for_end()))
        try:
            while (message := await messages.get())[0]:
                if message[0] == "stdin" or message[1]:
                    yield message
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
