"""A lossless stream format for copying a tree between users, kernels and file systems.

A layer's tar is not lossless: it fills holes, has no ACLs, and treats `.wh.NAME` as a whiteout,
although a volume may contain such a file. Here each entry is a line of JSON, followed by a file's
data chunks. Whiteouts and opaque directories are sent as flags, which each side stores in its own
format.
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
from labkit.host.image.confined_fs import open_in_root, proc_path
from labkit.host.image.layers.apply import LayerApplier
from labkit.host.image.layers.walk import TreeEntry, entry_of, read_file
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout, make_whiteout, set_opaque
from labkit.host.image.tar.entry import TarEntry, clean_name

Owners = Callable[[int, int], tuple[int, int]]
"""A function that maps the sender's (uid, gid) to the receiver's."""

_CHUNK_HEADER = struct.Struct("!QI")
"""A chunk's offset and length; a length of 0 ends the file."""
_BYTES_MAX = 1 << 20
"""The maximum size of an entry's line and of a chunk."""
_END = b"\n"
_ACCESS_ACL, _DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"
_REFERENCES = {"trusted.overlay.metacopy", "trusted.overlay.redirect"}
_WHITEOUT, _OPAQUE = "whiteout", "opaque"


def send_tree(names: Iterable[TreeEntry], out: IO[bytes], owners: Owners | None = None) -> None:
    """Write the entries of a `walk` to `out`.

    Raises OSError, or Unsupported for an overlayfs metacopy or redirect, whose content is
    elsewhere.
    """
    first_paths: dict[tuple[int, int], str] = {}
    for path, status, dir_fd, name in names:
        entry = entry_of(path, status, dir_fd, name)
        if entry is None:
            continue
        marker = ""
        if is_whiteout(status, dir_fd, name):
            marker, entry.kind = _WHITEOUT, "char"
        elif stat.S_ISDIR(status.st_mode):
            marker = _OPAQUE if is_opaque(dir_fd, name) else ""
        elif (
            status.st_nlink > 1
            and first_paths.setdefault((status.st_dev, status.st_ino), path) != path
        ):
            entry.kind, entry.link = "link", first_paths[status.st_dev, status.st_ino]
        if owners is not None:
            entry.uid, entry.gid = owners(entry.uid, entry.gid)
        xattrs = {**entry.xattrs, **_read_acls(dir_fd, name, path)}
        line = {**asdict(entry), "xattrs": {key: value.hex() for key, value in xattrs.items()}}
        out.write(json.dumps([marker, line]).encode() + b"\n")
        if entry.kind == "file":
            for offset, data in read_file(dir_fd, name, entry.size):
                if data == bytes(len(data)):
                    continue  # gVisor and NFS 3 do not report holes
                out.write(_CHUNK_HEADER.pack(offset, len(data)))
                out.write(data)
            out.write(_CHUNK_HEADER.pack(0, 0))
    out.write(_END)


def _read_acls(dir_fd: int, name: str, display_path: str) -> dict[str, bytes]:
    path = proc_path(dir_fd, name)
    try:
        keys = set(os.listxattr(path, follow_symlinks=False))
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return {}
    if keys & _REFERENCES:
        raise Unsupported(
            f"{display_path} only refers to its content through this kernel's overlayfs, and "
            "cannot be copied",
            hint="create its container again; `docker cp` copies files out of it while it runs",
        )
    acl_keys = keys & {_ACCESS_ACL, _DEFAULT_ACL}
    return {key: os.getxattr(path, key, follow_symlinks=False) for key in acl_keys}


def receive_tree(source: IO[bytes], root_fd: int) -> None:
    """Recreate a tree in an empty directory; even a malicious stream cannot write outside it.

    Raises EOFError for a truncated stream, InvalidParameter for a malformed one, Unsupported for an
    owner, device or attribute that cannot be set here, and OSError.
    """
    default_acls: list[tuple[str, bytes]] = []
    with LayerApplier(root_fd, deletions="none", ids="require") as applier:
        for marker, entry, default_acl in _read_entries(source):
            *parent_parts, name = clean_name(entry.name) or ["."]
            if marker == _WHITEOUT:
                with _open_directory(root_fd, "/".join(parent_parts)) as fd:
                    make_whiteout(fd, name)
                continue
            _add(applier, entry, source)
            if marker == _OPAQUE:
                with _open_directory(root_fd, entry.name) as fd:
                    set_opaque(fd)
            if default_acl:
                default_acls.append((entry.name, default_acl))
        refused = applier.finish().refused
    if refused:
        raise Unsupported(f"this file system refuses the attributes of {next(iter(refused))}")
    for path, default_acl in default_acls:  # last, or the new files would inherit it
        with _open_directory(root_fd, path) as fd:
            os.setxattr(fd, _DEFAULT_ACL, default_acl)


def _add(applier: LayerApplier, entry: TarEntry, source: IO[bytes]) -> None:
    try:
        applier.add(entry, _read_chunks(source) if entry.kind == "file" else ())
    except LabkitError as error:
        if not isinstance(cause := error.__cause__, OSError):
            raise
        if cause.errno not in (errno.EPERM, errno.EINVAL):
            raise OSError(cause.errno, cause.strerror, entry.name) from error
        is_device = entry.kind in ("char", "block")
        description = "a device" if is_device else f"a file of user {entry.uid}, group {entry.gid}"
        raise Unsupported(
            f"{entry.name} is {description}, which you may not create here"
        ) from error


def _read_entries(source: IO[bytes]) -> Iterator[tuple[str, TarEntry, bytes]]:
    """Yield each entry's overlay marker, its metadata and its default ACL."""
    while (line := source.readline(_BYTES_MAX)) != _END:
        if not line.endswith(b"\n") and len(line) < _BYTES_MAX:
            raise EOFError
        try:
            marker, fields = json.loads(line)
            xattrs = {key: bytes.fromhex(value) for key, value in fields["xattrs"].items()}
            default_acl = xattrs.pop(_DEFAULT_ACL, b"")
            entry = TarEntry(**{**fields, "xattrs": xattrs})
        except (ValueError, TypeError, KeyError, AttributeError):
            raise InvalidParameter(
                f"invalid file description in the stream: {line[:80]!r}"
            ) from None
        yield marker, entry, default_acl


def _read_chunks(source: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    while True:
        offset, length = _CHUNK_HEADER.unpack(_read_exactly(source, _CHUNK_HEADER.size))
        if not length:
            return
        yield offset, _read_exactly(source, length)


def _read_exactly(source: IO[bytes], count: int) -> bytes:
    if count > _BYTES_MAX:
        raise InvalidParameter(f"a chunk of a file has {count} bytes, which exceeds the limit")
    data = source.read(count)
    if len(data) != count:
        raise EOFError
    return data


@contextlib.contextmanager
def _open_directory(root_fd: int, path: str) -> Iterator[int]:
    fd = open_in_root(root_fd, path or ".", os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield fd
    finally:
        os.close(fd)
