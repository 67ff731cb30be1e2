"""Reconstruction of the watch history from the store's log, for changes before this process."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from labkit.base.kubeapi.conditions import conditions_of
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.cluster.control import Object, Update
from labkit.cluster.kube.apiserver.registry.watch_history import ChangeOrigin, HistoryEntry
from labkit.cluster.store.interface import Change, Stored


def recover_entries(
    changes: Iterable[Change], read: Callable[[Stored], Object]
) -> Iterator[HistoryEntry]:
    """Yield the store's changes as history entries, oldest first. `read` decodes a stored value.

    The store does not record authors and times, so they are inferred from managedFields and the
    objects' timestamps.
    """
    current: dict[str, Object] = {}
    at = 0.0
    for change in changes:
        before = current.pop(change.key, None)
        if before is None and change.before is not None:
            before = read(change.before)
        now = read(change.now) if change.now is not None else None
        if now is not None:
            current[change.key] = now
        obj = now or before
        if obj is None:
            continue
        at = max(at, _latest(obj.value))
        manager = manager_of(now.value, before.value if before is not None else None) if now else ""
        yield HistoryEntry(
            change.revision, Update(obj.key, now, before), ChangeOrigin(manager, False, at, at, at)
        )


def manager_of(now: Json, before: Json | None) -> str:
    """Return the field manager that made a change, or ""."""
    entries = now["metadata"].get("managedFields") or ()
    old_entries = (before["metadata"].get("managedFields") or ()) if before is not None else ()
    return next(
        (str(entry.get("manager", "")) for entry in entries if entry not in old_entries), ""
    )


def _latest(value: Json) -> float:
    """Return the latest timestamp in an object."""
    metadata, status = value["metadata"], value.get("status") or {}
    times = [metadata.get("creationTimestamp")]
    times += [entry.get("time") for entry in metadata.get("managedFields") or ()]
    times += [entry.get("lastTransitionTime") for entry in conditions_of(status)]
    return max(seconds_of(text) for text in times)
