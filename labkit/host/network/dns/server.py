"""The embedded DNS server at 127.0.0.11, like libnetwork's resolver.

Its sockets are created in the container's namespace and served by the daemon's loop, so a container
needs no extra process. Names on the container's networks are resolved from memory. Other
names are forwarded if they contain a dot, and otherwise get NXDOMAIN at once.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import socket
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from labkit.host.network.dns import wire
from labkit.host.network.firewall import nft
from labkit.host.network.netlink.sockets import Address, NetlinkError

ADDRESS = "127.0.0.11"
PORT = 53
_BURST = 32
_FORWARDS_MAX = 100
_TCP_IDLE_S = 10.0

Forwarder = Callable[[bytes], Awaitable[bytes | None]]
"""A function that forwards a raw query upstream and returns the response, or None."""


class NameLookup(Protocol):
    """Name resolution on one container's networks."""

    def addresses(self, name: str) -> Sequence[Address] | None:
        """Return all addresses of a name, or None if it is not on these networks."""

    def name_of(self, address: Address) -> str | None:
        """Return the full name of an address on these networks, or None."""


@dataclass(frozen=True, slots=True)
class DnsSockets:
    """A pair of sockets bound inside a container."""

    udp: socket.socket
    tcp: socket.socket

    def close(self) -> None:
        self.udp.close()
        self.tcp.close()


def make_sockets(address: str = ADDRESS, port: int = PORT) -> DnsSockets:
    """Bind UDP and TCP sockets in this thread's namespace; port 0 means any. Raises OSError."""
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    tcp = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        udp.bind((address, port))
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        tcp.bind((address, port))
        tcp.listen(16)
    except OSError:
        udp.close()
        tcp.close()
        raise
    return DnsSockets(udp, tcp)


def make_redirected_sockets() -> DnsSockets:
    """Bind any port, and redirect 127.0.0.11:53 there with a DNAT rule, as Docker does.

    A socket on port 53 would keep the container from binding 0.0.0.0:53. Raises OSError or
    NetlinkError.
    """
    sockets = make_sockets(port=0)
    table = ("ip", "labkit_dns")
    address = ipaddress.IPv4Address(ADDRESS).packed
    messages = [
        nft.add_table(*table),
        nft.add_chain(*table, "output", kind="nat", hook="output", priority=-100),
        # An earlier daemon may have left rules. Deleting the table would cost each start 10 ms.
        nft.flush_chain(*table, "output"),
    ]
    for protocol, handle in ((socket.IPPROTO_UDP, sockets.udp), (socket.IPPROTO_TCP, sockets.tcp)):
        rule = [
            nft.expr.payload("network", 16, 4),
            nft.expr.cmp(address),
            nft.expr.meta("l4proto"),
            nft.expr.cmp(bytes([protocol])),
            nft.expr.payload("transport", 2, 2),
            nft.expr.cmp(PORT.to_bytes(2, "big")),
            nft.expr.immediate(address),
            nft.expr.immediate(handle.getsockname()[1].to_bytes(2, "big"), 9),
            nft.expr.dnat(2),
        ]
        messages.append(nft.add_rule(*table, "output", rule))
    try:
        with nft.open_socket() as rules:
            nft.commit(rules, messages)
    except BaseException:
        sockets.close()
        raise
    return sockets


def make_container_sockets(*, aside: bool) -> DnsSockets:
    """Bind a container's resolver. Raises OSError or NetlinkError.

    In a kernel without NAT it takes port 53 itself, unless `aside` reserves that for the container.
    """
    try:
        return make_redirected_sockets()
    except (OSError, NetlinkError):
        if aside:
            raise
        return make_sockets()


