"""The user at the other end of a TCP connection on this machine.

A port on loopback has no permissions, so on a shared server every account can connect to it. The
kernel knows who owns the connecting socket, though. Each listener that labkit opens for one user
asks `is_own_connection` before it reads a byte.
"""

from __future__ import annotations

import os
import socket
import struct
import sys
from contextlib import nullcontext, suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import NamedTuple

# linux/sock_diag.h and linux/inet_diag.h
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST = 4, 20, 1
_ALL_STATES = _NO_COOKIE = 0xFFFFFFFF
_TCP_LISTEN = 10
_REQUEST = struct.Struct("=IHH8x BBxxI 2s2s16s16s4xII")
"""nlmsghdr, inet_diag_req_v2 and its inet_diag_sockid."""
_RESPONSE = struct.Struct("=4xH10x xBxx48x12xII")
"""The type of nlmsghdr, and the state, user and inode of inet_diag_msg."""


class _Endpoint(NamedTuple):
    address: IPv4Address | IPv6Address
    port: int


class _Socket(NamedTuple):
    uid: int
    inode: int


class _View(NamedTuple):
    """A socket for sock_diag, and this process's user as that socket's replies number it."""

    netlink: socket.socket
    uid: int


_machine_view: _View | None = None


def keep_machine_view() -> None:
    """Prepare to enter a user namespace, in which root and strangers would have the same ID.

    The kernel reports IDs as they were where the netlink socket was opened. Afterwards, only one
    thread may ask about connections.
    """
    global _machine_view
    with suppress(OSError):
        _machine_view = _View(_open_netlink(), os.geteuid())


def _open_netlink() -> socket.socket:
    return socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG)


def is_own_connection(connection: socket.socket) -> bool:
    """Return whether this process's user, or root, has opened an accepted connection.

    Only Linux can tell. Elsewhere, any client on loopback counts as this user.
    """
    try:
        local, peer = _endpoint(connection.getsockname()), _endpoint(connection.getpeername())
    except OSError:
        return False  # the client has reset it
    if sys.platform != "linux":
        return peer.address.is_loopback
    client = _ask_sock_diag(peer, local) or _search_proc(peer, local)
    if client is None:
        # With WSL's mirrored networking, the browser's socket is in Windows.
        return peer.address.is_loopback and "microsoft" in os.uname().release.lower()
    if client == (0, 0):
        return False  # the client has closed it, and the kernel reports any such socket as root's
    return client.uid in (0, _machine_view.uid if _machine_view else os.geteuid())


def is_admitted(listener: socket.socket, connection: socket.socket) -> bool:
    """Return whether to serve a client: on loopback the user alone, at other addresses anyone."""
    is_private = _endpoint(listener.getsockname()).address.is_loopback
    return not is_private or is_own_connection(connection)


def _endpoint(name: tuple[str, int]) -> _Endpoint:
    address = ip_address(name[0].partition("%")[0])  # a link-local address ends in %ZONE
    return _Endpoint(getattr(address, "ipv4_mapped", None) or address, name[1])


def _ask_sock_diag(source: _Endpoint, target: _Endpoint) -> _Socket | None:
    """Look up a connected socket. Return None also if the kernel lacks sock_diag."""
    family = socket.AF_INET if source.address.version == 4 else socket.AF_INET6
    request = _REQUEST.pack(
        *(_REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST),
        *(family, socket.IPPROTO_TCP, _ALL_STATES),
        *(source.port.to_bytes(2), target.port.to_bytes(2)),
        *(source.address.packed, target.address.packed, _NO_COOKIE, _NO_COOKIE),
    )
    with (
        suppress(OSError, struct.error),
        nullcontext(_machine_view.netlink) if _machine_view else _open_netlink() as netlink,
    ):
        netlink.send(request)
        kind, state, uid, inode = _RESPONSE.unpack_from(netlink.recv(4096, socket.MSG_DONTWAIT))
        # Without such a connection, the kernel answers with a listener on the source's port.
        if kind == _SOCK_DIAG_BY_FAMILY and state != _TCP_LISTEN:
            return _Socket(uid, inode)
    return None


def _search_proc(source: _Endpoint, target: _Endpoint) -> _Socket | None:
    """Find a connected socket in the tables of proc(5), which is slower."""
    for table in ("tcp", "tcp6"):
        with suppress(OSError), open(f"/proc/net/{table}", encoding="ascii") as file:
            for columns in map(str.split, file.readlines()[1:]):
                if _parse_endpoint(columns[1]) == source and _parse_endpoint(columns[2]) == target:
                    return _Socket(int(columns[7]), int(columns[9]))
    return None


def _parse_endpoint(text: str) -> _Endpoint:
    """Parse `0100007F:1F90`, whose address consists of 32-bit words in the machine's byte order."""
    address, port = text.split(":")
    words = [int(address[start : start + 8], 16) for start in range(0, len(address), 8)]
    return _endpoint((str(ip_address(struct.pack(f"={len(words)}I", *words))), int(port, 16)))
