"""A driver on the real clock: decides, writes, waits; a failed write is decided again."""

from __future__ import annotations

import asyncio
import contextlib
from typing import ClassVar

import pytest

from labkit.base.errors import Unavailable
from labkit.cluster.control import Outcome, View, WorkQueue, Write
from labkit.cluster.control.controller import NEW, Event
from labkit.daemon.controlplane.runner import Runner


class Twin:
    """Every "a" gets a "b"."""

    indexes: ClassVar = {}

    def keys(self, view, update):
        return [update.key] if update.key.startswith("a/") else []

    def reconcile(self, view, key, now):
        twin = "b" + key[1:]
        if view.get(twin):
            return []
        return Outcome([Write(twin, {}, NEW)], events=[Event(key, "Twin", "gets one")])


class World:
    """A view that is written to, and the runner beside it."""

    def __init__(self, failures=()):
        self.view = View()
        self.driver = WorkQueue(self.view, {"twin": Twin()})
        self.told = []
        self.failures = list(failures)
        self.runner = Runner(
            self.driver,
            lambda writes, _: self.write(writes),
            lambda _, event: self.told.append(event),
        )

    def put(self, key):
        self.driver.on_update(self.view.put(key, {}, self.view.revision + 1))
        self.runner.wake()

    async def write(self, writes):
        if self.failures:
            failure = self.failures.pop(0)
            if failure is not None:
                raise failure
            return None
        for write in writes:
            self.put(write.key)
        return self.view.revision


async def until(true):
    async with asyncio.timeout(60):
        while not true():  # noqa: ASYNC110
            await asyncio.sleep(0.005)


@contextlib.asynccontextmanager
async def running(world):
    task = asyncio.create_task(world.runner.run())
    yield
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


@pytest.mark.parametrize("failures", [(), (None,), (Unavailable("away"), None, OSError("disk"))])
async def test_decisions_are_committed_after_failures(failures):
    world = World(failures)
    async with running(world):
        for number in range(50):
            world.put(f"a/{number}")
        await until(lambda: world.view.count("b") == 50)
        await until(world.driver.is_idle)
        assert len(world.told) >= 50


async def test_an_idle_runner_sleeps():
    world = World()
    async with running(world):
        world.put("a/1")
        await until(lambda: world.view.count("b") == 1)
        await until(world.driver.is_idle)
        assert world.driver.next_at() is None
