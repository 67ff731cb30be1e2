"""The ports of the machine that this process publishes, which a learner's labs take turns with.

A lesson's lab listens on a spare port while another of the learner's labs has the published one.
Its containers and Services keep their numbers, and established connections stay open. A port that
anything else holds is an error, as in Docker: its number would lead to a stranger's server.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import ExitStack, suppress

from labkit.base.network.host_socket import MachineSocket

Port = tuple[str, int]
"""A protocol and a port number."""
_Rebind = Callable[[socket.socket], None]


class MachinePorts:
    """The published ports of one lab. Use it only on the event loop."""

    def __init__(self) -> None:
        self.uses_spares = False
        """Whether a port that another lab has is replaced, and not an error."""
        self.has_priority = True
        self.ask_other_labs: Callable[[Sequence[Port]], Awaitable[None]] | None = None
        self.is_in_other_lab: Callable[[Port], Awaitable[bool]] | None = None
        self.spares: dict[Port, int] = {}
        self.published: dict[Port, dict[str, _Rebind]] = {}
        """For each address of a port, the function that gives its proxy another socket."""

    def local(self, port: Port) -> int:
        """Return the number at which the machine reaches a published port."""
        return self.spares.get(port, port[1])

    async def request(self, ports: Sequence[Port]) -> None:
        """Ask the lessons' labs to give up these ports."""
        if ports and self.has_priority and self.ask_other_labs is not None:
            await self.ask_other_labs(ports)

    async def gets_spare(self, port: Port) -> bool:
        """Return whether a spare port replaces one that is in use."""
        if not self.uses_spares or self.is_in_other_lab is None:
            return False
        return await self.is_in_other_lab(port)

    async def listen(self, port: Port, address: str, *, is_choice: bool) -> socket.socket:
        """Return a listening socket, which the caller must `add` at once. Raises OSError.

        With `is_choice` the caller can try another number, so no other lab is disturbed.
        """
        try:
            return self._listen(port, address)
        except OSError as error:
            if error.errno != errno.EADDRINUSE or is_choice:
                raise
        await self.request([port])
        # Asked first, because the other lab may release the port in the meantime.
        gets_spare = port in self.spares or await self.gets_spare(port)
        try:
            return self._listen(port, address)
        except OSError:
            if not gets_spare or address in self.published.get(port, ()):
                raise
        with ExitStack() as stack:
            listener = stack.enter_context(open_listener(port[0], address, 0))
            self._move(port, listener.getsockname()[1])
            stack.pop_all()
        return listener

    def _listen(self, port: Port, address: str) -> socket.socket:
        if address in self.published.get(port, ()):
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        return open_listener(port[0], address, self.local(port))

    def add(self, port: Port, address: str, rebind: _Rebind) -> None:
        """Record the proxy that serves a socket from `listen`."""
        self.published.setdefault(port, {})[address] = rebind

    def remove(self, port: Port, address: str) -> None:
        """Forget a proxy that closes."""
        del self.published[port][address]
        if not self.published[port]:
            del self.published[port]
            self.spares.pop(port, None)

    def give_up(self, ports: Iterable[Port]) -> None:
        """Move to spare ports. A port for which there is none is kept."""
        for port in ports:
            if self.uses_spares and port in self.published and port not in self.spares:
                with suppress(OSError):
                    self._move(port, 0)

    async def take_back(self) -> None:
        """Return to the published numbers, where these are free or another lesson's."""
        await self.request(list(self.spares))
        for port in list(self.spares):
            with suppress(OSError):
                self._move(port, port[1])

    def _move(self, port: Port, number: int) -> None:
        """Move all addresses of a port to one number, or none of them. Raises OSError."""
        proxies, listeners = self.published.get(port, {}), {}
        with ExitStack() as stack:
            for address in proxies:
                listeners[address] = stack.enter_context(open_listener(port[0], address, number))
                number = listeners[address].getsockname()[1]
            stack.pop_all()
        for address, rebind in proxies.items():
            rebind(listeners[address])
        if number == port[1]:
            self.spares.pop(port, None)
        else:
            self.spares[port] = number


def open_listener(
    protocol: str, address: str, number: int, *, is_private: bool = False
) -> socket.socket:
    """Return a non-blocking socket that listens on the machine. Raises OSError."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    kind = socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM
    listener = MachineSocket(family, kind | socket.SOCK_NONBLOCK)
    listener.is_private = is_private
    try:
        if family == socket.AF_INET6:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        if kind == socket.SOCK_STREAM:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address, number))
        if kind == socket.SOCK_STREAM:
            listener.listen(128)
    except BaseException:
        listener.close()
        raise
    return listener


MACHINE_PORTS = MachinePorts()
