"""PUT /containers/X/archive: extracting a tar into a directory of a container.

The container may change its files during the extraction. Each member's directory is reopened
beneath the container's root and all operations are relative to that descriptor, so a race cannot
escape the container. The rules for replacing existing files are those of Docker's pkg/archive.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.directories import open_directory
from labkit.host.image.confined_fs import open_in_root, proc_path, remove_tree
from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.reader import ByteSource, TarReader

_DIRECTORY_FLAGS = os.O_RDONLY | os.O_DIRECTORY
_NODES = {"fifo": stat.S_IFIFO, "char": stat.S_IFCHR, "block": stat.S_IFBLK}
_IGNORED_ERRNOS = frozenset({errno.EPERM, errno.ENOTSUP, errno.EINVAL, errno.ERANGE})


@dataclass(frozen=True, slots=True)
class ExtractOptions:
    """The destination and options of an extraction.

    `owner` replaces the archive's IDs. `keep_kinds` forbids replacing a directory with a
    non-directory or the reverse (noOverwriteDirNonDir).
    """

    root: int
    folder: str
    keep_kinds: bool = False
    owner: tuple[int, int] | None = None
    outside: Callable[[int, int], tuple[int, int]] | None = None
    """The mapping from IDs in the container's user namespace to host IDs, if there is one."""

    def owner_of(self, entry: TarEntry) -> tuple[int, int]:
        """Return the host UID and GID that should own a member."""
        ids = self.owner or (entry.uid, entry.gid)
        return ids if self.outside is None else self.outside(*ids)


def unpack(where: ExtractOptions, source: ByteSource) -> None:
    """Extract the uncompressed tar `source`. Blocking: call it in a thread.

    Raises InvalidParameter if the archive is malformed or a member escapes the directory.
    """
    directories: list[tuple[str, int]] = []
    try:
        reader = TarReader(source)
        for entry in reader:
            path = _member_path(where, entry.name)
            try:
                _extract_member(where, path, entry, reader.content())
            except OSError as error:
                raise _write_error(entry, error) from error
            if entry.kind == "dir":
                directories.append((path, entry.mtime_ns))
    except InvalidParameter as error:
        message = error.message.replace("cannot read the layer archive", "cannot read the archive")
        raise InvalidParameter(message, hint=error.hint) from None
    # Directories get their times last, because creating a file in one changes its mtime.
    for path, mtime_ns in reversed(directories):
        with contextlib.suppress(OSError):
            directory_fd = _open_directory(where, path)
            try:
                os.utime(directory_fd, ns=(mtime_ns, mtime_ns))
            finally:
                os.close(directory_fd)


def _write_error(entry: TarEntry, error: OSError) -> SystemFailure | InvalidParameter:
    reason = f"cannot write {entry.name}: {error.strerror}"
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return SystemFailure(reason, hint="free some space, for example with docker system prune")
    if error.errno == errno.EROFS:
        return InvalidParameter(f"{reason}: it is mounted read-only in the container")
    return InvalidParameter(reason)


def _member_path(options: ExtractOptions, name: str) -> str:
    """Return `name` normalized relative to the destination; reject names that escape it."""
    components: list[str] = []
    for component in name.split("/"):
        if component in ("", "."):
            continue
        if component != "..":
            components.append(component)
        elif components:
            components.pop()
        else:
            raise InvalidParameter(f'"{name}" is outside of "{options.folder}"')
    return "/".join(components)


@contextlib.contextmanager
def _open_parent(options: ExtractOptions, path: str) -> Iterator[int]:
    """Open the parent directory of `path`, creating it with mode 0755 if the archive omits it."""
    parent_path = path.rpartition("/")[0]
    try:
        parent_fd = _open_directory(options, parent_path)
    except FileNotFoundError:
        _make_directories(options, parent_path.split("/") if parent_path else [])
        parent_fd = _open_directory(options, parent_path)
    try:
        yield parent_fd
    finally:
        os.close(parent_fd)


def _open_directory(options: ExtractOptions, path: str) -> int:
    return open_in_root(
        options.root, f"{options.folder}/{path}", _DIRECTORY_FLAGS, cross_mounts=True
    )


def _make_directories(options: ExtractOptions, components: list[str]) -> None:
    for depth, name in enumerate(components):
        directory_fd = _open_directory(options, "/".join(components[:depth]))
        try:
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, 0o755, dir_fd=directory_fd)
        finally:
            os.close(directory_fd)


def _extract_member(
    options: ExtractOptions, path: str, entry: TarEntry, content: Iterable[tuple[int, bytes]]
) -> None:
    if not path:
        if entry.kind == "dir":
            directory_fd = _open_directory(options, "")
            try:
                _set_metadata(directory_fd, entry, options)
            finally:
                os.close(directory_fd)
        return
    name = path.rpartition("/")[2]
    with _open_parent(options, path) as parent:
        exists = _remove_existing(options, path, parent, name, entry)
        if entry.kind == "dir":
            if not exists:
                os.mkdir(name, 0o700, dir_fd=parent)
            child_fd = open_directory(name, dir_fd=parent)
            try:
                _set_metadata(child_fd, entry, options)
            finally:
                os.close(child_fd)
        elif entry.kind == "file":
            _extract_file(parent, name, entry, content, options)
        elif entry.kind == "link":
            _extract_hard_link(options, parent, name, entry)
        elif entry.kind == "symlink":
            os.symlink(entry.link, name, dir_fd=parent)
            _set_name_metadata(parent, name, entry, options)
        else:
            _extract_node(parent, name, entry, options)


