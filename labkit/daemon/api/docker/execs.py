"""Exec endpoints, which run an additional process in a running container."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.daemon.api.docker.container_io import stream_type
from labkit.daemon.api.docker.containers import console_size
from labkit.daemon.api.docker.detach import DetachKeys, parse_keys
from labkit.daemon.api.docker.frames import Framed, Unframed, frame
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.hijack import SocketHandoff, Tunnel, hijack, relay
from labkit.daemon.http.routing import Route, get, post

if TYPE_CHECKING:
    from labkit.host.engine.model.streams import Attachment


class _Execs(Protocol):
    async def create(self, reference: str, body: Mapping[str, Any]) -> JsonDict: ...
    def check(self, exec_id: str) -> None: ...
    async def start(
        self, exec_id: str, body: Mapping[str, Any], line: int | None = None
    ) -> Attachment | None: ...
    async def inspect(self, exec_id: str) -> JsonDict: ...
    async def resize(self, exec_id: str, *, rows: int, columns: int) -> None: ...


class _Containers(Protocol):
    async def record_event(self, reference: str, action: str, **attributes: str) -> None: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def execs(self) -> _Execs: ...
    @property
    def containers(self) -> _Containers: ...


async def create(call: Call[Host]) -> web.Response:
    """POST /containers/X/exec: create an exec instance."""
    body = await call.body()
    return json_response(
        await run_shielded(call.state.execs.create(call.params["id"], body)), status=201
    )


async def start(call: Call[Host]) -> web.StreamResponse:
    """POST /exec/ID/start: start an exec, and attach the connection to its stdio unless detached.

    As in Docker Engine, the stream opens and the client reads the response headers before the
    process starts. `Tty` in this request selects raw or multiplexed output; `Tty` in the exec's
    configuration decides whether the process has a terminal.
    """
    body = await call.optional_body()
    exec_id = call.params["id"]
    exec_info = await call.state.execs.inspect(exec_id)
    if body.get("Detach"):
        await run_shielded(call.state.execs.start(exec_id, body))
        return web.Response(status=200)
    call.state.execs.check(exec_id)
    raw = bool(body.get("Tty"))
    if not raw and not exec_info["ProcessConfig"]["tty"]:
        connection = SocketHandoff(call.request, stream_type(call, tty=False))
        await run_shielded(_pass_connection_to_shim(call.state, exec_id, body, connection))
        return connection.response
    configured_keys = exec_info.get("DetachKeys")
    keys = parse_keys(configured_keys if isinstance(configured_keys, str) else None)
    tunnel = hijack(call.request, stream_type(call, tty=raw))
    # Run to completion even if the client disconnects at once, so that its input is delivered.
    await run_shielded(_start_and_relay(call.state, exec_id, body, tunnel, keys, raw=raw))
    return tunnel.response


async def _pass_connection_to_shim(
    engine: Host, exec_id: str, body: dict[str, Any], line: SocketHandoff
) -> None:
    """Pass the client's connection to the shim: without detach keys, no relay is needed."""
    try:
        await line.head_read()
        await engine.execs.start(exec_id, body, line=line.descriptor)
    except LabkitError as error:
        line.write(_format_start_error(error, raw=False))
    finally:
        line.close()


async def _start_and_relay(
    engine: Host, exec_id: str, body: dict[str, Any], tunnel: Tunnel, keys: bytes, *, raw: bool
) -> None:
    try:
        await tunnel.head_read()
        session = await engine.execs.start(exec_id, body)
    except LabkitError as error:
        tunnel.writer.write(_format_start_error(error, raw=raw))
        await tunnel.close()
        return
    except BaseException:
        await tunnel.close()
        raise
    assert session is not None
    if raw != session.tty:
        session.reader = Unframed(session.reader) if raw else Framed(session.reader)
    if await relay(tunnel, session, DetachKeys(keys) if session.tty else None):
        container = (await engine.execs.inspect(exec_id))["ContainerID"]
        await engine.containers.record_event(container, "exec_detach", execID=exec_id)


def _format_start_error(error: LabkitError, *, raw: bool) -> bytes:
    """Format a start failure as stdout data.

    Docker's clients show it together with the exit code (126 or 127).
    """
    text = error.message.encode() + b"\r\n"
    return text if raw else frame(text)


async def inspect(call: Call[Host]) -> web.Response:
    """GET /exec/ID/json: inspect an exec. The client exits with its `ExitCode`."""
    return json_response(await call.state.execs.inspect(call.params["id"]))


async def resize(call: Call[Host]) -> web.Response:
    """POST /exec/ID/resize?h=&w=: resize an exec's terminal."""
    rows, columns = console_size(call)
    await call.state.execs.resize(call.params["id"], rows=rows, columns=columns)
    return web.Response(status=200)


ROUTES: tuple[Route[Host], ...] = (
    post("/containers/{id}/exec", create),
    post("/exec/{id}/start", start),
    get("/exec/{id}/json", inspect),
    post("/exec/{id}/resize", resize),
)
