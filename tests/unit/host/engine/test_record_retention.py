"""The engine's database stays bounded while it runs, however often containers restart."""

import sqlite3
from contextlib import closing

from labkit.base.dockerapi.container_states import Change
from labkit.host.engine.core.events import EventLog
from labkit.host.engine.core.records import EVENTS_KEPT
from labkit.host.engine.model.container import HISTORY_KEPT


def stored_times(records, query, *params):
    with closing(sqlite3.connect(records._path)) as connection:
        return [at_ns for (at_ns,) in connection.execute(f"{query} ORDER BY id", params)]


async def test_only_the_newest_events_stay_on_disk(world):
    records = world.engine.records
    times = list(range(EVENTS_KEPT + 50))
    await records.write(*(EventLog.insert_statement({"timeNano": at_ns}) for at_ns in times))
    assert stored_times(records, "SELECT at_ns FROM events") == times[-EVENTS_KEPT:]


async def test_only_the_newest_transitions_of_each_container_stay_on_disk(world):
    records, table = world.engine.records, world.engine.table
    await world.create("quiet")
    await world.create("looping")
    quiet, looping = table.by_name["quiet"], table.by_name["looping"]
    times = list(range(HISTORY_KEPT + 50))
    changes = [Change(state="running", at_ns=at_ns, action="start") for at_ns in times]
    await records.write(*(table.history_row(looping, change) for change in changes))
    query = "SELECT at_ns FROM history WHERE container = ?"
    assert stored_times(records, query, looping) == times[-HISTORY_KEPT:]
    assert len(stored_times(records, query, quiet)) == 1
