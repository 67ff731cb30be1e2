"""A kubelet's streams to its pods, through the engine of their node.

Logs, exec and attach are requests to the node's Docker socket. A port connection starts inside the
pod's network namespace, so it can reach listeners on 127.0.0.1 there.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import socket
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

from labkit.base.errors import LabkitError, NotFound, SystemFailure, Unavailable
from labkit.base.kubeapi.pods import is_built_in
from labkit.base.lab.paths import LabPaths
from labkit.base.network.stdio_connection import open_stdio_connection
from labkit.base.types import Json
from labkit.cluster.control.executor import Logs, Request
from labkit.daemon.kube.apiserver.streams.connector import PodStream
from labkit.daemon.kube.kubelet.static_pods import kubelet_uid
from labkit.daemon.kube.proxy.component_log import ComponentLog, ComponentLogStream
from labkit.host.network.namespaces import NamespaceWorker, open_namespace

if TYPE_CHECKING:
    from labkit.base.network.http_exchange import HttpExchange

_API = "/v1.50"
_CHUNK_BYTES = 1 << 16
# Docker's stream frames start with the channel, three zero bytes and a 32-bit length.
_HEADER = 8


class EnginePodConnector:
    """A connector that opens streams to the pods of all nodes."""

    def __init__(self, paths: LabPaths) -> None:
        self._paths = paths

    async def open(self, pod: Json, request: Logs | Request) -> PodStream:
        """Open a log, exec, attach or port stream to a pod. Raises NotFound and Unavailable."""
        if is_built_in(pod) and isinstance(request, Logs):
            node_dir = self._paths.host_data(pod["spec"]["nodeName"])
            return ComponentLogStream(ComponentLog(node_dir, request.container), request)
        engine = _EngineClient(
            str(self._paths.run / "nodes" / pod["spec"]["nodeName"] / "docker.sock")
        )
        if isinstance(request, Logs):
            return await _read_logs(engine, _container_id(pod, request), request)
        if request.what == "port":
            return await _open_port(engine, pod, request.port)
        reference = _container_id(pod, Logs(request.container))
        if request.what == "attach":
            return await _attach(engine, reference, request)
        return await _execute(engine, reference, request)


def _container_id(pod: Json, request: Logs) -> str:
    """Return the engine's id of a container's current or previous instance."""
    status = pod.get("status") or {}
    for field in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"):
        for item in status.get(field) or ():
            if item["name"] != request.container:
                continue
            previous_id = ((item.get("lastState") or {}).get("terminated") or {}).get("containerID")
            container_id = (
                previous_id if request.previous else item.get("containerID") or previous_id
            )
            if container_id:
                return str(container_id).partition("://")[2]
    raise NotFound(f"container {request.container} has not run in pod {pod['metadata']['name']}")


class _EngineClient:
    """A minimal HTTP client for a node's Docker socket."""

    def __init__(self, path: str) -> None:
        self._path = path

    async def ask(self, method: str, path: str, body: Any = None) -> Any:
        """Send a request and return the decoded response. Raises the engine's error."""
        exchange, writer = await self.begin(method, path, body, close=True)
        try:
            text = await exchange.read_body()
        except (OSError, EOFError, ValueError) as error:
            raise Unavailable(f"the node does not respond: {error}") from None
        finally:
            writer.close()
        return json.loads(text) if text else None

    async def begin(
        self, method: str, path: str, body: Any = None, *, close: bool = False
    ) -> tuple[HttpExchange, asyncio.StreamWriter]:
        """Send a request and read the response headers; the caller reads the body."""
        from labkit.base.network.http_exchange import HttpExchange

        try:
            reader, writer = await open_stdio_connection(self._path)
        except OSError as error:
            raise Unavailable(f"the node does not respond: {error.strerror}") from None
        exchange = HttpExchange(partial(reader.read, _CHUNK_BYTES))
        headers = {"Host": "node", "Content-Type": "application/json"}
        headers |= {"Connection": "close"} if close else {"Connection": "Upgrade", "Upgrade": "tcp"}
        try:
            text = b"" if body is None else json.dumps(body).encode()
            writer.write(exchange.encode_request(method, _API + path, headers.items(), text))
            await writer.drain()
            status = (await exchange.read_head()).status
            if status >= 400:
                error_body = json.loads(await exchange.read_body() or b"{}")
                error_type = NotFound if status == 404 else SystemFailure
                raise error_type(str(error_body.get("message", f"status {status}")))
        except (OSError, EOFError, ValueError) as error:
            writer.close()
            raise Unavailable(f"the node does not respond: {error}") from None
        except BaseException:
            writer.close()
            raise
        return exchange, writer


