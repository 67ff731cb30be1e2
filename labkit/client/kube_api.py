"""The requests of the Kubernetes API, without the ownership rule. Errors read like kubectl's."""

from __future__ import annotations

import contextlib
import json
import socket
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode, urlsplit

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.client.connection_pool import is_reusable
from labkit.client.kubeconfig import KubeContext, encode_host
from labkit.client.streams import StreamResponse

if TYPE_CHECKING:
    import http.client
    import ssl

    from labkit.client.exec_credential import Credential
    from labkit.client.websocket import WebSocket


_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"
_URL_SYNTAX = "%/:=&?~+!$,;'@()*[]"
DEFAULT_TIMEOUT_S = 60.0
_CHUNK = 1 << 16
Query = Mapping[str, Any] | None


class KubeError(CommandError):
    """An error response from the API server, with its Status object."""

    def __init__(self, status: Mapping[str, Any], code: int) -> None:
        self.status = status
        self.code = code
        self.reason = str(status.get("reason") or "")
        self.said = str(status.get("message") or f"status {code}")
        super().__init__(self.sentence())

    def sentence(self, doing: str = "") -> str:
        """Return the message that kubectl prints; `doing` is a prefix for the server's message."""
        if self.reason == "Invalid":
            details = self.status.get("details") or {}
            causes = details.get("causes") or ()
            lines = [f"{cause.get('field')}: {cause.get('message')}" for cause in causes]
            subject = f'The {details.get("kind")} "{details.get("name", "")}"'
            if len(lines) == 1:
                return f"{subject} is invalid: {lines[0]}"
            if lines:
                return f"{subject} is invalid: \n" + "\n".join(f"* {line}" for line in lines)
        if self.reason == "Unauthorized":
            return f"error: You must be logged in to the server ({self.said})"
        reason = f" ({self.reason})" if self.reason else ""
        return f"Error from server{reason}: {doing}{self.said}"


class RepeatedHeaders(dict[str, Any]):
    """Request headers in which a tuple stands for one header line per item."""

    def items(self) -> Any:
        """Return the name and value of each header line, which is what http.client sends."""
        return [
            (name, line)
            for name, value in super().items()
            for line in (value if isinstance(value, tuple) else (value,))
        ]


