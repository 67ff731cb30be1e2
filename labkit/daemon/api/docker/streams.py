"""Streaming responses: JSON lines and raw bytes."""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from collections.abc import AsyncIterator, Mapping
from typing import Any

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.daemon.http.routing import describe_disk_failure

_LOG = logging.getLogger("labkit.api")
_BATCH_DELAY_S = 0.002
_BATCH_BYTES = 1 << 14


async def _start_response(
    request: web.Request, content_type: str, headers: Mapping[str, str] | None = None
) -> web.StreamResponse:
    response = web.StreamResponse(headers={"Content-Type": content_type, **(headers or {})})
    if request.version >= (1, 1):
        response.enable_chunked_encoding()
    await response.prepare(request)
    return response


async def send_json_lines(
    request: web.Request,
    lines: AsyncIterator[Mapping[str, Any]],
    *,
    in_band_errors: bool = False,
    at_once: bool = False,
) -> web.StreamResponse:
    """Stream each object as one line of JSON.

    With `in_band_errors`, the first object is awaited before the status is sent, so that an
    immediate failure gets its own status code. A failure after the 200 is sent as `{"error",
    "errorDetail"}` (api map, section 1). Without `in_band_errors`, or with `at_once`, the headers
    are sent immediately.
    """
    first: Mapping[str, Any] | None = None
    if in_band_errors and not at_once:
        first = await anext(lines, None)
    response = await _start_response(request, "application/json")
    writer = _BatchingWriter(response)
    try:
        if first is not None:
            await writer.write(_encode_line(first))
        async for item in lines:
            await writer.write(_encode_line(item))
    except ConnectionError:
        raise  # the client disconnected
    except Exception as error:  # noqa: BLE001 - after the 200, errors can only go in the stream
        message = _log_stream_error(request, error)
        if in_band_errors:
            await writer.write(
                _encode_line({"errorDetail": {"message": message}, "error": message})
            )
    finally:
        await _close(lines)
        writer.cancel()
    await response.write_eof(writer.taken())
    return response


class _BatchingWriter:
    """A writer that combines lines produced within two milliseconds into one write.

    A cached build produces fifty lines in that time, and each write wakes the client.
    """

    def __init__(self, response: web.StreamResponse) -> None:
        self._response = response
        self._buffer = bytearray()
        self._timer: asyncio.TimerHandle | None = None
        self._sending: asyncio.Task[None] | None = None
        self._connection_error: ConnectionError | None = None

    async def write(self, line: bytes) -> None:
        """Buffer a line, waiting if the client is slow. Raises ConnectionError after a
        disconnect.
        """
        if self._sending is not None:
            await self._sending
        if self._connection_error is not None:
            raise self._connection_error
        self._buffer += line
        if len(self._buffer) >= _BATCH_BYTES:
            await self._send()
        elif self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(
                _BATCH_DELAY_S, self._on_batch_timer
            )

    def _on_batch_timer(self) -> None:
        self._timer = None
        self._sending = asyncio.ensure_future(self._send())

    async def _send(self) -> None:
        data = self.taken()
        if data:
            try:
                await self._response.write(data)
            except ConnectionError as error:
                self._connection_error = error  # raised by the next write: a timer has no caller

    def taken(self) -> bytes:
        """Remove and return the unsent bytes."""
        data = bytes(self._buffer)
        self._buffer.clear()
        return data

    def cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


async def send_bytes(
    request: web.Request,
    chunks: AsyncIterator[bytes],
    content_type: str,
    *,
    headers: Mapping[str, str] | None = None,
) -> web.StreamResponse:
    """Send the headers immediately, then stream `chunks` as they arrive."""
    response = await _start_response(request, content_type, headers)
    try:
        async for chunk in chunks:
            await response.write(chunk)
    except ConnectionError:
        raise
    except Exception as error:  # noqa: BLE001 - the headers are sent, so just end the stream
        _log_stream_error(request, error)
    finally:
        await _close(chunks)
    await response.write_eof()
    return response


def _log_stream_error(request: web.Request, error: Exception) -> str:
    """Log why a stream ended early, and return the message for the client."""
    if isinstance(error, LabkitError):
        _LOG.warning("stream %s ended early: %s", request.path, error)
        return error.message
    if message := describe_disk_failure(error):
        _LOG.warning("stream %s ended early: %s", request.path, error)
        return message
    _LOG.error("stream %s ended because of an internal error", request.path, exc_info=error)
    return "internal error; labkit logs has the details"


def _encode_line(item: Mapping[str, Any]) -> bytes:
    return (json.dumps(item, separators=(",", ":"), ensure_ascii=False) + "\n").encode(
        "utf-8", "replace"
    )


async def _close(stream: object) -> None:
    close = getattr(stream, "aclose", None)
    if close is not None:
        with contextlib.suppress(RuntimeError):  # already running means already being closed
            await close()
