"""Extraction of a layer's tar entries into a directory, which they cannot escape.

There are three ways to handle whiteouts. `overlay` writes the markers of overlayfs (a 0:0 character
device, an opaque attribute), for a directory that becomes a lower layer. `merge` deletes the files,
for a directory that already holds the lower layers (hosts without overlayfs, flattened copies).
With `none` the archive is not a layer, and `.wh.NAME` is an ordinary name.

Metadata that an unprivileged user cannot set (other owners, device nodes, some attributes) is
recorded in `ApplyResult.refused` instead of causing a failure, because a lab mainly needs the
content.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Literal, Self

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.directories import open_directory
from labkit.host.image.confined_fs import open_in_root, proc_path, remove_tree
from labkit.host.image.layers.walk import is_layer_xattr
from labkit.host.image.layers.whiteouts import is_whiteout, make_whiteout, set_opaque
from labkit.host.image.tar.entry import OPAQUE_MARK, WHITEOUT_PREFIX, TarEntry, clean_name
from labkit.host.image.tar.reader import TarReader

_CACHED_PARENTS = 32
_NEW_FILE = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC


@dataclass(slots=True)
class ApplyResult:
    """The result of applying one layer."""

    size: int = 0
    """Bytes of file content, which is what Docker calls a layer's size."""
    entries: int = 0
    refused: dict[str, dict[str, Any]] = field(default_factory=dict)
    """For each path, the metadata that could not be set (uid, gid, device, xattrs)."""


def _clear_xattrs(fd: int, kept: Container[str]) -> None:
    """Remove a directory's extended attributes that are not in `kept`."""
    for key in os.listxattr(fd):
        if is_layer_xattr(key) and key not in kept:
            os.removexattr(fd, key)


class _MetadataWriter:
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


