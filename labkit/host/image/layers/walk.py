"""A deterministic walk of a directory tree, and the conversion of its files to tar entries."""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Callable, Collection, Iterator

from labkit.base.files.directories import open_directory
from labkit.host.image.confined_fs import proc_path
from labkit.host.image.tar.entry import Kind, TarEntry

_KEPT_XATTRS = ("user.", "security.capability")
_OWN_XATTRS = ("user.overlay.", "user.labkit.")
_SMALL_BYTES = 1 << 14
_KINDS: dict[int, Kind] = {
    stat.S_IFREG: "file",
    stat.S_IFDIR: "dir",
    stat.S_IFLNK: "symlink",
    stat.S_IFCHR: "char",
    stat.S_IFBLK: "block",
    stat.S_IFIFO: "fifo",
}

TreeEntry = tuple[str, os.stat_result, int, str]
"""A file's path from the root, its lstat, a descriptor of its directory, and its name."""


def walk(
    root_fd: int,
    prefix: str = "",
    *,
    closed: Collection[int] = (),
    left_out: Callable[[str], bool] | None = None,
) -> Iterator[TreeEntry]:
    """Yield every entry below `root_fd`, sorted by bytes, each directory before its contents.

    The directory descriptor is valid until the next step. Links are never followed, and directories
    on the file systems in `closed` (st_dev) are not entered. Paths for which `left_out` is true are
    skipped.
    """
    # Use one descriptor at any depth: go up through `..`, and verify the parent's inode.
    current = open_directory(".", dir_fd=root_fd)
    stack = [_Level(current, prefix)]
    try:
        while stack:
            level = stack[-1]
            name = next(level.names, None)
            if name is None:
                stack.pop()
                if stack:
                    current = _enter(current, "..")
                    status = os.fstat(current)
                    if (status.st_dev, status.st_ino) != stack[-1].inode:
                        raise OSError(errno.ESTALE, "the tree was moved while it was read", prefix)
                continue
            path = f"{level.path}/{name}" if level.path else name
            if left_out is not None and left_out(path):
                continue
            try:
                status = os.stat(name, dir_fd=current, follow_symlinks=False)
            except FileNotFoundError:
                continue  # a running container may remove it meanwhile
            yield path, status, current, name
            if stat.S_ISDIR(status.st_mode) and status.st_dev not in closed:
                with contextlib.suppress(FileNotFoundError, NotADirectoryError):
                    current = _enter(current, name)
                    stack.append(_Level(current, path))
    finally:
        os.close(current)


class _Level:
    """One directory of the walk: its remaining names, and its inode for recognising it."""

    __slots__ = ("inode", "names", "path")

    def __init__(self, fd: int, path: str) -> None:
        status = os.fstat(fd)
        self.inode = (status.st_dev, status.st_ino)
        self.names = iter(sorted(os.listdir(fd), key=os.fsencode))
        self.path = path


def _enter(current: int, name: str) -> int:
    """Open a directory relative to `current`, and close `current` on success."""
    opened = open_directory(name, dir_fd=current)
    os.close(current)
    return opened


def is_layer_xattr(key: str) -> bool:
    """Return whether an attribute belongs in a layer, unlike those of overlayfs or the host."""
    return key.startswith(_KEPT_XATTRS) and not key.startswith(_OWN_XATTRS)


def read_layer_xattrs(dir_fd: int, name: str) -> dict[str, bytes]:
    """Return a file's attributes that belong in a layer: capabilities and `user.*`."""
    target = proc_path(dir_fd, name)
    xattrs: dict[str, bytes] = {}
    try:
        for key in os.listxattr(target, follow_symlinks=False):
            if is_layer_xattr(key):
                xattrs[key] = os.getxattr(target, key, follow_symlinks=False)
    except OSError as error:
        if error.errno not in (errno.ENOTSUP, errno.ENODATA, errno.ENOENT):
            raise
    return xattrs


def entry_of(path: str, found: os.stat_result, dir_fd: int, name: str) -> TarEntry | None:
    """Return the tar entry for a file, or None for a socket, which tar cannot store."""
    kind = _KINDS.get(stat.S_IFMT(found.st_mode))
    if kind is None:
        return None
    entry = TarEntry(
        name=path,
        kind=kind,
        mode=stat.S_IMODE(found.st_mode),
        uid=found.st_uid,
        gid=found.st_gid,
        mtime_ns=found.st_mtime_ns,
        size=found.st_size if kind == "file" else 0,
        xattrs=read_layer_xattrs(dir_fd, name),
    )
    if kind == "symlink":
        entry.link = os.readlink(name, dir_fd=dir_fd)
    elif kind in ("char", "block"):
        entry.major, entry.minor = os.major(found.st_rdev), os.minor(found.st_rdev)
    return entry


def read_file(dir_fd: int, name: str, size: int) -> Iterator[tuple[int, bytes]]:
    """Yield (offset, bytes) for the first `size` bytes of a file, skipping holes."""
    # A running container may have replaced the file with a link, or with a FIFO that would block.
    fd = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC | os.O_NONBLOCK, dir_fd=dir_fd)
    try:
        if size <= _SMALL_BYTES:  # most files are, and looking for holes takes two more calls
            yield 0, os.pread(fd, size, 0)
            return
        position = 0
        while position < size:
            try:
                start = os.lseek(fd, position, os.SEEK_DATA)
                end = min(os.lseek(fd, start, os.SEEK_HOLE), size)
            except OSError as error:
                if error.errno == errno.ENXIO:
                    return  # only a hole is left
                # The file system cannot report holes, so read everything.
                start, end = position, size
            position = start
            while position < end:
                data = os.pread(fd, min(1 << 18, end - position), position)
                if not data:
                    return  # it was truncated meanwhile; the rest reads as zeros
                yield position, data
                position += len(data)
    finally:
        os.close(fd)
