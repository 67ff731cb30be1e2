"""A blocking WebSocket client (RFC 6455)."""

from __future__ import annotations

import base64
import contextlib
import os
import socket
import threading

from wsproto.connection import Connection, ConnectionState, ConnectionType
from wsproto.events import BytesMessage, CloseConnection, Event, Message, Ping
from wsproto.utilities import LocalProtocolError

_CHUNK = 1 << 16
_NORMAL_CLOSURE = 1000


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
        self._connection = Connection(ConnectionType.CLIENT, trailing_data=buffered)
        self._write_lock = threading.Lock()

    def send(self, data: bytes) -> None:
        """Send one binary message. Raises OSError if the connection has closed."""
        self._send_event(BytesMessage(data))

    def _send_event(self, event: Event) -> None:
        with self._write_lock:
            try:
                frame = self._connection.send(event)
            except LocalProtocolError:
                raise BrokenPipeError("the WebSocket is closed") from None
            self._socket.sendall(frame)

    def receive(self) -> bytes | None:
        """Return the next message, or None when the connection has closed."""
        message = bytearray()
        while True:
            for event in self._connection.events():
                if isinstance(event, CloseConnection):
                    return None
                if isinstance(event, Ping):
                    self._send_event(event.response())
                elif isinstance(event, Message):
                    message += event.data.encode() if isinstance(event.data, str) else event.data
                    if event.message_finished:
                        return bytes(message)
            data = self._socket.recv(_CHUNK)
            if not data or self._connection.state is ConnectionState.CLOSED:
                return None
            self._connection.receive_data(data)

    def close(self) -> None:
        """Send a close frame and close the socket."""
        with contextlib.suppress(OSError):
            self._send_event(CloseConnection(_NORMAL_CLOSURE))
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()
