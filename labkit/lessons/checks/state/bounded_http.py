"""A small HTTP client with size and time limits, for reading a lab's APIs.

The notebook being graded may control the server, so every response has a deadline and a size limit,
and nothing is retried.
"""

from __future__ import annotations

import http.client
import json
import os
import socket
import time
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import quote, urlencode

from labkit.base.errors import (
    Conflict,
    InvalidParameter,
    LabkitError,
    NotFound,
    SystemFailure,
    Unavailable,
    Unsupported,
)
from labkit.base.network.http_tunnel import request_tunnel

_MAX_ANSWER_BYTES = 16 << 20


def connect_unix(path: str | os.PathLike[str], *, timeout_s: float = 10.0) -> socket.socket:
    """Connect to the Unix socket at `path`, which may have any length.

    A long path is reached through a descriptor of its directory, because sun_path holds 108 bytes.
    """
    text = os.fspath(path)
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    connection.settimeout(timeout_s)
    dir_fd = -1
    try:
        if len(os.fsencode(text)) > 107:
            dir_fd = os.open(os.path.dirname(text), os.O_PATH | os.O_CLOEXEC)
            text = f"/proc/self/fd/{dir_fd}/{os.path.basename(text)}"
        connection.connect(text)
    except OSError as error:
        connection.close()
        raise Unavailable(
            f"cannot reach the lab at {os.fspath(path)}: {error.strerror or error}",
            hint="start it with: labkit up",
        ) from error
    finally:
        if dir_fd >= 0:
            os.close(dir_fd)
    return connection


class BoundedHttpClient:
    """An HTTP client that calls `connect` to get a new socket for each request.

    `timeout_s` limits each socket operation, and `deadline_s` the whole response.
    """

    def __init__(
        self,
        connect: Callable[[], socket.socket],
        *,
        prefix: str = "",
        timeout_s: float = 20.0,
        deadline_s: float = 60.0,
        max_bytes: int = _MAX_ANSWER_BYTES,
    ) -> None:
        self._connect = connect
        self._prefix = prefix
        self._timeout_s = timeout_s
        self._deadline_s = deadline_s
        self._max_bytes = max_bytes

    def get(self, path: str, query: Mapping[str, str] | None = None) -> Any:
        """Send a GET request and return the decoded JSON. Raises LabkitError for an error
        status.
        """
        return _decode(self.read("GET", path, query=query), path)

    def lines(self, path: str, query: Mapping[str, str] | None = None) -> list[Any]:
        """Send a GET request and return the JSON documents of the streamed response."""
        text = self.read("GET", path, query=query).decode("utf-8", "replace")
        decoder, documents, position = json.JSONDecoder(), [], 0
        text = text.strip()
        while position < len(text):
            value, end = decoder.raw_decode(text, position)
            documents.append(value)
            while end < len(text) and text[end].isspace():
                end += 1
            position = end
        return documents

    def post(self, path: str, body: Mapping[str, Any]) -> Any:
        """Send a POST request and return the decoded JSON response."""
        return _decode(self.read("POST", path, body=body), path)

    def upgrade(self, path: str, body: Mapping[str, Any] | None = None) -> socket.socket:
        """Send a POST request that upgrades its connection, and return that connection."""
        payload = b"" if body is None else json.dumps(body).encode()
        headers = {
            "Host": "labkit",
            "Content-Type": "application/json",
            "Connection": "Upgrade",
            "Upgrade": "tcp",
        }
        connection = self._connect()
        connection.settimeout(self._timeout_s)
        try:
            status, _ = request_tunnel(connection, "POST", quote(path), headers, payload)
        except http.client.HTTPException:
            status = None
        except OSError as error:
            connection.close()
            raise Unavailable(f"cannot open a connection to {path} in the lab: {error}") from error
        if status == 101:
            return connection
        connection.close()
        if status == 501:
            raise Unsupported(f"this lab cannot serve {path}", hint="labkit doctor")
        raise NotFound(f"the lab has no API at {path}", hint="%lab nodes")

    def behind(self, path: str) -> BoundedHttpClient:
        """Return a client for the API that is tunneled through an upgraded POST to `path`."""
        return BoundedHttpClient(
            lambda: self.upgrade(path),
            timeout_s=self._timeout_s,
            deadline_s=self._deadline_s,
            max_bytes=self._max_bytes,
        )

    def read(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | None = None,
    ) -> bytes:
        """Send a request and return the response body."""
        target = self._prefix + quote(path, safe="/:@") + (f"?{urlencode(query)}" if query else "")
        payload = None if body is None else json.dumps(body).encode()
        headers = {"Host": "labkit", "Connection": "close"}
        if payload is not None:
            headers["Content-Type"] = "application/json"
        connection = http.client.HTTPConnection("labkit", timeout=self._timeout_s)
        connection.sock = self._connect()
        connection.sock.settimeout(self._timeout_s)
        try:
            connection.request(method, target, body=payload, headers=headers)
            response = connection.getresponse()
            data = self._read_bounded(response, path)
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(f"the lab sent no valid response to {path}: {error}") from error
        finally:
            connection.close()
        if response.status >= 400:
            raise _error_for(response.status, data, path)
        return data

    def _read_bounded(self, response: http.client.HTTPResponse, path: str) -> bytes:
        deadline = time.monotonic() + self._deadline_s
        chunks: list[bytes] = []
        size = 0
        while chunk := response.read1(1 << 16):
            chunks.append(chunk)
            size += len(chunk)
            if size > self._max_bytes:
                raise SystemFailure(
                    f"the response to {path} is larger than {self._max_bytes} bytes"
                )
            if time.monotonic() > deadline:
                raise Unavailable(f"the response to {path} did not end in {self._deadline_s:.0f} s")
        return b"".join(chunks)


def _decode(data: bytes, path: str) -> Any:
    try:
        return json.loads(data) if data else None
    except ValueError as error:
        raise SystemFailure(f"the lab's response to {path} is not JSON: {error}") from error


def _error_for(status: int, data: bytes, path: str) -> LabkitError:
    try:
        message = str(json.loads(data)["message"])
    except (ValueError, KeyError, TypeError):
        message = f"{path} was refused with status {status}"
    kinds: dict[int, type[LabkitError]] = {
        400: InvalidParameter,
        404: NotFound,
        409: Conflict,
        503: Unavailable,
    }
    return kinds.get(status, SystemFailure)(message)
