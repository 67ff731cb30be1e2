"""Deadlines on the wall clock are met after a suspend, during which asyncio's clock stops."""

import asyncio
import time

import pytest

from labkit.base import wall_clock
from labkit.base.wall_clock import WallTimer, sleep_until, wait_for_event

HOUR_S = 3600


def now():
    """Return the wall clock, also after `suspend` has replaced it."""
    return time.time()


@pytest.fixture
def suspend(monkeypatch):
    """Return a function that moves only the wall clock forward."""
    monkeypatch.setattr(wall_clock, "_CHECK_INTERVAL_S", 0.001)
    real = time.time
    return lambda seconds: monkeypatch.setattr(time, "time", lambda: real() + seconds)


def test_a_sleep_ends_once_the_wall_clock_has_passed_its_deadline(suspend):
    async def scenario():
        sleeper = asyncio.create_task(sleep_until(time.time() + 2 * HOUR_S, now))
        suspend(HOUR_S)
        await asyncio.sleep(0.02)
        assert not sleeper.done()
        suspend(3 * HOUR_S)
        await asyncio.wait_for(sleeper, 30)

    asyncio.run(scenario())


def test_a_cancelled_timer_and_an_ended_wait_do_nothing_later(suspend):
    async def scenario():
        event, deadline = asyncio.Event(), time.time() + HOUR_S
        timer = WallTimer(deadline, event.set, now)
        await asyncio.sleep(0.01)
        timer.cancel()
        event.set()
        await wait_for_event(event, deadline, now)
        event.clear()
        suspend(2 * HOUR_S)
        await asyncio.sleep(0.02)
        assert not event.is_set()

    asyncio.run(scenario())
