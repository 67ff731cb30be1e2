"""A userland proxy from the machine's loopback into a lab host, like docker-proxy.

The listening socket is in the machine's namespace and the outbound sockets are in the lab host's,
so no route or rule connects the two. To the container, connections come from its gateway.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
import struct
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Protocol

from labkit.base.lab.machine_ports import MACHINE_PORTS, Port, open_listener
from labkit.base.lab.publish_on import publish_addresses
from labkit.base.lab.usage import USAGE, Usage
from labkit.base.network.local_peer import is_own_connection
from labkit.base.network.socket_relay import relay

if TYPE_CHECKING:
    from labkit.host.network.bridge_driver import BridgeDriver


TargetResolver = Callable[[], Awaitable[tuple[str, int] | None]]
"""A function that looks up the target for each connection; None if there is no target."""

_CONNECT_S = 10.0
_UDP_IDLE_S = 60.0
_UDP_CLIENTS_MAX = 256
_SO_ORIGINAL_DST = 80
"""The socket option for a connection's destination before NAT (linux/netfilter_ipv4.h)."""


class Proxy(Protocol):
    """A proxy for one listening port."""

    port: int
    """The listening port, chosen by the kernel if 0 was requested."""

    async def close(self) -> None: ...


def _family(address: str) -> int:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


async def open_proxy(
    protocol: str,
    listen: tuple[str, int],
    target: tuple[str, int],
    plumbing: BridgeDriver,
    *,
    is_choice: bool = False,
) -> Proxy:
    """Listen at `listen` on the machine and forward to `target` inside the lab host.

    With `is_choice`, the caller can use another port. Raises OSError when the address is taken or
    may not be used.
    """
    address, number = listen
    handle = await MACHINE_PORTS.listen((protocol, number), address, is_choice=is_choice)
    proxy = (UdpProxy if protocol == "udp" else TcpProxy)(handle, target, plumbing)
    return _PublishedProxy(proxy, (protocol, number or proxy.port), address)


class _PublishedProxy:
    """A proxy that keeps its `port` when it moves to a spare port of the machine."""

    def __init__(self, proxy: TcpProxy | UdpProxy, port: Port, address: str) -> None:
        self.port = port[1]
        self._proxy = proxy
        self._place = port, address
        MACHINE_PORTS.add(port, address, proxy.rebind)

    async def close(self) -> None:
        MACHINE_PORTS.remove(*self._place)
        await self._proxy.close()


class _ProxyGroup:
    """The proxies of one port on several addresses."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.proxies: list[Proxy] = []

    async def close(self) -> None:
        for proxy in self.proxies:
            await proxy.close()


async def publish_port(
    protocol: str, port: int, target: tuple[str, int], plumbing: BridgeDriver
) -> Proxy:
    """Forward `port` from every address that the lab publishes on, or none. Raises OSError."""
    group = _ProxyGroup(port)
    for address in publish_addresses():
        try:
            proxy = await open_proxy(protocol, (address, group.port), target, plumbing)
        except OSError as error:
            if error.errno in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                continue  # this machine has no IPv6
            await group.close()
            raise
        group.proxies.append(proxy)
        group.port = proxy.port
    return group


def check_port(protocol: str, port: int) -> None:
    """Raise OSError if this port of the machine cannot be opened now."""
    for address in publish_addresses():
        try:
            open_listener(protocol, address, port).close()
        except OSError as error:
            if error.errno not in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                raise


def open_private_proxy(
    listen: tuple[str, int], target: tuple[str, int] | TargetResolver, plumbing: BridgeDriver
) -> TcpProxy:
    """Open a TCP proxy for the lab's user alone. The target may be looked up per connection."""
    return _PrivateProxy(open_listener("tcp", *listen, is_private=True), target, plumbing)


