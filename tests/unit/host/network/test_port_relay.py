"""The relays that lead from the user's computer to the loopback of the lab's container."""

import asyncio
import contextlib
import socket
import tempfile
from pathlib import Path
from unittest.mock import Mock

from labkit.base.lab import relayed_ports
from labkit.base.lab.paths import LabPaths
from labkit.commands.browser_links import link_urls
from labkit.host.network.port_relay import PortRelay


def test_a_port_keeps_its_link_and_the_oldest_link_is_reassigned():
    relay = PortRelay([Mock(getsockname=Mock(return_value=("", port))) for port in (1, 2)])
    assert [relay.assign(target) for target in (80, 81, 80, 82, 80)] == [1, 2, 1, 2, 1]


async def test_the_printed_link_leads_to_the_port_while_the_relay_runs(monkeypatch):
    def greet(_, writer):
        writer.write(b"hello")
        writer.close()

    async with contextlib.AsyncExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        monkeypatch.setattr(relayed_ports, "SOCKETS", directory)
        server = await stack.enter_async_context(await asyncio.start_server(greet, "127.0.0.1", 0))
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        inside, outside = server.sockets[0].getsockname()[1], listener.getsockname()[1]
        task = asyncio.create_task(PortRelay([listener]).serve(directory / relayed_ports.SPARE))
        await asyncio.sleep(0)
        surface, paths = Mock(), LabPaths(directory / "home", directory / "run")
        await asyncio.to_thread(link_urls, surface, [f"http://127.0.0.1:{inside}"], paths)
        assert f"http://localhost:{outside}/" in surface.note.call_args.args[0]
        reader, writer = await asyncio.open_connection("127.0.0.1", outside)
        assert await reader.read() == b"hello"
        writer.close()
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        assert relayed_ports.relayed_port(inside) is None
