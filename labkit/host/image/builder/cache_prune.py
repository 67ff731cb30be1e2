"""The choice of the build cache's records that `POST /build/prune` removes."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.base.errors import InvalidParameter
from labkit.base.go.regexp import PatternSet
from labkit.host.image.model import parse_time
from labkit.host.image.store.image_store import ImageStore


class PruneLimits(NamedTuple):
    """When removal stops; 0 means no limit.

    It stops at `keep_bytes`. With `used_bytes_max` or `free_bytes_min`, it also stops once the
    cache is that small and the disk has that much free space.
    """

    keep_bytes: int = 0
    used_bytes_max: int = 0
    free_bytes_min: int = 0


def prune_records(
    store: ImageStore,
    records: Sequence[Mapping[str, Any]],
    remove: Callable[[str], bool],
    filters: Mapping[str, Sequence[str]],
    limits: PruneLimits,
) -> dict[str, Any]:
    """Remove records, least recently used first, and return Docker's report.

    A record must come before its parents. Raises InvalidParameter.
    """
    used_bytes = sum(record["Size"] for record in records)
    keep_bytes = limits.keep_bytes
    if limits.used_bytes_max or limits.free_bytes_min:
        excess = max(0, limits.free_bytes_min - shutil.disk_usage(store.root).free)
        if limits.used_bytes_max:
            excess = max(excess, used_bytes - limits.used_bytes_max)
        keep_bytes = max(keep_bytes, used_bytes - excess, 1)
    removed, freed = [], 0
    for record in select_records(store, records, filters):
        if keep_bytes and used_bytes - freed <= keep_bytes:
            break
        if remove(record["ID"]):
            removed.append(record["ID"])
            freed += record["Size"]
    return {"CachesDeleted": removed or None, "SpaceReclaimed": freed}


def select_records(
    store: ImageStore, records: Sequence[Mapping[str, Any]], filters: Mapping[str, Sequence[str]]
) -> list[Mapping[str, Any]]:
    """Return the records that match, least recently used first. Raises InvalidParameter.

    `filters`: id, type, description, inuse, shared, private, until (as in Docker).
    """
    cutoff_ns = _until_cutoff(filters.get("until", ()), store.now_ns())
    used_ns = _last_uses(records)
    return [
        record
        for record in sorted(records, key=lambda record: used_ns[record["ID"]])
        if (cutoff_ns is None or used_ns[record["ID"]] < cutoff_ns) and _matches(record, filters)
    ]


def _last_uses(records: Sequence[Mapping[str, Any]]) -> dict[str, int]:
    """Return when each record, or one that is built on it, was last used."""
    used_ns = {record["ID"]: parse_time(record["LastUsedAt"]) for record in records}
    for record in records:
        for parent in record.get("Parents", ()):
            used_ns[parent] = max(used_ns.get(parent, 0), used_ns[record["ID"]])
    return used_ns


def _until_cutoff(texts: Sequence[str], now_ns: int) -> int | None:
    """Return the time for a filter such as `until=24h`; only caches unused since then match."""
    if not texts:
        return None
    if len(texts) > 1:
        raise InvalidParameter("more than one until filter specified")
    return now_ns - parse_duration_ns(texts[0])


def _matches(record: Mapping[str, Any], filters: Mapping[str, Sequence[str]]) -> bool:
    for name, values in filters.items():
        if name == "id":
            if not PatternSet(values).search(record["ID"]):
                return False
        elif name in ("type", "description"):
            if not any(value in record[name.capitalize()] for value in values):
                return False
        elif name in ("shared", "private"):
            if record["Shared"] != (name == "shared"):
                return False
        elif name in ("inuse", "label"):
            return False  # a record in use is kept, and none has labels
        elif name not in ("label!", "until", "dangling"):
            raise InvalidParameter(f"invalid filter '{name}'")
    return True
