"""A merged view of a stack of layers without a mount, for stopped containers and diffs.

The rules are those of overlayfs (Documentation/filesystems/overlayfs.rst): the topmost name wins,
directories merge, a 0:0 character device ends the search, and an opaque directory hides the layers
below. Links are followed only inside the stack.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from labkit.base.files.directories import open_directory
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout

# The kernel's limit for one path (path_resolution(7)).
_MAX_LINKS = 40


class _LayerDir:
    """An open directory of one layer, closed when the last entry that refers to it is dropped."""

    __slots__ = ("fd", "layer")

    def __init__(self, fd: int, layer: int) -> None:
        self.fd = fd
        self.layer = layer

    def __del__(self) -> None:
        os.close(self.fd)


@dataclass(slots=True)
class UnionEntry:
    """An entry of the merged tree: its lstat, and the layer directory that provides it.

    It keeps descriptors open while it lives, so a walk over a large tree should retain few entries.
    """

    name: str
    stat: os.stat_result
    _home: _LayerDir
    _folders: list[_LayerDir] = field(default_factory=list)
    """For a directory, the layer directories merged into it, topmost first."""

    @property
    def is_dir(self) -> bool:
        return stat.S_ISDIR(self.stat.st_mode)

    @property
    def dir_fd(self) -> int:
        """The descriptor of the parent directory, for calls that take `dir_fd` and a name."""
        return self._home.fd

    @property
    def layer(self) -> int:
        """The index of the layer that provides the entry; 0 is the topmost."""
        return self._home.layer


class UnionView:
    """The merged tree of `layers` (topmost first); a context manager."""

    def __init__(self, layers: Sequence[Path]) -> None:
        roots = [_LayerDir(open_directory(layer), number) for number, layer in enumerate(layers)]
        self._root: UnionEntry | None = UnionEntry("", os.fstat(roots[0].fd), roots[0], roots)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc: object) -> None:
        self._root = None

    @property
    def root(self) -> UnionEntry:
        assert self._root is not None, "the union is closed"
        return self._root

    def child(self, folder: UnionEntry, name: str) -> UnionEntry | None:
        """Return the entry `name` of a merged directory, or None. A file has no entries."""
        entry: UnionEntry | None = None
        for layer_dir in folder._folders:
            try:
                status = os.stat(name, dir_fd=layer_dir.fd, follow_symlinks=False)
            except FileNotFoundError:
                continue
            if is_whiteout(status, layer_dir.fd, name):
                return entry
            if not stat.S_ISDIR(status.st_mode):
                return entry or UnionEntry(name, status, layer_dir)
            if entry is None:
                entry = UnionEntry(name, status, layer_dir)
            entry._folders.append(
                _LayerDir(open_directory(name, dir_fd=layer_dir.fd), layer_dir.layer)
            )
            if is_opaque(layer_dir.fd, name):
                return entry
        return entry

    def lookup(self, path: str, *, follow: bool = True) -> UnionEntry:
        """Return the entry at `path`, following links; the last component only with `follow`.

        Raises FileNotFoundError, NotADirectoryError or OSError(ELOOP).
        """
        ancestors = [self.root]
        pending = [part for part in reversed(path.split("/")) if part not in ("", ".")]
        links = 0
        while pending:
            part = pending.pop()
            if part == "..":
                if len(ancestors) > 1:
                    ancestors.pop()
                continue
            if not ancestors[-1].is_dir:
                raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), path)
            entry = self.child(ancestors[-1], part)
            if entry is None:
                raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
            if stat.S_ISLNK(entry.stat.st_mode) and (pending or follow):
                links += 1
                if links > _MAX_LINKS:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
                target = os.readlink(part, dir_fd=entry.dir_fd)
                if target.startswith("/"):
                    del ancestors[1:]
                pending += [
                    component
                    for component in reversed(target.split("/"))
                    if component not in ("", ".")
                ]
                continue
            ancestors.append(entry)
        return ancestors[-1]

    def open(self, path: str) -> int:
        """Open a regular file for reading; returns a descriptor that the caller closes."""
        entry = self.lookup(path)
        # Without O_NONBLOCK, a FIFO in an image would block the open.
        flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
        return os.open(entry.name or ".", flags, dir_fd=entry.dir_fd)

    def read(self, path: str, limit: int = 1 << 20) -> bytes:
        """Return the first `limit` bytes of a file."""
        entry = self.lookup(path)
        if not stat.S_ISREG(entry.stat.st_mode):
            raise OSError(errno.EINVAL, "not a regular file", path)
        with os.fdopen(self.open(path), "rb") as file:
            return file.read(limit)

    def names(self, folder: UnionEntry) -> list[str]:
        """Return the names in a merged directory, sorted by bytes. A file has none."""
        present: set[str] = set()
        hidden: set[str] = set()
        for layer_dir in folder._folders:
            layer_names: set[str] = set()
            for entry in os.scandir(layer_dir.fd):
                if entry.name in hidden or entry.name in present:
                    continue
                if is_whiteout(entry.stat(follow_symlinks=False), layer_dir.fd, entry.name):
                    hidden.add(entry.name)
                else:
                    layer_names.add(entry.name)
            present |= layer_names
        return sorted(present, key=os.fsencode)
