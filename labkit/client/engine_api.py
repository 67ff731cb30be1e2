"""The requests of the Docker Engine API and of labkit's own API, without the ownership rule.

It is built on `http.client` because its import is a fifth of the Docker SDK's, and because
two things are needed that the SDK hides: the raw JSON (for `--format`) and the half-close of a
hijacked stream (the end of stdin, after which output still flows).

Nothing here prints. Failures are `ApiError` (the other side answered) or `ConnectFailed`
(it did not); both are leaves of `labkit.base.errors`.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import quote

from labkit.base.dockerapi.firewall_routes import needs_firewall
from labkit.base.errors import Unavailable
from labkit.base.version import DOCKER_API_VERSION, DOCKER_API_VERSION_MIN
from labkit.client.connection_pool import ConnectionPool
from labkit.client.encoding import encode_body, encode_query, escape_path, is_stream
from labkit.client.errors import ConnectFailed, error_from
from labkit.client.selection import Selection
from labkit.client.streams import HijackedStream, Response, StreamResponse

if TYPE_CHECKING:
    import http.client
    import socket
    import ssl


API_VERSION_MAX = DOCKER_API_VERSION
_CHUNK = 1 << 16


class EngineApi:
    """The Docker Engine API at one address. `labkit.client.Client` describes the arguments."""

    def __init__(
        self,
        selection: Selection,
        address: str | None,
        *,
        tls: ssl.SSLContext | None = None,
        timeout_s: float | None = None,
        name: str = "",
    ) -> None:
        self.selection = selection
        self.address = address or f"unix://{selection.paths.docker_socket}"
        self.context_name = name
        self.is_default = not address
        """True if no engine was chosen, so that Swarm's commands may go to a manager."""
        self.timeout_s = timeout_s
        self._connections = ConnectionPool(self.address, tls)
        self._api_version: str | None = None
        # Called before the first connection, so commands such as help do not start the engine.
        self.wake: Callable[[], object] | None = None

    @property
    def is_local_lab(self) -> bool:
        """Return whether this is the lab's own engine, which may be started on demand."""
        return self.address == f"unix://{self.selection.paths.docker_socket}"

    @property
    def lab_node(self) -> str:
        """The name of the lab's node that listens at this address, or "" outside the lab."""
        scheme, _, path = self.address.partition("://")
        if scheme != "unix":
            return ""
        paths, resolved = self.selection.paths, Path(path).resolve()
        if resolved.parent.parent == (paths.run / "nodes").resolve():
            return resolved.parent.name
        return "default" if resolved == paths.docker_socket.resolve() else ""

    @classmethod
    def selected(
        cls, selection: Selection, *, host: str | None = None, context: str | None = None
    ) -> Self:
        """Return a client for the selected engine, by default the lab's own.

        The order of precedence is `host`, `context`, DOCKER_HOST, DOCKER_CONTEXT, then the current
        context in Docker's configuration.
        """
        endpoint = selection.endpoint(host=host, context=context)
        if endpoint is None:
            return cls(selection, None)
        return cls(selection, endpoint.address, tls=endpoint.tls_context(), name=endpoint.context)

    @classmethod
    def of_lab(cls, selection: Selection, *, timeout_s: float | None = None) -> Self:
        """Return a client for the lab host's engine, whichever engine is selected."""
        return cls(selection, f"unix://{selection.paths.docker_socket}", timeout_s=timeout_s)

    def with_selection(self, selection: Selection) -> Self:
        """Return a client with the same connections, for a selection of the same engine."""
        from copy import copy

        client = copy(self)
        client.selection = selection
        return client

    # -- connections ---------------------------------------------------------------------

    def _new_connection(
        self, timeout_s: float | None, *, duplex: bool = False
    ) -> http.client.HTTPConnection:
        wake, self.wake = self.wake, None
        if wake is not None:
            wake()
        return self._connections.new(timeout_s, duplex=duplex)

    def dial(self, timeout_s: float | None = None) -> socket.socket:
        """Return a new socket to the engine, with any TLS or ssh applied. Raises ConnectFailed."""
        connection = self._new_connection(timeout_s, duplex=True)
        try:
            connection.connect()
        except OSError as error:
            raise self._connect_failed(error) from error
        assert connection.sock is not None
        return connection.sock

    def close(self) -> None:
        """Close idle connections. The client can still be used."""
        self._connections.close()

    # -- requests ------------------------------------------------------------------------

    @property
    def api_version(self) -> str:
        """The negotiated API version: the lower of the client's and the engine's, cached."""
        if self._api_version is None:
            self._api_version = self._negotiate()
        return self._api_version

    def is_older_than(self, version: str) -> bool:
        """Return whether the negotiated API version is lower than `version`."""
        return _version_key(self.api_version) < _version_key(version)

    def _negotiate(self) -> str:
        forced = self.selection.engine.variables.get("DOCKER_API_VERSION")
        if forced:
            return forced.removeprefix("v")
        headers = self.ping()
        announced = headers.get("Api-Version", "") or DOCKER_API_VERSION_MIN
        return min(API_VERSION_MAX, announced, key=_version_key)

    def ping(self, *, timeout_s: float | None = None) -> http.client.HTTPMessage:
        """Return the response headers of `/_ping`. Raises ConnectFailed if unreachable."""
        response = self._send("HEAD", "/_ping", timeout_s=timeout_s, read=True)
        if response.status != 200:
            response = self._send("GET", "/_ping", timeout_s=timeout_s, read=True)
        return response.headers

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        json: Any = None,
        body: bytes | Iterable[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float | None = None,
        check: bool = True,
    ) -> Response:
        """Send one request under `/vX.Y` and read the whole response.

        Raises ApiError for a status of 400 and above when `check`.
        """
        response = self._send(
            method,
            self._path(path, query),
            json_body=json,
            body=body,
            headers=headers,
            timeout_s=timeout_s,
            read=True,
        )
        assert isinstance(response, Response)
        if check and response.status >= 400:
            raise error_from(response.status, response.body)
        return response

    def json(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        timeout_s: float | None = None,
    ) -> Any:
        """Send a request with `body` as JSON and return the decoded JSON response."""
        return self.request(method, path, query=query, json=body, timeout_s=timeout_s).json()

    def open(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        json: Any = None,
        body: bytes | Iterable[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float | None = None,
    ) -> StreamResponse:
        """Send one request and return as soon as the response headers have arrived."""
        response = self._send(
            method,
            self._path(path, query),
            json_body=json,
            body=body,
            headers=headers,
            timeout_s=timeout_s,
            read=False,
        )
        assert isinstance(response, StreamResponse)
        if response.status >= 400:
            with response:
                raise error_from(response.status, response.read())
        return response

    def stream(self, method: str, path: str, **arguments: Any) -> Iterator[Any]:
        """Yield the JSON values of a streaming response. Takes the same arguments as `open`."""
        with self.open(method, path, **arguments) as response:
            yield from response.json_lines()

    def hijack(
        self,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        json: Any = None,
        headers: Mapping[str, str] | None = None,
    ) -> HijackedStream:
        """POST an upgrade request and take over its connection."""
        merged = {"Connection": "Upgrade", "Upgrade": "tcp", **(headers or {})}
        if json is None:
            merged.setdefault("Content-Type", "text/plain")
        target = self._path(path, query)
        connection = self._new_connection(self.timeout_s, duplex=True)
        try:
            self._write(connection, "POST", target, *encode_body(json, None, merged))
            sock = connection.sock
            assert sock is not None
            response = connection.getresponse()
            if response.status >= 400:
                raise error_from(response.status, response.read())
        except BaseException:
            connection.close()
            raise
        reader = response.fp
        # Bytes that arrived with the headers are already in the reader's buffer.
        sock.setblocking(False)
        try:
            buffered = (reader.read1(_CHUNK) or b"") if reader is not None else b""
        except OSError:
            buffered = b""
        sock.settimeout(None)
        duplicate = sock.dup()
        response.close()
        connection.close()
        return HijackedStream(duplicate, buffered, response.status, response.headers)

    def _timeout_for(self, method: str, target: str) -> float | None:  # noqa: ARG002
        return self.timeout_s

    def _path(self, path: str, query: Mapping[str, Any] | None) -> str:
        return f"/v{self.api_version}{escape_path(path)}{encode_query(query)}"

    def _is_in_own_kernel(self) -> bool:
        scheme, _, path = self.address.partition("://")
        return scheme == "unix" and os.path.exists(Path(path).parent / "kernel" / "mconsole")

    def _send(
        self,
        method: str,
        target: str,
        *,
        json_body: Any = None,
        body: bytes | Iterable[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float | None = None,
        read: bool,
    ) -> Response | StreamResponse:
        """Send one HTTP request, and return its response: all of it with `read`, else a stream."""
        from http.client import HTTPException

        if needs_firewall(method, target.partition("?")[0]) and self._is_in_own_kernel():
            from labkit.client.module_wait import wait_for_modules

            wait_for_modules()
        data, merged = encode_body(json_body, body, headers)
        effective_timeout_s = self._timeout_for(method, target) if timeout_s is None else timeout_s
        connection = self._connections.idle(effective_timeout_s) if read else None
        connection = connection or self._new_connection(effective_timeout_s)
        try:
            self._write(connection, method, target, data, merged)
            response = connection.getresponse()
            if not read:
                return StreamResponse(connection, response)
            complete = Response(response.status, response.headers, response.read())
        except TimeoutError as error:
            connection.close()
            raise Unavailable(
                f"{self.address} did not answer within {effective_timeout_s} s"
            ) from error
        except (HTTPException, OSError) as error:
            connection.close()
            if not _is_transport_error(error):
                raise  # the source of an upload failed
            raise self._connection_lost(error) from error
        except BaseException:
            connection.close()
            raise
        if response.will_close:
            connection.close()
        else:
            self._connections.release(connection)
        return complete

    def _write(
        self,
        connection: http.client.HTTPConnection,
        method: str,
        target: str,
        data: Any,
        headers: Mapping[str, str],
    ) -> None:
        if connection.sock is None:
            try:
                connection.connect()
            except OSError as error:
                raise self._connect_failed(error) from error
        try:
            connection.request(
                method, target, body=data, headers=dict(headers), encode_chunked=is_stream(data)
            )
        except (BrokenPipeError, ConnectionResetError):
            # The engine may reject an upload before reading all of it; the response has the reason.
            if not is_stream(data):
                raise

    def _connect_failed(self, error: OSError) -> ConnectFailed:
        import ssl

        if isinstance(error, PermissionError):
            kind = "unix" if self.address.startswith("unix") else "tcp"
            path = self.address.partition("://")[2]
            return ConnectFailed(
                "permission denied while trying to connect to the Docker daemon socket at "
                f'{self.address}: Head "http://{quote(path, safe="")}/_ping": '
                f"dial {kind} {path}: connect: permission denied",
                hint="the socket belongs to another user",
            )
        if isinstance(error, ssl.SSLError):
            return ConnectFailed(
                f"error during connect: TLS handshake with {self.address} failed: {error}",
                hint="check --tlscacert or DOCKER_CERT_PATH, and that the engine serves TLS there",
            )
        if sys.platform != "linux":
            hint = "start Docker Desktop"
        elif self.lab_node not in ("", "default"):
            undo = "run `docker context use default`" if self.context_name else "unset DOCKER_HOST"
            hint = (
                f"node {self.lab_node} is stopped or removed, as `labkit nodes` shows; "
                f"`labkit nodes start {self.lab_node}` starts a stopped one. "
                f"To return to the lab host instead, {undo}"
            )
        elif self.address.startswith("unix://"):
            hint = "start the lab with: labkit up"
        else:
            hint = f"{error.strerror or error}: check DOCKER_HOST or `docker context ls`"
        return ConnectFailed(
            f"Cannot connect to the Docker daemon at {self.address}. Is the docker daemon running?",
            hint=hint,
        )

    def _connection_lost(self, error: Exception) -> Unavailable:
        if ssh_error := self._connections.ssh_error:
            return ConnectFailed(
                f"error during connect: ssh to {self.address} failed: {ssh_error}",
                hint="`ssh HOST docker version` must work without a prompt",
            )
        paths = self.selection.paths
        hint = None
        if getattr(error, "library", None) == "SSL":  # TLS 1.3 rejects after the handshake
            hint = "check --tlscert and --tlskey, or cert.pem and key.pem in DOCKER_CERT_PATH"
        if self.address in (f"unix://{paths.docker_socket}", f"unix://{paths.lab_socket}"):
            # The daemon listens before its startup is complete; its log has the reason it failed.
            from labkit.base.files.disk_space import WAY_OUT, full_disk_message, has_room
            from labkit.client.daemon_log import last_error

            if not has_room(paths.home):
                message = f"the lab cannot run: {full_disk_message(paths.own.home)}"
                return Unavailable(message, hint=WAY_OUT)
            logged_error = last_error(paths)
            hint = (
                f"the daemon's last error ({paths.daemon_log}): {logged_error}"
                if logged_error
                else None
            )
        return Unavailable(
            f"error during connect: {self.address} closed the connection: {error}", hint=hint
        )


_CREATES_NODES = ("/v1/nodes", "/v1/swarm", "/v1/kube")
_LAB_TIMEOUT_S = 90.0


class LabApi(EngineApi):
    """The lab's own API, `/v1/...` on labkit.sock."""

    def __init__(
        self,
        selection: Selection,
        address: str | None = None,
        *,
        timeout_s: float | None = _LAB_TIMEOUT_S,
    ) -> None:
        address = address or f"unix://{selection.paths.lab_socket}"
        super().__init__(selection, address, timeout_s=timeout_s)

    def _timeout_for(self, method: str, target: str) -> float | None:
        # The daemon limits these waits itself. A client that gave up first would hide the daemon's
        # reason, and leave the cluster out of the ownership record.
        is_creation = method == "POST" and target in _CREATES_NODES
        return None if is_creation and self.timeout_s == _LAB_TIMEOUT_S else self.timeout_s

    def _path(self, path: str, query: Mapping[str, Any] | None) -> str:
        return f"{escape_path(path)}{encode_query(query)}"

    def _write(
        self,
        connection: http.client.HTTPConnection,
        method: str,
        target: str,
        data: Any,
        headers: Mapping[str, str],
    ) -> None:
        if method == "POST" and target in _CREATES_NODES:
            import json

            from labkit.base.lab.user_directories import USER_DIRECTORIES_HEADER, user_directories

            headers = {**headers, USER_DIRECTORIES_HEADER: json.dumps(user_directories())}
        super()._write(connection, method, target, data, headers)


def _is_transport_error(error: Exception) -> bool:
    import ssl
    from http.client import HTTPException

    return isinstance(error, HTTPException | ConnectionError | ssl.SSLError)


def _version_key(text: str) -> tuple[int, ...]:
    return tuple(int(part) if part.isdecimal() else 0 for part in text.split("."))
