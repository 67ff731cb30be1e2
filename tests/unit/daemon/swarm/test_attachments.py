"""Addresses on overlays that containers of users have had go back to the swarm, however long that
takes."""

import asyncio
import socket
from types import SimpleNamespace

import aiohttp
import pytest

from labkit.base.errors import Unavailable
from labkit.daemon.swarm.agent import attachments, manager_client
from labkit.daemon.swarm.agent.attachments import Attachments
from labkit.daemon.swarm.ca import connection


class Engine:
    """Nothing but its events."""

    def __init__(self):
        self.events = self.containers = self
        self.told = asyncio.Queue()

    async def stream(self, **_):
        while True:
            yield await self.told.get()

    async def list(self, **_):
        return []


async def test_a_release_that_no_manager_accepts_is_retried(tmp_path, monkeypatch):
    monkeypatch.setattr(attachments, "_RETRY_DELAY_S", 0.01)
    requests, taken = [], asyncio.Event()

    async def ask(method, path, _):
        if method == "GET":
            return []
        requests.append((method, path))
        if len(requests) < 3:
            raise Unavailable("no manager answers")
        return taken.set()

    engine = Engine()
    actual_attachments = Attachments(engine, SimpleNamespace(), ask, tmp_path)
    running = asyncio.create_task(actual_attachments.run())
    labels = {"com.docker.swarm.attachments": "abc"}
    engine.told.put_nowait({"Action": "destroy", "Actor": {"ID": "one", "Attributes": labels}})
    async with asyncio.timeout(60):
        await taken.wait()
    assert requests == [("DELETE", "/agent/attachments/abc")] * 3
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running


async def test_a_manager_that_disconnects_raises_unavailable():
    """Whoever asks goes on then."""

    def gone(_address):
        raise aiohttp.ServerDisconnectedError

    way = manager_client.Uplink(gone, lambda: None, lambda: ["here", "there"])
    with pytest.raises(
        Unavailable, match="lost the connection to the manager at there: Server disconnected"
    ):
        await way._try_each_manager(lambda address: asyncio.to_thread(gone, address))


async def test_a_request_to_a_silent_manager_times_out(monkeypatch):
    monkeypatch.setattr(connection, "_REQUEST_TIMEOUT_S", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        async with aiohttp.ClientSession(f"http://{address}") as session:
            with pytest.raises(Unavailable, match="i/o timeout"):
                await connection.request_manager(session, address, "GET", "/agent/attachments")


async def test_an_attachment_is_released_while_the_search_for_orphans_hangs(tmp_path):
    released = asyncio.Queue()

    async def ask(method, path, _):
        if method == "GET":
            await asyncio.Future()
        released.put_nowait(path)

    engine = Engine()
    running = asyncio.create_task(Attachments(engine, SimpleNamespace(), ask, tmp_path).run())
    labels = {"com.docker.swarm.attachments": "abc"}
    engine.told.put_nowait({"Action": "destroy", "Actor": {"ID": "one", "Attributes": labels}})
    assert await asyncio.wait_for(released.get(), 60) == "/agent/attachments/abc"
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
