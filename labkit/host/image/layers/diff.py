"""Writing of layer archives from a whole tree, an overlay's upper directory, or a diff.

`apply(diff(a, b), a) == b` holds for any two trees, including hard links and attributes; the tests
check this with random trees.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from itertools import zip_longest

from labkit.host.image.confined_fs import open_in_root
from labkit.host.image.layers.walk import entry_of, read_file, read_layer_xattrs, walk
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout
from labkit.host.image.tar.entry import OPAQUE_MARK, WHITEOUT_PREFIX, TarEntry
from labkit.host.image.tar.writer import TarWriter

_Inode = tuple[int, int]


class TreeArchiver:
    """A writer of a tree's files as tar entries; further names of an inode become hard links."""

    def __init__(self, writer: TarWriter) -> None:
        self._writer = writer
        self._first: dict[_Inode, str] = {}

    def add(self, path: str, found: os.stat_result, dir_fd: int, name: str) -> None:
        entry = entry_of(path, found, dir_fd, name)
        if entry is None:
            return
        if found.st_nlink > 1 and entry.kind != "dir":
            inode = (found.st_dev, found.st_ino)
            first = self._first.setdefault(inode, path)
            if first != path:
                entry.kind, entry.link, entry.size = "link", first, 0
                entry.xattrs = {}
                self._writer.add(entry)
                return
        content = read_file(dir_fd, name, entry.size) if entry.kind == "file" else ()
        self._writer.add(entry, content)

    def delete(self, path: str, mtime_ns: int = 0) -> None:
        parent, separator, name = path.rpartition("/")
        whiteout = f"{parent}{separator}{WHITEOUT_PREFIX}{name}"
        self._writer.add(TarEntry(whiteout, mode=0, mtime_ns=mtime_ns))

    def opaque(self, path: str) -> None:
        self._writer.add(TarEntry(f"{path}/{OPAQUE_MARK}", mode=0))


def write_upper(upper_fd: int, writer: TarWriter) -> None:
    """Write an overlay's upper directory as a layer, converting its markers to OCI whiteouts."""
    archiver = TreeArchiver(writer)
    for path, status, dir_fd, name in walk(upper_fd):
        if is_whiteout(status, dir_fd, name):
            archiver.delete(path)
            continue
        archiver.add(path, status, dir_fd, name)
        if stat.S_ISDIR(status.st_mode) and is_opaque(dir_fd, name):
            archiver.opaque(path)


def diff_trees(lower_fd: int, upper_fd: int, writer: TarWriter) -> None:
    """Write the layer that turns the tree `lower_fd` into `upper_fd`.

    Content is compared, not only sizes and times: an edit within the clock's resolution counts.
    """
    lower = _index(lower_fd)
    upper = _index(upper_fd)
    lower_groups, upper_groups = _link_groups(lower), _link_groups(upper)
    archiver = TreeArchiver(writer)
    for path, status, fd, name in walk(upper_fd):
        lower_status = lower.get(path)
        is_unchanged = (
            lower_status is not None
            and lower_groups.get(path) == upper_groups.get(path)
            and _same_metadata(lower_status, status)
            and _same_content(lower_fd, path, status, fd, name)
        )
        if not is_unchanged:
            archiver.add(path, status, fd, name)
    for path in sorted(lower, key=os.fsencode):
        # One whiteout deletes a whole tree, and a directory that became a file needs none.
        parent = path.rpartition("/")[0]
        if path not in upper and (not parent or _is_directory(upper.get(parent))):
            archiver.delete(path)


def _index(root_fd: int) -> dict[str, os.stat_result]:
    return {
        path: status for path, status, _, _ in walk(root_fd) if not stat.S_ISSOCK(status.st_mode)
    }


def _is_directory(status: os.stat_result | None) -> bool:
    return status is not None and stat.S_ISDIR(status.st_mode)


def _link_groups(index: dict[str, os.stat_result]) -> dict[str, frozenset[str]]:
    """Map each hard-linked path to the set of all paths of its inode."""
    groups: dict[_Inode, list[str]] = {}
    for path, status in index.items():
        if status.st_nlink > 1 and not stat.S_ISDIR(status.st_mode):
            groups.setdefault((status.st_dev, status.st_ino), []).append(path)
    return {path: frozenset(names) for names in groups.values() for path in names if len(names) > 1}


def _same_metadata(left: os.stat_result, right: os.stat_result) -> bool:
    if (left.st_mode, left.st_uid, left.st_gid, left.st_mtime_ns, left.st_rdev) != (
        right.st_mode,
        right.st_uid,
        right.st_gid,
        right.st_mtime_ns,
        right.st_rdev,
    ):
        return False
    return not stat.S_ISREG(left.st_mode) or left.st_size == right.st_size


def _same_content(
    lower_fd: int, path: str, status: os.stat_result, upper_dir: int, name: str
) -> bool:
    parent, _, base_name = path.rpartition("/")
    lower_dir = open_in_root(lower_fd, parent or ".", os.O_RDONLY | os.O_DIRECTORY)
    try:
        if read_layer_xattrs(lower_dir, base_name) != read_layer_xattrs(upper_dir, name):
            return False
        if stat.S_ISLNK(status.st_mode):
            return os.readlink(base_name, dir_fd=lower_dir) == os.readlink(name, dir_fd=upper_dir)
        if not stat.S_ISREG(status.st_mode):
            return True
        chunk_pairs = zip_longest(_read_chunks(lower_dir, base_name), _read_chunks(upper_dir, name))
        return all(lower_chunk == upper_chunk for lower_chunk, upper_chunk in chunk_pairs)
    finally:
        os.close(lower_dir)


def _read_chunks(dir_fd: int, name: str) -> Iterator[bytes]:
    fd = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=dir_fd)
    with os.fdopen(fd, "rb", buffering=0) as file:
        while data := file.read(1 << 16):
            yield data
