"""The moments at which a replica lost its memory, and which of its files outlasted them."""

from __future__ import annotations

import math
from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import NamedTuple

from labkit.load.history import History
from labkit.load.record import LoadRecord, Replica, Scope


class Ending(NamedTuple):
    """The end of a replica's process."""

    at: float
    workload: str
    replica: Replica
    event: str
    """What happened, such as "Pod db-0 crashed"."""
    is_abrupt: bool
    """Whether the process had no chance to save anything."""
    kept: frozenset[Scope]
    """The storage that its successor got."""


def endings_of(record: LoadRecord) -> list[Ending]:
    """Return the endings of a workload's replicas, in order."""
    histories = [History(changes) for changes in record.histories.values()]
    endings = [ending for item in histories for ending in _endings(record, item, histories)]
    return sorted(endings, key=lambda ending: ending.at)


def _endings(
    record: LoadRecord, history: History, all_histories: list[History]
) -> Iterator[Ending]:
    def ending(at: float, event: str, *, is_abrupt: bool) -> Ending:
        kept: set[Scope] = {"lasting"}
        if history.gone_at == math.inf or any(start >= at for start in history.starts):
            # It was restarted in place, for which a kubelet makes a new container.
            kept |= {"replica", "container"} if record.orchestrator == "compose" else {"replica"}
        if any(item.last.node == replica.node and item.gone_at > at for item in all_histories):
            kept.add("node")
        event = f"{record.noun} {replica.object_name} {event}"
        return Ending(at, record.name, replica, event, is_abrupt, frozenset(kept))

    replica = history.last
    node_down_at = history.first_time(lambda state: state.is_node_down)
    if node_down_at < math.inf:
        yield ending(node_down_at, f"lost its node {replica.node}", is_abrupt=True)
    for at, state in history.crashes:
        if not history.has_restarted_with_node(at):
            is_abrupt = state.exit_code != 0
            yield ending(at, "crashed" if is_abrupt else "was restarted", is_abrupt=is_abrupt)
    if history.gone_at < math.inf and all(at != history.gone_at for at, _ in history.crashes):
        yield ending(history.gone_at, "was removed", is_abrupt=False)


def scope_of(path: str, replica: Replica) -> Scope:
    """Return for how long a file of a replica's container is kept."""
    mounts = [mount for mount in replica.mounts if PurePosixPath(path).is_relative_to(mount[0])]
    return max(mounts, key=lambda mount: len(mount[0]))[1] if mounts else "container"


def lost_file(record: LoadRecord, ending: Ending) -> str:
    """Return a file that held writes if no such file outlasted an ending, and else ""."""
    paths = sorted(record.data_files or (), key=len)
    if any(scope_of(path, ending.replica) in ending.kept for path in paths):
        return ""
    return next(iter(paths), "")