def _reset_on_close(connection: socket.socket) -> None:
    """Make closing the connection send a reset, to pass a refusal on to the client."""
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class TcpProxy:
    """A proxy for one TCP port."""

    _usage = USAGE

    def __init__(
        self,
        handle: socket.socket,
        target: tuple[str, int] | TargetResolver,
        plumbing: BridgeDriver,
    ) -> None:
        self._handle = handle
        self.port: int = handle.getsockname()[1]
        self._target = target
        self._plumbing = plumbing
        self._loop = asyncio.get_running_loop()
        self._tasks: set[asyncio.Task[None]] = set()
        self._loop.add_reader(handle.fileno(), self._accept_connections)

    def rebind(self, handle: socket.socket) -> None:
        """Listen on another socket instead."""
        self._loop.remove_reader(self._handle.fileno())
        self._handle.close()
        self._handle = handle
        self._loop.add_reader(handle.fileno(), self._accept_connections)

    def _accept_connections(self) -> None:
        for _ in range(64):
            try:
                connection, _ = self._handle.accept()
            except OSError:
                return
            connection.setblocking(False)
            task = self._loop.create_task(self._serve(connection))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _serve(self, connection: socket.socket) -> None:
        with connection, self._usage.busy():
            try:
                upstream = await self._open_upstream(connection)
            except OSError:
                return
            if upstream is None:
                _reset_on_close(connection)
                return
            inner, target = upstream
            with inner:
                try:
                    async with asyncio.timeout(_CONNECT_S):
                        await self._loop.sock_connect(inner, target)
                except (OSError, TimeoutError):
                    _reset_on_close(connection)
                    return
                for end in (connection, inner):
                    with contextlib.suppress(OSError):
                        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                await relay(connection, inner)

    async def _open_upstream(
        self, _: socket.socket
    ) -> tuple[socket.socket, tuple[str, int]] | None:
        """Return an unconnected upstream socket and its target, or None if there is no target."""
        target = self._target if isinstance(self._target, tuple) else await self._target()
        if target is None:
            return None
        inner = await self._plumbing.socket(None, _family(target[0]), socket.SOCK_STREAM)
        return inner, target

    async def close(self) -> None:
        """Stop listening and close all connections."""
        self._loop.remove_reader(self._handle.fileno())
        self._handle.close()
        for task in tuple(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


class _PrivateProxy(TcpProxy):
    async def _serve(self, connection: socket.socket) -> None:
        if is_own_connection(connection):
            await super()._serve(connection)
        else:
            _reset_on_close(connection)
            connection.close()


class MachineListener(TcpProxy):
    """A proxy from a rootless lab host to the machine, for when packets cannot be routed there.

    The lab host's rules redirect connections to unused ports here. The daemon then connects to the
    same port on the machine.
    """

    _usage = Usage()  # a container's own traffic is no use of the lab

    @classmethod
    async def open(cls, here: str, machine: str, plumbing: BridgeDriver) -> MachineListener:
        """Listen at `here`, an address of the lab host. Raises OSError."""
        handle = await plumbing.socket(None, socket.AF_INET, socket.SOCK_STREAM)
        try:
            handle.bind((here, 0))
            handle.listen(128)
        except BaseException:
            handle.close()
            raise
        return cls(handle, (machine, 0), plumbing)

    async def _open_upstream(
        self, connection: socket.socket
    ) -> tuple[socket.socket, tuple[str, int]] | None:
        assert isinstance(self._target, tuple)
        try:
            original_destination = connection.getsockopt(socket.IPPROTO_IP, _SO_ORIGINAL_DST, 16)
        except OSError:
            return None  # a direct connection, not redirected by the rules
        # The port of a struct sockaddr_in.
        port = int(struct.unpack("!2xH12x", original_destination)[0])
        upstream = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        return upstream, (self._target[0], port)


class UdpProxy:
    """A proxy for one UDP port, with one inner socket per active client."""

    def __init__(
        self, handle: socket.socket, target: tuple[str, int], plumbing: BridgeDriver
    ) -> None:
        self._handle = handle
        self.port: int = handle.getsockname()[1]
        self._target = target
        self._plumbing = plumbing
        self._loop = asyncio.get_running_loop()
        self._clients: dict[tuple[str, int], tuple[socket.socket, float]] = {}
        self._opening: dict[tuple[str, int], list[bytes]] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._loop.add_reader(handle.fileno(), self._readable)

    def rebind(self, handle: socket.socket) -> None:
        """Listen on another socket instead."""
        self._loop.remove_reader(self._handle.fileno())
        self._handle.close()
        self._handle = handle
        self._loop.add_reader(handle.fileno(), self._readable)

    def _readable(self) -> None:
        USAGE.touch()
        for _ in range(64):
            try:
                data, client = self._handle.recvfrom(65535)
            except OSError:
                return
            session = self._clients.get(client[:2])
            if session is not None:
                self._clients[client[:2]] = (session[0], time.monotonic())
                with contextlib.suppress(OSError):
                    session[0].send(data)
                continue
            waiting = self._opening.get(client[:2])
            if waiting is not None:
                if len(waiting) < 64:
                    waiting.append(data)
                continue
            self._opening[client[:2]] = [data]
            task = self._loop.create_task(self._open(client[:2]))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _open(self, client: tuple[str, int]) -> None:
        try:
            if len(self._clients) >= _UDP_CLIENTS_MAX:
                self._expire(0)
            inner = await self._plumbing.socket(None, _family(self._target[0]), socket.SOCK_DGRAM)
            try:
                inner.connect(self._target)
            except OSError:
                inner.close()
                return
            self._clients[client] = (inner, time.monotonic())
            self._loop.add_reader(inner.fileno(), self._forward_reply, inner, client)
            for data in self._opening.get(client, ()):
                with contextlib.suppress(OSError):
                    inner.send(data)
        finally:
            self._opening.pop(client, None)
        self._expire(_UDP_IDLE_S)

    def _forward_reply(self, inner: socket.socket, client: tuple[str, int]) -> None:
        try:
            data = inner.recv(65535)
        except BlockingIOError:
            return
        except OSError:
            return  # nothing listens inside; the error is consumed and the socket stays usable
        self._clients[client] = (inner, time.monotonic())
        with contextlib.suppress(OSError):
            self._handle.sendto(data, client)

    def _expire(self, idle_s: float) -> None:
        """Evict the clients idle for more than `idle_s`; with 0, only the longest idle one."""
        now = time.monotonic()
        expired = [
            key for key, (_, last_active) in self._clients.items() if now - last_active > idle_s
        ]
        if not idle_s:
            expired = sorted(self._clients, key=lambda key: self._clients[key][1])[:1]
        for client in expired:
            inner, _ = self._clients.pop(client)
            self._loop.remove_reader(inner.fileno())
            inner.close()

    async def close(self) -> None:
        """Stop listening and close every client's socket."""
        self._loop.remove_reader(self._handle.fileno())
        self._handle.close()
        for task in tuple(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for inner, _ in self._clients.values():
            self._loop.remove_reader(inner.fileno())
            inner.close()
        self._clients.clear()


def _listening_sockets(protocol: str, port: int) -> set[str]:
    """Return the sockets that listen on a port, as the links in /proc/PID/fd name them."""
    inodes = set()
    for name in (f"/proc/net/{protocol}", f"/proc/net/{protocol}6"):
        with contextlib.suppress(OSError), open(name, encoding="ascii") as file:
            for line in file.readlines()[1:]:
                columns = line.split()
                # State 0A is TCP_LISTEN. Column 1 is ADDRESS:PORT in hexadecimal, 9 the inode.
                is_listening = columns[3] == "0A" or protocol == "udp"
                if is_listening and int(columns[1].rpartition(":")[2], 16) == port:
                    inodes.add(f"socket:[{columns[9]}]")
    return inodes


def _has_socket(pid: str, sockets: set[str]) -> bool:
    with contextlib.suppress(OSError):
        for handle in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/fd/{handle}") in sockets:
                    return True
    return False


def is_own_port(protocol: str, port: int) -> bool:
    """Return whether this process listens on a port."""
    return _has_socket("self", _listening_sockets(protocol, port))


def port_holder(protocol: str, port: int) -> str:
    """Return the process that listens on a port, such as `nginx (pid 12)`, or ""."""
    sockets = _listening_sockets(protocol, port)
    for pid in filter(str.isdecimal, os.listdir("/proc") if sockets else ()):
        if _has_socket(pid, sockets):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/comm", encoding="utf-8") as file:
                return f"{file.read().strip()} (pid {pid})"
    return ""
