"""The server side of `docker cp`: HEAD, GET and PUT /containers/X/archive.

Paths are taken as the user wrote them: `/etc/` and `/etc/.` follow a symlink, `/etc` does not.
"""

from __future__ import annotations

import asyncio
import base64
import errno
import json
import os
import posixpath
import stat
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, replace
from shlex import quote
from typing import TYPE_CHECKING

from labkit.base.errors import Forbidden, InvalidParameter, NotFound, SystemFailure
from labkit.base.files.directories import open_directory
from labkit.host.engine.core.rootfs import root_of
from labkit.host.engine.files.extract import ExtractOptions, unpack
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.timestamps import format_time
from labkit.host.engine.process.userns_remap import IdMapping, ids_of_process
from labkit.host.engine.process.users import resolve_user
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.image.confined_fs import open_in_root, resolve_in_root
from labkit.host.image.layers.diff import TreeArchiver
from labkit.host.image.layers.walk import walk
from labkit.host.image.tar.decompress import decompressor
from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.reader import ByteSource
from labkit.host.image.tar.writer import TarWriter

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.files.container_fs import ContainerFiles
    from labkit.host.image.store.snapshots import Snapshotter


_DIRECTORY_FLAGS = os.O_PATH | os.O_DIRECTORY

# Go's io/fs FileMode: bits above the permissions.
_TYPES = {
    stat.S_IFDIR: 1 << 31,
    stat.S_IFLNK: 1 << 27,
    stat.S_IFBLK: 1 << 26,
    stat.S_IFIFO: 1 << 25,
    stat.S_IFSOCK: 1 << 24,
    stat.S_IFCHR: 1 << 26 | 1 << 21,
}
_SPECIAL = ((stat.S_ISUID, 1 << 23), (stat.S_ISGID, 1 << 22), (stat.S_ISVTX, 1 << 20))


@dataclass(frozen=True, slots=True)
class ResolvedPath:
    """A descriptor of a parent directory and a name in it (`.` is the directory itself)."""

    folder: int
    name: str
    stat: os.stat_result


def base_name(path: str) -> str:
    """Return the last element of `path`, like Go's filepath.Base: `.` and `/` are unchanged."""
    trimmed = path.rstrip("/")
    return trimmed.rpartition("/")[2] if trimmed else "/"


@contextmanager
def resolve_path(root: int, path: str) -> Iterator[ResolvedPath]:
    """Resolve `path` inside `root`, following its last element only if it ends in `/` or `/.`.

    Raises OSError as openat2(2) does.
    """
    parent, _, last = path.rpartition("/")
    if last in ("", ".", ".."):
        parent, last = path, "."
    parent_fd = open_in_root(root, parent or ".", _DIRECTORY_FLAGS, cross_mounts=True)
    try:
        yield ResolvedPath(parent_fd, last, os.stat(last, dir_fd=parent_fd, follow_symlinks=False))
    finally:
        os.close(parent_fd)


def _go_mode(mode: int) -> int:
    go_mode = stat.S_IMODE(mode) & 0o777 | _TYPES.get(stat.S_IFMT(mode), 0)
    for bit, go_bit in _SPECIAL:
        if mode & bit:
            go_mode |= go_bit
    return go_mode


def path_stat_header(root: int, path: str, found: os.stat_result) -> str:
    """Return the value of X-Docker-Container-Path-Stat: a base64-encoded JSON object."""
    is_link = stat.S_ISLNK(found.st_mode)
    path_stat = {
        "name": base_name(path),
        "size": found.st_size,
        "mode": _go_mode(found.st_mode),
        "mtime": format_time(found.st_mtime_ns),
        "linkTarget": resolve_in_root(root, path) if is_link else "",
    }
    return base64.b64encode(json.dumps(path_stat, separators=(",", ":")).encode()).decode()


_HEAD_BYTES = 4


