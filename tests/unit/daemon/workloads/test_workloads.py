from __future__ import annotations

import asyncio

import pytest

from labkit.base.errors import Conflict
from labkit.cluster.control.executor import (
    Assigned,
    CancelActions,
    Done,
    Due,
    Failed,
    SetTimer,
    SetVersion,
    Unassigned,
)
from labkit.daemon.workloads import runtime
from labkit.daemon.workloads.runtime import Workloads


class Script:
    """Answers events by a table, and remembers them."""

    def __init__(self, **answers):
        self.answers, self.events = answers, []

    def step(self, state, event, now):
        self.events.append(event)
        word = type(event).__name__
        if isinstance(event, Unassigned):
            return None, ()
        return word, self.answers.get(word, ())

    def report(self, state):
        return state


def version(revision):
    return SetVersion("c", 1, revision)


@pytest.fixture
async def make(tmp_path):
    instances = []

    def build(life, perform=None):
        async def nothing(_, action):
            return None

        instances.append(Workloads(life, perform or nothing, tmp_path / "version.json"))
        return instances[-1]

    yield build
    for cell in instances:
        await cell.close()


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.001)


async def test_an_older_assignment_is_ignored_even_after_a_restart(make):
    first = make(Script())
    assert first.assign(version(5), {"a": 1})
    assert not first.assign(version(4), {})
    assert "a" in first
    second = make(Script())
    assert not second.assign(version(4), {"b": 1})
    assert second.assign(version(5), {"a": 1})
    assert second.assign(SetVersion("another", 1, 1), {})
    # What is written over a longer version is read whole again.
    assert not make(Script()).assign(SetVersion("another", 1, 0), {})


async def test_the_first_assignment_decides_about_recovered_workloads(make):
    life = Script()
    agent = make(life)
    agent.adopt_existing({"a": "running", "b": "running"})
    agent.happened("b", "ended")
    assert life.events == []
    agent.assign(version(1), {"a": 1})
    assert life.events == [Assigned(1, "running"), Unassigned("ended")]


async def test_failed_and_cancelled_actions_both_produce_a_failed_event(make):
    async def refuse(_, action):
        if action == "hang":
            await asyncio.sleep(60)
        raise Conflict("no room")

    life = Script(Assigned=("act",))
    agent = make(life, refuse)
    agent.assign(version(1), {"a": 1})
    await until(lambda: Failed("act", "no room") in life.events)
    life.answers = {"Assigned": ("hang",)}
    agent.assign(version(2), {"a": 2})
    await asyncio.sleep(0)
    life.answers = {"Assigned": (CancelActions(),)}
    agent.assign(version(3), {"a": 3})
    await until(lambda: Failed("hang", "given up") in life.events)


async def test_an_expired_timer_fires_once(make):
    import time

    life = Script(Assigned=(SetTimer(time.time() + 60), SetTimer(time.time())))
    agent = make(life)
    agent.assign(version(1), {"a": 1})
    await until(lambda: Due() in life.events)
    assert life.events.count(Due()) == 1


async def test_a_report_has_the_latest_state_of_each_workload(make):
    agent = make(Script(Assigned=("act",)))
    agent.assign(version(1), {"a": 1, "b": 1})
    await until(lambda: agent.state("b") == "Done")
    reports = agent.reports()
    assert await anext(reports) == {"a": "Done", "b": "Done"}
    agent.report_again()
    assert await anext(reports) == {"a": "Done", "b": "Done"}


@pytest.mark.parametrize(
    ("count", "delay_s", "reported"), [(7, 60, "Assigned"), (8, 60, "Done"), (8, 0.01, "Assigned")]
)
async def test_reports_wait_for_a_burst_of_actions_up_to_a_limit(
    make, monkeypatch, count, delay_s, reported
):
    monkeypatch.setattr(runtime, "_BURST_DELAY_S", delay_s)
    gate = asyncio.Event()
    agent = make(Script(Assigned=("act",)), lambda *_: gate.wait())
    agent.assign(version(1), dict.fromkeys(map(str, range(count)), 1))
    batch = asyncio.ensure_future(anext(agent.reports()))
    await asyncio.wait([batch], timeout=0.05 if reported == "Done" else 30)
    gate.set()
    assert list((await batch).values()) == [reported] * count


async def test_the_result_of_an_action_for_a_removed_workload_is_dropped(make):
    gate = asyncio.Event()

    async def wait(_, action):
        await gate.wait()

    life = Script(Assigned=("act",))
    agent = make(life, wait)
    agent.assign(version(1), {"a": 1})
    agent.assign(version(2), {})
    gate.set()
    await asyncio.sleep(0.01)
    assert Done("act") not in life.events
