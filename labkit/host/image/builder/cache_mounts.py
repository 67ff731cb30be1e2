"""`RUN --mount=type=cache`: directories that persist across builds, their size and pruning."""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import stat
import threading
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.files.directories import open_directory
from labkit.base.files.stored_file import replace_file
from labkit.host.image.builder.cache_prune import PruneLimits, prune_records
from labkit.host.image.builder.ports import BuildMount
from labkit.host.image.confined_fs import remove_tree
from labkit.host.image.model import format_time
from labkit.host.image.store.image_store import ImageStore

if TYPE_CHECKING:
    from labkit.host.image.builder.dockerfile.instructions import RunMount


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
        path = cache_dir / "cache.json"
        replace_file(path, json.dumps(record), mode=0o644, durable=False, follow_symlinks=False)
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
        """Remove unused cache mounts as `prune_records` does. Raises InvalidParameter."""
        limits = PruneLimits(keep_bytes, used_bytes_max, free_bytes_min)
        return prune_records(self._store, self.records(), self.remove, filters or {}, limits)

    def remove(self, key: str) -> bool:
        """Remove a cache mount unless a build uses it, and return whether it was removed."""
        with self._files_lock:
            if self._users.get(key) or not (self._root / key).is_dir():
                return False
            fd = open_directory(self._root)
            try:
                remove_tree(key, dir_fd=fd)
            finally:
                os.close(fd)
        return True


def _key(mount: RunMount) -> str:
    # The ID comes from the Dockerfile and is often a path, so it cannot be a directory's name.
    return hashlib.sha256(mount.id.encode()).hexdigest()[:32]


def _read_record(cache_dir: Path) -> dict[str, Any] | None:
    try:
        record = json.loads((cache_dir / "cache.json").read_text())
    except (OSError, ValueError):
        return None
    return record if isinstance(record, dict) and "id" in record and "used_ns" in record else None


def _size(directory: Path) -> int:
    from labkit.host.image.layers.walk import walk

    fd = open_directory(directory)
    try:
        return sum(status.st_size for _, status, _, _ in walk(fd) if stat.S_ISREG(status.st_mode))
    finally:
        os.close(fd)
