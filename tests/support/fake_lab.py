"""A fake lab at the clients' transport: a function from request to response, given as a table.

The real clients run above it, with their encoding, their errors and the ownership rule:

    lab = FakeLab({"/v1/nodes": [], "POST /v1/nodes/.+/stop": Conflict("it is stopped")})
    run("nodes", ["ls"], lab.lab_client(), surface)
    assert lab.calls == [("GET", "/v1/nodes", None)]
"""

from __future__ import annotations

import contextlib
import functools
import http.client
import io
import json
import re
import socket
import socketserver
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, BinaryIO
from urllib.parse import parse_qs

import pytest

from labkit.base.errors import LabkitError
from labkit.client import Client, LabClient
from labkit.client.dialed_connection import DialedConnection
from labkit.client.kube import KubeClient
from labkit.client.kubeconfig import KubeContext
from labkit.client.selection import Selection
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient


@dataclass
class Request:
    """A request as the server receives it. `path` lacks the Engine API's version."""

    method: str
    path: str
    params: dict[str, list[str]]
    body: bytes
    headers: dict[str, str]

    @property
    def route(self) -> str:
        return f"{self.method} {self.path}"

    @property
    def query(self) -> dict[str, str]:
        """The value of each parameter. Raises ValueError if one is repeated: use `params`."""
        return {name: value for name, [value] in self.params.items()}

    @property
    def json(self) -> Any:
        return json.loads(self.body) if self.body.strip() else None

    @property
    def filters(self) -> dict[str, Any]:
        """The filters of a listing in the Engine API."""
        return json.loads(self.query["filters"])

    def matches(self, pattern: str) -> bool:
        return bool(re.fullmatch(f"GET {pattern}" if pattern[0] == "/" else pattern, self.route))


@dataclass
class Response:
    status: int = 200
    body: Any = None  # bytes, or data to send as JSON
    headers: dict[str, str] = field(default_factory=dict)
    lines: list[Any] | None = None  # a stream of JSON values
    frames: list[tuple[int, bytes]] | None = None  # multiplexed output
    hijack: Callable[[socket.socket], None] | None = None  # takes over the upgraded connection
    tunnel: FakeLab | None = None  # serves the upgraded connection of a bounded client


def frame(stream: int, data: bytes) -> bytes:
    """Return one frame of Docker's multiplexed output."""
    return bytes([stream, 0, 0, 0]) + len(data).to_bytes(4, "big") + data


class FakeLab:
    """One of a lab's APIs, which responds from `routes` and records `requests`.

    A key of `routes` is a regular expression for "METHOD /path", or for the path of a GET. The last
    one that matches wins, and a request that none matches fails the test. A value is one of:

    - a Response, or only its body;
    - a LabkitError, which is sent with its status, as the daemon does;
    - an OSError, which the client meets on its connection;
    - a function that takes the Request and returns or raises one of these.
    """

    def __init__(self, routes: Mapping[str, Any] | None = None) -> None:
        self.routes = dict(routes or {})
        self.requests: list[Request] = []
        self.api_version = "1.50"

    def on(self, method: str, pattern: str, response: Any) -> None:
        """Add a route that wins over all present ones."""
        self.routes.pop(f"{method} {pattern}", None)
        self.routes[f"{method} {pattern}"] = response

    @property
    def calls(self) -> list[tuple[str, str, Any]]:
        """The method, path and JSON body of each request."""
        return [(request.method, request.path, request.json) for request in self.requests]

    def received(self, pattern: str) -> list[Request]:
        """Return the requests that match `pattern`, which is written like a key of `routes`."""
        return [request for request in self.requests if request.matches(pattern)]

    def respond(self, request: Request) -> Response:
        """Record a request and return its response."""
        self.requests.append(request)
        if request.path == "/_ping":
            return Response(
                body=b"OK", headers={"Api-Version": self.api_version, "Ostype": "linux"}
            )
        try:
            result = self._find_route(request)
            result = result(request) if callable(result) else result
            if isinstance(result, Exception):
                raise result
        except LabkitError as error:
            return Response(error.http_status, {"message": error.message, "hint": error.hint})
        return result if isinstance(result, Response) else Response(body=result)

    def _find_route(self, request: Request) -> Any:
        for pattern, result in reversed(list(self.routes.items())):
            if request.matches(pattern):
                return result
        # Not an Exception, so that the code under test cannot take it for a failure of the lab.
        pytest.fail(f"the fake lab has no route for {request.route}")

    def client(self, address: str = "unix:///fake/docker.sock") -> Client:
        """Return a client of the Docker Engine API. It never dials `address`."""
        client = Client(Selection.from_environment(), address)
        client._connections.new = self._new_connection
        return client

    def lab_client(self) -> LabClient:
        """Return a client of labkit's own API."""
        client = LabClient(Selection.from_environment(), "unix:///fake/labkit.sock")
        client._connections.new = self._new_connection
        return client

    def kube_client(self, namespace: str = "default") -> KubeClient:
        """Return a client of the Kubernetes API."""
        client = KubeClient(
            KubeContext("http://fake.test", namespace), selection=Selection.from_environment()
        )
        client._new_connection = self._new_connection
        return client

    def bounded_client(self) -> BoundedHttpClient:
        """Return the client through which checks read either API."""
        return BoundedHttpClient(lambda: _MemorySocket(self))

    @contextlib.contextmanager
    def serving(self, socket_path: Path) -> Iterator[str]:
        """Listen on a Unix socket, for code that makes its own client, and yield the address."""
        with _Server(str(socket_path), lambda sock, *_: self._serve(sock)) as server:
            thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
            thread.start()
            try:
                yield f"unix://{socket_path}"
            finally:
                server.shutdown()
                thread.join()
                socket_path.unlink(missing_ok=True)

    def _new_connection(self, timeout_s: float | None, *, duplex: bool = False) -> DialedConnection:
        def dial(_timeout_s: float | None) -> Any:
            if not duplex:
                return _MemorySocket(self)
            client_end, server_end = socket.socketpair()
            threading.Thread(target=self._serve, args=[server_end], daemon=True).start()
            return client_end

        return DialedConnection(dial, "fake", None, timeout_s)

    def _serve(self, sock: socket.socket) -> None:
        with sock, sock.makefile("rb") as reader:
            try:
                while reader.peek(1):
                    request = _read_request(reader)
                    response = self.respond(request)
                    sock.sendall(_encode(response, request.method, connection="keep-alive"))
                    if response.hijack:
                        response.hijack(sock)
                        return
            except OSError:
                pass  # some tests are about a client that disconnects early
            except BaseException:  # noqa: BLE001  # pytest's hook fails the running test
                # Reported while the client still waits, or the next test could get the blame.
                thread = threading.current_thread()
                threading.excepthook(threading.ExceptHookArgs((*sys.exc_info(), thread)))


