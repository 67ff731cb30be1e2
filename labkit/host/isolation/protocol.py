"""The daemon's side of the packets in native/protocol.h: one connection to one shim."""

from __future__ import annotations

import array
import asyncio
import contextlib
import os
import socket
import struct
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import Unavailable
from labkit.host.isolation.wirenumbers import Kind

# struct lk_message: version, type, serial, status, flags, a and b.
_HEADER = struct.Struct("=HHIiIqq")
_VERSION = 1
_PACKET_MAX = _HEADER.size + 1024


@dataclass(frozen=True, slots=True)
class Message:
    """One packet from a shim. `fd` is an attached descriptor, which the receiver closes, or -1."""

    kind: int
    serial: int
    status: int
    flags: int
    a: int
    b: int
    text: bytes = b""
    fd: int = -1


def connect(directory: Path) -> socket.socket:
    """Connect to the shim that listens in `directory`. Raises OSError if there is none.

    The address goes through /proc/self/fd, because the directory's path may be too long for a
    socket address.
    """
    directory_fd = os.open(directory, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_CLOEXEC)
        try:
            sock.setblocking(False)
            sock.connect(f"/proc/self/fd/{directory_fd}/shim.sock")
        except BaseException:
            sock.close()
            raise
        return sock
    finally:
        os.close(directory_fd)


class Connection:
    """A connection to a shim: requests, replies and events over one SOCK_SEQPACKET socket.

    It is bound to the running event loop. `on_event` receives every event, and `on_close` is called
    once when the shim disconnects.
    """

    def __init__(
        self,
        link: socket.socket,
        on_event: Callable[[Message], None],
        on_close: Callable[[], None],
    ) -> None:
        link.setblocking(False)
        self._link = link
        self._on_event = on_event
        self._on_close = on_close
        self._loop = asyncio.get_running_loop()
        self._serial = 0
        self._waiting: dict[int, asyncio.Future[Message]] = {}
        self._open = True
        self._loop.add_reader(link.fileno(), self.read_available)

    @property
    def is_open(self) -> bool:
        return self._open

    def read_available(self) -> None:
        """Read and dispatch the packets that have arrived, without blocking."""
        for _ in range(16):
            if not self._open:
                return
            try:
                data, ancillary, _, _ = self._link.recvmsg(
                    _PACKET_MAX, socket.CMSG_SPACE(4), socket.MSG_CMSG_CLOEXEC
                )
            except BlockingIOError:
                return
            except OSError:
                data, ancillary = b"", []
            if len(data) < _HEADER.size:
                self.close()
                self._on_close()
                return
            self._dispatch_packet(data, _received_fd(ancillary))

    def _dispatch_packet(self, data: bytes, fd: int) -> None:
        version, kind, serial, status, flags, a, b = _HEADER.unpack_from(data)
        if version != _VERSION:
            if fd >= 0:
                os.close(fd)
            return
        message = Message(kind, serial, status, flags, a, b, data[_HEADER.size :], fd)
        if serial == 0:
            self._on_event(message)
            return
        waiter = self._waiting.pop(serial, None)
        if waiter is not None and not waiter.done():
            waiter.set_result(message)
        elif fd >= 0:
            os.close(fd)

    def notify(self, kind: Kind, a: int = 0, b: int = 0) -> None:
        """Send a request that has no reply. Does nothing if the shim has disconnected."""
        if self._open:
            with contextlib.suppress(OSError):
                self._link.send(_HEADER.pack(_VERSION, kind, 0, 0, 0, a, b))

    async def request(self, kind: Kind, a: int = 0, b: int = 0, fd: int = -1) -> Message:
        """Send a request and return its reply. Raises Unavailable if the shim has disconnected."""
        if not self._open:
            raise Unavailable("the container's shim is gone")
        # Serials wrap at 32 bits and skip 0, which marks an event.
        self._serial = self._serial % 0xFFFFFFFF + 1
        serial = self._serial
        waiter: asyncio.Future[Message] = self._loop.create_future()
        self._waiting[serial] = waiter
        packet = _HEADER.pack(_VERSION, kind, serial, 0, 0, a, b)
        ancillary = (
            [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [fd]))] if fd >= 0 else []
        )
        try:
            while True:
                try:
                    self._link.sendmsg([packet], ancillary)
                    break
                except BlockingIOError:
                    await asyncio.sleep(0.001)
            return await waiter
        except OSError as error:
            raise Unavailable(f"the container's shim is gone: {error.strerror}") from error
        finally:
            self._waiting.pop(serial, None)

    def close(self) -> None:
        """Close the connection and leave the shim running. Pending requests raise Unavailable."""
        if not self._open:
            return
        self._open = False
        self._loop.remove_reader(self._link.fileno())
        self._link.close()
        for waiter in self._waiting.values():
            if not waiter.done():
                waiter.set_exception(Unavailable("the container's shim is gone"))
        self._waiting.clear()


def _received_fd(ancillary: list[tuple[int, int, bytes]]) -> int:
    fd = -1
    for level, kind, data in ancillary:
        if level == socket.SOL_SOCKET and kind == socket.SCM_RIGHTS and len(data) >= 4:
            fd = int(array.array("i", data[:4])[0])
    return fd
