"""A tree as a stream, for a copy that lacks nothing: between users, kernels and file systems.

A layer's tar cannot be that: it fills holes, has no access lists, and takes `.wh.NAME` for a
deletion, although a volume may hold such a file. Here each member is a line of JSON, and a file's
pieces follow it. Overlay's marks travel as what they mean, and each side has them in its own way.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import stat
import struct
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict
from typing import IO

from labkit.base.errors import InvalidParameter, LabkitError, Unsupported
from labkit.host.image.apply import LayerApplier
from labkit.host.image.beneath import open_in_root, proc_path
from labkit.host.image.entry import Entry
from labkit.host.image.layernames import clean_name
from labkit.host.image.marks import is_opaque, is_whiteout, make_whiteout, set_opaque
from labkit.host.image.treewalk import TreeEntry, entry_of, read_file

__all__ = ["Owners", "receive_tree", "send_tree"]

Owners = Callable[[int, int], tuple[int, int]]
"""The user and group that the receiver is to give, for those that a file has here."""

_PIECE = struct.Struct("!QI")
"""Offset and length; the last of a file has no length."""
_BYTES_MAX = 1 << 20
"""Of a member's line, and of a piece."""
_END = b"\n"
_ACCESS_LIST, _DEFAULT_LIST = "system.posix_acl_access", "system.posix_acl_default"
_REFERENCES = {"trusted.overlay.metacopy", "trusted.overlay.redirect"}
_WHITEOUT, _OPAQUE = "whiteout", "opaque"


def send_tree(names: Iterable[TreeEntry], out: IO[bytes], owners: Owners | None = None) -> None:
    """Write what a `walk` finds. Raises OSError, and Unsupported for what is not all there."""
    first: dict[tuple[int, int], str] = {}
    for path, found, dir_fd, name in names:
        entry = entry_of(path, found, dir_fd, name)
        if entry is None:
            continue
        mark = ""
        if is_whiteout(found, dir_fd, name):
            mark, entry.kind = _WHITEOUT, "char"
        elif stat.S_ISDIR(found.st_mode):
            mark = _OPAQUE if is_opaque(dir_fd, name) else ""
        elif found.st_nlink > 1 and first.setdefault((found.st_dev, found.st_ino), path) != path:
            entry.kind, entry.link = "link", first[found.st_dev, found.st_ino]
        if owners is not None:
            entry.uid, entry.gid = owners(entry.uid, entry.gid)
        xattrs = {**entry.xattrs, **_access_lists(dir_fd, name, path)}
        line = {**asdict(entry), "xattrs": {key: value.hex() for key, value in xattrs.items()}}
        out.write(json.dumps([mark, line]).encode() + b"\n")
        if entry.kind == "file":
            for offset, data in read_file(dir_fd, name, entry.size):
                out.write(_PIECE.pack(offset, len(data)))
                out.write(data)
            out.write(_PIECE.pack(0, 0))
    out.write(_END)


def _access_lists(dir_fd: int, name: str, shown: str) -> dict[str, bytes]:
    path = proc_path(dir_fd, name)
    try:
        keys = set(os.listxattr(path, follow_symlinks=False))
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return {}
    if keys & _REFERENCES:
        raise Unsupported(
            f"{shown} only refers to its content, in a way of this kernel's overlayfs",
            hint="make its container anew; `docker cp` takes files out of it while it runs",
        )
    lists = keys & {_ACCESS_LIST, _DEFAULT_LIST}
    return {key: os.getxattr(path, key, follow_symlinks=False) for key in lists}


def receive_tree(source: IO[bytes], root_fd: int) -> None:
    """Make the tree in an empty folder, and nothing outside of it, whoever has written the stream.

    Raises EOFError for a stream that breaks off, InvalidParameter for one that is none, Unsupported
    for an owner, a device or an attribute that cannot be had here, and OSError.
    """
    inherited: list[tuple[str, bytes]] = []
    with LayerApplier(root_fd, deletions="none", ids="require") as applier:
        for mark, entry, default_list in _members(source):
            *folder, name = clean_name(entry.name) or ["."]
            if mark == _WHITEOUT:
                with _folder(root_fd, "/".join(folder)) as fd:
                    make_whiteout(fd, name)
                continue
            _add(applier, entry, source)
            if mark == _OPAQUE:
                with _folder(root_fd, entry.name) as fd:
                    set_opaque(fd)
            if default_list:
                inherited.append((entry.name, default_list))
        refused = applier.finish().refused
    if refused:
        raise Unsupported(f"this file system refuses the attributes of {next(iter(refused))}")
    for path, default_list in inherited:  # only now, or all that was made there would have it
        with _folder(root_fd, path) as fd:
            os.setxattr(fd, _DEFAULT_LIST, default_list)


def _add(applier: LayerApplier, entry: Entry, source: IO[bytes]) -> None:
    try:
        applier.add(entry, _pieces(source) if entry.kind == "file" else ())
    except LabkitError as error:
        if not isinstance(cause := error.__cause__, OSError):
            raise
        if cause.errno not in (errno.EPERM, errno.EINVAL):
            raise OSError(cause.errno, cause.strerror, entry.name) from error
        is_device = entry.kind in ("char", "block")
        what = "a device" if is_device else f"a file of user {entry.uid}, group {entry.gid}"
        raise Unsupported(f"{entry.name} is {what}, which you may not make here") from error


def _members(source: IO[bytes]) -> Iterator[tuple[str, Entry, bytes]]:
    """Each one's mark, the rest of it, and the access list for what is made in it later."""
    while (line := source.readline(_BYTES_MAX)) != _END:
        if not line.endswith(b"\n") and len(line) < _BYTES_MAX:
            raise EOFError
        try:
            mark, fields = json.loads(line)
            xattrs = {key: bytes.fromhex(value) for key, value in fields["xattrs"].items()}
            default_list = xattrs.pop(_DEFAULT_LIST, b"")
            entry = Entry(**{**fields, "xattrs": xattrs})
        except (ValueError, TypeError, KeyError, AttributeError):
            raise InvalidParameter(f"this describes no file: {line[:80]!r}") from None
        yield mark, entry, default_list


def _pieces(source: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    while True:
        offset, length = _PIECE.unpack(_exactly(source, _PIECE.size))
        if not length:
            return
        yield offset, _exactly(source, length)


def _exactly(source: IO[bytes], count: int) -> bytes:
    if count > _BYTES_MAX:
        raise InvalidParameter(f"a piece of a file has {count} bytes, more than any sender's")
    data = source.read(count)
    if len(data) != count:
        raise EOFError
    return data


@contextlib.contextmanager
def _folder(root_fd: int, path: str) -> Iterator[int]:
    fd = open_in_root(root_fd, path or ".", os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield fd
    finally:
        os.close(fd)
