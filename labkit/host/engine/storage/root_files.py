"""Reading a container's root file system without mounting it.

Before a start, the engine needs three things from the stack of the writable layer and the image's
layers: /etc/passwd and /etc/group for `--user name` (including changes from an earlier run),
whether WORKDIR exists, and the initial contents of a new volume. The image package's UnionView does
the lookups by descriptor, following symlinks only within this root.
"""

from __future__ import annotations

import contextlib
import functools
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.directories import open_directory
from labkit.base.files.trees import check_depth
from labkit.base.linux.syscalls import copy_file_range
from labkit.host.image.layers.union import UnionEntry, UnionView
from labkit.host.isolation.spec import RootSpec

# The image is untrusted: a huge /etc/passwd must not fill the daemon's memory.
_MAX_READ_BYTES = 4 << 20


@functools.lru_cache(maxsize=1024)
def _has_links(layer: Path, directory: str, files: tuple[str, ...]) -> bool:
    return any(
        os.path.islink(os.path.join(layer, name))
        for name in (directory, *(f"{directory}/{name}" for name in files))
    )


class RootFiles:
    """The merged view of one root file system's layers."""

    def __init__(self, root: RootSpec) -> None:
        is_plain = root.path is not None
        self._upper = (None if root.readonly else root.path) if is_plain else root.upper
        stack = (root.path,) if is_plain else (root.upper, *root.lowers)
        self._layers: list[Path] = [layer for layer in stack if layer is not None]

    def read_texts(self, *paths: str) -> list[str]:
        """Return the text of each small regular file, or "" for a file that does not exist."""
        texts = []
        with UnionView(self._layers) as union:
            for path in paths:
                try:
                    texts.append(union.read(path, _MAX_READ_BYTES).decode("utf-8", "replace"))
                except OSError:
                    texts.append("")
        return texts

    def image_key(self, folder: str, *files: str) -> tuple[Path, ...] | None:
        """Return the image's layers as a cache key, if `files` in `folder` depend only on them.

        That is the case when the writable layer has no `folder`, and no layer has a symlink there
        that could lead to something the container can change. Layers are immutable.
        """
        if self._upper is None or os.path.lexists(os.path.join(self._upper, folder)):
            return None
        lowers = tuple(layer for layer in self._layers if layer != self._upper)
        if not lowers or any(_has_links(layer, folder, files) for layer in lowers):
            return None
        return lowers

    def has_any(self, *paths: str) -> bool:
        """Return whether at least one of the paths exists."""
        with UnionView(self._layers) as union:
            return any(_lookup(union, path) is not None for path in paths)

    def is_directory(self, path: str) -> bool:
        """Return whether `path` resolves to a directory."""
        with UnionView(self._layers) as union:
            entry = _lookup(union, path)
            return entry is not None and entry.is_dir

    def ensure_directory(self, path: str, *, uid: int = 0, gid: int = 0) -> None:
        """Create `path` and its parents in the upper layer, like `mkdir -p`.

        Directories that exist only in a lower layer are first copied up with their owner and mode,
        as overlayfs does when a file is created in them.
        """
        if self._upper is None or self.is_directory(path):
            return
        with UnionView(self._layers) as union:
            plan = list(_resolve_components(union, path))
        directory_fd = open_directory(self._upper)
        try:
            for name, lower_stat in plan:
                directory_fd = self._descend(directory_fd, name, lower_stat, uid, gid)
        except OSError as error:
            raise SystemFailure(f"mkdir {path}: {error.strerror}") from error
        finally:
            os.close(directory_fd)

    @staticmethod
    def _descend(
        parent_fd: int, name: str, lower_stat: os.stat_result | None, uid: int, gid: int
    ) -> int:
        """Create and open `name` in `parent_fd`, and close `parent_fd`."""
        try:
            os.mkdir(name, 0o755, dir_fd=parent_fd)
        except FileExistsError:
            pass
        else:
            if lower_stat is not None:
                uid, gid = lower_stat.st_uid, lower_stat.st_gid
            # A rootless lab with a single mapped ID cannot chown to another ID.
            with contextlib.suppress(OSError):
                os.chown(name, uid, gid, dir_fd=parent_fd, follow_symlinks=False)
            if lower_stat is not None:
                os.chmod(name, stat.S_IMODE(lower_stat.st_mode), dir_fd=parent_fd)
        child_fd = open_directory(name, dir_fd=parent_fd)
        os.close(parent_fd)
        return child_fd

    def copy_directory(self, path: str, target: Path | str) -> None:
        """Copy the contents of the directory `path` into `target`, with owners and modes.

        Does nothing if `path` is not a directory. `target` must not be shared with a container yet.
        """
        with UnionView(self._layers) as union:
            entry = _lookup(union, path)
            if entry is None or not entry.is_dir:
                return
            target_fd = open_directory(target)
            try:
                _set_metadata(target_fd, entry.stat)
                _copy_children(union, entry, target_fd)
            finally:
                os.close(target_fd)