class _EngineStream:
    """A PodStream over a connection to the engine or to a pod's port."""

    def __init__(
        self,
        receive: Callable[[], Awaitable[bytes]],
        writer: asyncio.StreamWriter,
        *,
        framed: bool,
        ended: Callable[[], Any] | None = None,
        resized: Callable[[int, int], Any] | None = None,
    ) -> None:
        self.exit_code: int | None = None
        self._receive = receive
        self._writer = writer
        self._framed = framed
        self._get_exit_code = ended
        self._resize_terminal = resized
        self._buffer = bytearray()

    async def read(self) -> tuple[int, bytes] | None:
        """Return the next channel number and data (for logs, one line), or None at the end."""
        buffer = self._buffer
        try:
            while not self._framed or len(buffer) < _HEADER or len(buffer) < _frame_size(buffer):
                chunk = await self._receive()
                if not chunk:
                    await self._fetch_exit_code()
                    return None
                if not self._framed:
                    return 1, chunk
                buffer += chunk
        except (OSError, EOFError, ValueError):
            await self._fetch_exit_code()
            return None
        size = _frame_size(buffer)
        frame = buffer[0], bytes(buffer[_HEADER:size])
        del buffer[:size]
        return frame

    async def _fetch_exit_code(self) -> None:
        if self._get_exit_code is not None and self.exit_code is None:
            with contextlib.suppress(LabkitError):
                self.exit_code = await self._get_exit_code()

    async def write(self, data: bytes) -> None:
        """Write to stdin or to the port. Empty data closes the input."""
        with contextlib.suppress(OSError):
            if data:
                self._writer.write(data)
                await self._writer.drain()
            elif self._writer.can_write_eof():
                self._writer.write_eof()

    async def resize(self, rows: int, columns: int) -> None:
        """Resize the process's terminal."""
        if self._resize_terminal is not None:
            with contextlib.suppress(LabkitError):
                await self._resize_terminal(rows, columns)

    async def close(self) -> None:
        """Close the connection."""
        self._writer.close()


def _frame_size(buffer: bytearray) -> int:
    return _HEADER + int.from_bytes(buffer[4:8], "big")


async def _read_logs(engine: _EngineClient, reference: str, request: Logs) -> _EngineStream:
    inspected = await engine.ask("GET", f"/containers/{reference}/json")
    params: dict[str, Any] = {
        "stdout": int(request.stdout),
        "stderr": int(request.stderr),
        "follow": int(request.follow),
        "timestamps": int(request.timestamps),
        "tail": "all" if request.tail < 0 else request.tail,
    }
    if request.since:
        params["since"] = f"{request.since:.9f}"
    if request.until:
        params["until"] = f"{request.until:.9f}"
    path = f"/containers/{reference}/logs?{urlencode(params)}"
    exchange, writer = await engine.begin("GET", path, close=True)
    # A terminal's log has no frames, and each chunk is a line.
    receive = partial(exchange.read, whole_chunk=True)
    return _EngineStream(receive, writer, framed=not inspected["Config"]["Tty"])


class _AttachOrLogStream:
    """An attach session that delivers the container's log if it ends without any output.

    `kubectl run -i` attaches once the pod runs, and prints the log only if that fails. The lab's
    attach is fast enough to succeed between a short command's output and its exit.
    """

    def __init__(
        self, session: _EngineStream, open_log: Callable[[], Awaitable[_EngineStream]]
    ) -> None:
        self.exit_code: int | None = None
        self._session = self._source = session
        self._open_log = open_log
        self._is_silent = True

    async def read(self) -> tuple[int, bytes] | None:
        """Return the next channel number and data, or None at the end."""
        chunk = await self._source.read()
        was_silent, self._is_silent = self._is_silent, False
        if chunk is None and was_silent:
            with contextlib.suppress(LabkitError):  # the container has been removed
                self._source = await self._open_log()
                return await self._source.read()
        return chunk

    async def write(self, data: bytes) -> None:
        """Write to stdin. Empty data closes it."""
        await self._session.write(data)

    async def resize(self, rows: int, columns: int) -> None:
        """Resize the process's terminal."""
        await self._session.resize(rows, columns)

    async def close(self) -> None:
        """Close the connections."""
        await self._session.close()
        await self._source.close()


