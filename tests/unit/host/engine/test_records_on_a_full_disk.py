"""A full disk can be emptied: what is gone is gone, whether or not that can be written down."""

import asyncio

import pytest

from labkit.base.errors import SystemFailure

MOUNT = {"Type": "volume", "Source": "data", "Target": "/data"}


async def test_a_container_and_its_volume_can_be_removed_when_no_record_finds_room(world):
    engine, records = world.engine, world.engine.records
    await world.create("c1", HostConfig={"Mounts": [MOUNT]})
    store, is_full = records._transaction, True

    def transaction(writes):
        if not is_full:
            return store(writes)
        # A database that may not grow says what it says on a full disk.
        records._connection.execute("PRAGMA max_page_count=1")
        try:
            return store([*writes, ("INSERT INTO facts VALUES ('big', ?)", ("x" * 9_000_000,))])
        finally:
            records._connection.execute(f"PRAGMA max_page_count={2**30}")

    records._transaction = transaction
    with pytest.raises(SystemFailure, match="full: no space left on device"):
        await world.create("c2")
    async with asyncio.timeout(60):
        gone = await engine.containers.wait("c1", condition="removed")
        await engine.containers.remove("c1")
        await gone
        await engine.volumes.remove("data")

    is_full = False
    await world.create("c1")  # the name is free in the records too
    await world.reopen()
    assert [container.name for container in world.engine.table.by_id.values()] == ["c1"]


async def test_a_write_that_may_be_lost_leaves_the_reserve_for_a_removal(world):
    records = world.engine.records
    await records.write()
    records._connection.execute("PRAGMA max_page_count=1")
    records.write_soon(("INSERT INTO facts VALUES ('big', ?)", ("x" * 9_000_000,)))
    await records.close()
    assert records._reserve.exists()
