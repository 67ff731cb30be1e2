"""Unpacked layers that several labs use in place.

    layers/HEX/   a layer's directory, as in a store's overlay2
    links/HEX     a symbolic link to it

A store's overlay2/HEX is a hard link to that symbolic link. The file system therefore counts a
layer's users, even if a lab is killed, moved to the trash or deleted. Hard links to the layer's
files would need no pool, but containers would see their link counts, and gzip and cron refuse such
files. The caller holds the cache's lock.
"""

from __future__ import annotations

import os
from collections.abc import Container
from contextlib import suppress
from pathlib import Path

from labkit.base.dockerapi.digests import hex_of
from labkit.base.dockerapi.ids import new_id
from labkit.base.files.stored_file import replace_file
from labkit.base.linux.syscalls import exchange_paths
from labkit.host.image.confined_fs import discard_tree
from labkit.host.image.store.copies import is_in_place, mark_in_place
from labkit.host.image.store.core import ImageStoreCore
from labkit.host.image.store.index import LayerRow
from labkit.host.image.store.layer_store import SYNCED

_RECORD = "pooled"
"""The file with a layer's size, and the ID of the boot during which it was known to be intact."""


class LayerPool:
    """The layers below `root`. Methods raise OSError."""

    def __init__(self, root: Path) -> None:
        self.directory = root / "layers"
        self._links = root / "links"

    def has(self, diff_id: str) -> bool:
        return os.path.isdir(self.directory / hex_of(diff_id) / "diff")

    def take(self, directory: Path, row: LayerRow, *, is_synced: bool, is_intact: bool) -> None:
        """Move a store's layer here and leave a link, in one step: containers may be starting."""
        replace_file(directory / _RECORD, f"{row.size} {_boot_id() if is_intact else 'unknown'}")
        (directory / SYNCED).unlink(missing_ok=True)
        if is_synced:
            (directory / SYNCED).touch()
        target = self.directory / hex_of(row.diff_id)
        self.directory.mkdir(exist_ok=True)
        discard_tree(target)  # the link that an interrupted attempt left
        self._link(target)
        exchange_paths(directory, target)

    def replace_copy(self, directory: Path, diff_id: str) -> None:
        """Replace a new copy of a pooled layer with a link, unless the pool's may be damaged."""
        source = self.directory / hex_of(diff_id)
        if (source / SYNCED).exists() or (source / _RECORD).read_text().endswith(_boot_id()):
            spare = directory.with_name(f"{directory.name}-copy")
            os.link(self._symlink(source.name), spare, follow_symlinks=False)
            exchange_paths(directory, spare)
            discard_tree(spare)

    def lend(self, store: ImageStoreCore, diff_id: str) -> bool:
        """Add a layer to a store. Return False if a power cut may have damaged it."""
        source = self.directory / hex_of(diff_id)
        size, boot_id = (source / _RECORD).read_text().split()
        is_synced = (source / SYNCED).exists()
        temporary = store.layers.make_temp_dir()
        temporary.rmdir()
        os.link(self._symlink(source.name), temporary, follow_symlinks=False)
        row = LayerRow(diff_id, int(size), "")
        store.layers.publish(temporary, row, is_synced=is_synced)
        return is_synced or boot_id == _boot_id()

    def distrust_if_copied(self) -> None:
        """In a copy of the pool, have each layer verified before it is lent."""
        if is_in_place(self.directory.parent):
            return
        for record in self.directory.glob(f"*/{_RECORD}"):
            record.with_name(SYNCED).unlink(missing_ok=True)
            replace_file(record, f"{record.read_text().partition(' ')[0]} unknown")
        mark_in_place(self.directory.parent)

    def is_linked(self, path: Path) -> bool:
        """Return whether a store's link leads here and is counted; not in a moved home."""
        return os.path.isdir(path) and os.path.samestat(
            path.lstat(), self._symlink(path.name).lstat()
        )

    def relink(self, path: Path) -> None:
        """Replace a store's link that is out of date."""
        path.unlink()
        self._link(path)

    def prune(self, spared: Container[str] = ()) -> int:
        """Remove the layers that no store uses, and return their size. It needs no free space."""
        freed_bytes = 0
        for directory in list(self.directory.glob("*")):
            symlink = self._links / directory.name
            is_used = symlink.is_symlink() and symlink.lstat().st_nlink > 1
            if directory.name in spared or (is_used and not directory.is_symlink()):
                continue
            with suppress(OSError, ValueError):
                freed_bytes += int((directory / _RECORD).read_text().partition(" ")[0])
            symlink.unlink(missing_ok=True)
            # Renamed first, so that no lab gets half a layer.
            discard_tree(directory.rename(self.directory / f"removing-{new_id()}"))
        return freed_bytes

    def _link(self, path: Path) -> None:
        os.link(self._symlink(path.name), path, follow_symlinks=False)

    def _symlink(self, name: str) -> Path:
        # It is absolute, because the lab host sees a store at /var/lib/docker.
        symlink, target = self._links / name, self.directory / name
        if not symlink.is_symlink() or symlink.readlink() != target:
            self._links.mkdir(exist_ok=True)
            symlink.unlink(missing_ok=True)
            symlink.symlink_to(target)
        return symlink


def _boot_id() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
