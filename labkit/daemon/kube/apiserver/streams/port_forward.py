"""The portforward subresource: connects each client connection to a port of the pod."""

from __future__ import annotations

import asyncio
import contextlib
import struct
from collections.abc import Awaitable, Callable

from aiohttp import WSMsgType, web

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.errors import bad_request
from labkit.cluster.control.executor import Stream
from labkit.daemon.kube.apiserver.streams.spdy import SpdyConnection, SpdyStream
from labkit.daemon.kube.apiserver.streams.spdy_transport import over_socket, over_websocket

_TUNNEL = "SPDY/3.1+portforward.k8s.io"
_CHANNELS = ("v4.channel.k8s.io", "portforward.k8s.io")
Open = Callable[[int], Awaitable[Stream]]


async def forward(request: web.Request, open_port: Open) -> web.StreamResponse:
    """Accept the upgrade and forward connections until the client disconnects."""

    async def serve(connection: SpdyConnection) -> None:
        await _serve(connection, open_port)

    offered = request.headers.get("Sec-WebSocket-Protocol", "")
    if request.headers.get("Upgrade", "").lower() != "websocket":
        return await over_socket(request, "portforward.k8s.io", serve)
    if _TUNNEL in offered:
        return await over_websocket(request, _TUNNEL, serve)
    return await _channels(request, open_port)


async def _serve(connection: SpdyConnection, open_port: Open) -> None:
    """Pair the client's SPDY streams: each connection has a data stream and an error stream."""
    errors: dict[str, SpdyStream] = {}
    running: set[asyncio.Task[None]] = set()
    try:
        while (stream := await connection.opened.get()) is not None:
            name = stream.headers.get("requestid", str(stream.number))
            if stream.headers.get("streamtype") == "error":
                errors[name] = stream
                continue
            # kubectl opens the error stream first, so it is here when its data stream arrives.
            port_header, error_stream = stream.headers.get("port", ""), errors.pop(name, None)
            port = int(port_header) if port_header.isdecimal() else 0
            task = asyncio.create_task(_connect(connection, stream, error_stream, port, open_port))
            running.add(task)
            task.add_done_callback(running.discard)
    finally:
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)


async def _connect(
    connection: SpdyConnection,
    stream: SpdyStream,
    error_stream: SpdyStream | None,
    port: int,
    open_port: Open,
) -> None:
    try:
        pod_stream = await open_port(port)
    except LabkitError as error:
        if error_stream is not None:
            await error_stream.write(str(error).encode(), last=True)
        await stream.write(b"", last=True)
        return
    try:
        await _relay(pod_stream, stream.read, stream.write)
        with contextlib.suppress(ConnectionError):
            await stream.write(b"", last=True)
            if error_stream is not None:
                await error_stream.write(b"", last=True)
    finally:
        await pod_stream.close()
        connection.remove_streams(
            *(opened for opened in (stream, error_stream) if opened is not None)
        )


async def _relay(
    pod_stream: Stream,
    read: Callable[[], Awaitable[bytes]],
    write: Callable[[bytes], Awaitable[None]],
) -> None:
    """Copy data in both directions until the pod closes its side."""

    async def copy_input() -> None:
        while data := await read():
            await pod_stream.write(data)
        await pod_stream.write(b"")

    input_task = asyncio.ensure_future(copy_input())
    try:
        while (chunk := await pod_stream.read()) is not None:
            await write(chunk[1])
    finally:
        input_task.cancel()
        await asyncio.gather(input_task, return_exceptions=True)


async def _channels(request: web.Request, open_port: Open) -> web.StreamResponse:
    """Serve the WebSocket protocol of client libraries.

    Each port in the query has a data and an error channel, which start with the port number.
    """
    port_texts = [
        port_text for text in request.query.getall("ports", []) for port_text in text.split(",")
    ]
    ports = [
        int(port_text)
        for port_text in port_texts
        if port_text.isdecimal() and 0 < int(port_text) < 65536
    ]
    if not ports or len(ports) < len(port_texts):
        raise bad_request('query parameter "ports" is required')
    socket = web.WebSocketResponse(protocols=_CHANNELS, max_msg_size=0)
    await socket.prepare(request)
    inputs: list[asyncio.Queue[bytes]] = [asyncio.Queue(64) for _ in ports]

    async def forward_port(number: int, port: int) -> None:
        data, error_channel = bytes((2 * number,)), bytes((2 * number + 1,))
        for channel in (data, error_channel):
            # Little-endian, as the kubelet sends it.
            await socket.send_bytes(channel + struct.pack("<H", port))
        try:
            pod_stream = await open_port(port)
        except LabkitError as error:
            await socket.send_bytes(error_channel + str(error).encode())
            return
        try:
            await _relay(
                pod_stream, inputs[number].get, lambda text: socket.send_bytes(data + text)
            )
        finally:
            await pod_stream.close()

    tasks = [asyncio.create_task(forward_port(number, port)) for number, port in enumerate(ports)]
    all_done = asyncio.gather(*tasks, return_exceptions=True)
    all_done.add_done_callback(lambda _: asyncio.ensure_future(socket.close()))
    try:
        async for message in socket:
            if message.type == WSMsgType.BINARY and len(message.data) > 1:
                channel = message.data[0]
                if channel % 2 == 0 and channel // 2 < len(ports):
                    await inputs[channel // 2].put(message.data[1:])
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    return socket
