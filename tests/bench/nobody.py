"""An engine that does nothing, at once: what Docker's client takes for itself.

It answers the four requests of `docker run -d` (ping, create, wait, start) and `docker ps`,
so that a benchmark can say how much of its figure no engine could save.
"""

from __future__ import annotations

import contextlib
import socketserver
import threading
from collections.abc import Iterator
from pathlib import Path

_HEAD = b"Api-Version: 1.41\r\nOstype: linux\r\nContent-Type: application/json\r\n"
_CREATED = b'{"Id":"' + b"a" * 64 + b'","Warnings":[]}\n'


def _answer(line: bytes) -> bytes:
    """The whole answer to a request that begins with `line`."""
    if line.startswith(b"HEAD"):
        return b"HTTP/1.1 200 OK\r\n" + _HEAD + b"\r\n"
    if b"/containers/create" in line:
        size = str(len(_CREATED)).encode()
        return (
            b"HTTP/1.1 201 Created\r\n"
            + _HEAD
            + b"Content-Length: "
            + size
            + b"\r\n\r\n"
            + _CREATED
        )
    if b"/wait" in line:  # its answer begins at once and ends with the container
        return b"HTTP/1.1 200 OK\r\n" + _HEAD + b"Transfer-Encoding: chunked\r\n\r\n"
    if line.startswith(b"GET"):
        return b"HTTP/1.1 200 OK\r\n" + _HEAD + b"Content-Length: 3\r\n\r\n[]\n"
    return b"HTTP/1.1 204 No Content\r\n" + _HEAD + b"\r\n"


class _Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            while line := self.rfile.readline():
                length = 0
                while (header := self.rfile.readline()).strip():
                    if header.lower().startswith(b"content-length:"):
                        length = int(header.partition(b":")[2])
                self.rfile.read(length)
                self.wfile.write(_answer(line))


class _Server(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True


@contextlib.contextmanager
def nobody(path: Path) -> Iterator[None]:
    """Serve at `path` until the end of the block."""
    with _Server(str(path), _Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
