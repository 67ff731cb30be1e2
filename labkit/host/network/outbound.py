"""A record of the names that a network namespace looks up, and the TCP connections that it opens.

A refused connection leaves nothing in /proc, so a packet socket records it when it happens. Its
filter passes only handshakes, DNS messages and ICMP errors. The record is in memory, and has no
application data.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import ipaddress
import re
import socket
import struct
import time
from collections import deque
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from functools import lru_cache
from pathlib import Path

from labkit.base.network.socket_probe import read_connecting
from labkit.base.types import JsonDict
from labkit.host.network.dns import wire
from labkit.host.network.dns.server import ADDRESS

_ENTRIES_MAX, _BURST, _SNAP_BYTES = 128, 256, 1024
_EXEC_S = 15
_DNS_ID_BYTES = 2
_CLIENT_PORTS = {
    "5432": {"pg_isready", "psql"},
    "6379": {"redis-cli", "valkey-cli"},
    "3306": {"healthcheck.sh", "mariadb", "mariadb-admin", "mysql", "mysqladmin"},
    "27017": {"mongo", "mongosh"},
}
"""The usual programs of health checks, by the port that they use if their command names none."""
_PAUSE_S = 0.2
"""The time between two reads. In a flood, the kernel drops what exceeds the socket's buffer."""
_ETH_P_ALL, _SO_ATTACH_FILTER = 3, 26
_SYN, _ACK, _DNS, _UNREACHABLE = 0x02, 0x10, 53, 3
_RESOLVER = ipaddress.IPv4Address(ADDRESS).packed
"""The embedded resolver. A query to it is seen after its DNAT, so with a port other than 53."""
_SOCKETS_MAX = 100
"""Closing a packet socket takes an RCU grace period, and a process that exits waits for each."""
_CLOSER = ThreadPoolExecutor(8, thread_name_prefix="labkit-close")
_RECORDING: set[OutboundLog] = set()

# Classic BPF (Documentation/networking/filter.rst): opcode, jumps if true and if false, operand.
_FILTER = (
    (0x20, 0, 0, 0xFFFFF000),  # ld proto
    (0x15, 0, 4, 0x86DD),  # IPv6?
    (0x30, 0, 0, 6),  # ldb next header
    (0x15, 0, 19, socket.IPPROTO_TCP),
    (0x30, 0, 0, 53),  # ldb TCP flags
    (0x45, 16, 17, _SYN),
    (0x15, 0, 16, 0x0800),  # IPv4?
    (0xB1, 0, 0, 0),  # ldx header length
    (0x30, 0, 0, 9),  # ldb protocol
    (0x15, 0, 2, socket.IPPROTO_TCP),
    (0x50, 0, 0, 13),  # ldb TCP flags
    (0x45, 10, 11, _SYN),
    (0x15, 0, 2, socket.IPPROTO_ICMP),
    (0x50, 0, 0, 0),  # ldb ICMP type
    (0x15, 7, 8, _UNREACHABLE),
    (0x15, 0, 7, socket.IPPROTO_UDP),
    (0x20, 0, 0, 16),  # ld destination address
    (0x15, 4, 0, int.from_bytes(_RESOLVER)),
    (0x48, 0, 0, 0),  # ldh source port
    (0x15, 2, 0, _DNS),
    (0x48, 0, 0, 2),  # ldh destination port
    (0x15, 0, 1, _DNS),
    (0x06, 0, 0, _SNAP_BYTES),  # pass
    (0x06, 0, 0, 0),  # drop
)
_PROGRAM = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *row) for row in _FILTER))


def has_capacity() -> bool:
    """Return whether this process can record one more namespace."""
    return len(_RECORDING) < _SOCKETS_MAX


def filtered_socket() -> socket.socket:
    """Open the socket for an OutboundLog in this thread's namespace. Raises OSError."""
    kind = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
    sock = socket.socket(socket.AF_PACKET, kind, socket.htons(_ETH_P_ALL))
    program = struct.pack("HP", len(_FILTER), ctypes.addressof(_PROGRAM))
    try:
        sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, program)
    except OSError:
        sock.close()
        raise
    return sock


