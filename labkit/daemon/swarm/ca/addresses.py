"""Parsing of node addresses: an IP address or an interface name, with an optional port."""

from __future__ import annotations

import fcntl
import ipaddress
import socket
import struct
from collections.abc import Callable

from labkit.base.errors import InvalidParameter
from labkit.daemon.swarm.ca.connection import address_of

__all__ = ["join_host_port", "parse_listen_addr", "resolve_advertise_addr"]

_SIOCGIFADDR = 0x8915


def join_host_port(host: str, port: int) -> str:
    """Return HOST:PORT, with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def resolve_advertise_addr(
    text: str, own: str, port: int, make_socket: Callable[[], socket.socket] | None
) -> str:
    """Return `--advertise-addr` as ADDRESS:PORT, with `own` and `port` as defaults.

    `make_socket` creates a socket in the node's namespace, to look up interfaces. Raises
    InvalidParameter.
    """
    host, port = address_of(text or own, port)
    try:
        if ipaddress.ip_address(host).is_unspecified:
            raise InvalidParameter(
                "advertise address must be a non-zero IP address or network interface (with "
                "optional port number)"
            )
        return join_host_port(host, port)
    except ValueError:
        pass
    interface_ip = _of_interface(host, make_socket) if make_socket is not None else ""
    if not interface_ip:
        raise InvalidParameter(
            f"advertise address must be a non-zero IP address or network interface (with optional "
            f"port number): there is no interface {host!r} with an address",
            hint=f"this node's address is {own}",
        )
    return join_host_port(interface_ip, port)


def _of_interface(name: str, make_socket: Callable[[], socket.socket]) -> str:
    # An interface name has at most 15 bytes before its NUL (IFNAMSIZ).
    request = struct.pack("256s", name.encode(errors="replace")[:15])
    with make_socket() as sock:
        try:
            answer = fcntl.ioctl(sock.fileno(), _SIOCGIFADDR, request)
        except OSError:
            return ""
    # struct ifreq: a 16-byte name, then a sockaddr_in with the address at its offset 4.
    return socket.inet_ntoa(answer[20:24])


def parse_listen_addr(text: str) -> tuple[str, int]:
    """Parse `--listen-addr`; empty means all addresses. Raises InvalidParameter."""
    host, port = address_of(text or "0.0.0.0")  # noqa: S104 - of the node, not of the machine
    try:
        ipaddress.ip_address(host)
    except ValueError:
        raise InvalidParameter(
            f"listen address must be an IP address, not {host!r}", hint="0.0.0.0:2377"
        ) from None
    return host, port