def _lookup(union: UnionView, path: str) -> UnionEntry | None:
    try:
        return union.lookup(path)
    except OSError:
        return None


def _resolve_components(union: UnionView, path: str) -> Iterator[tuple[str, os.stat_result | None]]:
    """Yield the symlink-free components of `path`, each with its stat if it exists."""
    resolved: list[str] = []
    pending = [component for component in reversed(path.split("/")) if component not in ("", ".")]
    links = 0
    while pending:
        component = pending.pop()
        if component == "..":
            del resolved[-1:]
            continue
        try:
            entry = union.lookup("/".join((*resolved, component)), follow=False)
        except FileNotFoundError:
            resolved.append(component)
            continue
        except OSError:
            raise InvalidParameter(f"Cannot mkdir: {path} is not a directory") from None
        if stat.S_ISLNK(entry.stat.st_mode):
            links += 1
            # The kernel's limit for one lookup (path_resolution(7)); an image may contain a loop.
            if links > 40:
                raise InvalidParameter(f"mkdir {path}: too many levels of symbolic links")
            target = os.readlink(entry.name, dir_fd=entry.dir_fd)
            resolved = [] if target.startswith("/") else resolved
            pending += [
                link_component
                for link_component in reversed(target.split("/"))
                if link_component not in ("", ".")
            ]
            continue
        if not entry.is_dir:
            raise InvalidParameter(f"Cannot mkdir: {path} is not a directory")
        resolved.append(component)
    for depth, name in enumerate(resolved):
        existing = _lookup(union, "/".join(resolved[: depth + 1]))
        yield name, existing.stat if existing else None


def _set_metadata(descriptor: int, source_stat: os.stat_result) -> None:
    # A rootless lab cannot chown to an ID outside its map.
    with contextlib.suppress(OSError):
        os.fchown(descriptor, source_stat.st_uid, source_stat.st_gid)
    # Set the mode after the owner, because chown clears the setuid bits.
    os.fchmod(descriptor, stat.S_IMODE(source_stat.st_mode))
    os.utime(descriptor, ns=(source_stat.st_atime_ns, source_stat.st_mtime_ns))


def _copy_children(union: UnionView, directory: UnionEntry, target_fd: int, path: str = "") -> None:
    check_depth(path)
    for name in union.names(directory):
        child = union.child(directory, name)
        if child is None:
            continue
        mode = child.stat.st_mode
        if child.is_dir:
            os.mkdir(name, 0o700, dir_fd=target_fd)
            child_fd = open_directory(name, dir_fd=target_fd)
            try:
                _copy_children(union, child, child_fd, os.path.join(path, name))
                _set_metadata(child_fd, child.stat)
            finally:
                os.close(child_fd)
        elif stat.S_ISLNK(mode):
            os.symlink(os.readlink(name, dir_fd=child.dir_fd), name, dir_fd=target_fd)
            with contextlib.suppress(OSError):
                os.chown(
                    name,
                    child.stat.st_uid,
                    child.stat.st_gid,
                    dir_fd=target_fd,
                    follow_symlinks=False,
                )
        elif stat.S_ISREG(mode):
            _copy_file(child, name, target_fd)


def _copy_file(child: UnionEntry, name: str, target_fd: int) -> None:
    source = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=child.dir_fd)
    try:
        copy = os.open(
            name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600, dir_fd=target_fd
        )
        try:
            while copy_file_range(source, copy, 1 << 26):
                pass
            _set_metadata(copy, child.stat)
        finally:
            os.close(copy)
    finally:
        os.close(source)