@dataclass(slots=True)
class _Entry:
    first_s: float
    last_s: float = 0.0
    has_succeeded: bool = False
    """The outcome of the last attempt."""
    is_from_exec: bool = True
    """True if each attempt followed an exec whose command names the destination."""


class OutboundLog:
    """The latest attempts of one namespace, by host and port. Port 0 is the lookup of a name."""

    def __init__(self) -> None:
        self._entries: dict[tuple[str, int], _Entry] = {}
        self._names: dict[str, str] = {}
        self._execs: deque[tuple[float, set[str]]] = deque(maxlen=32)
        self._socket: socket.socket | None = None
        self._timer: asyncio.TimerHandle | None = None
        self.probes: deque[tuple[int, int]] = deque(maxlen=_ENTRIES_MAX)
        """The source and destination ports of labkit's own connections, which are left out."""

    def start(self, sock: socket.socket) -> None:
        """Record from a `filtered_socket`, which this object then owns."""
        self._socket = sock
        _RECORDING.add(self)
        self._listen()

    def stop(self) -> None:
        """Stop recording, and keep the record. The socket would keep its namespace alive."""
        if self._socket is None:
            return
        self._drain()
        loop = asyncio.get_running_loop()
        loop.remove_reader(self._socket)
        if self._timer is not None:
            self._timer.cancel()
        _CLOSER.submit(self._socket.close)
        self._socket = None
        _RECORDING.discard(self)

    def add_exec(self, command: str, environment: Iterable[str] = ()) -> None:
        """Record the start of an exec: a user's test of a connection is not the application's.

        The command may name its destination by a variable, as in `sh -c 'wget $API_URL'`.
        """
        self._drain()
        texts = [command[:2000]]
        used = set(re.findall(r"\$\{?(\w+)", texts[0]))
        for entry in environment:
            name, _, value = entry.partition("=")
            if name in used:
                texts.append(value[:2000])
        tokens = set(re.findall(r"[\w.-]+", " ".join(texts).lower()))
        self._execs.append((time.time(), tokens | _implied_destination(tokens)))

    def _is_from_exec(self, host: str, port: int) -> bool:
        name = self._names.get(host, host)
        is_loopback = host in ("127.0.0.1", "::1")
        for started_s, tokens in reversed(self._execs):
            if time.time() - started_s >= _EXEC_S:
                break
            names = [token for token in tokens if token[0].isalpha()]
            is_named = any(f"{name}.".startswith(f"{prefix}.") for prefix in names)
            is_named |= host in tokens or (is_loopback and "localhost" in tokens)
            has_port = not is_loopback or port == 80 or str(port) in tokens
            if is_named and has_port:
                return True
        return False

    def _listen(self) -> None:
        assert self._socket is not None
        asyncio.get_running_loop().add_reader(self._socket, self._on_readable)

    def _on_readable(self) -> None:
        assert self._socket is not None
        self._drain()
        loop = asyncio.get_running_loop()
        loop.remove_reader(self._socket)
        self._timer = loop.call_later(_PAUSE_S, self._listen)

    def _drain(self) -> None:
        if self._socket is None:
            return
        with contextlib.suppress(OSError):
            for _ in range(_BURST):
                packet, link = self._socket.recvfrom(_SNAP_BYTES)
                if link[2] in (socket.PACKET_HOST, socket.PACKET_OUTGOING):
                    self.add_packet(packet, is_outgoing=link[2] == socket.PACKET_OUTGOING)

    def add_packet(self, packet: bytes, *, is_outgoing: bool) -> None:
        """Record an IP packet. A malformed one is ignored."""
        with contextlib.suppress(IndexError, ValueError, struct.error, wire.DnsError):
            protocol, peer, payload = _split(packet, is_outgoing=is_outgoing)
            if protocol == socket.IPPROTO_ICMP and not is_outgoing:
                # A SYN to an address that no host has is never sent: only this error quotes it.
                is_outgoing = True
                protocol, peer, payload = _split(payload[8:], is_outgoing=True)
            ports = struct.unpack_from("!HH", payload)
            own_port, port = ports if is_outgoing else ports[::-1]
            if peer == _RESOLVER:
                port = _DNS
            if (own_port, port) in self.probes or not port:
                return
            if protocol == socket.IPPROTO_UDP and port == _DNS:
                self._add_lookup(payload[8:], is_query=is_outgoing)
            elif protocol == socket.IPPROTO_TCP:
                expected = _SYN if is_outgoing else _SYN | _ACK
                if payload[13] & (_SYN | _ACK) == expected:
                    self._add(str(ipaddress.ip_address(peer)), port, has_succeeded=not is_outgoing)

    def _add_lookup(self, data: bytes, *, is_query: bool) -> None:
        name, kind, addresses = _read_lookup(data[_DNS_ID_BYTES:])
        if kind == wire.A and (is_query or addresses):
            self._add(name.lower(), 0, has_succeeded=not is_query)
            self._names |= dict.fromkeys(addresses, name.lower())
            while len(self._names) > _ENTRIES_MAX:
                del self._names[next(iter(self._names))]

    def _add(self, host: str, port: int, *, has_succeeded: bool) -> None:
        now = time.time()
        entry = self._entries.pop((host, port), None) or _Entry(now)
        entry.last_s, entry.has_succeeded = now, has_succeeded
        entry.is_from_exec = entry.is_from_exec and self._is_from_exec(host, port)
        self._entries[host, port] = entry
        if len(self._entries) > _ENTRIES_MAX:
            del self._entries[next(iter(self._entries))]

    async def read(self, pid: int) -> list[JsonDict]:
        """Return the attempts, oldest first. `pid` is a process in the namespace, or 0."""
        for own_port, address, port in await asyncio.to_thread(_waiting_for_arp, pid):
            if (own_port, port) not in self.probes:
                self._add(address, port, has_succeeded=False)
        self._drain()
        return [
            {"host": host, "port": port, "name": self._names.get(host, ""), **asdict(entry)}
            for (host, port), entry in self._entries.items()
        ]


