"""The writable layers of containers, like containerd's snapshotter.

    overlay2/CONTAINER/diff, work      the writable layer and overlayfs's work directory
    overlay2/CONTAINER/snapshot.json   the image and layers below it
    overlay2/CHAIN-init/diff           mount points that every container needs, one per image

Docker keeps the mount points (/.dockerenv, /etc/hosts …) in an init layer below the writable one,
so that `docker diff` never lists them; so do we, once per image instead of once per container.
Without overlayfs (`overlay=False`), the layers are copied into one directory.
"""

from __future__ import annotations

import json
import os
import stat
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from labkit.base.dockerapi.digests import chain_ids
from labkit.base.errors import Conflict, NotFound, SystemFailure
from labkit.base.files.directories import open_directory
from labkit.host.image.model import Image
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.upgrade import SNAPSHOT_VERSION, upgrade_snapshot_record
from labkit.host.isolation.spec import RootSpec

if TYPE_CHECKING:
    from labkit.host.image.layers.changes import Change
    from labkit.host.image.layers.union import UnionEntry, UnionView


_MOUNT_POINTS: tuple[tuple[str, Literal["dir", "file", "link"]], ...] = (
    (".dockerenv", "file"),
    ("dev/console", "file"),
    ("dev/pts", "dir"),
    ("dev/shm", "dir"),
    ("etc/hostname", "file"),
    ("etc/hosts", "file"),
    ("etc/mtab", "link"),
    ("etc/resolv.conf", "file"),
    ("proc", "dir"),
    ("sys", "dir"),
)


_STACKS_MAX = 64


@dataclass(frozen=True, slots=True)
class _Snapshot:
    folder: Path
    image_id: str
    diff_ids: tuple[str, ...]
    overlay: bool
    is_plain: bool
    """True if the snapshot is always mounted without references to lower files."""


