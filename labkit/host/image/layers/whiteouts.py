"""Overlayfs whiteouts and opaque directories, which hide the names of lower layers.

Layers are written with every marker that some mount reads. A container's changes are read with only
the attribute that its mount writes and reserves. Any other is an ordinary attribute there, which
programs may set and the kernel copies up with its directory.
"""

from __future__ import annotations

import ctypes
import os
import stat
from functools import cache

from labkit.base.errors import SystemFailure
from labkit.base.linux.privileges import effective_capabilities
from labkit.host.image.confined_fs import proc_path
from labkit.host.isolation.probe import in_initial_userns

_TRUSTED, _USER = "trusted.overlay.opaque", "user.overlay.opaque"
_FALLBACK_OPAQUE = "user.labkit.opaque"
_FALLBACK_WHITEOUT = "user.labkit.whiteout"
_CAP_SYS_ADMIN = 21
# OVERLAYFS_SUPER_MAGIC of statfs(2).
_OVERLAYFS = 0x794C7630


def set_opaque(dir_fd: int) -> None:
    """Mark a directory as opaque, so that it hides its contents in the lower layers.

    Both overlayfs attributes are written where permitted; a mount with `userxattr` reads only the
    second. labkit's fallback is for file systems that are overlays themselves and reject both.
    """
    is_marked, reason = False, ""
    for name in (_TRUSTED, _USER, _FALLBACK_OPAQUE):
        if is_marked and name == _FALLBACK_OPAQUE:
            return
        try:
            os.setxattr(dir_fd, name, b"y")
            # Only an attribute that `is_opaque` reads counts.
            is_marked = is_marked or name in (_opaque_xattr(), _FALLBACK_OPAQUE)
        except OSError as error:
            # Keeping the exception would keep the callers' frames and descriptors alive.
            reason = str(error.strerror)
    if not is_marked:
        raise SystemFailure(
            f"cannot mark a directory as opaque: {reason}",
            hint="LABKIT_HOME must be on a file system with extended attributes",
        )


def is_opaque(dir_fd: int, name: str) -> bool:
    """Return whether a directory hides its contents in the lower layers."""
    path = proc_path(dir_fd, name)
    if _is_set(path, _opaque_xattr()):
        return True
    return _is_set(path, _FALLBACK_OPAQUE) and _uses_fallback_markers(path, os.stat(path).st_dev)


def make_whiteout(dir_fd: int, name: str) -> None:
    """Create a whiteout, in the format of overlayfs if the file system permits it.

    overlayfs rejects whiteouts on itself (a lab inside a container). There, layers are copied and
    never mounted, and an empty file of mode 0 with an attribute is used instead.
    """
    try:
        os.mknod(name, stat.S_IFCHR, 0, dir_fd=dir_fd)  # a character device 0:0
    except PermissionError:
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
        fd = os.open(name, flags, 0o000, dir_fd=dir_fd)
        try:
            os.setxattr(fd, _FALLBACK_WHITEOUT, b"y")
        finally:
            os.close(fd)


def is_whiteout(found: os.stat_result, dir_fd: int, name: str) -> bool:
    """Return whether a file is a whiteout in either format of `make_whiteout`."""
    if stat.S_ISCHR(found.st_mode):
        return found.st_rdev == 0
    if found.st_mode != stat.S_IFREG or found.st_size:
        return False
    path = proc_path(dir_fd, name)
    return _is_set(path, _FALLBACK_WHITEOUT) and _uses_fallback_markers(path, found.st_dev)


def _is_set(path: str, key: str) -> bool:
    try:
        return os.getxattr(path, key, follow_symlinks=False) == b"y"
    except OSError:
        return False


@cache
def _opaque_xattr() -> str:
    """Return the opaque attribute that the overlay mounts of this process use.

    `trusted.*` needs CAP_SYS_ADMIN in the initial user namespace; elsewhere overlays are mounted
    with `userxattr`.
    """
    has_sys_admin = effective_capabilities() >> _CAP_SYS_ADMIN & 1
    return _TRUSTED if has_sys_admin and in_initial_userns() else _USER


def _uses_fallback_markers(path: str, device: int) -> bool:
    """Return whether labkit's fallback markers are valid on this file system.

    Where the kernel's markers can be written, a file with a fallback marker belongs to a lab inside
    a container, not to a layer.
    """
    cached = _fallback_by_device.get(device)
    if cached is None:
        cached = _fallback_by_device[device] = (
            _file_system_type(path) == _OVERLAYFS or _refuses_whiteouts()
        )
    return cached


_fallback_by_device: dict[int, bool] = {}


def _file_system_type(path: str) -> int:
    """Return the f_type of statfs(2), which is the first field of the struct."""
    statfs = ctypes.create_string_buffer(256)
    if ctypes.CDLL(None).statfs(os.fsencode(path), statfs) < 0:
        return 0
    return ctypes.c_long.from_buffer(statfs).value


def _refuses_whiteouts() -> bool:
    """Return whether the kernel is older than 5.8, where only real root can create whiteouts."""
    major, minor = os.uname().release.split(".")[:2]
    return (int(major), int(minor)) < (5, 8)
