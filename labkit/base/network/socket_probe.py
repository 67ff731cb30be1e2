"""The listening sockets of a network namespace, and one attempt to connect to a port."""

from __future__ import annotations

import contextlib
import ipaddress
import re
import socket
import sys
from typing import Literal, NamedTuple

Outcome = Literal[
    "unresolved", "no-dns", "outside", "refused", "timeout", "unreachable", "closed", "no-tls",
    "connected", "silent", "answered",
]  # fmt: skip
TIMEOUT_S = 0.7
_GREETING_S = 0.1
"""How long to wait for a greeting, or for a proxy to close because its backend has refused."""
_TABLE_MAX = 1 << 20
"""Characters read per table, about 7,000 sockets, so that one container cannot stall the daemon."""
_LISTENING = {"tcp": "0A", "udp": "07"}  # include/net/tcp_states.h
_SYN_SENT = "02"


class Listener(NamedTuple):
    """A socket that accepts connections or datagrams."""

    protocol: str
    address: str
    port: int
    is_v6_only: bool = False

    def __str__(self) -> str:
        suffix = "/udp" if self.protocol == "udp" else ""
        return authority(self.address, self.port) + suffix


class Attempt(NamedTuple):
    """The result of an attempt. `status` is that of an HTTP response, or 0."""

    outcome: Outcome
    address: str = ""
    status: int = 0


def authority(host: str, port: int) -> str:
    """Return `host:port`, with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def parse_proc_address(text: str) -> tuple[ipaddress.IPv4Address | ipaddress.IPv6Address, int]:
    """Parse an address and port; the kernel prints addresses as 32-bit words in host byte order."""
    digits, _, port = text.partition(":")
    raw = b"".join(
        int(digits[offset : offset + 8], 16).to_bytes(4, sys.byteorder)
        for offset in range(0, len(digits), 8)
    )
    address = ipaddress.ip_address(raw)
    mapped = getattr(address, "ipv4_mapped", None)
    return mapped or address, int(port, 16)


def read_listeners(pid: int) -> list[Listener]:
    """Return the listeners in the network namespace of a process. Raises OSError."""
    listeners = set()
    for protocol, state in _LISTENING.items():
        rows = _table(pid, protocol)
        with contextlib.suppress(FileNotFoundError):  # a kernel without IPv6
            rows += _table(pid, f"{protocol}6")
        for row in rows:
            if len(row) > 9 and row[3] == state:
                address, port = parse_proc_address(row[1])
                listeners.add(Listener(protocol, str(address), port))
    return sorted(listeners)


def read_connecting(pid: int) -> list[tuple[int, str, int]]:
    """Return the local port, address and port of each socket in SYN_SENT. Raises OSError."""
    connections = []
    for row in _table(pid, "tcp"):
        if len(row) > 9 and row[3] == _SYN_SENT:
            address, port = parse_proc_address(row[2])
            connections.append((parse_proc_address(row[1])[1], str(address), port))
    return connections


def read_table(pid: int, name: str, *, needs_time_wait: bool = False) -> str:
    """Return the start of a table such as /proc/PID/net/tcp6. Raises OSError.

    The kernel walks the whole machine's hash table for it, which takes 10 ms or more. The
    namespace's counters are quick to read, and often show that the table is empty.
    """
    counters = ""
    for file_name in ("sockstat", "sockstat6"):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/net/{file_name}") as file:
            counters += file.read()
    # Sockets in TIME_WAIT are counted apart, for both families together.
    has_time_wait = needs_time_wait and " tw 0 " not in counters
    if not has_time_wait and re.search(rf"(?m)^{name.upper()}: inuse 0\b", counters):
        return ""
    with open(f"/proc/{pid}/net/{name}", encoding="ascii") as file:
        return file.read(_TABLE_MAX)


def _table(pid: int, name: str) -> list[list[str]]:
    return [line.split() for line in read_table(pid, name).splitlines()]


def socket_kind(address: str, protocol: str) -> tuple[int, int]:
    """Return the family and type of a socket for an address."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    return family, socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM


def try_connection(sock: socket.socket, address: str, port: int, url: str = "") -> Attempt:
    """Connect once. Only an HTTP `url` makes it send data; UDP gets an empty datagram."""
    sock.settimeout(TIMEOUT_S)
    try:
        sock.connect((address, port))
    except OSError as error:
        return Attempt(_failure(error), address)
    is_udp = sock.type == socket.SOCK_DGRAM
    try:
        if url and not is_udp:
            return _request(sock, address, url)
        sock.settimeout(_GREETING_S)
        if is_udp:
            sock.send(b"")
        return Attempt("answered" if sock.recv(1) or is_udp else "closed", address)
    except TimeoutError:
        return Attempt("silent" if url or is_udp else "connected", address)
    except OSError as error:
        return Attempt(_failure(error) if is_udp else "closed", address)


def _failure(error: OSError) -> Outcome:
    if isinstance(error, ConnectionRefusedError):
        return "refused"
    return "timeout" if isinstance(error, TimeoutError) else "unreachable"


def _request(sock: socket.socket, address: str, url: str) -> Attempt:
    import ssl
    from urllib.parse import quote, urlsplit

    parts = urlsplit(url)
    if parts.scheme == "https":
        # The question is whether the server is reached, not whether it is trusted.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            sock = context.wrap_socket(sock, server_hostname=parts.hostname)
        except ssl.SSLError as error:
            return Attempt("closed" if isinstance(error, ssl.SSLEOFError) else "no-tls", address)
    with sock:
        path = quote(parts.path or "/", safe="/%:@!$&'()*+,;=")
        headers = f"Host: {parts.netloc}\r\nUser-Agent: labkit-explain\r\nConnection: close\r\n"
        sock.sendall(f"GET {path} HTTP/1.1\r\n{headers}\r\n".encode())
        response = sock.recv(65536)
    status = re.match(rb"HTTP/\S+ (\d{3})", response)
    return Attempt("answered" if response else "closed", address, int(status[1]) if status else 0)
