"""A blocking WebSocket client (RFC 6455)."""

from __future__ import annotations

import base64
import contextlib
import os
import socket
import struct
import threading

_CHUNK = 1 << 16
_BINARY, _CLOSE, _PING, _PONG = 2, 8, 9, 10


def handshake(protocols: tuple[str, ...]) -> dict[str, str]:
    """Return the request headers of a WebSocket opening handshake."""
    return {
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": base64.b64encode(os.urandom(16)).decode(),
        "Sec-WebSocket-Protocol": ", ".join(protocols),
    }


class WebSocket:
    """A WebSocket on an upgraded connection. One thread may read while another writes."""

    def __init__(self, sock: socket.socket, buffered: bytes = b"") -> None:
        self._socket = sock
        self._buffer = bytearray(buffered)
        self._write_lock = threading.Lock()

    def send(self, data: bytes, code: int = _BINARY) -> None:
        """Send one message in a single frame. Raises OSError if the peer has closed."""
        size, mask = len(data), os.urandom(4)
        if size < 126:
            head = struct.pack(">BB", 0x80 | code, 0x80 | size)
        elif size < 1 << 16:
            head = struct.pack(">BBH", 0x80 | code, 0x80 | 126, size)
        else:
            head = struct.pack(">BBQ", 0x80 | code, 0x80 | 127, size)
        repeated = (mask * (size // 4 + 1))[:size]
        masked = int.from_bytes(data, "big") ^ int.from_bytes(repeated, "big")
        with self._write_lock:
            self._socket.sendall(head + mask + masked.to_bytes(size, "big"))

    def receive(self) -> bytes | None:
        """Return the next message, or None when the connection has closed."""
        message = bytearray()
        while True:
            head = self._read_exactly(2)
            if head is None:
                return None
            code, size = head[0] & 0x0F, head[1] & 0x7F
            if size >= 126:
                extended_length = self._read_exactly(2 if size == 126 else 8)
                if extended_length is None:
                    return None
                size = int.from_bytes(extended_length, "big")
            body = self._read_exactly(size)
            if body is None or code == _CLOSE:
                return None
            if code == _PING:
                self.send(body, _PONG)
            elif code != _PONG:
                message += body
                if head[0] & 0x80:
                    return bytes(message)

    def _read_exactly(self, size: int) -> bytes | None:
        while len(self._buffer) < size:
            data = self._socket.recv(_CHUNK)
            if not data:
                return None
            self._buffer += data
        chunk = bytes(self._buffer[:size])
        del self._buffer[:size]
        return chunk

    def close(self) -> None:
        """Send a close frame and close the socket."""
        with contextlib.suppress(OSError):
            self.send(struct.pack(">H", 1000), _CLOSE)
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()
