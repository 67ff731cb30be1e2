"""An agent that is cancelled while the engine records a change leaves no container half done."""

import asyncio

import pytest

from labkit.daemon.workloads.containers import Containers


async def cancel_while_recorded(world, operation):
    task = asyncio.ensure_future(operation)
    write = world.engine.records._write

    async def cancel_and_write(*args, **options):
        task.cancel()
        await write(*args, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(world.engine.records, "_write", cancel_and_write)
        with pytest.raises(asyncio.CancelledError):
            await task


async def test_a_cancelled_start_leaves_a_container_that_can_be_stopped(world):
    agent = Containers(world.engine, asyncio.Semaphore(1))
    await world.create("c1")
    await cancel_while_recorded(world, agent.start("c1"))
    await agent.stop("c1", 0)
    assert agent.look("c1").status == "exited"


async def test_a_cancelled_removal_finishes(world):
    agent = Containers(world.engine, asyncio.Semaphore(1))
    await world.create("c1")
    removed = await world.engine.containers.wait("c1", condition="removed")
    await cancel_while_recorded(world, agent.remove("c1"))
    await asyncio.wait_for(removed, 30)
    assert agent.look("c1") is None


async def test_a_cancelled_creation_leaves_no_record(world):
    await cancel_while_recorded(world, world.create("c1"))
    await world.create("c1")
    await world.reopen()
    assert [container.name for container in world.engine.table.by_id.values()] == ["c1"]