@dataclass(frozen=True, slots=True)
class ReadableArchive:
    """The result of a GET: the stat header, and a function that writes the tar (in a thread)."""

    header: str
    write: Callable[[Callable[[bytes], object]], None]


def _absolute(path: str) -> str:
    """Return `path` as a normalized absolute path, keeping a trailing `/` or `/.`."""
    clean = posixpath.normpath("/" + path.lstrip("/"))
    if path == "." or path.endswith("/."):
        return clean.rstrip("/") + "/."
    if clean == "/":
        return clean
    return clean + "/" if path.endswith("/") else clean


def _not_found_error(container: Container, path: str) -> NotFound:
    directory = quote(posixpath.dirname(path) or "/")
    return NotFound(
        f"Could not find the file {path} in container {container.name}",
        hint=f"`docker exec {container.name} ls -l {directory}` lists the existing files",
    )


def _open_error(container: Container, path: str, error: OSError) -> Exception:
    if isinstance(error, FileNotFoundError | NotADirectoryError):
        return _not_found_error(container, path)
    if error.errno in (errno.ENAMETOOLONG, errno.ELOOP):
        return InvalidParameter(f"cannot open {path[:100]}…: {error.strerror}")
    return SystemFailure(f"cannot open {path} in container {container.name}: {error.strerror}")


class Archives:
    """The service behind `docker cp`, for copies to and from containers."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        files: ContainerFiles,
        snapshots: Snapshotter,
    ) -> None:
        self._containers = containers
        self._events = events
        self._files = files
        self._snapshots = snapshots

    async def stat(self, reference: str, path: str) -> str:
        """Return the value of X-Docker-Container-Path-Stat for `path` (HEAD)."""
        container = self._containers.find(reference)
        absolute_path = _absolute(path)
        async with self._files.open_root(container) as root:

            def read_header() -> str:
                with resolve_path(root, absolute_path) as resolved:
                    return path_stat_header(root, absolute_path, resolved.stat)

            try:
                return await asyncio.to_thread(read_header)
            except OSError as error:
                raise _open_error(container, path, error) from error

    @asynccontextmanager
    async def read(self, reference: str, path: str) -> AsyncIterator[ReadableArchive]:
        """Provide a tar of a file, link or directory tree (GET).

        Member names start with the last element of `path`.
        """
        container = self._containers.find(reference)
        absolute_path = _absolute(path)
        async with self._files.open_root(container) as root:
            ids = _ids_of(container)

            def read_header() -> str:
                with resolve_path(root, absolute_path) as resolved:
                    return path_stat_header(root, absolute_path, resolved.stat)

            try:
                header = await asyncio.to_thread(read_header)
            except OSError as error:
                raise _open_error(container, path, error) from error
            yield ReadableArchive(header, lambda write: _write_tar(root, absolute_path, write, ids))
        await self._events.container_event(container, "archive-path")

    async def write(
        self,
        reference: str,
        path: str,
        source: ByteSource,
        *,
        keep_kinds: bool = False,
        copy_owner: bool = False,
    ) -> None:
        """Extract the tar `source`, compressed or not, into the existing directory `path` (PUT).

        With `copy_owner`, the container's user owns the new files. `source` is read in a thread.
        """
        container = self._containers.find(reference)
        absolute_path = _absolute(path)
        async with self._files.open_root(container) as root:
            owner = await self._user_of(container) if copy_owner else None
            ids = _ids_of(container)

            def extract() -> None:
                try:
                    directory_fd = open_in_root(root, absolute_path, os.O_PATH, cross_mounts=True)
                except OSError as error:
                    raise _open_error(container, path, error) from error
                is_directory = stat.S_ISDIR(os.fstat(directory_fd).st_mode)
                os.close(directory_fd)
                if not is_directory:
                    raise InvalidParameter("extraction point is not a directory")
                real_path = resolve_in_root(root, absolute_path)
                _check_writable(container, real_path)
                peeked = _PeekedSource(source)
                options = ExtractOptions(
                    root,
                    real_path,
                    keep_kinds=keep_kinds,
                    owner=owner,
                    outside=None if ids is None else ids.outside,
                )
                tar_stream = decompressor(peeked, peeked.head)
                if ids is None:
                    unpack(options, tar_stream)
                else:
                    ids.as_root(lambda: unpack(options, tar_stream))

            await asyncio.to_thread(extract)
        await self._events.container_event(container, "extract-to-dir")

    async def _user_of(self, container: Container) -> tuple[int, int] | None:
        if not container.config.user:
            return None
        files = RootFiles(await root_of(self._snapshots, container))
        user = await asyncio.to_thread(resolve_user, files, container.config.user, ())
        return user.uid, user.gid


class _IdMappingWriter(TarWriter):
    """A tar writer that maps owners to their IDs inside the container's user namespace."""

    def __init__(self, write: Callable[[bytes], object], ids: IdMapping) -> None:
        super().__init__(write)
        self._ids = ids

    def add(self, entry: TarEntry, content: Iterable[tuple[int, bytes]] = ()) -> None:
        uid, gid = self._ids.inside(entry.uid, entry.gid)
        super().add(replace(entry, uid=uid, gid=gid), content)


