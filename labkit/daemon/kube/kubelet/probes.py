"""Probes and lifecycle hooks: the exec, httpGet, tcpSocket, grpc and sleep handlers."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
import string
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple, Protocol, TypeAlias
from urllib.parse import quote, urljoin, urlsplit

from labkit.base.errors import InvalidParameter
from labkit.base.kubeapi.version import PROBE_USER_AGENT
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.environment import expand
from labkit.daemon.kube.kubelet.node_context import NodeContext

Connect: TypeAlias = Callable[[], Awaitable[socket.socket]]
"""A function that creates a TCP socket in the node's network namespace."""

_BODY_BYTES_MAX = 10 * 1024
_REDIRECT_STATUSES = (301, 302, 303, 307, 308)
_REQUESTS_MAX = 10
_OWN_HEADERS = ("Host", "Content-Length", "Transfer-Encoding")
"""The headers that the client writes itself, like Go's."""


class ProbeResponse(NamedTuple):
    """The status, body and Location header of an HTTP probe's response."""

    status: int
    body: str
    location: str = ""


def port_number(container: Json, port: int | str) -> int:
    """Resolve a port number or a container's named port. Raises ValueError."""
    text = str(port)
    if text.isdecimal():
        return int(text)
    for item in container.get("ports") or ():
        if item.get("name") == text:
            return int(item["containerPort"])
    raise ValueError(f"couldn't find port: {text}")


async def _dial(make_socket: Connect, address: str, port: int) -> socket.socket:
    """Open a TCP connection. Raises OSError with Go's message."""
    sock = await make_socket()
    sock.setblocking(False)
    try:
        await asyncio.get_running_loop().sock_connect(sock, (address, port))
    except BaseException as error:
        sock.close()
        if isinstance(error, OSError):
            # asyncio replaces `strerror` with its own text; Go uses the system's.
            reason = (os.strerror(error.errno) if error.errno else str(error)).lower()
            raise OSError(f"dial tcp {address}:{port}: connect: {reason}") from None
        raise
    return sock


async def probe_tcp(make: Connect, address: str, port: int, limit_s: float) -> str:
    """Try a TCP connection. Return "" on success, or else the error message."""
    try:
        async with asyncio.timeout(limit_s):
            (await _dial(make, address, port)).close()
    except TimeoutError:
        return f"dial tcp {address}:{port}: i/o timeout"
    except OSError as error:
        return str(error)
    return ""


async def probe_grpc(make: Connect, address: str, port: int, service: str, limit_s: float) -> str:
    """Call the gRPC health service. Return "" if it is serving, or else the error message."""
    # Few pods have such a probe, and h2 is large.
    from labkit.daemon.kube.kubelet.grpc_health import check_health

    try:
        async with asyncio.timeout(limit_s):
            reader, writer = await asyncio.open_connection(sock=await _dial(make, address, port))
            try:
                return await check_health(reader, writer, f"{address}:{port}", service)
            finally:
                writer.close()
    except TimeoutError:
        return f"timeout: health rpc did not complete within {limit_s:g}s"
    except (OSError, asyncio.IncompleteReadError) as error:
        return f'error: failed to connect service at "{address}:{port}": {error}'


async def get_http(
    make: Connect, address: str, port: int, asked: Json, limit_s: float
) -> ProbeResponse | str:
    """Send a GET and return the response or an error message.

    As in the kubelet, certificates are not verified, and redirects are followed only on the same
    host: one to another host is the final response.
    """
    scheme = str(asked.get("scheme") or "HTTP").lower()
    path = str(asked.get("path") or "/")
    path = path if path.startswith("/") else f"/{path}"
    url, location = f"{scheme}://{address}:{port}{path}", ""
    try:
        async with asyncio.timeout(limit_s):
            for _ in range(_REQUESTS_MAX):
                headers = _headers(f"{address}:{port}", asked)
                response = await _exchange(make, scheme, address, port, path, headers)
                if response.status not in _REDIRECT_STATUSES or not response.location:
                    return response
                location = response.location
                target = urlsplit(urljoin(url, location))
                if target.hostname != address.lower():
                    return response
                scheme, url = target.scheme, target.geturl()
                port = target.port or (443 if scheme == "https" else 80)
                path = (target.path or "/") + (f"?{target.query}" if target.query else "")
            return f'Get "{location}": stopped after {_REQUESTS_MAX} redirects'
    except TimeoutError:
        reason = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
    except ssl.SSLError as error:
        is_plain = error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
        reason = "http: server gave HTTP response to HTTPS client" if is_plain else str(error)
    except (OSError, ValueError, EOFError) as error:
        reason = str(error)
    return f'Get "{url}": {reason}'


async def _exchange(
    make: Connect, scheme: str, address: str, port: int, path: str, headers: list[tuple[str, str]]
) -> ProbeResponse:
    from labkit.base.network.http_exchange import HttpExchange

    sock = await _dial(make, address, port)
    reader, writer = await asyncio.open_connection(sock=sock, **_tls(scheme, address))
    try:
        exchange = HttpExchange(partial(reader.read, _BODY_BYTES_MAX))
        writer.write(exchange.encode_request("GET", quote(path, string.punctuation), headers))
        await writer.drain()
        head = await exchange.read_head()
        # Only the first part: a server such as `nc -l` ignores `Connection: close`, so its body
        # would not end before the timeout.
        body = await exchange.read()
        return ProbeResponse(head.status, body.decode(errors="replace"), head.header("location"))
    finally:
        writer.close()


def _tls(scheme: str, address: str) -> dict[str, Any]:
    if scheme != "https":
        return {}
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return {"ssl": context, "server_hostname": address}


