"""As little HTTP as an engine's socket needs, so that what is measured is the engine.

Docker's own client keeps its connection between requests, and so does this; http.client takes half
a millisecond of its own for each, which is a tenth of an exec.
"""

from __future__ import annotations

import json
import socket
from pathlib import Path
from typing import Any


class Wire:
    """A kept connection to an engine."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._socket = _connected(path)
        self._held = b""

    def close(self) -> None:
        self._socket.close()

    def ask(self, method: str, path: str, body: Any = None) -> Any:
        """The parsed answer. Raises RuntimeError for a refusal."""
        self._socket.sendall(_request(method, path, body))
        head = self._until(b"\r\n\r\n").lower()
        if b"transfer-encoding: chunked" in head:
            text = b""
            while size := int(self._until(b"\r\n"), 16):
                text += self._take(size + 2)[:-2]
            self._until(b"\r\n")
        else:
            _, separator, rest = head.partition(b"content-length:")
            text = self._take(int(rest.split(b"\r\n", 1)[0])) if separator else b""
        if int(head.split()[1]) >= 400:
            raise RuntimeError(f"{method} {path}: {text!r}")
        return json.loads(text) if text.strip() else None

    def stream(self, path: str) -> None:
        """A request whose connection becomes a process's output, read to its end."""
        with _connected(self._path) as line:
            line.sendall(_request("POST", path, {}, "Connection: Upgrade\r\nUpgrade: tcp\r\n"))
            while line.recv(65536):
                pass

    def _until(self, mark: bytes) -> bytes:
        while mark not in self._held:
            self._more()
        chunk, _, self._held = self._held.partition(mark)
        return chunk

    def _take(self, size: int) -> bytes:
        while len(self._held) < size:
            self._more()
        chunk, self._held = self._held[:size], self._held[size:]
        return chunk

    def _more(self) -> None:
        data = self._socket.recv(65536)
        if not data:
            raise ConnectionError("the engine closed the connection")
        self._held += data


def _connected(path: Path) -> socket.socket:
    sock = socket.socket(socket.AF_UNIX)
    sock.connect(str(path))
    return sock


def _request(method: str, path: str, body: Any, more: str = "") -> bytes:
    text = b"" if body is None else json.dumps(body).encode()
    kind = "Content-Type: application/json\r\n" if text else ""
    head = f"{method} {path} HTTP/1.1\r\nHost: engine\r\n{kind}{more}Content-Length: {len(text)}"
    return f"{head}\r\n\r\n".encode() + text