@lru_cache(maxsize=64)
def _read_lookup(without_id: bytes) -> tuple[str, int, tuple[str, ...]]:
    """Return a DNS message's name, type and IPv4 addresses. A client repeats the same few."""
    message = wire.decode(bytes(_DNS_ID_BYTES) + without_id)
    name, kind = message.questions[0]
    return name, kind, tuple(record.text for record in message.answers if record.kind == wire.A)


def _implied_destination(tokens: set[str]) -> set[str]:
    """Return the default port and the host of a database's client among a command's tokens."""
    ports = {port for port, clients in _CLIENT_PORTS.items() if clients & tokens}
    if not ports:
        return set()
    hosts = {token.removeprefix("-h") or token for token in tokens if re.match("-h|--host", token)}
    return ports | (hosts or {"localhost"})


def _split(packet: bytes, *, is_outgoing: bool) -> tuple[int, bytes, bytes]:
    """Return an IP packet's protocol, the address of the other end, and the payload."""
    if packet[0] >> 4 == 6:
        return packet[6], packet[24:40] if is_outgoing else packet[8:24], packet[40:]
    return packet[9], packet[16:20] if is_outgoing else packet[12:16], packet[packet[0] % 16 * 4 :]


def _waiting_for_arp(pid: int) -> list[tuple[int, str, int]]:
    """Return the connections whose SYN may be unsent. The ARP table is much cheaper to read."""
    with contextlib.suppress(OSError):
        if " 0x0 " in Path(f"/proc/{pid}/net/arp").read_text(errors="replace"):
            return read_connecting(pid)
    return []
