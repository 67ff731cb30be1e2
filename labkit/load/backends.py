"""The backend that a node chose for each connection, from the kernel's conntrack events.

A listing of the table would not do: the entry of a refused connection is removed at once.
"""

from __future__ import annotations

import contextlib
import socket
import struct

# linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h
_NETLINK_NETFILTER, _GROUP_NEW, _REQUEST, _NESTED = 12, 1, 1, 0x8000
_NEW, _DELETE = 1 << 8, 1 << 8 | 2
_ORIGINAL, _REPLY = 1, 2
_IP, _PROTOCOL = 1, 2
_SOURCE, _DESTINATION = 1, 2
_SOURCE_PORT, _DESTINATION_PORT = 2, 3
_HEADER = struct.Struct("=IHHIIB3x")
"""nlmsghdr, and the address family of nfgenmsg."""


class BackendTracker:
    """The connections from this network namespace to one IPv4 address and port."""

    def __init__(self, host: str, port: int) -> None:
        """Subscribe to new connections. Raises OSError."""
        self._frontend = socket.inet_aton(host), port.to_bytes(2)
        self._connections: dict[int, tuple[str, bytes]] = {}
        self.socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
        self.socket.setblocking(False)
        self.socket.bind((0, _GROUP_NEW))

    def read_events(self) -> None:
        """Read the events that are waiting. If some were dropped, their backends stay unknown."""
        with contextlib.suppress(OSError):
            while message := self.socket.recv(8192):
                _, kind, _, _, _, family = _HEADER.unpack_from(message)
                if (kind, family) == (_NEW, socket.AF_INET):
                    self._add(_attributes(message[_HEADER.size :]))

    def _add(self, entry: dict[int, bytes]) -> None:
        original = _attributes(entry[_ORIGINAL])
        destination = _attributes(original[_IP])[_DESTINATION]
        ports = _attributes(original[_PROTOCOL])
        if (destination, ports.get(_DESTINATION_PORT)) == self._frontend:
            backend = _attributes(_attributes(entry[_REPLY])[_IP])[_SOURCE]
            address = "" if backend == destination else socket.inet_ntoa(backend)
            self._connections[int.from_bytes(ports[_SOURCE_PORT])] = address, entry[_ORIGINAL]

    def pop(self, port: int, *, is_unanswered: bool) -> str:
        """Return the backend's address for a closed connection from `port`, or "".

        The entry of an unanswered attempt is deleted. It would stay for two minutes, and send the
        next connection that gets this port to the same dead backend.
        """
        self.read_events()
        address, original = self._connections.pop(port, ("", b""))
        if original and is_unanswered:
            body = struct.pack("=HH", len(original) + 4, _ORIGINAL | _NESTED) + original
            header = _HEADER.pack(_HEADER.size + len(body), _DELETE, _REQUEST, 0, 0, socket.AF_INET)
            with contextlib.suppress(OSError):
                self.socket.send(header + body)
        return address


def _attributes(data: bytes) -> dict[int, bytes]:
    attributes, offset = {}, 0
    while offset + 4 <= len(data):
        length, kind = struct.unpack_from("=HH", data, offset)
        attributes[kind & ~_NESTED] = data[offset + 4 : offset + length]
        offset += max(4, (length + 3) & ~3)
    return attributes
