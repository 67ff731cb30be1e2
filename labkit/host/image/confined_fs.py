"""File operations confined to one directory, using descriptors.

A path written by an archive or a container is untrusted: it may pass through a symbolic link that
leads out of the tree. Paths are therefore resolved by openat2(2) with RESOLVE_IN_ROOT, which treats
the directory as `/`. On kernels before 5.6, and in sandboxes that filter the call, a component-wise
walk does the same, and never lets the kernel follow a link.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import itertools
import os
import stat
import struct
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import IO

from labkit.base.files.directories import open_directory

O_DIRECTORY_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
"""For `open_in_root`. With os.open they are not enough: use `open_directory`."""
_SYS_OPENAT2 = 437  # the same number on every architecture
# From linux/openat2.h and linux/fs.h.
_RESOLVE_NO_XDEV = 0x01
_RESOLVE_NO_MAGICLINKS = 0x02
_RESOLVE_IN_ROOT = 0x10
_FS_IOC_GETFLAGS = 0x80086601
_FS_IOC_SETFLAGS = 0x40086602
_FS_IMMUTABLE_FL = 0x10
_FS_APPEND_FL = 0x20
_MAX_LINKS = 255
_PATH_MAX = 4096
_O_PATH_DIRECTORY = os.O_PATH | os.O_DIRECTORY
_unique = itertools.count()


class _OpenHow(ctypes.Structure):
    _fields_ = [
        ("flags", ctypes.c_uint64),
        ("mode", ctypes.c_uint64),
        ("resolve", ctypes.c_uint64),
    ]


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _openat2(
    root_fd: int, path: str, flags: int, mode: int, xdev_flag: int = _RESOLVE_NO_XDEV
) -> int:
    how = _OpenHow(flags, mode, _RESOLVE_IN_ROOT | _RESOLVE_NO_MAGICLINKS | xdev_flag)
    while True:
        fd = int(
            _libc().syscall(
                _SYS_OPENAT2,
                root_fd,
                os.fsencode(path or "."),
                ctypes.byref(how),
                ctypes.sizeof(how),
            )
        )
        if fd >= 0:
            return fd
        code = ctypes.get_errno()
        # EAGAIN: a concurrent rename raced with resolving `..`; retrying is safe.
        if code not in (errno.EAGAIN, errno.EINTR):
            raise OSError(code, os.strerror(code), path)


@cache
def _has_openat2() -> bool:
    fd = os.open("/", os.O_PATH | os.O_CLOEXEC)
    try:
        os.close(_openat2(fd, ".", os.O_PATH | os.O_CLOEXEC, 0))
    except OSError as error:
        # A seccomp filter older than openat2 (Linux 5.6) may return EPERM for it.
        if error.errno in (errno.ENOSYS, errno.EPERM):
            return False
        raise
    finally:
        os.close(fd)
    return True


def open_in_root(
    root_fd: int, path: str, flags: int, mode: int = 0, *, cross_mounts: bool = False
) -> int:
    """Open `path` as if the directory `root_fd` were `/`, and return a close-on-exec descriptor.

    Symbolic links are resolved inside the root. Mount points are crossed only with `cross_mounts`,
    which is for a container's root with its volumes. Without openat2, they always are.
    """
    flags |= os.O_CLOEXEC
    if _has_openat2():
        return _openat2(root_fd, path, flags, mode, 0 if cross_mounts else _RESOLVE_NO_XDEV)
    if len(os.fsencode(path)) >= _PATH_MAX:
        raise OSError(errno.ENAMETOOLONG, os.strerror(errno.ENAMETOOLONG), path)
    directories = [root_fd]
    try:
        name = _descend(directories, path, follow_last=not flags & (os.O_NOFOLLOW | os.O_EXCL))
        if flags & os.O_DIRECTORY and not flags & os.O_PATH:
            return open_directory(name, dir_fd=directories[-1])
        return os.open(name, flags | os.O_NOFOLLOW, mode, dir_fd=directories[-1])
    finally:
        for fd in directories[1:]:
            os.close(fd)


def _descend(directories: list[int], path: str, *, follow_last: bool) -> str:
    """Append each directory of `path` to a list that has the root, and return the last name."""
    pending, links = _reversed_names(path), 0
    while pending:
        name, target = pending.pop(), ""
        if name == "..":
            if len(directories) > 1:
                os.close(directories.pop())
            continue
        if pending or follow_last:
            with contextlib.suppress(OSError):  # it is no link
                target = os.readlink(name, dir_fd=directories[-1])
        if target:
            links += 1
            if links > _MAX_LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
            pending += _reversed_names(target)
            while target.startswith("/") and len(directories) > 1:
                os.close(directories.pop())
        elif pending:
            directories.append(os.open(name, os.O_PATH | O_DIRECTORY_FLAGS, dir_fd=directories[-1]))
        else:
            return name
    return "."


def _reversed_names(path: str) -> list[str]:
    return [name for name in reversed(path.split("/")) if name not in ("", ".")]


def proc_path(dir_fd: int, name: str) -> str:
    """Return a /proc path to `name` in `dir_fd`, for calls that take no descriptor (xattrs)."""
    return f"/proc/self/fd/{dir_fd}/{name}"


def _clear_flags(dir_fd: int, name: str) -> None:
    """Drop the immutable and append-only flags, on which unlink fails even for root."""
    with contextlib.suppress(OSError):
        fd = os.open(
            name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC, dir_fd=dir_fd
        )
        try:
            flags = bytearray(fcntl.ioctl(fd, _FS_IOC_GETFLAGS, bytes(8)))
            value = struct.unpack_from("=I", flags)[0]
            if value & (_FS_IMMUTABLE_FL | _FS_APPEND_FL):
                struct.pack_into("=I", flags, 0, value & ~(_FS_IMMUTABLE_FL | _FS_APPEND_FL))
                fcntl.ioctl(fd, _FS_IOC_SETFLAGS, bytes(flags))
        finally:
            os.close(fd)


def _make_removable(dir_fd: int, name: str) -> None:
    """Clear the flags and modes of `name` and its parent that prevent removing or renaming it."""
    _clear_flags(dir_fd, name)
    _clear_flags(dir_fd, ".")
    with contextlib.suppress(OSError):
        os.fchmod(dir_fd, 0o700)
    with contextlib.suppress(OSError):
        status = os.stat(name, dir_fd=dir_fd, follow_symlinks=False)
        if stat.S_ISDIR(status.st_mode):
            os.chmod(name, 0o700, dir_fd=dir_fd)


@contextlib.contextmanager
def _opened(dir_fd: int, name: str) -> Iterator[int]:
    try:
        fd = open_directory(name, dir_fd=dir_fd)
    except PermissionError:
        _make_removable(dir_fd, name)
        fd = open_directory(name, dir_fd=dir_fd)
    try:
        yield fd
    finally:
        os.close(fd)


def remove_tree(name: str, *, dir_fd: int) -> None:
    """Remove a file or a tree of any depth; a missing name is not an error.

    Non-empty subdirectories are first moved directly under the top directory, so depth needs
    neither recursion nor descriptors, and no path has more than two components.
    """
    try:
        status = os.stat(name, dir_fd=dir_fd, follow_symlinks=False)
    except FileNotFoundError:
        return
    if not stat.S_ISDIR(status.st_mode):
        _retry(lambda: os.unlink(name, dir_fd=dir_fd), dir_fd, name)
        return
    with _opened(dir_fd, name) as top_fd:
        pending = _empty_directory(top_fd, top_fd)
        while pending:
            moved = pending.pop()
            with _opened(top_fd, moved) as fd:
                pending += _empty_directory(fd, top_fd)
            _retry(lambda moved=moved: os.rmdir(moved, dir_fd=top_fd), top_fd, moved)
    _retry(lambda: os.rmdir(name, dir_fd=dir_fd), dir_fd, name)


def discard_tree(folder: Path) -> None:
    """Remove an untrusted tree of any depth, ignoring errors.

    shutil.rmtree would fail at Python's recursion limit.
    """
    with contextlib.suppress(OSError):
        parent = open_directory(folder.parent)
        try:
            remove_tree(folder.name, dir_fd=parent)
        finally:
            os.close(parent)


def _empty_directory(fd: int, top_fd: int) -> list[str]:
    """Empty the directory `fd`, moving non-empty subdirectories to `top_fd`; return their names."""
    moved: list[str] = []
    for name in os.listdir(fd):
        try:
            status = os.stat(name, dir_fd=fd, follow_symlinks=False)
            if not stat.S_ISDIR(status.st_mode):
                _retry(lambda name=name: os.unlink(name, dir_fd=fd), fd, name)
                continue
            try:
                os.rmdir(name, dir_fd=fd)
            except OSError:
                if fd == top_fd:
                    moved.append(name)
                    continue
                target = f".labkit-remove-{os.getpid()}-{next(_unique)}"
                _retry(
                    lambda name=name, target=target: os.rename(
                        name, target, src_dir_fd=fd, dst_dir_fd=top_fd
                    ),
                    fd,
                    name,
                )
                moved.append(target)
        except FileNotFoundError:
            continue
    return moved


def _retry(action: object, dir_fd: int, name: str) -> None:
    """Run `action`; on PermissionError, make `name` removable and try once more."""
    assert callable(action)
    try:
        action()
    except FileNotFoundError:
        return
    except PermissionError:
        _make_removable(dir_fd, name)
        action()


# -- path resolution ---------------------------------------------------------------------


def resolve_in_root(root: int, path: str) -> str:
    """Return the absolute path inside `root` to which `path` resolves after following links.

    Missing components are kept as written. The result is only informational; it is not safe to
    open.
    """
    return _resolve(root, path)[0]


def _resolve(root: int, path: str) -> tuple[str, bool]:
    """Return the resolved path, and whether it has too many links to follow them all."""
    resolved: list[str] = []
    pending = _reversed_names(path)
    links = 0
    while pending:
        part = pending.pop()
        if part == "..":
            del resolved[-1:]
            continue
        target = _link_target(root, resolved, part) if links < _MAX_LINKS else None
        if target is None:
            resolved.append(part)
            continue
        links += 1
        if target.startswith("/"):
            resolved.clear()
        pending += _reversed_names(target)
    return "/" + "/".join(resolved), links == _MAX_LINKS


def _link_target(root: int, resolved: list[str], name: str) -> str | None:
    try:
        dir_fd = open_in_root(root, "/".join(resolved) or ".", _O_PATH_DIRECTORY, cross_mounts=True)
    except OSError:
        return None
    try:
        return os.readlink(name, dir_fd=dir_fd)
    except OSError:
        return None
    finally:
        os.close(dir_fd)


def path_in_process_root(pid: int, path: str) -> str:
    """Return a path by which this process can open `path` in the mount namespace of `pid`.

    Links are resolved inside that namespace; otherwise an absolute link such as /var/run would lead
    to the host's files. Use it only for trusted trees, and `ConfinedRoot` for others.
    """
    proc_root = f"/proc/{pid}/root"
    try:
        root = os.open(proc_root, _O_PATH_DIRECTORY | os.O_CLOEXEC)
    except OSError:
        return proc_root + path
    try:
        resolved, has_links = _resolve(root, path)
        # The kernel would follow a remaining link from our root. Nothing opens below a device.
        return proc_root + ("/dev/null/too-many-links" if has_links else resolved)
    finally:
        os.close(root)


class ConfinedRoot:
    """The files below a root that containers can change, such as a node's /proc/PID/root.

    Paths are resolved as if that root were `/`, across mounts. Methods raise OSError.
    """

    def __init__(self, root: str | Path) -> None:
        self._root = root

    @contextlib.contextmanager
    def open(self, path: str, flags: int = os.O_PATH, mode: int = 0) -> Iterator[int]:
        """Yield a descriptor of `path`."""
        with _closing(os.open(self._root, _O_PATH_DIRECTORY)) as root:
            # Resolving first follows a link in the last component, whatever the flags.
            fd = open_in_root(root, resolve_in_root(root, path), flags, mode, cross_mounts=True)
        with _closing(fd):
            yield fd

    def mode(self, path: str) -> int:
        """Return the type and permissions of `path`, or 0 if it cannot be reached."""
        with contextlib.suppress(OSError), self.open(path) as fd:
            return os.fstat(fd).st_mode
        return 0

    def open_file(self, path: str, *, write: bool = False) -> IO[bytes]:
        """Open a regular file, never a pipe or a device. `write` creates but does not truncate."""
        if write:
            create = os.O_WRONLY | os.O_CREAT | os.O_EXCL
            with contextlib.suppress(FileExistsError), self.open(path, create, 0o644) as fd:
                return open(os.dup(fd), "wb")
        with self.open(path) as fd:
            if not stat.S_ISREG(os.fstat(fd).st_mode):
                raise OSError(errno.EINVAL, "not a regular file", path)
            return open(f"/proc/self/fd/{fd}", "r+b" if write else "rb")

    def make_directories(self, path: str, mode: int = 0o755) -> None:
        """Create a directory and its missing parents, each with exactly this mode."""
        if stat.S_ISDIR(self.mode(path)):
            return
        with _closing(os.open(self._root, _O_PATH_DIRECTORY)) as root:
            resolved = Path(resolve_in_root(root, path))
            for directory in (*reversed(resolved.parents[:-1]), resolved):
                above = str(directory.parent)
                parent = open_in_root(root, above, _O_PATH_DIRECTORY, cross_mounts=True)
                with _closing(parent), contextlib.suppress(FileExistsError):
                    os.mkdir(directory.name, mode, dir_fd=parent)
                    with _closing(open_directory(directory.name, dir_fd=parent)) as created:
                        os.fchmod(created, mode)

    def directory(self, path: str, mode: int = 0o755) -> contextlib.AbstractContextManager[int]:
        """Open a directory, which is created with `mode` if it is missing."""
        self.make_directories(path, mode)
        return self.open(path, O_DIRECTORY_FLAGS)

    def discard(self, path: str) -> None:
        """Remove a file, link or tree, ignoring errors."""
        directory, name = os.path.split(path)
        with contextlib.suppress(OSError), self.open(directory, O_DIRECTORY_FLAGS) as parent:
            remove_tree(name, dir_fd=parent)


@contextlib.contextmanager
def _closing(fd: int) -> Iterator[int]:
    try:
        yield fd
    finally:
        os.close(fd)
