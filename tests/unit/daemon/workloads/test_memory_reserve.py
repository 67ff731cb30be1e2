"""Agents start no containers once the machine's memory is down to the reserve."""

import asyncio
from types import SimpleNamespace

import pytest

from labkit.base.errors import InvalidParameter
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.memory_reserve import InsufficientMemory, MemoryReserve

MIB = 1 << 20


async def test_a_burst_of_starts_stops_at_the_reserve_and_resumes(monkeypatch):
    monkeypatch.setenv("LABKIT_MEMORY_RESERVE", "100m")
    running, now = [], 0.0

    async def start(reference):
        await asyncio.sleep(0)
        running.append(reference)

    reserve = MemoryReserve(lambda: (195 - 10 * len(running)) * MIB, lambda: now)
    engine = SimpleNamespace(containers=SimpleNamespace(start=start))
    containers = Containers(engine, asyncio.Semaphore(1), reserve)
    starts = (containers.start(f"c{number}") for number in range(100))
    results = await asyncio.gather(*starts, return_exceptions=True)
    assert len(running) == 10
    assert sum(isinstance(result, InsufficientMemory) for result in results) == 90
    with pytest.raises(InsufficientMemory, match="100 MiB available"):
        await containers.make("another", {})

    running.clear()
    now += 5
    await containers.start("later")
    assert running == ["later"]


def test_starts_share_a_reading_while_memory_is_plentiful():
    readings, now = [0, 8000 * MIB], 0.0
    reserve = MemoryReserve(readings.pop, lambda: now)
    for _ in range(100):
        reserve.check()
    now += 1
    with pytest.raises(InsufficientMemory):
        reserve.check()


def test_an_invalid_reserve_is_named(monkeypatch):
    monkeypatch.setenv("LABKIT_MEMORY_RESERVE", "plenty")
    with pytest.raises(InvalidParameter, match="LABKIT_MEMORY_RESERVE is 'plenty'"):
        MemoryReserve().check()