def _headers(authority: str, http_get: Json) -> list[tuple[str, str]]:
    fields = [(item["name"].title(), item["value"]) for item in http_get.get("httpHeaders") or ()]
    defaults = {"User-Agent": PROBE_USER_AGENT, "Accept": "*/*"}
    headers = [("Host", dict(reversed(fields)).get("Host") or authority)]
    headers += [field for field in defaults.items() if field[0] not in dict(fields)]
    for name, value in fields:
        # An empty value removes a default header.
        if name not in _OWN_HEADERS and (value or name not in defaults):
            headers.append((name, value))
    return [*headers, ("Connection", "close")]


_OUTPUT_MAX = 10 * 1024


class ExecResult(NamedTuple):
    """The result of a command. `code` is None if it timed out; it then keeps running."""

    code: int | None
    output: str


class ExecsPort(Protocol):
    """The engine's exec API."""

    async def create(self, reference: str, body: Mapping[str, Any]) -> dict[str, Any]: ...

    async def start(
        self, exec_id: str, body: Mapping[str, Any], *, line: int | None = None
    ) -> Any: ...

    async def inspect(self, exec_id: str) -> dict[str, Any]: ...


class ExecPort(Protocol):
    """The part of an engine that `run_command` needs."""

    @property
    def execs(self) -> ExecsPort: ...


async def run_command(
    engine: ExecPort, container: str, command: Sequence[str], limit_s: float
) -> ExecResult:
    """Run a command and wait for it to exit. Raises LabkitError if it cannot be started."""
    body = {"Cmd": list(command), "AttachStdout": True, "AttachStderr": True, "Tty": False}
    created = await engine.execs.create(container, body)
    session = await engine.execs.start(created["Id"], {"Detach": False, "Tty": False})
    output = bytearray()
    try:
        async with asyncio.timeout(limit_s):
            while data := await session.reader.read(4096):
                if len(output) < _OUTPUT_MAX:
                    output += data
            # The output ends shortly before the process exits.
            while (inspected := await engine.execs.inspect(created["Id"]))["Running"]:  # noqa: ASYNC110
                await asyncio.sleep(0.005)
    except TimeoutError:
        return ExecResult(None, _demultiplex(output))
    finally:
        with contextlib.suppress(OSError):
            await session.close()
    return ExecResult(inspected["ExitCode"], _demultiplex(output))


def _demultiplex(framed: bytearray) -> str:
    """Return the text of Docker's stream frames, each of which has an eight-byte header."""
    text, offset = bytearray(), 0
    while offset + 8 <= len(framed):
        size = int.from_bytes(framed[offset + 4 : offset + 8], "big")
        text += framed[offset + 8 : offset + 8 + size]
        offset += 8 + size
    return text.decode("utf-8", "replace")


_DEFAULT_TIMEOUT_S = 3600.0


def remaining_grace_s(grace_s: float, since: float) -> float:
    """Return the rest of a grace period, but at least two seconds, as the kubelet does."""
    return max(2.0, grace_s - (time.monotonic() - since))


class HandlerRunner:
    """The runner of probe and hook handlers on one node."""

    def __init__(self, engine: ExecPort, place: NodeContext) -> None:
        self._engine = engine
        self._node = place

    async def run(
        self,
        wanted: Json,
        container: Json,
        reference: str,
        address: str,
        limit_s: float | None,
        *,
        is_probe: bool = False,
        warn: Callable[[str], None] | None = None,
    ) -> str:
        """Run a handler. Return "" on success, or else the kubelet's failure message.

        A probe differs from a hook in two ways: its command expands the variables that have a
        literal `value`, and an HTTP error status is a failure. `warn` gets the message for a
        redirect that was not followed, which counts as a success.

        Raises LabkitError if the handler cannot run, as for a missing program or port name.
        """
        limit = _DEFAULT_TIMEOUT_S if limit_s is None else limit_s
        if "exec" in wanted:
            command = wanted["exec"].get("command") or ()
            if is_probe:
                values = {
                    item["name"]: item.get("value", "") for item in container.get("env") or ()
                }
                command = [expand(argument, values) for argument in command]
            return await self._command(command, reference, limit)
        if "sleep" in wanted:
            await asyncio.sleep(min(float(wanted["sleep"].get("seconds") or 0), limit))
            return ""
        for kind in ("httpGet", "tcpSocket", "grpc"):
            if kind in wanted:
                handler = wanted[kind]
                break
        else:
            return "missing probe handler"
        host = handler.get("host") or address
        try:
            port = port_number(container, handler["port"])
        except ValueError as error:
            raise InvalidParameter(str(error)) from error
        if kind == "grpc":
            return await probe_grpc(
                self._node.socket, host, port, handler.get("service", ""), limit
            )
        if kind == "tcpSocket":
            return await probe_tcp(self._node.socket, host, port, limit)
        response = await get_http(self._node.socket, host, port, handler, limit)
        if isinstance(response, str):
            return response
        if 300 <= response.status < 400 and warn is not None:
            warn(f"Probe terminated redirects, Response body: {response.body}")
        if 200 <= response.status < 400 or not is_probe:
            return ""
        return f"HTTP probe failed with statuscode: {response.status}"

    async def _command(self, command: Sequence[str], reference: str, limit_s: float) -> str:
        outcome = await run_command(self._engine, reference, command, limit_s)
        if outcome.code == 0:
            return ""
        if outcome.code is None:
            command_line = " ".join(command)
            return f'command timed out: "{command_line}" timed out after {limit_s:g}s'
        return outcome.output or f"command exited with status {outcome.code}"