async def _attach(engine: _EngineClient, reference: str, request: Request) -> PodStream:
    params = {"stream": 1, "stdout": 1, "stderr": 1, "stdin": int(request.stdin)}
    path = f"/containers/{reference}"
    exchange, writer = await engine.begin("POST", f"{path}/attach?{urlencode(params)}")
    try:
        # The engine attaches to an exited container too, and waits for a start that never comes.
        # The pod's status lags, so only a check after attaching rules that out.
        inspected = await engine.ask("GET", f"{path}/json")
        if not inspected["State"]["Running"]:
            raise NotFound(f"container {request.container} is not running")
    except BaseException:
        writer.close()
        raise

    async def resized(rows: int, columns: int) -> None:
        await engine.ask("POST", f"{path}/resize?h={rows}&w={columns}")

    session = _EngineStream(
        exchange.read, writer, framed=not inspected["Config"]["Tty"], resized=resized
    )
    if not inspected["Config"]["StdinOnce"]:  # which `kubectl run -i` sets
        return session
    return _AttachOrLogStream(
        session, partial(_read_logs, engine, reference, Logs(request.container))
    )


async def _execute(engine: _EngineClient, reference: str, request: Request) -> _EngineStream:
    body = {
        "Cmd": list(request.command),
        "AttachStdin": request.stdin,
        "AttachStdout": True,
        "AttachStderr": True,
        "Tty": request.tty,
    }
    created = await engine.ask("POST", f"/containers/{reference}/exec", body)
    path = f"/exec/{created['Id']}"
    start = {"Detach": False, "Tty": request.tty}
    exchange, writer = await engine.begin("POST", f"{path}/start", start)

    async def ended() -> int | None:
        # The output can end before the engine has recorded the exit code.
        while (inspected := await engine.ask("GET", f"{path}/json"))["Running"]:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        code: int | None = inspected["ExitCode"]
        return code

    async def resized(rows: int, columns: int) -> None:
        await engine.ask("POST", f"{path}/resize?h={rows}&w={columns}")

    return _EngineStream(
        exchange.read, writer, framed=not request.tty, ended=ended, resized=resized
    )


async def _open_port(engine: _EngineClient, pod: Json, port: int) -> _EngineStream:
    metadata = pod["metadata"]
    # `POD` is the pause container, which holds the pod's network namespace.
    labels = [f"io.kubernetes.pod.uid={kubelet_uid(pod)}", "io.kubernetes.container.name=POD"]
    query = urlencode({"filters": json.dumps({"label": labels})})
    rows = await engine.ask("GET", f"/containers/json?{query}")
    if not rows:
        raise NotFound(f"pod {metadata['name']} is not running")
    inspected = await engine.ask("GET", f"/containers/{rows[0]['Id']}/json")
    namespace = open_namespace(inspected["State"]["Pid"])
    try:
        sock = await asyncio.to_thread(
            NamespaceWorker.run_nowait,
            namespace,
            lambda: socket.socket(socket.AF_INET, socket.SOCK_STREAM),
        )
    finally:
        os.close(namespace)
    sock.setblocking(False)
    try:
        await asyncio.get_running_loop().sock_connect(sock, ("127.0.0.1", port))
        reader, writer = await asyncio.open_connection(sock=sock)
    except OSError as error:
        sock.close()
        reason = (error.strerror or str(error)).lower()
        raise Unavailable(
            f"failed to connect to localhost:{port} inside the pod: {reason}"
        ) from None
    return _EngineStream(partial(reader.read, _CHUNK_BYTES), writer, framed=False)