class KubeApi:
    """A client for one cluster with one user's credentials."""

    on_read: Callable[[http.client.HTTPMessage], object] | None = None
    """A function that gets the response headers of each `get`, for the warnings among them."""

    def __init__(
        self,
        context: KubeContext,
        headers: Mapping[str, str | tuple[str, ...]] | None = None,
        patience_s: float = DEFAULT_TIMEOUT_S,
    ) -> None:
        self._timeout_s = patience_s
        self.context = context
        self._url = urlsplit(context.server)
        self._headers = {
            "User-Agent": "kubectl-labkit",
            **dict(context.impersonation),
            **(headers or {}),
        }
        self._tls: ssl.SSLContext | None = None
        self._credential: Credential | None = None
        self._use_credentials(context)
        self._idle_connection: http.client.HTTPConnection | None = None

    def close(self) -> None:
        """Close the idle keep-alive connection."""
        if self._idle_connection is not None:
            self._idle_connection.close()
            self._idle_connection = None

    def _use_credentials(self, context: KubeContext) -> None:
        self._token = context.token
        self._tls = context.tls_context() if self._url.scheme == "https" else None

    def _refresh_credential(self) -> None:
        """Switch to the current token of the tokenFile, or the plugin's current credential."""
        if self.context.token_file:
            # As in client-go, the last token stays in use while the file is being replaced.
            with contextlib.suppress(OSError, InvalidParameter):
                text = read_text(Path(self.context.token_file))
                self._token = text.strip() or self._token
        if self.context.plugin is None or self._tls is None:
            return
        from dataclasses import replace

        credential = self.context.plugin.credential()
        if credential is not self._credential:
            self._use_credentials(
                replace(
                    self.context,
                    token=credential.token,
                    certificate=credential.certificate,
                    key=credential.key,
                )
            )
            self._credential = credential
            self.close()  # the idle connection has the old certificate

    def _connect(self, timeout: float | None) -> http.client.HTTPConnection:
        self._refresh_credential()
        return self._new_connection(timeout)

    def _new_connection(self, timeout: float | None) -> http.client.HTTPConnection:
        # HTTP and TLS would take a fifth of Tab completion, which mostly sends no request.
        from labkit.client.dialed_connection import DialedConnection

        host, port = self._url.hostname or "", self._url.port or (443 if self._tls else 80)
        return DialedConnection(partial(self._dial, host, port), host, port, timeout)

    def _dial(self, host: str, port: int, timeout_s: float | None) -> socket.socket:
        if self.context.proxy_url:
            from labkit.client.proxy import connect_through

            sock = connect_through(self.context.proxy_url, host, port, timeout_s)
        else:
            address: Any = encode_host(host), port  # bytes are valid, although typeshed omits them
            sock = socket.create_connection(address, timeout_s)
        if sock.family != socket.AF_UNIX:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls is None:
            return sock
        server_name = encode_host(self.context.tls_server_name or host)
        return self._tls.wrap_socket(sock, server_hostname=server_name)

    def _send(
        self,
        connection: http.client.HTTPConnection,
        method: str,
        path: str,
        query: Query,
        body: Any,
        headers: Mapping[str, str],
    ) -> http.client.HTTPResponse:
        from http.client import HTTPException

        params = {k: v for k, v in (query or {}).items() if v not in (None, "", False)}
        query_string = urlencode(
            {k: "true" if v is True else v for k, v in params.items()}, doseq=True
        )
        target = quote(f"{self._url.path}{path}", safe=_URL_SYNTAX, errors="replace")
        target += f"?{query_string}" if query_string else ""
        data = body if isinstance(body, bytes) or body is None else json.dumps(body).encode()
        authorization = {"Authorization": f"Bearer {self._token}"} if self._token else {}
        if self.context.basic_auth:
            authorization = {"Authorization": f"Basic {self.context.basic_auth}"}
        all_headers = RepeatedHeaders({**self._headers, **authorization, **headers})
        try:
            connection.request(method, target, data, all_headers)
            response = connection.getresponse()
        except ValueError as error:
            connection.close()
            if isinstance(error, OSError):  # a certificate error is also an OSError
                raise CommandError(f"Unable to connect to the server: {error}") from None
            # The exception quotes the header, and with it the token.
            raise CommandError(
                "error: the token, --as or the server's address holds a character that HTTP does "
                "not allow",
                hint="look for a line break or a typographic character in it",
            ) from None
        except (OSError, HTTPException) as error:
            connection.close()
            if isinstance(error, ConnectionRefusedError):
                raise CommandError(
                    f"The connection to the server {self._url.netloc} was refused - did you "
                    "specify the right host or port?",
                    hint="labkit kube status",
                ) from None
            raise CommandError(f"Unable to connect to the server: {error}") from None
        if response.status == 401 and self.context.plugin is not None:
            self.context.plugin.invalidate()
        return response

    def request(
        self,
        method: str,
        path: str,
        query: Query = None,
        body: Any = None,
        *,
        content: str = "application/json",
        accept: str = "application/json",
    ) -> tuple[Any, http.client.HTTPMessage]:
        """Send a request and return the decoded response and its headers. Raises KubeError."""
        headers = {"Accept": accept} | ({"Content-Type": content} if body is not None else {})
        self._refresh_credential()
        reused, self._idle_connection = self._idle_connection, None
        if reused is not None and not is_reusable(reused):
            reused.close()
            reused = None
        connection = reused or self._new_connection(self._timeout_s)
        try:
            response = self._send(connection, method, path, query, body, headers)
        except CommandError:
            # The server may have acted on the request, so only one that reads is sent again.
            if reused is None or method not in ("GET", "HEAD"):
                raise
            connection = self._connect(self._timeout_s)  # the server had closed the idle one
            response = self._send(connection, method, path, query, body, headers)
        try:
            response_body = response.read()
        except TimeoutError:
            connection.close()
            raise CommandError("Unable to connect to the server: timed out") from None
        if response.will_close:
            connection.close()
        else:
            self._idle_connection = connection
        return _decode_response(response, response_body), response.headers

    def get(self, path: str, /, *, table: bool = False, **query: Any) -> Any:
        """GET a path and return the decoded JSON; with `table`, request a server-side Table."""
        accept = _TABLE if table else "application/json"
        value, headers = self.request("GET", path, query, accept=accept)
        if self.on_read is not None:
            self.on_read(headers)
        return value

    def exchange(
        self, method: str, path: str, body: bytes | None, headers: Mapping[str, str]
    ) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
        """Forward a proxied request, whatever its response status.

        The caller closes the connection.
        """
        connection = self._connect(None)
        return connection, self._send(connection, method, path, None, body, headers)

    def stream(self, path: str, query: Query = None, *, table: bool = False) -> StreamResponse:
        """GET a streaming response, such as logs or a watch."""
        connection = self._connect(self._timeout_s)
        accept = {"Accept": _TABLE if table else "*/*"}
        response = self._send(connection, "GET", path, query, None, accept)
        if response.status >= 400:
            content = response.read()
            connection.close()
            _decode_response(response, content)
        streamed = StreamResponse(connection, response)
        streamed.settimeout(None)
        return streamed

    def watch(self, path: str, query: Query = None, *, table: bool = False) -> Iterator[Any]:
        """Yield the events of a watch until the server ends it."""
        with self.stream(path, {"watch": True, **(query or {})}, table=table) as response:
            yield from response.json_lines()

    def socket(self, path: str, query: Query, protocols: tuple[str, ...]) -> WebSocket:
        """Open a WebSocket to a path. Raises KubeError."""
        import ssl

        from labkit.client.websocket import WebSocket, handshake

        connection = self._connect(self._timeout_s)
        response = self._send(connection, "GET", path, query, None, handshake(protocols))
        if response.status != 101:
            content = response.read()
            connection.close()
            if not content.startswith(b"{"):  # a plain-text error from the kubelet
                message = content.decode(errors="replace").strip()
                raise CommandError(f"error: unable to upgrade connection: {message}")
            _decode_response(response, content)
            raise CommandError(f"error: unable to upgrade connection: status {response.status}")
        sock = connection.sock
        assert sock is not None
        # Bytes that arrived with the headers are already in the reader's buffer.
        sock.setblocking(False)
        try:
            buffered = response.fp.read1(_CHUNK) or b""
        except (BlockingIOError, ssl.SSLWantReadError):
            buffered = b""
        sock.setblocking(True)
        return WebSocket(sock, buffered)


def _decode_response(response: http.client.HTTPResponse, content: bytes) -> Any:
    try:
        decoded = json.loads(content) if content.strip() else {}
    except ValueError:
        decoded = {"message": content.decode(errors="replace").strip()}
    if response.status >= 400:
        raise KubeError(decoded if isinstance(decoded, dict) else {}, response.status)
    return decoded