class _Server(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
    daemon_threads = True
    request_queue_size = 32


class _LazyReader(io.RawIOBase):
    """Gets its bytes at the first read, which is where a real connection fails too."""

    def __init__(self, get_bytes: Callable[[], bytes]) -> None:
        self._stream = functools.cache(lambda: io.BytesIO(get_bytes()))

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:
        return self._stream().readinto(buffer)


class _MemorySocket:
    """A connection that responds in the client's thread, and that nothing needs to close."""

    def __init__(self, lab: FakeLab) -> None:
        self._lab = lab
        self._sent = self._reply = b""

    def sendall(self, data: bytes) -> None:
        self._sent += data

    def makefile(self, *_: Any, **__: Any) -> BinaryIO:
        """Return the response. http.client calls this when it has sent the whole request."""
        return io.BufferedReader(_LazyReader(self._respond))

    def _respond(self) -> bytes:
        if self._sent:
            request, self._sent = _read_request(io.BytesIO(self._sent)), b""
            response = self._lab.respond(request)
            self._reply = _encode(response, request.method, connection="close")
            self._lab = response.tunnel or self._lab
        return self._reply

    def settimeout(self, _seconds: float | None) -> None:
        pass

    def close(self) -> None:
        pass


def _read_request(reader: BinaryIO) -> Request:
    method, target, _ = reader.readline().decode().split()
    headers = {}
    while line := reader.readline().strip():
        name, _, value = line.decode("latin-1").partition(":")
        headers[name] = value.strip()
    body = reader.read(int(headers.get("Content-Length", 0)))
    if headers.get("Transfer-Encoding") == "chunked":
        while size := int(reader.readline().strip() or b"0", 16):
            body += reader.read(size)
            reader.readline()
        reader.readline()
    path, _, query = re.sub(r"^/v\d+\.\d+", "", target).partition("?")
    return Request(method, path, parse_qs(query, keep_blank_values=True), body, headers)


def _encode(response: Response, method: str, *, connection: str) -> bytes:
    status, body = response.status, response.body
    headers = {"Content-Type": "application/json", "Connection": connection}
    if response.hijack or response.tunnel:
        status, body = 101, b""
        headers = {"Connection": "Upgrade", "Upgrade": "tcp"}
        headers["Content-Type"] = "application/vnd.docker.raw-stream"
    elif response.lines is not None or response.frames is not None:
        chunks = [frame(*item) for item in response.frames or ()]
        chunks += [json.dumps(value).encode() + b"\r\n" for value in response.lines or ()]
        body = b"".join(b"%x\r\n%b\r\n" % (len(chunk), chunk) for chunk in [*chunks, b""])
        headers["Transfer-Encoding"] = "chunked"
        if response.frames is not None:
            headers["Content-Type"] = "application/vnd.docker.multiplexed-stream"
    else:
        if not isinstance(body, bytes):
            body = b"" if body is None else json.dumps(body).encode()
        headers["Content-Length"] = str(len(body))
    lines = [f"HTTP/1.1 {status} {http.client.responses[status]}"]
    lines += [f"{name}: {value}" for name, value in (headers | response.headers).items()]
    return "\r\n".join([*lines, "", ""]).encode() + (b"" if method == "HEAD" else body)
