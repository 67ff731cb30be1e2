"""Unpacked layers in ROOT/overlay2/NAME/diff, as in Docker's overlay2 driver.

NAME is the layer's diff ID, so a layer that two images share is unpacked once. A directory is
filled under a temporary name and then renamed. One that has no row in the index is a leftover and
is removed at the next start.

Syncing each new layer would take longer than most build steps. Its blob is synced instead, and the
index lists the layer as unsynced until the file system has been flushed in the background. A layer
that is still listed when the store opens is compared with its blob, and unpacked again if damaged.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import queue
import sqlite3
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from labkit.base.dockerapi.digests import hex_of
from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import SystemFailure
from labkit.base.files.directories import open_directory
from labkit.base.linux.syscalls import exchange_paths, sync_file_system
from labkit.host.image.confined_fs import remove_tree
from labkit.host.image.store.index import ImageIndex, LayerRow
from labkit.host.image.tar.decompress import decompressor

if TYPE_CHECKING:
    from labkit.host.image.tar.reader import ByteSource, TarLimits


REMOVING = "-removing"
SYNCED = "synced"
"""The file that tells other labs that a pooled layer (layer_pool.py) is safe on disk."""
_TEMPORARY = ".tmp-"
_CHUNK = 1 << 20
_SYNC_DELAY_S = 15.0


class _HashingReader:
    """A byte source that hashes its data in large blocks, so that small reads are cheap."""

    def __init__(self, source: ByteSource) -> None:
        self._source = source
        self._hash = hashlib.sha256()
        self._buffer = b""
        self._offset = 0

    def read(self, size: int, /) -> bytes:
        if self._offset >= len(self._buffer):
            self._buffer = self._source.read(_CHUNK)
            self._offset = 0
            self._hash.update(self._buffer)
        chunk = self._buffer[self._offset : self._offset + size]
        self._offset += len(chunk)
        return chunk

    @property
    def digest(self) -> str:
        return "sha256:" + self._hash.hexdigest()


class LayerStore:
    """The unpacked layers of one root and of the roots shared with it."""

    def __init__(self, root: Path, index: ImageIndex) -> None:
        self.folder = root / "overlay2"
        self.folder.mkdir(mode=0o710, parents=True, exist_ok=True)
        self._index = index
        self._unpack_locks: dict[str, threading.Lock] = {}
        self._lock = threading.RLock()
        self._removal_queue: queue.SimpleQueue[str | None] = queue.SimpleQueue()
        self._reaper: threading.Thread | None = None
        self._unsynced: set[str] = set()
        self._sync_timer: threading.Timer | None = None
        self._sync_lock = threading.Lock()
        self.returned: Callable[[LayerRow], None] = _ignore_release
        """The callback for when this store no longer needs a layer borrowed from another."""
        self.share: Callable[[Path, LayerRow], None] | None = None
        """The callback that may turn a new layer's directory into a link to the cache."""

    def path(self, diff_id: str) -> Path | None:
        """Return the directory with a layer's content, or None if it is not unpacked."""
        row = self._index.layer(diff_id)
        if row is None:
            return None
        return self.overlay_dir_of(row) / hex_of(diff_id) / "diff"

    def overlay_dir_of(self, row: LayerRow) -> Path:
        """Return the overlay2 directory that holds a layer: this store's or another's.

        Another store is recorded by relative path, so that both can be moved together.
        """
        if not row.root:
            return self.folder
        return Path(os.path.normpath(self.folder.parent / row.root)) / "overlay2"

    def unpack(
        self,
        source: ByteSource,
        diff_id: str | None,
        *,
        limits: TarLimits | None = None,
    ) -> LayerRow:
        """Unpack an uncompressed tar stream, which must hash to `diff_id` if that is given.

        If the layer exists, returns without reading the stream. Raises InvalidParameter for a
        malicious or corrupt archive, and leaves nothing behind.
        """
        if diff_id is None:
            return self._unpack(source, None, limits)
        with self._lock:
            lock = self._unpack_locks.setdefault(diff_id, threading.Lock())
        with lock:
            row = self._index.layer(diff_id)
            return row if row is not None else self._unpack(source, diff_id, limits)

    def unpack_locally(self, blob: Path, diff_id: str, *, replace: bool = False) -> None:
        """Unpack an indexed layer into this store, if its directory is missing or in
        another store. With `replace`, a complete new copy replaces the existing one.
        """
        with open(blob, "rb") as file:
            self._unpack(
                decompressor(file, file.peek(4)), diff_id, None, again=True, replace=replace
            )

    def _unpack(
        self,
        source: ByteSource,
        diff_id: str | None,
        limits: TarLimits | None,
        *,
        again: bool = False,
        replace: bool = False,
    ) -> LayerRow:
        from labkit.host.image.layers.apply import LayerApplier
        from labkit.host.image.tar.reader import TarReader

        name = _TEMPORARY + new_id()
        temporary = self.folder / name
        (temporary / "diff").mkdir(parents=True)
        hashing = _HashingReader(source)
        try:
            fd = open_directory(temporary / "diff")
            try:
                os.fchmod(fd, 0o755)
                with LayerApplier(fd) as applier:
                    applied = applier.apply(TarReader(hashing, limits))
            finally:
                os.close(fd)
            if diff_id is not None and hashing.digest != diff_id:
                raise SystemFailure(
                    f"layer does not match its diff-id: expected {diff_id}, got {hashing.digest}",
                    hint="the image is damaged or its config is wrong; pull it again",
                )
            if applied.refused:
                _write_json(temporary / "refused.json", applied.refused)
            target = self.folder / hex_of(hashing.digest)
            if replace and target.is_symlink() and (target / "diff").is_dir():
                _replace_pooled_content(target, temporary)
            elif replace:
                self._discard(hex_of(hashing.digest))
            row = LayerRow(hashing.digest, applied.size, "")
            if self.share and not again and self._index.layer(row.diff_id) is None:
                self.share(temporary, row)
            return self.publish(temporary, row, again=again)
        except BaseException:
            self._discard(name)
            raise

    def publish(
        self, temporary: Path, row: LayerRow, *, again: bool = False, is_synced: bool = False
    ) -> LayerRow:
        """Move a finished temporary directory into place and index it; see `unpack_locally`."""
        target = self.folder / hex_of(row.diff_id)
        with self._lock:
            present = self._index.layer(row.diff_id)
            if present is not None and (not again or (not present.root and target.exists())):
                self._discard(temporary.name)
                return present
            if os.path.lexists(target):  # a leftover without a row may be incomplete
                self._discard(target.name)
            os.rename(temporary, target)
            with self._index.transaction():
                if present is None:
                    self._index.add_layer(row)
                else:
                    self._index.mark_layer_local(row.diff_id)
                if is_synced:
                    return row
                self._index.mark_unsynced(row.diff_id)
            self.sync_later(row.diff_id)
        return row

    def sync_later(self, diff_id: str) -> None:
        """Flush an intact layer in the background, and then record that it is safe."""
        with self._lock:
            self._unsynced.add(diff_id)
            if self._sync_timer is None:
                self._sync_timer = threading.Timer(_SYNC_DELAY_S, self._sync)
                self._sync_timer.daemon = True
                self._sync_timer.start()

    def _sync(self) -> None:
        # After a failure the layers stay listed, and the next start verifies them.
        with self._sync_lock, contextlib.suppress(OSError, sqlite3.Error):
            with self._lock:
                if self._sync_timer is None:
                    return
                self._sync_timer.cancel()
                self._sync_timer = None
                diff_ids, self._unsynced = self._unsynced, set()
            sync_file_system(str(self.folder))
            with self._lock:  # a layer may have been removed and unpacked again meanwhile
                self._index.mark_synced(diff_ids - self._unsynced)
                for diff_id in diff_ids - self._unsynced:
                    if (self.folder / hex_of(diff_id)).is_symlink():
                        (self.folder / hex_of(diff_id) / SYNCED).touch()

    def remove(self, diff_id: str) -> int:
        """Remove a layer from the index and the disk, and return the bytes of content freed."""
        row = self._index.layer(diff_id)
        if row is None:
            return 0
        # The row goes first: a crash then leaves a directory to sweep, not a row without files.
        self._index.remove_layer(diff_id)
        if row.root:
            self.returned(row)
            return 0
        self._discard(hex_of(diff_id))
        return row.size

    def _discard(self, name: str) -> None:
        """Remove a directory, renaming it first so that a crash cannot leave half a layer."""
        fd = open_directory(self.folder)
        try:
            trash_name = name
            if not name.startswith(_TEMPORARY):
                trash_name = name + REMOVING
                # An interrupted removal may have left this name, on which the rename would fail.
                remove_tree(trash_name, dir_fd=fd)
                os.rename(name, trash_name, src_dir_fd=fd, dst_dir_fd=fd)
            remove_tree(trash_name, dir_fd=fd)
        except FileNotFoundError:
            pass
        finally:
            os.close(fd)

    def discard_later(self, name: str) -> None:
        """Rename a directory at once, and remove its contents in the background."""
        trash_name = f"{_TEMPORARY}{new_id()}{REMOVING}"
        try:
            os.rename(self.folder / name, self.folder / trash_name)
        except FileNotFoundError:
            return
        self._removal_queue.put(trash_name)
        with self._lock:
            if self._reaper is None:
                self._reaper = threading.Thread(
                    target=self._reap, name="labkit-layer-reaper", daemon=True
                )
                self._reaper.start()

    def _reap(self) -> None:
        while True:
            name = self._removal_queue.get()
            try:
                if name is None:
                    return
                self._discard(name)
            except OSError:
                pass  # it stays under a temporary name, and the next start tries again

    def drain(self) -> None:
        """Finish the background work, removals and syncing, and stop its threads."""
        with self._lock:
            reaper, self._reaper = self._reaper, None
        if reaper is not None:
            self._removal_queue.put(None)
            reaper.join()
        self._sync()

    def sweep(self, keep: Callable[[str], bool]) -> None:
        """Remove directories that are temporary, half removed, or rejected by `keep`."""
        for name in os.listdir(self.folder):
            if name.startswith(_TEMPORARY) or name.endswith(REMOVING):
                fd = open_directory(self.folder)
                try:
                    remove_tree(name, dir_fd=fd)
                finally:
                    os.close(fd)
            elif not keep(name):
                self._discard(name)

    def discard_directory(self, name: str) -> None:
        """Remove the directory `name` below overlay2."""
        self._discard(name)

    def make_temp_dir(self) -> Path:
        """Create a directory below overlay2 that is swept at the next start after a crash."""
        path = self.folder / (_TEMPORARY + new_id())
        path.mkdir(mode=0o710)
        return path


def _replace_pooled_content(layer: Path, fresh: Path) -> None:
    """Repair a layer for all labs. The old files stay, because other labs may have mounted them."""
    sync_file_system(str(fresh))
    exchange_paths(fresh / "diff", layer / "diff")
    (fresh / "diff").rename(layer / f"damaged-{new_id()}")


def _ignore_release(_: LayerRow) -> None:
    """Do nothing: the default callback, for a store without a lender."""


def stack_size(index: ImageIndex, diff_ids: Sequence[str]) -> int:
    """Return the total content size of a stack; a repeated layer counts each time."""
    rows = (index.layer(diff_id) for diff_id in diff_ids)
    return sum(row.size for row in rows if row is not None)


def _write_json(path: Path, value: Any) -> None:
    file: IO[str]
    with open(path, "w", encoding="utf-8", errors="surrogateescape") as file:
        json.dump(value, file, sort_keys=True)