def _remove_existing(
    options: ExtractOptions, path: str, parent: int, name: str, entry: TarEntry
) -> bool:
    """Remove the file that a member replaces. Return True if an existing directory is kept."""
    try:
        existing = os.stat(name, dir_fd=parent, follow_symlinks=False)
    except FileNotFoundError:
        return False
    is_directory = stat.S_ISDIR(existing.st_mode)
    if options.keep_kinds and is_directory != (entry.kind == "dir"):
        existing_kind, new_kind = ("directory", "non-directory") if is_directory else (
            "non-directory", "directory",
        )  # fmt: skip
        target = "/".join(
            component for component in (options.folder.rstrip("/"), path) if component
        )
        raise InvalidParameter(
            f'cannot overwrite {existing_kind} "{target}" with {new_kind} "{options.folder}"'
        )
    if is_directory and entry.kind == "dir":
        return True
    if entry.kind == "link" and _is_same_file(options, existing, entry):
        return False
    remove_tree(name, dir_fd=parent)
    return False


def _is_same_file(options: ExtractOptions, existing: os.stat_result, entry: TarEntry) -> bool:
    target = _member_path(options, entry.link)
    with contextlib.suppress(OSError), _open_parent(options, target) as directory_fd:
        other = os.stat(target.rpartition("/")[2], dir_fd=directory_fd, follow_symlinks=False)
        return (existing.st_dev, existing.st_ino) == (other.st_dev, other.st_ino)
    return False


def _extract_file(
    parent: int,
    name: str,
    entry: TarEntry,
    content: Iterable[tuple[int, bytes]],
    options: ExtractOptions,
) -> None:
    # The old file has been removed. If the name exists again, the container has put something
    # there, which must not be written through.
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
    descriptor = os.open(name, flags, 0o600, dir_fd=parent)
    try:
        position = 0
        for offset, data in content:
            if offset != position:
                os.lseek(descriptor, offset, os.SEEK_SET)
            view = memoryview(data)
            while view:
                view = view[os.write(descriptor, view) :]
            position = offset + len(data)
        # A sparse file may end in a hole, for which the archive has no data.
        if position < entry.size:
            os.ftruncate(descriptor, entry.size)
        _set_metadata(descriptor, entry, options)
        os.utime(descriptor, ns=(entry.mtime_ns, entry.mtime_ns))
    finally:
        os.close(descriptor)


def _extract_hard_link(options: ExtractOptions, parent: int, name: str, entry: TarEntry) -> None:
    target = _member_path(options, entry.link)
    # If the name exists, it is already a link to the same file.
    with _open_parent(options, target) as directory_fd, contextlib.suppress(FileExistsError):
        os.link(
            target.rpartition("/")[2],
            name,
            src_dir_fd=directory_fd,
            dst_dir_fd=parent,
            follow_symlinks=False,
        )


def _extract_node(parent: int, name: str, entry: TarEntry, options: ExtractOptions) -> None:
    device = os.makedev(entry.major, entry.minor)
    try:
        os.mknod(name, _NODES[entry.kind] | 0o600, device, dir_fd=parent)
    except PermissionError:
        if entry.kind == "fifo":
            raise
        return  # a user namespace cannot create devices; Docker skips them too
    _set_name_metadata(parent, name, entry, options)


def _set_metadata(descriptor: int, entry: TarEntry, options: ExtractOptions) -> None:
    _ignore_unsupported(lambda: os.fchown(descriptor, *options.owner_of(entry)))
    # Set the mode after the owner, because chown clears the setuid bits.
    os.fchmod(descriptor, entry.mode & 0o7777)
    for key, value in entry.xattrs.items():
        if key.startswith(("user.", "security.capability")):
            _ignore_unsupported(partial(os.setxattr, descriptor, key, value))


def _set_name_metadata(parent: int, name: str, entry: TarEntry, options: ExtractOptions) -> None:
    ids = options.owner_of(entry)
    _ignore_unsupported(lambda: os.chown(name, *ids, dir_fd=parent, follow_symlinks=False))
    if entry.kind != "symlink":
        # The container may have swapped in a symlink, which chmod would follow out of its root.
        node = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)
        try:
            if not stat.S_ISLNK(os.fstat(node).st_mode):
                os.chmod(proc_path(node, "").rstrip("/"), entry.mode & 0o7777)
        finally:
            os.close(node)
    times = (entry.mtime_ns, entry.mtime_ns)
    os.utime(name, ns=times, dir_fd=parent, follow_symlinks=False)


def _ignore_unsupported(action: Callable[[], None]) -> None:
    """Run `action`, ignoring errors for operations that a user namespace does not permit."""
    try:
        action()
    except OSError as error:
        if error.errno not in _IGNORED_ERRNOS:
            raise