class LayerApplier:
    """An extractor of tar entries into the directory `root_fd`; use it as a context manager."""

    def __init__(
        self,
        root_fd: int,
        *,
        deletions: Literal["overlay", "merge", "none"] = "overlay",
        ids: Literal["record", "require"] = "record",
    ) -> None:
        self._root = root_fd
        self._overlay = deletions == "overlay"
        self._deletes = deletions != "none"
        self._parents: dict[tuple[str, ...], int] = {}
        self._dir_mtimes: list[tuple[list[str], int]] = []  # times are set last
        self._seen: set[str] = set()
        self.result = ApplyResult()
        self._metadata = _MetadataWriter(self.result, require_ids=ids == "require")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc: object) -> None:
        self._close_parents()

    def apply(self, reader: TarReader) -> ApplyResult:
        """Apply all entries of `reader`, then set the modification times of the directories."""
        for entry in reader:
            self.add(entry, reader.content())
        return self.finish()

    def add(self, entry: TarEntry, content: Iterable[tuple[int, bytes]] = ()) -> None:
        """Apply one entry."""
        parts = clean_name(entry.name)
        self.result.entries += 1
        # Only here, between entries: while one is applied, its parent's descriptor must stay open.
        if len(self._parents) >= _CACHED_PARENTS:
            self._close_parents()
        try:
            if not parts:
                self._apply_root(entry)
            elif self._deletes and parts[-1].startswith(WHITEOUT_PREFIX):
                self._apply_whiteout(parts)
            else:
                self._apply_entry(parts, entry, content)
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EIO, errno.EMFILE, errno.EROFS):
                raise SystemFailure(
                    f"cannot apply the layer: {entry.name}: {error.strerror}",
                    hint="free some space, for example with docker system prune",
                ) from error
            raise InvalidParameter(
                f"cannot apply the layer: {entry.name!r}: {error.strerror}"
            ) from error

    def finish(self) -> ApplyResult:
        """Set the directories' modification times, deepest first, and return the result."""
        # This must come last, because creating an entry changes its directory's time.
        for parts, mtime_ns in reversed(self._dir_mtimes):
            with contextlib.suppress(OSError):
                fd = self._parent_fd(parts, create=False)
                os.utime(fd, ns=(mtime_ns, mtime_ns))
        self._close_parents()
        return self.result

    # -- parents ---------------------------------------------------------------------------

    def _close_parents(self) -> None:
        for fd in self._parents.values():
            os.close(fd)
        self._parents.clear()

    def _parent_fd(self, parts: list[str], *, create: bool = True) -> int:
        """Return a descriptor of the directory `parts`, created with mode 0755 if it is missing."""
        if not parts:
            return self._root
        key = tuple(parts)
        fd = self._parents.get(key)
        if fd is not None:
            return fd
        try:
            fd = open_in_root(self._root, "/".join(parts), os.O_RDONLY | os.O_DIRECTORY)
        except (FileNotFoundError, NotADirectoryError):
            if not create:
                raise
            fd = self._make_parents(parts)
        self._parents[key] = fd
        return fd

    def _make_parents(self, parts: list[str]) -> int:
        """Open the directory `parts`, creating missing ancestors, with few descriptors open."""
        parent_fd = os.dup(self._root)
        try:
            for length in range(1, len(parts) + 1):
                path = "/".join(parts[:length])
                try:
                    fd = open_in_root(self._root, path, os.O_RDONLY | os.O_DIRECTORY)
                except (FileNotFoundError, NotADirectoryError):
                    _make_implied_directory(parent_fd, parts[length - 1])
                    fd = open_in_root(self._root, path, os.O_RDONLY | os.O_DIRECTORY)
                os.close(parent_fd)
                parent_fd = fd
            return os.dup(parent_fd)
        finally:
            os.close(parent_fd)

    # -- deletions -------------------------------------------------------------------------

    def _apply_whiteout(self, parts: list[str]) -> None:
        """Apply a whiteout to the lower layers; entries of this layer stay, in either order."""
        name = parts[-1]
        try:
            parent = self._parent_fd(parts[:-1], create=self._overlay)
        except FileNotFoundError:
            return  # the parent directory does not exist
        if name == OPAQUE_MARK:
            if self._overlay:
                set_opaque(parent)
            else:
                self._remove_lower_entries(parts[:-1], os.listdir(parent))
            return
        if name.startswith(WHITEOUT_PREFIX * 2):
            return  # bookkeeping of aufs, which Docker skips as well
        target = name.removeprefix(WHITEOUT_PREFIX)
        if target in ("", ".", ".."):
            raise InvalidParameter(f"cannot apply the layer: a deletion of {target!r}")
        if "/".join([*parts[:-1], target]) not in self._seen:
            self._remove(parent, target)
            if self._overlay:
                make_whiteout(parent, target)
        elif self._overlay:
            with contextlib.suppress(NotADirectoryError), _directory(parent, target) as fd:
                set_opaque(fd)
        else:
            self._remove_lower_entries(parts[:-1], [target])

    def _remove_lower_entries(self, directory: list[str], names: list[str]) -> None:
        """Remove `names` from a directory, except what this layer has written, at any depth."""
        pending = [(directory, name) for name in names]
        while pending:
            directory, name = pending.pop()
            parent, parts = self._parent_fd(directory), [*directory, name]
            if "/".join(parts) in self._seen:
                with contextlib.suppress(NotADirectoryError), _directory(parent, name) as fd:
                    pending += [(parts, child) for child in os.listdir(fd)]
            else:
                remove_tree(name, dir_fd=parent)
            self._close_parents_except(parent)

    def _remove(self, parent: int, name: str) -> None:
        remove_tree(name, dir_fd=parent)
        self._close_parents_except(parent)

    def _close_parents_except(self, keep: int) -> None:
        """Close all cached descriptors but `keep`; their directories may be removed or moved."""
        for key, fd in list(self._parents.items()):
            if fd != keep:
                os.close(fd)
                del self._parents[key]

    # -- members ---------------------------------------------------------------------------

    def _apply_root(self, entry: TarEntry) -> None:
        if entry.kind != "dir":
            raise InvalidParameter(f"cannot apply the layer: its root is a {entry.kind}")
        self._metadata.apply_to_fd(self._root, entry, "")
        self._dir_mtimes.append(([], entry.mtime_ns))

    def _apply_entry(
        self, parts: list[str], entry: TarEntry, content: Iterable[tuple[int, bytes]]
    ) -> None:
        parent = self._parent_fd(parts[:-1])
        name = parts[-1]
        path = "/".join(parts)
        if entry.kind == "file":
            # Nearly every file is new, so try O_EXCL first and save a stat call.
            fd = self._new_file(parent, name)
            if fd >= 0:
                self._mark_seen(path)
                self._write_file(fd, path, entry, content)
                return
        try:
            existing: os.stat_result | None = os.stat(name, dir_fd=parent, follow_symlinks=False)
        except FileNotFoundError:
            existing = None
        replaces_whiteout = False
        if existing is not None and not (entry.kind == "dir" and stat.S_ISDIR(existing.st_mode)):
            if entry.kind == "link" and self._same_file(parent, name, entry):
                return
            replaces_whiteout = self._overlay and is_whiteout(existing, parent, name)
            self._remove(parent, name)
            existing = None
        self._mark_seen(path)
        if entry.kind == "dir":
            self._apply_directory(
                parent, name, parts, entry, exists=existing is not None, opaque=replaces_whiteout
            )
        elif entry.kind == "file":
            fd = self._new_file(parent, name)
            if fd < 0:
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), name)
            self._write_file(fd, path, entry, content)
        elif entry.kind == "link":
            self._hard_link(parent, name, entry)
        elif entry.kind == "symlink":
            if not entry.link:
                raise InvalidParameter(
                    f"cannot apply the layer: the symbolic link {path!r} has an empty target"
                )
            os.symlink(entry.link, name, dir_fd=parent)
            self.result.size += len(os.fsencode(entry.link))
            self._metadata.apply_to_name(parent, name, path, entry)
        else:
            self._make_node(parent, name, path, entry)

    def _mark_seen(self, path: str) -> None:
        seen = self._seen
        while path and path not in seen:
            seen.add(path)
            path = path.rpartition("/")[0]

    def _apply_directory(
        self,
        parent: int,
        name: str,
        parts: list[str],
        entry: TarEntry,
        *,
        exists: bool,
        opaque: bool,
    ) -> None:
        if not exists:
            os.mkdir(name, 0o700, dir_fd=parent)
        with _directory(parent, name) as fd:
            if opaque:
                set_opaque(fd)
            if exists:
                _clear_xattrs(fd, entry.xattrs)
            self._metadata.apply_to_fd(fd, entry, "/".join(parts))
        self._dir_mtimes.append((parts, entry.mtime_ns))

    @staticmethod
    def _new_file(parent: int, name: str) -> int:
        """Create a file and return its descriptor, or -1 if the name exists."""
        try:
            return os.open(name, _NEW_FILE, 0o600, dir_fd=parent)
        except FileExistsError:
            return -1

    def _write_file(
        self, fd: int, path: str, entry: TarEntry, content: Iterable[tuple[int, bytes]]
    ) -> None:
        """Write a new file's content and metadata, and close it."""
        try:
            position = 0
            for offset, data in content:
                if offset != position:
                    os.lseek(fd, offset, os.SEEK_SET)
                written = os.write(fd, data)
                if written < len(data):
                    _write_all(fd, data[written:])
                position = offset + len(data)
            self.result.size += entry.size
            # A sparse file may end in a hole.
            if position < entry.size:
                os.ftruncate(fd, entry.size)
            self._metadata.apply_to_fd(fd, entry, path)
            os.utime(fd, ns=(entry.mtime_ns, entry.mtime_ns))
        finally:
            os.close(fd)

    def _link_source(self, entry: TarEntry) -> tuple[int, str, str]:
        target = clean_name(entry.link)
        if not target:
            raise InvalidParameter(f"cannot apply the layer: {entry.name!r} links to the root")
        return self._parent_fd(target[:-1], create=False), target[-1], "/".join(target)

    def _same_file(self, parent: int, name: str, entry: TarEntry) -> bool:
        """Return whether a hard link already exists; an archive may list the same link twice."""
        try:
            source, source_name, _ = self._link_source(entry)
            source_stat = os.stat(source_name, dir_fd=source, follow_symlinks=False)
            link_stat = os.stat(name, dir_fd=parent, follow_symlinks=False)
        except FileNotFoundError:
            return False
        return (source_stat.st_dev, source_stat.st_ino) == (link_stat.st_dev, link_stat.st_ino)

    def _hard_link(self, parent: int, name: str, entry: TarEntry) -> None:
        try:
            source, source_name, path = self._link_source(entry)
            os.link(source_name, name, src_dir_fd=source, dst_dir_fd=parent, follow_symlinks=False)
        except FileNotFoundError:
            raise InvalidParameter(
                f"cannot apply the layer: {entry.name!r} is a hard link to {entry.link!r}, "
                "which is not in the layer"
            ) from None
        if path in self.result.refused:
            self.result.refused["/".join(clean_name(entry.name))] = self.result.refused[path]

    def _make_node(self, parent: int, name: str, path: str, entry: TarEntry) -> None:
        kinds = {"fifo": stat.S_IFIFO, "char": stat.S_IFCHR, "block": stat.S_IFBLK}
        device = os.makedev(entry.major, entry.minor)
        if entry.kind == "char" and device == 0:
            raise InvalidParameter(
                f"cannot apply the layer: {path!r} is a device 0:0, which would delete a file"
            )
        try:
            os.mknod(name, kinds[entry.kind] | 0o600, device, dir_fd=parent)
        except PermissionError:
            if self._metadata.require_ids:
                raise
            self._metadata.record_refused(
                path, device=[entry.kind, entry.major, entry.minor], mode=entry.mode
            )
            return
        self._metadata.apply_to_name(parent, name, path, entry)


def _make_implied_directory(parent_fd: int, name: str) -> None:
    """Create a directory that the archive omits: mode 0755, opaque if it replaces a whiteout."""
    had_whiteout = False
    with contextlib.suppress(FileNotFoundError):
        if not is_whiteout(os.stat(name, dir_fd=parent_fd, follow_symlinks=False), parent_fd, name):
            raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), name)
        os.unlink(name, dir_fd=parent_fd)
        had_whiteout = True
    os.mkdir(name, 0o700, dir_fd=parent_fd)
    with _directory(parent_fd, name) as fd:
        os.fchmod(fd, 0o755)
        if had_whiteout:
            set_opaque(fd)


def _write_all(fd: int, data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(fd, view) :]


@contextlib.contextmanager
def _directory(parent: int, name: str) -> Iterator[int]:
    fd = open_directory(name, dir_fd=parent)
    try:
        yield fd
    finally:
        os.close(fd)
