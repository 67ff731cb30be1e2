"""`RUN --mount=type=cache`: directories that persist across builds, their size and pruning."""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import shutil
import stat
import threading
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter
from labkit.base.go_regexp import PatternSet
from labkit.base.quantities import parse_duration_ns
from labkit.host.image.builder.ports import BuildMount
from labkit.host.image.confined_fs import open_directory, remove_tree
from labkit.host.image.model import format_time, parse_time
from labkit.host.image.store.image_store import ImageStore

if TYPE_CHECKING:
    from labkit.host.image.builder.dockerfile.instructions import RunMount

__all__ = ["CacheMounts"]


class CacheMounts:
    """The cache mounts in `ROOT/buildcache/KEY/{data,cache.json}`, one per ID, for all builds."""

    def __init__(self, store: ImageStore) -> None:
        self._root = store.root / "buildcache"
        self._store = store
        self._locks: dict[str, asyncio.Lock] = {}
        self._users: dict[str, int] = {}
        self._files_lock = threading.Lock()

    def is_new(self, mount: RunMount) -> bool:
        """Return whether the cache for this mount does not exist yet."""
        return not (self._root / _key(mount) / "data").is_dir()

    async def enter(
        self, mount: RunMount, stack: AsyncExitStack, scratch: Path, base: Path | None = None
    ) -> BuildMount:
        """Return the mount for one RUN; its `sharing` mode holds until `stack` is closed.

        `base` is a directory in the store with the initial contents of a new cache (`from=`); it is
        moved.
        """
        key = _key(mount)
        if mount.sharing == "locked":
            await stack.enter_async_context(self._locks.setdefault(key, asyncio.Lock()))
        private = mount.sharing == "private" and self._users.get(key, 0) > 0
        if private:
            # The cache is in use, so this step gets a directory that is discarded afterwards.
            directory = base or scratch
        else:
            self._users[key] = self._users.get(key, 0) + 1
            stack.callback(self._release, key)
            directory = await asyncio.to_thread(self._open, key, mount, base)
        return BuildMount("bind", mount.target, directory, mount.readonly)

    def _release(self, key: str) -> None:
        self._users[key] -= 1

    def _open(self, key: str, mount: RunMount, base: Path | None) -> Path:
        with self._files_lock:  # stages run at the same time
            return self._ensure_cache(key, mount, base)

    def _ensure_cache(self, key: str, mount: RunMount, base: Path | None) -> Path:
        cache_dir = self._root / key
        data = cache_dir / "data"
        if not data.is_dir() and base is not None:
            cache_dir.mkdir(parents=True, exist_ok=True)
            base.rename(data)
        elif not data.is_dir():
            data.mkdir(parents=True)
            with suppress(OSError):  # an id outside a rootless lab's map
                os.chown(data, mount.uid, mount.gid)
            data.chmod(0o755 if mount.mode is None else mount.mode)
        previous = _read_record(cache_dir) or {}
        now = self._store.now_ns()
        record = {
            "id": mount.id,
            "created_ns": previous.get("created_ns", now),
            "used_ns": now,
            "uses": previous.get("uses", 0) + 1,
        }
        (cache_dir / "cache.json.new").write_text(json.dumps(record))
        (cache_dir / "cache.json.new").rename(cache_dir / "cache.json")
        return data

    def records(self) -> list[dict[str, Any]]:
        """Return the BuildCache records (type exec.cachemount) for `GET /system/df`."""
        records = []
        for cache_dir in sorted(self._root.glob("*")):
            record = _read_record(cache_dir)
            if record is None:
                continue
            records.append(
                {
                    "ID": cache_dir.name,
                    "Type": "exec.cachemount",
                    "Description": f"cached mount {record['id']}",
                    "InUse": self._users.get(cache_dir.name, 0) > 0,
                    "Shared": False,
                    "Size": _size(cache_dir / "data"),
                    "CreatedAt": format_time(record.get("created_ns", record["used_ns"])),
                    "LastUsedAt": format_time(record["used_ns"]),
                    "UsageCount": record.get("uses", 1),
                }
            )
        return records

    def prune(
        self,
        filters: Mapping[str, Sequence[str]] | None = None,
        *,
        keep_bytes: int = 0,
        used_bytes_max: int = 0,
        free_bytes_min: int = 0,
    ) -> dict[str, Any]:
        """Remove unused caches, least recently used first (`POST /build/prune`).

        `filters`: id, type, description, inuse, shared, private, until (as in Docker). Removal
        stops at `keep_bytes`. With `used_bytes_max` or `free_bytes_min`, it also stops once the
        caches are that small and the disk has that much free space. Raises InvalidParameter.
        """
        with self._files_lock:
            reserved_bytes = keep_bytes
            if (used_bytes_max or free_bytes_min) and self._root.is_dir():
                used = sum(record["Size"] for record in self.records())
                excess = max(0, free_bytes_min - shutil.disk_usage(self._root).free)
                if used_bytes_max:
                    excess = max(excess, used - used_bytes_max)
                reserved_bytes = max(keep_bytes, used - excess, 1)
            return self._prune(filters or {}, reserved_bytes)

    def _prune(self, filters: Mapping[str, Sequence[str]], keep_bytes: int) -> dict[str, Any]:
        removed: list[str] = []
        freed = 0
        if not self._root.is_dir():
            return {"CachesDeleted": None, "SpaceReclaimed": 0}
        records = self.records()
        cutoff_ns = _until_cutoff(filters.get("until", ()), self._store.now_ns())
        remaining_bytes = sum(record["Size"] for record in records)
        fd = open_directory(self._root)
        try:
            for record in sorted(records, key=_last_used_ns):
                if keep_bytes and remaining_bytes <= keep_bytes:
                    break
                is_recent = cutoff_ns is not None and _last_used_ns(record) >= cutoff_ns
                if record["InUse"] or is_recent or not _matches(record, filters):
                    continue
                remove_tree(record["ID"], dir_fd=fd)
                removed.append(record["ID"])
                freed += record["Size"]
                remaining_bytes -= record["Size"]
        finally:
            os.close(fd)
        return {"CachesDeleted": removed or None, "SpaceReclaimed": freed}


def _key(mount: RunMount) -> str:
    # The ID comes from the Dockerfile and is often a path, so it cannot be a directory's name.
    return hashlib.sha256(mount.id.encode()).hexdigest()[:32]


def _read_record(cache_dir: Path) -> dict[str, Any] | None:
    try:
        record = json.loads((cache_dir / "cache.json").read_text())
    except (OSError, ValueError):
        return None
    return record if isinstance(record, dict) and "id" in record and "used_ns" in record else None


def _last_used_ns(record: Mapping[str, Any]) -> int:
    return parse_time(str(record["LastUsedAt"]))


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
        elif name in ("inuse", "shared"):
            return False  # a cache in use is kept; none is shared
        elif name not in ("private", "until", "dangling"):
            raise InvalidParameter(f"invalid filter '{name}'")
    return True


def _size(directory: Path) -> int:
    from labkit.host.image.layers.walk import walk

    fd = open_directory(directory)
    try:
        return sum(status.st_size for _, status, _, _ in walk(fd) if stat.S_ISREG(status.st_mode))
    finally:
        os.close(fd)
