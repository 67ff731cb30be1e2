"""Owners, modes, extended attributes and times of extracted files, with a record of failures."""

from __future__ import annotations

import errno
import os
from collections.abc import Container
from dataclasses import dataclass, field
from typing import Any

from labkit.host.image.confined_fs import proc_path
from labkit.host.image.layers.walk import is_layer_xattr
from labkit.host.image.tar.entry import TarEntry


@dataclass(slots=True)
class ApplyResult:
    """The result of applying one layer."""

    size: int = 0
    """Bytes of file content, which is what Docker calls a layer's size."""
    entries: int = 0
    refused: dict[str, dict[str, Any]] = field(default_factory=dict)
    """For each path, the metadata that could not be set (uid, gid, device, xattrs)."""


def clear_xattrs(fd: int, kept: Container[str]) -> None:
    """Remove a directory's extended attributes that are not in `kept`."""
    for key in os.listxattr(fd):
        if is_layer_xattr(key) and key not in kept:
            os.removexattr(fd, key)


class MetadataWriter:
    """A writer of file metadata. With `require_ids`, a failure to set the owner is an error."""

    def __init__(self, result: ApplyResult, *, require_ids: bool) -> None:
        self._result = result
        self.require_ids = require_ids

    def record_refused(self, path: str, **what: Any) -> None:
        self._result.refused.setdefault(path, {}).update(what)

    def apply_to_fd(self, fd: int, entry: TarEntry, path: str) -> None:
        # chown first: it drops the set-user-id bits and file capabilities.
        try:
            os.chown(fd, entry.uid, entry.gid)
        except OSError as error:
            self._handle_chown_error(error, path, entry)
        os.fchmod(fd, entry.mode & 0o7777)
        for key, value in entry.xattrs.items():
            self._set_xattr(fd, key, value, path)

    def apply_to_name(self, parent: int, name: str, path: str, entry: TarEntry) -> None:
        try:
            os.chown(name, entry.uid, entry.gid, dir_fd=parent, follow_symlinks=False)
        except OSError as error:
            self._handle_chown_error(error, path, entry)
        if entry.kind != "symlink":
            # The file was just created in a private directory, so it cannot be a symbolic link.
            os.chmod(name, entry.mode & 0o7777, dir_fd=parent)
        for key, value in entry.xattrs.items():
            self._set_xattr(proc_path(parent, name), key, value, path)
        times = (entry.mtime_ns, entry.mtime_ns)
        os.utime(name, ns=times, dir_fd=parent, follow_symlinks=False)

    def _handle_chown_error(self, error: OSError, path: str, entry: TarEntry) -> None:
        # EINVAL: the ID is not mapped in this user namespace (chown(2)).
        if self.require_ids or error.errno not in (errno.EPERM, errno.EINVAL):
            raise error
        self.record_refused(path, uid=entry.uid, gid=entry.gid)

    def _set_xattr(self, target: int | str, key: str, value: bytes, path: str) -> None:
        if key.startswith(("trusted.", "user.overlay.", "user.labkit.")):
            return  # an archive must not set overlay markers
        try:
            if isinstance(target, int):
                os.setxattr(target, key, value)
            else:
                os.setxattr(target, key, value, follow_symlinks=False)
        except OSError as error:
            if error.errno not in (errno.EPERM, errno.ENOTSUP, errno.EINVAL, errno.ERANGE):
                raise
            refused_xattrs = self._result.refused.setdefault(path, {}).setdefault("xattrs", {})
            refused_xattrs[key] = value.hex()
