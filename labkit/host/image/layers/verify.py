"""Comparison of an unpacked layer with the archive that it came from."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable
from pathlib import Path

from labkit.base.files.directories import open_directory
from labkit.base.files.file_owners import can_set_owners
from labkit.host.image.confined_fs import open_in_root
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout
from labkit.host.image.tar.decompress import decompressor
from labkit.host.image.tar.entry import OPAQUE_MARK, WHITEOUT_PREFIX, TarEntry, clean_name
from labkit.host.image.tar.reader import TarReader

_OTHER_USERS = range(1, 1 << 16)


def damaged_files(blob: Path, directory: Path) -> list[str]:
    """Return the paths of the archive `blob` that `directory` lacks or has with other content.

    A lost deletion counts too, and another user's file that has become root's. Modes and devices
    are not compared, because a rootless lab cannot set them all.
    Raises InvalidParameter if the archive is damaged.
    """
    damaged: dict[tuple[str, ...], int] = {}
    replaced: dict[tuple[str, ...], int] = {}
    has_owners = bool(can_set_owners(directory.parent))
    root = open_directory(directory)
    try:
        with open(blob, "rb") as file:
            reader = TarReader(decompressor(file, file.peek(4)))
            for position, entry in enumerate(reader):
                parts = tuple(clean_name(entry.name))
                if not parts:
                    continue
                if parts[-1].startswith(WHITEOUT_PREFIX):
                    if not _is_deleted(root, "/".join(parts[:-1]), parts[-1]):
                        damaged[parts] = position
                    continue
                damaged.pop(parts, None)
                if entry.kind != "dir":
                    replaced[parts] = position
                if not _is_intact(
                    root, "/".join(parts), entry, reader.content(), has_owners=has_owners
                ):
                    damaged[parts] = position
    finally:
        os.close(root)
    paths = []
    for parts, position in damaged.items():
        # A later entry of the same archive may have replaced a parent directory.
        if all(replaced.get(parts[:length], -1) < position for length in range(len(parts))):
            paths.append("/" + "/".join(parts))
    return paths


def _is_deleted(root: int, directory: str, marker: str) -> bool:
    """Return whether the layer still hides what an archive's marker deletes."""
    name = "." if marker == OPAQUE_MARK else marker.removeprefix(WHITEOUT_PREFIX)
    if name.startswith(WHITEOUT_PREFIX):
        return True  # bookkeeping of aufs, which is never unpacked
    try:
        parent = open_in_root(root, directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            status = os.lstat(name, dir_fd=parent)
            if stat.S_ISDIR(status.st_mode):
                return is_opaque(parent, name)
            # Any file hides the lower one, but one with mode 0 may be a whiteout without its mark.
            return status.st_mode != stat.S_IFREG or is_whiteout(status, parent, name)
        finally:
            os.close(parent)
    except OSError as error:
        return isinstance(error, PermissionError)


def _is_intact(
    root: int, path: str, entry: TarEntry, content: Iterable[tuple[int, bytes]], *, has_owners: bool
) -> bool:
    if entry.kind in ("char", "block", "fifo"):
        return True
    try:
        fd = open_in_root(root, path, os.O_PATH | os.O_NOFOLLOW)
        try:
            needs_owner = has_owners and entry.kind != "link" and entry.uid in _OTHER_USERS
            if needs_owner and os.fstat(fd).st_uid == 0:
                return False
            if entry.kind == "symlink":
                return os.readlink("", dir_fd=fd) == entry.link
            return entry.kind != "file" or _has_content(fd, entry.size, content)
        finally:
            os.close(fd)
    except PermissionError:
        return True  # without a user namespace, the file's own mode can forbid reading it
    except OSError:
        return False


def _has_content(path_fd: int, size: int, content: Iterable[tuple[int, bytes]]) -> bool:
    status = os.fstat(path_fd)
    if not stat.S_ISREG(status.st_mode) or status.st_size != size:
        return False
    with open(f"/proc/self/fd/{path_fd}", "rb", buffering=0) as file:
        return all(os.pread(file.fileno(), len(data), offset) == data for offset, data in content)
