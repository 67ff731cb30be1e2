"""Streaming endpoints of a container: attach, logs, wait and stats."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable
from typing import TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.daemon.api.docker.detach import DetachKeys, parse_keys
from labkit.daemon.api.docker.streams import send_bytes, send_json_lines
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.hijack import Tunnel, hijack, relay
from labkit.daemon.http.routing import Route, get, post

if TYPE_CHECKING:
    from labkit.host.engine.logs.logs import LogStream
    from labkit.host.engine.model.streams import Attachment


RAW = "application/vnd.docker.raw-stream"
MULTIPLEXED = "application/vnd.docker.multiplexed-stream"

_STATS_PERIOD_S = 1.0
# `docker stats` needs two samples before it shows numbers. The counters are in nanoseconds, so a
# short interval is as accurate as Docker's full second and gives a result sooner.
_STATS_FIRST_INTERVAL_S = 0.25


class _Containers(Protocol):
    async def attach(
        self,
        reference: str,
        *,
        stdin: bool,
        stdout: bool,
        stderr: bool,
        stream: bool,
        logs: bool,
    ) -> Attachment: ...
    async def record_event(self, reference: str, action: str) -> None: ...
    async def wait(self, reference: str, *, condition: str) -> Awaitable[dict[str, Any]]: ...
    async def stats(self, reference: str) -> dict[str, Any]: ...
    async def stats_pair(self, reference: str) -> tuple[dict[str, Any], dict[str, Any]]: ...


class _Logs(Protocol):
    async def open(
        self,
        reference: str,
        *,
        stdout: bool,
        stderr: bool,
        follow: bool,
        since_ns: int | None,
        until_ns: int | None,
        tail: int | None,
        timestamps: bool,
        details: bool,
    ) -> LogStream: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def containers(self) -> _Containers: ...
    @property
    def logs(self) -> _Logs: ...


def stream_type(call: Call[object], *, tty: bool) -> str:
    """Return the stream's content type. Clients before API 1.42 support only the raw type."""
    return MULTIPLEXED if not tty and call.version >= (1, 42) else RAW


async def _open_attachment(call: Call[Host]) -> Attachment:
    return await call.state.containers.attach(
        call.params["id"],
        stdin=call.flag("stdin"),
        stdout=call.flag("stdout"),
        stderr=call.flag("stderr"),
        stream=call.flag("stream"),
        logs=call.flag("logs"),
    )


async def attach(call: Call[Host]) -> web.StreamResponse:
    """POST /containers/X/attach: hijack the connection and attach it to the container's stdio."""
    keys = parse_keys(call.text("detachKeys"))
    # `hijack` requires that the body has been read.
    await call.request.read()
    session = await _open_attachment(call)
    try:
        # Like Docker, name the multiplexed type only in the response to an upgrade.
        upgraded = call.request.headers.get("Upgrade")
        tunnel = hijack(call.request, stream_type(call, tty=session.tty) if upgraded else RAW)
    except BaseException:
        await session.close()
        raise
    await run_shielded(
        _relay_attachment(call, tunnel, session, DetachKeys(keys) if session.tty else None)
    )
    return tunnel.response


async def _relay_attachment(
    call: Call[Host], tunnel: Tunnel, session: Attachment, keys: DetachKeys | None
) -> None:
    """Relay the session to its end, even though the handler is cancelled when the tunnel closes."""
    if await relay(tunnel, session, keys):
        await call.state.containers.record_event(call.params["id"], "detach")


async def attach_websocket(call: Call[Host]) -> web.StreamResponse:
    """GET /containers/X/attach/ws: attach to the container's stdio over a WebSocket, for browsers.

    Output is sent as binary messages without frame headers. Received messages go to stdin.
    """
    from labkit.daemon.api.docker.websockets import relay_websocket

    keys = parse_keys(call.text("detachKeys"))
    session = await _open_attachment(call)
    return await relay_websocket(call.request, session, DetachKeys(keys) if session.tty else None)


async def logs(call: Call[Host]) -> web.StreamResponse:
    """GET /containers/X/logs: stream the container's logs."""
    stdout, stderr = call.flag("stdout"), call.flag("stderr")
    if not (stdout or stderr):
        raise InvalidParameter("Bad parameters: you must choose at least one stream")
    stream = await call.state.logs.open(
        call.params["id"],
        stdout=stdout,
        stderr=stderr,
        follow=call.flag("follow"),
        since_ns=call.nanoseconds("since"),
        until_ns=call.nanoseconds("until"),
        tail=_tail(call),
        timestamps=call.flag("timestamps"),
        details=call.flag("details"),
    )
    return await send_bytes(call.request, stream, stream_type(call, tty=stream.tty))


def _tail(call: Call[Host]) -> int | None:
    """Return the `tail` line count, or None for all lines.

    Like Docker, treat an invalid or negative value as all lines.
    """
    with contextlib.suppress(InvalidParameter):
        count = call.integer("tail")
        return count if count is not None and count >= 0 else None
    return None


async def wait(call: Call[Host]) -> web.StreamResponse:
    """POST /containers/X/wait: wait until the container meets a condition.

    The headers are sent immediately, because the client starts the container only after it receives
    them. The body follows when the condition holds.
    """
    condition = call.text("condition") or "not-running"
    if condition not in ("not-running", "next-exit", "removed"):
        raise InvalidParameter(f'invalid condition: "{condition[:64]}"')
    waiter = await call.state.containers.wait(call.params["id"], condition=condition)

    async def outcome() -> AsyncIterator[dict[str, Any]]:
        try:
            yield dict(await waiter)
        except LabkitError as error:
            yield {"StatusCode": -1, "Error": {"Message": error.message}}

    return await send_json_lines(call.request, outcome())


async def stats(call: Call[Host]) -> web.StreamResponse:
    """GET /containers/X/stats: stream one sample per second, or return a single sample."""
    reference = call.params["id"]
    streaming = call.flag("stream", default=True)
    one_shot = call.flag("one-shot")
    if streaming and one_shot:
        raise InvalidParameter("cannot have stream=true and one-shot=true")
    if not streaming and not one_shot:
        return json_response(_with_previous(*await call.state.containers.stats_pair(reference)))
    first = await call.state.containers.stats(reference)
    if not streaming:
        return json_response(first)
    return await send_json_lines(call.request, _stream_stats(call.state, reference, first))


async def _stream_stats(
    engine: Host, reference: str, first: dict[str, Any]
) -> AsyncIterator[dict[str, Any]]:
    """Yield stats samples until the container is removed.

    The second sample follows quickly, so that `docker stats` can show numbers early. The stream
    stays open because the client reconnects endlessly if it ends.
    """
    previous = first
    yield previous
    interval_s = _STATS_FIRST_INTERVAL_S
    while True:
        await asyncio.sleep(interval_s)
        interval_s = _STATS_PERIOD_S
        sample = await engine.containers.stats(reference)
        yield _with_previous(previous, sample)
        previous = sample


def _with_previous(previous: dict[str, Any], sample: dict[str, Any]) -> dict[str, Any]:
    """Return `sample` with the previous CPU counters, from which the client computes usage."""
    return {
        **sample,
        # The default is Go's zero time.
        "preread": previous.get("read", "0001-01-01T00:00:00Z"),
        "precpu_stats": previous.get("cpu_stats", {}),
    }


ROUTES: tuple[Route[Host], ...] = (
    post("/containers/{id}/attach", attach),
    get("/containers/{id}/attach/ws", attach_websocket),
    get("/containers/{id}/logs", logs),
    post("/containers/{id}/wait", wait),
    get("/containers/{id}/stats", stats),
)
