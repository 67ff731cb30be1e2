"""A relay from a sidecar container's published ports to the loopback of the lab's container.

    python -m labkit.host.network.port_relay 8000           leads to the lab's port 8000
    python -m labkit.host.network.port_relay 18000 18019    spare ports, assigned on request

The lab's own container cannot publish them: it would not start while one is busy, and Docker does
not forward to a listener on loopback, such as `kubectl port-forward`. The sidecar shares the lab's
PID namespace, so process 1 leads to the lab's network and files.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from labkit.base.lab.relayed_ports import SOCKETS, SPARE
from labkit.base.network.socket_relay import relay
from labkit.base.tasks import supervise
from labkit.host.network.namespaces import enter, open_namespace


class PortRelay:
    """Listening sockets, each of which forwards to one port of this thread's loopback."""

    def __init__(self, listeners: Sequence[socket.socket]) -> None:
        self._listeners = listeners
        self._targets: dict[int, int | None] = {sock.getsockname()[1]: None for sock in listeners}
        """The target of each listening port, the least recently requested first."""

    def assign(self, target: int) -> int:
        """Return the listening port for `target`, reusing the oldest one if it has none."""
        assigned = [port for port, current in self._targets.items() if current == target]
        port = next(iter(assigned or self._targets))
        del self._targets[port]
        self._targets[port] = target
        return port

    async def serve(self, path: Path) -> None:
        """Forward connections, and answer `relayed_port` on the socket `path`, until cancelled."""
        server = await asyncio.start_unix_server(self._answer, path)
        async with server, asyncio.TaskGroup() as tasks:
            loops = [partial(self._accept, listener, tasks) for listener in self._listeners]
            await asyncio.gather(*(supervise("port relay", loop) for loop in loops))

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            request = await reader.read(16)
            if request.isdigit() and int(request) < 65536:
                writer.write(b"%d" % self.assign(int(request)))

    async def _accept(self, listener: socket.socket, tasks: asyncio.TaskGroup) -> None:
        listener.setblocking(False)
        while True:
            connection, _ = await asyncio.get_running_loop().sock_accept(listener)
            tasks.create_task(_forward(connection, self._targets[listener.getsockname()[1]]))


async def _forward(connection: socket.socket, port: int | None) -> None:
    with connection, contextlib.suppress(OSError), socket.socket() as upstream:
        if port is not None:
            upstream.setblocking(False)
            await asyncio.get_running_loop().sock_connect(upstream, ("127.0.0.1", port))
            await relay(connection, upstream)


def _main(first: int, last: int | None = None) -> None:
    ports = range(first, (last or first) + 1)
    port_relay = PortRelay([socket.create_server(("", port)) for port in ports])
    if last is None:
        port_relay.assign(first)
    enter(open_namespace(1))
    directory = Path(f"/proc/1/root{SOCKETS}")
    directory.mkdir(mode=0o700, exist_ok=True)
    asyncio.run(port_relay.serve(directory / (SPARE if last else str(first))))


if __name__ == "__main__":
    _main(*map(int, sys.argv[1:]))