class Snapshotter:
    """The manager that creates, measures and removes containers' writable layers. Thread-safe."""

    def __init__(self, store: ImageStore, *, overlay: bool = True) -> None:
        self._store = store
        self._overlay = overlay
        self._stacks: dict[tuple[str, ...], tuple[int, list[Path]]] = {}
        if not overlay:
            store.driver = "vfs"

    # -- lifecycle -------------------------------------------------------------------------

    def prepare(self, container_id: str, image: Image) -> RootSpec:
        """Create the writable layer of a new container.

        Raises Conflict if it exists, and SystemFailure on a disk error.
        """
        snapshot_dir = self._snapshot_dir(container_id)
        try:
            with self._store.lock:
                lowers = self._lowers(image)
                snapshot_dir.mkdir(mode=0o710)
                record = {
                    "version": SNAPSHOT_VERSION,
                    "image": image.id,
                    "diff_ids": list(image.diff_ids),
                    "overlay": self._overlay,
                    "plain": True,
                }
                # The record protects the layers from image removal; a directory without one is a
                # leftover.
                _write(snapshot_dir / "snapshot.json", json.dumps(record))
            self._populate(snapshot_dir, lowers)
        except FileExistsError:
            raise Conflict(f"a writable layer for {container_id} exists already") from None
        except OSError as error:
            self.remove(container_id)
            raise SystemFailure(
                f"cannot create the writable layer of {container_id}: {error.strerror}",
                hint="free some space, for example with docker system prune",
            ) from error
        if not self._overlay:
            return RootSpec(path=snapshot_dir / "merged")
        return RootSpec(
            lowers=tuple(lowers), upper=snapshot_dir / "diff", work=snapshot_dir / "work"
        )

    def _populate(self, snapshot_dir: Path, lowers: list[Path]) -> None:
        if self._overlay:
            (snapshot_dir / "work").mkdir(mode=0o700)
            (snapshot_dir / "diff").mkdir(mode=0o755)
            if lowers:
                # overlayfs takes the owner and mode of `/` from the upper directory.
                _copy_dir_metadata(os.stat(lowers[0]), snapshot_dir / "diff")
            return
        from labkit.host.image.layers.flatten import copy_stack

        (snapshot_dir / "merged").mkdir(mode=0o755)
        copy_stack(lowers, snapshot_dir / "merged")

    def root_spec(self, container_id: str) -> RootSpec:
        """Return the root file system of a prepared container. Raises NotFound."""
        snapshot = self._read(container_id)
        if not snapshot.overlay:
            return RootSpec(path=snapshot.folder / "merged")
        return RootSpec(
            lowers=tuple(self._snapshot_lowers(snapshot)),
            upper=snapshot.folder / "diff",
            work=snapshot.folder / "work",
            kernel_defaults=not snapshot.is_plain,
        )

    def remove(self, container_id: str) -> None:
        """Remove a writable layer, and the layers of a removed image that only it still used."""
        try:
            snapshot = self._read(container_id)
        except NotFound:
            self._store.layers.discard_later(container_id)
            return
        with self._store.lock:
            self._store.layers.discard_later(container_id)
            unused = {
                diff_id
                for diff_id in snapshot.diff_ids
                if not self._store.index.layer_users(diff_id)
            }
            if unused:
                from labkit.host.image.store.removal import collect_garbage

                collect_garbage(self._store, set(), unused)

    def containers(self) -> list[str]:
        """Return the IDs of the containers that have a writable layer, for the engine's
        recovery.
        """
        overlay_dir = self._store.layers.folder
        return sorted(
            name
            for name in os.listdir(overlay_dir)
            if not name.startswith(".") and (overlay_dir / name / "snapshot.json").exists()
        )

    # -- queries ---------------------------------------------------------------------------

    def size(self, container_id: str) -> int:
        """Return the bytes that a container wrote (Docker's SizeRw); hard links count once."""
        snapshot = self._read(container_id)
        if snapshot.overlay:
            return tree_size(snapshot.folder / "diff")
        total = 0
        with self.view(container_id) as tree:
            for change in self.changes(container_id):
                with suppress(FileNotFoundError):
                    status = tree.lookup(change.path, follow=False).stat
                    total += 0 if stat.S_ISDIR(status.st_mode) else status.st_size
        return total

    def changes(self, container_id: str) -> list[Change]:
        """Return a container's changes to its image, as `docker diff` lists them."""
        from labkit.host.image.layers.changes import overlay_changes, tree_changes
        from labkit.host.image.layers.union import UnionView

        snapshot = self._read(container_id)
        with ExitStack() as stack:
            lower = stack.enter_context(UnionView(self._snapshot_lowers(snapshot)))
            if snapshot.overlay:
                fd = open_directory(snapshot.folder / "diff")
                stack.callback(os.close, fd)
                return overlay_changes(lower, fd)
            upper = stack.enter_context(UnionView([snapshot.folder / "merged"]))
            return tree_changes(lower, upper)

    def view(self, container_id: str) -> UnionView:
        """Open a container's tree for reading, without a mount. The caller must close it."""
        from labkit.host.image.layers.union import UnionView

        snapshot = self._read(container_id)
        if not snapshot.overlay:
            return UnionView([snapshot.folder / "merged"])
        return UnionView([snapshot.folder / "diff", *self._snapshot_lowers(snapshot)])

    def upper(self, container_id: str) -> Path:
        """Return the directory that a container writes to, for `commit` and the views."""
        snapshot = self._read(container_id)
        return snapshot.folder / ("diff" if snapshot.overlay else "merged")

    def graph_driver(self, container_id: str) -> dict[str, Any]:
        """Return the GraphDriver object of `docker inspect CONTAINER`."""
        snapshot = self._read(container_id)
        if not snapshot.overlay:
            return {"Name": "vfs", "Data": None}
        host_path = self._store.path_on_host
        base = host_path(snapshot.folder)
        lowers = ":".join(host_path(path) for path in self._snapshot_lowers(snapshot))
        return {
            "Name": "overlay2",
            "Data": {
                "ID": container_id,
                "LowerDir": lowers,
                "MergedDir": f"{base}/merged",
                "UpperDir": f"{base}/diff",
                "WorkDir": f"{base}/work",
            },
        }

    # -- helpers ---------------------------------------------------------------------------

    def _snapshot_dir(self, container_id: str) -> Path:
        # It becomes a directory's name.
        assert container_id.isalnum(), container_id
        return self._store.layers.folder / container_id

    def _read(self, container_id: str) -> _Snapshot:
        snapshot_dir = self._snapshot_dir(container_id)
        path = snapshot_dir / "snapshot.json"
        try:
            record = upgrade_snapshot_record(json.loads(path.read_text()), path)
        except (FileNotFoundError, ValueError):
            raise NotFound(f"no writable layer for container {container_id}") from None
        return _Snapshot(
            snapshot_dir,
            record["image"],
            tuple(record["diff_ids"]),
            bool(record["overlay"]),
            record["plain"],
        )

    def _snapshot_lowers(self, snapshot: _Snapshot) -> list[Path]:
        paths = []
        for diff_id in snapshot.diff_ids:
            path = self._store.layers.path(diff_id)
            if path is None:
                raise SystemFailure(f"layer {diff_id} of the container's image is gone")
            paths.append(path)
        return [self._init_layer(snapshot.diff_ids, paths), *_unique_topmost_first(paths)]

    def _lowers(self, image: Image) -> list[Path]:
        """Return an image's lower directories, init layer first; cached until the index changes."""
        changes = self._store.index.changes
        cached = self._stacks.get(image.diff_ids)
        if cached is None or cached[0] != changes:
            paths = self._store.layer_paths(image)
            cached = (
                changes,
                [self._init_layer(image.diff_ids, paths), *_unique_topmost_first(paths)],
            )
            if len(self._stacks) >= _STACKS_MAX:
                self._stacks.clear()
            self._stacks[image.diff_ids] = cached
        return cached[1]

    def _init_layer(self, diff_ids: Sequence[str], paths: list[Path]) -> Path:
        """Return the init layer, which has the mount points that the image lacks.

        It lies between the image and the writable layer, and is created once for each image.
        """
        chain = chain_ids(diff_ids)[-1][7:] if diff_ids else "0" * 64
        target = self._store.layers.folder / f"{chain}-init"
        if (target / "diff").is_dir():
            return target / "diff"
        from labkit.host.image.layers.union import UnionView

        temporary = self._store.layers.make_temp_dir()
        (temporary / "diff").mkdir()
        with UnionView(list(reversed(paths)) or [temporary / "diff"]) as image:
            _copy_dir_metadata(image.root.stat, temporary / "diff")
            for path, kind in _MOUNT_POINTS:
                _add_mount_point(image, temporary / "diff", path, kind)
            for directory in ("etc", "dev"):
                _restore_times(image, temporary / "diff", directory)
            # Again, because adding the mount points has changed the directory's times.
            _copy_dir_metadata(image.root.stat, temporary / "diff")
        try:
            os.rename(temporary, target)
        except OSError:
            if not (target / "diff").is_dir():
                raise
            self._store.layers.discard_directory(temporary.name)  # another thread was first
        return target / "diff"