def _ids_of(container: Container) -> IdMapping | None:
    """Return the ID mapping of a running container's user namespace, if it has one."""
    shim = container.shim
    return None if shim is None else ids_of_process(shim.init_pid)


def _pseudo_filesystem_devices(root: int) -> set[int]:
    """Return the device numbers of /proc, /sys and /dev, which a copy of `/` leaves empty."""
    devices = set()
    for name in ("proc", "sys", "dev"):
        with suppress(OSError):
            devices.add(os.stat(name, dir_fd=root, follow_symlinks=False).st_dev)
    return devices - {os.fstat(root).st_dev}


def _write_tar(
    root: int, path: str, write: Callable[[bytes], object], ids: IdMapping | None = None
) -> None:
    writer = TarWriter(write) if ids is None else _IdMappingWriter(write, ids)
    members = TreeArchiver(writer)
    base = base_name(path)
    with resolve_path(root, path) as resolved:
        members.add(base, resolved.stat, resolved.folder, resolved.name)
        if stat.S_ISDIR(resolved.stat.st_mode):
            directory_fd = open_directory(resolved.name, dir_fd=resolved.folder)
            try:
                # The client replaces `base`, including the slash, with its own name.
                name_prefix, prefix = ("/", "") if base == "/" else ("", base)
                skipped_devices = _pseudo_filesystem_devices(root) if path in ("/", "/.") else ()
                for member_path, member_stat, parent_fd, name in walk(
                    directory_fd, prefix, closed=skipped_devices
                ):
                    members.add(name_prefix + member_path, member_stat, parent_fd, name)
            finally:
                os.close(directory_fd)
    writer.close()


class _PeekedSource:
    """A byte source whose first bytes have been read ahead to detect the compression."""

    def __init__(self, source: ByteSource) -> None:
        self._source = source
        self.head = b""
        while len(self.head) < _HEAD_BYTES and (chunk := source.read(_HEAD_BYTES - len(self.head))):
            self.head += chunk
        self._unread = self.head

    def read(self, size: int, /) -> bytes:
        if self._unread:
            chunk, self._unread = self._unread[:size], self._unread[size:]
            return chunk
        return self._source.read(size)


def _check_writable(container: Container, path: str) -> None:
    """Raise Forbidden with Docker's message if `path` is read-only. The kernel enforces it
    anyway.
    """
    covering = ""
    writable = not container.host.readonly_rootfs
    for mount in container.definition.mounts:
        target = mount.target.rstrip("/")
        inside = path == target or path.startswith(target + "/")
        if mount.kind != "tmpfs" and inside and len(target) > len(covering):
            covering, writable = target, mount.writable
    if not writable:
        subject = "mounted volume" if covering else "container rootfs"
        raise Forbidden(f"{subject} is marked read-only")
