"""Local files as the members of a tar stream, for a build context and for `docker cp`.

As in the Docker CLI, entries are sorted by name and timed in whole seconds. Reading raises OSError.
"""

from __future__ import annotations

import errno
import os
import stat
import sys
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from labkit.base.dockerapi.dockerignore import IgnoreRules

BLOCK = 512
END = bytes(2 * BLOCK)
_CHUNK = 1 << 18
_BATCH = 1 << 16


def walk(directory: Path, rules: IgnoreRules) -> Iterator[tuple[str, os.DirEntry[str]]]:
    """Yield the entries that are not excluded, sorted, each directory before its content."""
    pending = _last_first(directory, "")
    while pending:
        path, entry = pending.pop()
        excluded = rules.excludes(path)
        if not excluded:
            yield path, entry
        if entry.is_dir(follow_symlinks=False) and (
            not excluded or rules.may_contain_exceptions(path)
        ):
            pending += _last_first(entry.path, f"{path}/")


def _last_first(directory: Path | str, prefix: str) -> list[tuple[str, os.DirEntry[str]]]:
    with os.scandir(directory) as scan:
        entries = sorted(scan, key=lambda entry: os.fsencode(entry.name), reverse=True)
    return [(prefix + entry.name, entry) for entry in entries]


def new_member(name: str, mtime_s: int, size: int, mode: int = 0o600) -> tarfile.TarInfo:
    """Return the header of a regular file that root owns."""
    member = tarfile.TarInfo(name)
    member.size, member.mtime, member.mode = size, mtime_s, mode
    return member


def member_of(name: str, path: str, info: os.stat_result) -> tarfile.TarInfo | None:
    """Return the header of the local file at `path`, owned by root, or None for a socket."""
    member = new_member(name, int(info.st_mtime), 0, stat.S_IMODE(info.st_mode))
    kind = stat.S_IFMT(info.st_mode)
    if kind == stat.S_IFREG:
        member.size = info.st_size
        member.pax_headers = _capability_headers(path)
    elif kind == stat.S_IFDIR:
        member.type, member.name = tarfile.DIRTYPE, f"{name}/"
    elif kind == stat.S_IFLNK:
        member.type, member.linkname = tarfile.SYMTYPE, os.readlink(path)
    elif kind == stat.S_IFIFO:
        member.type = tarfile.FIFOTYPE
    elif kind in (stat.S_IFCHR, stat.S_IFBLK):
        member.type = tarfile.CHRTYPE if kind == stat.S_IFCHR else tarfile.BLKTYPE
        member.devmajor, member.devminor = os.major(info.st_rdev), os.minor(info.st_rdev)
    else:
        return None
    return member


def _capability_headers(path: str) -> dict[str, str]:
    """Return the PAX header that carries a file's capabilities, which exist only on Linux."""
    if sys.platform != "linux":
        return {}
    try:
        value = os.getxattr(path, "security.capability", follow_symlinks=False)
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP, errno.EACCES, errno.EPERM):
            raise
        return {}
    return {"SCHILY.xattr.security.capability": value.decode("utf-8", "surrogateescape")}


def header(member: tarfile.TarInfo) -> bytes:
    """Return the blocks that precede a member's content."""
    return member.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape")


def with_content(member: tarfile.TarInfo, chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield one member. Content that has grown is truncated, and that which shrank is padded."""
    yield header(member)
    remaining = member.size
    for chunk in chunks:
        chunk = chunk[:remaining]
        remaining -= len(chunk)
        if chunk:
            yield chunk
    while remaining:
        yield bytes(min(remaining, _CHUNK))
        remaining -= min(remaining, _CHUNK)
    if member.size % BLOCK:
        yield bytes(-member.size % BLOCK)


def with_file(member: tarfile.TarInfo, path: str) -> Iterator[bytes]:
    """Yield one member, with the content of the local file at `path` if it is a regular one."""
    return with_content(member, _content(path, member.size) if member.isreg() else ())


def _content(path: str, size: int) -> Iterator[bytes]:
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW)
    try:
        while size and (data := os.read(fd, min(size, _CHUNK))):
            size -= len(data)
            yield data
    finally:
        os.close(fd)


def batches(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the chunks merged into larger ones, because each costs a system call to send."""
    batch = bytearray()
    for chunk in chunks:
        batch += chunk
        if len(batch) >= _BATCH:
            yield bytes(batch)
            batch.clear()
    if batch:
        yield bytes(batch)