def _write(path: Path, text: str) -> None:
    """Write a new file with raw system calls, because this is on every container's start path."""
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o644)
    try:
        os.write(file, text.encode())
    finally:
        os.close(file)


def _unique_topmost_first(paths: list[Path]) -> list[Path]:
    """Return the layers topmost first, keeping only the topmost occurrence of each.

    A layer repeats when two steps have the same content. The upper copy hides the lower one, and
    overlayfs rejects a directory that is given twice (ELOOP).
    """
    return list(dict.fromkeys(reversed(paths)))


def _add_mount_point(image: UnionView, target: Path, path: str, kind: str) -> None:
    """Add a mount point that the image lacks; its parents keep the image's metadata."""
    image_entry: UnionEntry | None = image.root
    directory = target
    *parents, name = path.split("/")
    for part in parents:
        image_entry = image.child(image_entry, part) if image_entry is not None else None
        if image_entry is not None and not image_entry.is_dir:
            return  # keep the image's file or link
        directory = directory / part
        if not directory.exists():
            directory.mkdir(mode=0o755)
            if image_entry is not None:
                _copy_dir_metadata(image_entry.stat, directory)
    if image_entry is not None and image.child(image_entry, name) is not None:
        return
    if kind == "dir":
        (directory / name).mkdir(mode=0o755)
        (directory / name).chmod(0o755)
    elif kind == "link":
        (directory / name).symlink_to("/proc/mounts")
    else:
        # 0755 as in Docker's init layer; the chmod undoes the daemon's umask.
        (directory / name).touch(mode=0o755)
        (directory / name).chmod(0o755)


def _restore_times(image: UnionView, target: Path, name: str) -> None:
    entry = image.child(image.root, name)
    if entry is not None and entry.is_dir and (target / name).is_dir():
        os.utime(target / name, ns=(entry.stat.st_mtime_ns, entry.stat.st_mtime_ns))


def _copy_dir_metadata(status: os.stat_result, target: Path) -> None:
    """Copy owner, mode and times: a directory's metadata in an upper layer overrides the lower."""
    # A rootless lab cannot chown to an ID outside its map; the owner then stays unchanged.
    with suppress(OSError):
        os.chown(target, status.st_uid, status.st_gid)
    os.chmod(target, stat.S_IMODE(status.st_mode))
    os.utime(target, ns=(status.st_mtime_ns, status.st_mtime_ns))


def tree_size(root: Path) -> int:
    """Return the size of the files below a directory in bytes; hard links count once."""
    from labkit.host.image.layers.walk import walk

    fd = open_directory(root)
    seen: set[int] = set()
    total = 0
    try:
        for _, status, _, _ in walk(fd):
            if stat.S_ISDIR(status.st_mode):
                continue
            if status.st_nlink > 1:
                if status.st_ino in seen:
                    continue
                seen.add(status.st_ino)
            total += status.st_size
    finally:
        os.close(fd)
    return total
