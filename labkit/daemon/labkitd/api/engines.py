"""Access to any node's Docker Engine through the lab's own socket.

Exercise checks need this: the grader has only the lab's two main sockets, not those of the nodes.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import Conflict
from labkit.base.network.stdio_connection import open_stdio_connection
from labkit.daemon.http.call import Call
from labkit.daemon.http.hijack import hijack, relay
from labkit.daemon.http.routing import Route, post

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


@dataclass(frozen=True, slots=True)
class _Connection:
    """A connection, with the interface that `relay` expects."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    tty: bool = False

    async def close(self) -> None:
        self.writer.close()


async def connect(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/engines/NAME: respond with 101, then tunnel to the node's Docker socket."""
    fleet = await call.state.fleet()
    node = fleet.nodes.get(call.params["name"])
    try:
        reader, writer = await open_stdio_connection(str(node.socket_path))
    except OSError as error:
        hint = f"labkit nodes start {node.name}"
        raise Conflict(f"the engine of {node.name} is not running", hint=hint) from error
    return await tunnel_to(call, reader, writer)


async def tunnel_to(
    call: Call[Lab], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> web.StreamResponse:
    """Respond with 101, then relay between the client and a connection until either ends."""
    session = _Connection(reader, writer)
    try:
        tunnel = hijack(call.request, "")
    except BaseException:
        await session.close()
        raise
    await relay(tunnel, session)
    return tunnel.response


ROUTES: tuple[Route, ...] = (post("/v1/engines/{name}", connect),)