class DnsServer:
    """The DNS server of one container, bound to the event loop on which it is created."""

    def __init__(self, sockets: DnsSockets, names: NameLookup, forward: Forwarder) -> None:
        self._sockets = sockets
        self._names = names
        self._forward = forward
        self._loop = asyncio.get_running_loop()
        self._turn = 0
        self._tasks: set[asyncio.Task[None]] = set()
        self._loop.add_reader(sockets.udp.fileno(), self._on_udp_readable)
        self._loop.add_reader(sockets.tcp.fileno(), self._accept_tcp)
        self.answered = 0
        self.log: Callable[[str], None] | None = None
        """A function that receives a line about each response, as CoreDNS's `log` writes it."""

    def close(self) -> None:
        """Stop serving."""
        self._loop.remove_reader(self._sockets.udp.fileno())
        self._loop.remove_reader(self._sockets.tcp.fileno())
        for task in tuple(self._tasks):
            task.cancel()
        self._sockets.close()

    # -- answering ----------------------------------------------------

    def answer(self, question: wire.Question, limit: int | None) -> bytes | None:
        """Return the response from memory, or None if the query must be forwarded."""
        # Only standard queries of class IN or ANY (RFC 1035, 3.2.4 and 3.2.5).
        if question.opcode != 0 or question.cls not in (1, 255):
            return wire.answer(question, wire.NOTIMP)
        if question.kind == wire.PTR:
            address = wire.reverse_address(question.name)
            name = None if address is None else self._names.name_of(address)
            if name is None:
                return None
            return wire.answer(question, wire.NOERROR, [wire.name_record(wire.PTR, name)])
        addresses = self._names.addresses(question.name)
        if addresses is None:
            if "." in question.name or not question.name:
                return None
            return wire.answer(question, wire.NXDOMAIN)
        version = {wire.A: (4,), wire.AAAA: (6,), wire.ANY: (4, 6)}.get(question.kind, ())
        matching = [address for address in addresses if address.version in version]
        if len(matching) > 1:
            # Round-robin: every response has all addresses, rotated by one.
            self._turn = (self._turn + 1) % len(matching)
            matching = matching[self._turn :] + matching[: self._turn]
        records = [wire.address_record(address) for address in matching]
        return wire.answer(question, wire.NOERROR, records, limit=limit)

    def _log_response(self, response: bytes, peer: tuple[str, int], protocol: str) -> None:
        if self.log is None:
            return
        with contextlib.suppress(wire.DnsError, IndexError):
            message = wire.decode(response)
            name, kind = message.questions[0]
            query = f"{wire.TYPES.get(kind, kind)} IN {name}. {protocol}"
            result = f"{wire.RCODES[message.rcode]} {len(response)}"
            self.log(f'[INFO] {peer[0]}:{peer[1]} - {message.id} "{query}" {result}')

    def _start(self, work: Awaitable[None]) -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    # -- UDP ----------------------------------------------------

    def _on_udp_readable(self) -> None:
        for _ in range(_BURST):
            try:
                data, peer = self._sockets.udp.recvfrom(4096)
            except OSError:
                return
            self._handle_datagram(data, peer)

    def _handle_datagram(self, data: bytes, peer: tuple[str, int]) -> None:
        self.answered += 1
        try:
            question = wire.read_question(data)
        except wire.DnsError:
            self._send(wire.error_response(data, wire.FORMERR), peer)
            return
        response = self.answer(question, question.udp_bytes)
        if response is not None:
            self._send(response, peer)
        elif len(self._tasks) >= _FORWARDS_MAX:
            self._send(wire.answer(question, wire.SERVFAIL), peer)
        else:
            self._start(self._forward_datagram(data, question, peer))

    async def _forward_datagram(
        self, data: bytes, question: wire.Question, peer: tuple[str, int]
    ) -> None:
        response = await self._query_upstream(data, question)
        if len(response) > question.udp_bytes:
            response = wire.answer(question, wire.NOERROR, limit=0)
            # Set TC (truncated), so that the client retries over TCP.
            response = response[:2] + bytes([response[2] | 0x02]) + response[3:]
        self._send(response, peer)

    async def _query_upstream(self, data: bytes, question: wire.Question) -> bytes:
        response = None
        with contextlib.suppress(OSError, TimeoutError):
            response = await self._forward(data)
        return response if response is not None else wire.answer(question, wire.SERVFAIL)

    def _send(self, data: bytes | None, peer: tuple[str, int]) -> None:
        if data is not None:
            self._log_response(data, peer, "udp")
            with contextlib.suppress(OSError):
                self._sockets.udp.sendto(data, peer)

    # -- TCP ----------------------------------------------------

    def _accept_tcp(self) -> None:
        try:
            connection, _ = self._sockets.tcp.accept()
        except OSError:
            return
        if len(self._tasks) >= _FORWARDS_MAX:
            connection.close()
            return
        connection.setblocking(False)
        self._start(self._serve_tcp(connection))

    async def _serve_tcp(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError, TimeoutError, asyncio.IncompleteReadError):
            while True:
                async with asyncio.timeout(_TCP_IDLE_S):
                    size = int.from_bytes(await self._read_exactly(connection, 2), "big")
                    data = await self._read_exactly(connection, size)
                try:
                    question = wire.read_question(data)
                except wire.DnsError:
                    return
                response = self.answer(question, None) or await self._query_upstream(data, question)
                self._log_response(response, connection.getpeername(), "tcp")
                await self._loop.sock_sendall(
                    connection, len(response).to_bytes(2, "big") + response
                )

    async def _read_exactly(self, connection: socket.socket, size: int) -> bytes:
        buffer = b""
        while len(buffer) < size:
            chunk = await self._loop.sock_recv(connection, size - len(buffer))
            if not chunk:
                raise asyncio.IncompleteReadError(buffer, size)
            buffer += chunk
        return buffer


async def query_resolvers(
    servers: Sequence[str],
    data: bytes,
    make: Callable[[str], Awaitable[socket.socket]],
    timeout_s: float = 2.0,
) -> bytes | None:
    """Query the resolvers in order; return None if none responds.

    `make` returns a UDP socket that can reach the given server.
    """
    loop = asyncio.get_running_loop()
    for server in servers:
        try:
            handle = await make(server)
        except OSError:
            continue
        with handle:
            try:
                await loop.sock_connect(handle, (server, PORT))
                await loop.sock_sendall(handle, data)
                async with asyncio.timeout(timeout_s):
                    while True:
                        response = await loop.sock_recv(handle, 65535)
                        # Accept only a whole header with the query's ID.
                        if len(response) >= 12 and response[:2] == data[:2]:
                            return response
            except (OSError, TimeoutError):
                continue
    return None
