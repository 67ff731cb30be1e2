"""A node's agent finds the next manager when one dies, hangs or tells another rhythm."""

from __future__ import annotations

import asyncio
import json
from types import SimpleNamespace

import aiohttp
import pytest

from labkit.base.errors import Unavailable
from labkit.daemon.swarm import protocol
from labkit.daemon.swarm.agent.manager_client import ManagerConnection, Uplink
from labkit.daemon.swarm.agent.session import Session

pytestmark = pytest.mark.long

TEXT, CLOSED = aiohttp.WSMsgType.TEXT, aiohttp.WSMsgType.CLOSED


class Tasks:
    """A node without tasks."""

    def report_again(self):
        pass

    async def reports(self):
        await asyncio.Event().wait()
        yield {}


class Manager:
    """The other end of a conversation: `say` is heard by the agent, `heard` what it said."""

    def __init__(self):
        self.coming = asyncio.Queue()
        self.heard = asyncio.Queue()

    def say(self, **message):
        self.coming.put_nowait(SimpleNamespace(type=TEXT, data=json.dumps(message)))

    def end(self):
        self.coming.put_nowait(SimpleNamespace(type=CLOSED, data=None))

    async def receive(self):
        return await self.coming.get()

    async def send_str(self, text):
        self.heard.put_nowait(json.loads(text))

    async def ping(self):
        pass

    async def close(self):
        pass

    def get_extra_info(self, _name):
        return None


async def describe():
    return {"Hostname": "n1"}


async def test_an_agent_applies_a_new_heartbeat_period_at_once_and_reconnects():
    met = asyncio.Queue()

    async def connect(_path):
        manager = Manager()
        met.put_nowait(manager)
        return manager

    session = Session(connect, "n1", Tasks(), describe)
    running = asyncio.create_task(session.run())
    try:
        async with asyncio.timeout(60):
            first = await met.get()
            assert (await first.heard.get())["node"] == "n1"
            assert not session.is_known.is_set()
            first.say(period_s=3600)
            assert await first.heard.get() == {}
            assert session.is_known.is_set()
            first.say(period_s=1800)  # the next beat is not an hour away
            assert await first.heard.get() == {}
            first.end()
            second = await met.get()
            assert (await second.heard.get())["node"] == "n1"
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


class Calls(Uplink):
    """`dead` never answers, `closed` refuses, everybody else lets the node in."""

    def __init__(self, *managers):
        super().__init__(None, None, lambda: managers)
        self.called = []

    async def _dial(self, address):
        self.called.append(address)
        if address == "dead":
            await asyncio.Event().wait()
        if address == "closed":
            raise ConnectionRefusedError(111, "Connection refused")

        async def close():
            pass

        return ManagerConnection(SimpleNamespace(close=close), address)


async def test_a_dead_manager_does_not_keep_a_node_from_the_next():
    uplink = Calls("dead", "closed", "one", "two")
    async with asyncio.timeout(60):
        assert await uplink.connect(protocol.AGENT_PATH) == "one"
        assert uplink.called == ["dead", "closed", "one"]
        # That one is lost now, and comes last.
        assert await uplink.connect(protocol.AGENT_PATH) == "two"
    with pytest.raises(Unavailable, match="connection refused"):
        await Calls("closed").connect(protocol.AGENT_PATH)
