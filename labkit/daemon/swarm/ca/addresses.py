"""Parsing of node addresses: an IP address or an interface name, with an optional port."""

from __future__ import annotations

import fcntl
import ipaddress
import socket
import struct
from collections.abc import Callable

from labkit.base.errors import InvalidParameter
from labkit.base.network.address_ranges import FIRST_NODES, NODES
from labkit.daemon.swarm.ca.connection import address_of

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


def usable_host(host: str, own: str) -> str:
    """Return `own`, a node's underlay address, in place of the IP address that the user gave.

    Tutorials pass their author's address, or `hostname -i`, which is the machine's. The lab's nodes
    reach each other at neither. The wildcard stays, and so does localhost, for a swarm of one node.
    """
    is_kept = host in ("127.0.0.1", "::1") or ipaddress.ip_address(host).is_unspecified
    return host if is_kept else own


def explain_foreign_address(remote: str) -> str:
    """Return why no manager can be joined at `remote`, or "" if it may be a node's address."""
    host, _ = address_of(remote)
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return ""
    if address in NODES:
        return ""
    problem = "the joining node itself" if address.is_loopback else "no node of this lab"
    return (
        f"{host} is {problem}. The lab host's address is {FIRST_NODES[1]}, and `docker swarm "
        "join-token worker` on a manager prints the address that it advertises"
    )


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
