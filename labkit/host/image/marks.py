"""What hides names of lower layers: marks for a deleted name, and for a folder made anew.

Layers are written with every mark that some mount reads. What a container changed is read with the
one mark alone that its mount writes and keeps from everybody else: any other is an ordinary
attribute there, which programs may set and the kernel copies up with the folder that bears it.
"""

from __future__ import annotations

import ctypes
import os
import stat
from functools import cache

from labkit.base.errors import SystemFailure
from labkit.host.image.beneath import proc_path
from labkit.host.isolation.probe import in_initial_userns, own_capabilities

__all__ = ["is_opaque", "is_whiteout", "make_whiteout", "set_opaque"]

_TRUSTED, _USER = "trusted.overlay.opaque", "user.overlay.opaque"
_OWN_OPAQUE = "user.labkit.opaque"
_OWN_WHITEOUT = "user.labkit.whiteout"
_CAP_SYS_ADMIN = 21
_OVERLAYFS = 0x794C7630


def set_opaque(dir_fd: int) -> None:
    """Mark the folder as hiding what lower layers have under its name.

    Both of overlayfs's marks are written where allowed: a mount with `userxattr` reads only the
    second. Our own is for file systems that are overlays themselves and refuse the others.
    """
    done, refusal = False, ""
    for name in (_TRUSTED, _USER, _OWN_OPAQUE):
        if done and name == _OWN_OPAQUE:
            return
        try:
            os.setxattr(dir_fd, name, b"y")
            done = done or name in (_kernels_mark(), _OWN_OPAQUE)  # one that `is_opaque` reads
        except OSError as error:
            # Not the error itself: it would keep all callers alive, with their open folders.
            refusal = str(error.strerror)
    if not done:
        raise SystemFailure(
            f"cannot mark a folder as opaque: {refusal}",
            hint="labkit's data must lie on a file system with extended attributes",
        )


def is_opaque(dir_fd: int, name: str) -> bool:
    """Whether the stack hides what lower layers have in this folder."""
    path = proc_path(dir_fd, name)
    if _is_set(path, _kernels_mark()):
        return True
    return _is_set(path, _OWN_OPAQUE) and _has_own_marks(path, os.stat(path).st_dev)


def make_whiteout(dir_fd: int, name: str) -> None:
    """Mark a name as deleted, for overlayfs where it can be used on this file system.

    overlayfs refuses its own mark on itself (a lab inside a container): an empty file of mode 0
    with an attribute says the same there, where layers are copied and never mounted.
    """
    try:
        os.mknod(name, stat.S_IFCHR, 0, dir_fd=dir_fd)
    except PermissionError:
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
        fd = os.open(name, flags, 0o000, dir_fd=dir_fd)
        try:
            os.setxattr(fd, _OWN_WHITEOUT, b"y")
        finally:
            os.close(fd)


def is_whiteout(found: os.stat_result, dir_fd: int, name: str) -> bool:
    """Whether this name is a mark for a deleted one (see make_whiteout)."""
    if stat.S_ISCHR(found.st_mode):
        return found.st_rdev == 0
    if found.st_mode != stat.S_IFREG or found.st_size:
        return False
    path = proc_path(dir_fd, name)
    return _is_set(path, _OWN_WHITEOUT) and _has_own_marks(path, found.st_dev)


def _is_set(path: str, key: str) -> bool:
    try:
        return os.getxattr(path, key, follow_symlinks=False) == b"y"
    except OSError:
        return False


@cache
def _kernels_mark() -> str:
    """The attribute that the mounts of this process keep to themselves.

    `trusted.*` takes CAP_SYS_ADMIN on the machine itself; in a user namespace overlays are mounted
    with `userxattr`.
    """
    administers = own_capabilities() >> _CAP_SYS_ADMIN & 1
    return _TRUSTED if administers and in_initial_userns() else _USER


def _has_own_marks(path: str, device: int) -> bool:
    """Whether our own marks count here: where the kernel's can be written, no layer was given one,
    and what bears it is a file of somebody's lab inside a container."""
    known = _own_marks.get(device)
    if known is None:
        known = _own_marks[device] = (
            _kind_of_file_system(path) == _OVERLAYFS or _refuses_whiteouts()
        )
    return known


_own_marks: dict[int, bool] = {}


def _kind_of_file_system(path: str) -> int:
    """statfs(2)'s f_type, the first word of its answer."""
    answer = ctypes.create_string_buffer(256)
    if ctypes.CDLL(None).statfs(os.fsencode(path), answer) < 0:
        return 0
    return ctypes.c_long.from_buffer(answer).value


def _refuses_whiteouts() -> bool:
    """Before Linux 5.8 only the machine's own root could make the kernel's marks."""
    major, minor = os.uname().release.split(".")[:2]
    return (int(major), int(minor)) < (5, 8)
