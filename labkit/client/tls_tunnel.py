"""A TLS connection behind a plain socket that supports half-close and concurrent use.

An `ssl.SSLSocket` can neither send close_notify and keep reading, which is how `docker exec -i`
ends its input, nor be wrapped in TLS again, which a proxy that speaks HTTPS requires.
"""

from __future__ import annotations

import contextlib
import select
import socket
import ssl
import sys
import threading

CAN_DETECT_CLOSE = sys.platform == "linux"
"""Whether `wait_for_close` works; on macOS a half-close also reports POLLHUP."""
_CHUNK = 1 << 16


def open_tls_tunnel(remote: socket.socket, tls: ssl.SSLContext, hostname: str) -> socket.socket:
    """Negotiate TLS on `remote`, and return a socket for the plain text that now owns `remote`.

    Raises OSError if the handshake fails.
    """
    try:
        tunnel = _Tunnel(remote, tls, hostname)
    except BaseException:
        remote.close()
        raise
    near, far = socket.socketpair()
    near.settimeout(remote.gettimeout())
    remote.settimeout(None)
    threading.Thread(target=tunnel.run, args=(far,), name="labkit-tls", daemon=True).start()
    return near


def wait_for_close(sock: socket.socket) -> None:
    """Block until a socket of a pair is closed in both directions."""
    poller = select.poll()
    poller.register(sock, select.POLLHUP)
    poller.poll()


class _Tunnel:
    """A TLS session in memory, with a thread for each direction."""

    def __init__(self, remote: socket.socket, tls: ssl.SSLContext, hostname: str) -> None:
        self._remote = remote
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._session = tls.wrap_bio(self._incoming, self._outgoing, server_hostname=hostname)
        self._lock = threading.Lock()
        while True:
            try:
                self._session.do_handshake()
                break
            except ssl.SSLWantReadError:
                remote.sendall(self._outgoing.read())
                if data := remote.recv(_CHUNK):
                    self._incoming.write(data)
                else:
                    self._incoming.write_eof()
        remote.sendall(self._outgoing.read())
        self._early, self._is_open = self._decrypt(b"")

    def run(self, local: socket.socket) -> None:
        receiver = threading.Thread(target=self._receive, args=(local,), daemon=True)
        receiver.start()
        with local, self._remote:
            try:
                self._send(local)
            except OSError:  # the peer has stopped reading, but its output may still arrive
                with contextlib.suppress(OSError):
                    local.shutdown(socket.SHUT_RD)
            if CAN_DETECT_CLOSE:
                wait_for_close(local)
                with contextlib.suppress(OSError):
                    self._remote.shutdown(socket.SHUT_RDWR)
            receiver.join()

    def _send(self, local: socket.socket) -> None:
        while True:
            data = local.recv(_CHUNK)
            with self._lock:
                if data:
                    self._session.write(data)
                else:
                    with contextlib.suppress(ssl.SSLWantReadError):
                        self._session.unwrap()  # sends close_notify
                records = self._outgoing.read()
            self._remote.sendall(records)
            if not data:
                return

    def _receive(self, local: socket.socket) -> None:
        with contextlib.suppress(OSError):
            local.sendall(self._early)
            is_open = self._is_open
            while is_open and (records := self._remote.recv(_CHUNK)):
                data, is_open = self._decrypt(records)
                local.sendall(data)
        with contextlib.suppress(OSError):
            local.shutdown(socket.SHUT_RDWR)

    def _decrypt(self, records: bytes) -> tuple[bytes, bool]:
        """Return the plain text and whether more may follow.

        Everything is read at once, because `unwrap` fails if application data is pending.
        """
        data = bytearray()
        with self._lock:
            self._incoming.write(records)
            try:
                while chunk := self._session.read(_CHUNK):
                    data += chunk
            except ssl.SSLWantReadError:
                return bytes(data), True
            except ssl.SSLZeroReturnError:
                pass
        return bytes(data), False
