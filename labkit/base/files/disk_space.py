"""A check for a full disk, for work that would otherwise fail with a misleading error."""

from __future__ import annotations

import errno
import os
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import SystemFailure

WAY_OUT = (
    "`labkit status` shows what takes the space, and `labkit reset NAME` removes one lesson's lab, "
    "the cache or the trash"
)
_RESERVE = "labkit-reserve"
_RESERVE_BYTES = 16 << 20
_FULL_BYTES = 2 << 20
_ROOM_BYTES = 2 << 30
"""The free space that a lesson may need for its images and builds."""


def require_free_space(action: str, *directories: Path, needed_mib: int = 1) -> None:
    """Raise SystemFailure if the disk of a directory, which need not exist yet, is full."""
    for directory in map(Path.absolute, directories):
        disk = os.statvfs(next(filter(os.path.exists, (directory, *directory.parents))))
        # Some file systems report no size at all.
        free_mib = disk.f_bavail * disk.f_frsize >> 20
        if disk.f_blocks and free_mib < needed_mib:
            raise SystemFailure(
                f"cannot {action}: no space left on device: {directory} has {free_mib} MiB free, "
                f"and needs at least {needed_mib}",
                hint="free some space on that disk, and run the command again",
            )


def has_room(directory: Path, size_bytes: int = _FULL_BYTES) -> bool:
    """Return whether this much can be written. Only trying it reveals a quota."""
    import tempfile

    try:
        with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
            _allocate(file.fileno(), size_bytes)
    except OSError as error:
        return error.errno not in (errno.ENOSPC, errno.EDQUOT)
    return True


def _allocate(descriptor: int, size_bytes: int) -> None:
    if hasattr(os, "posix_fallocate"):  # macOS has neither it nor a lab
        os.posix_fallocate(descriptor, 0, size_bytes)


def is_nearly_full(directory: Path) -> bool:
    """Return whether the disk has less room than the reserve gives. It is cheap if there is."""
    with suppress(OSError):
        disk = os.statvfs(directory)
        if disk.f_bavail * disk.f_frsize <= _RESERVE_BYTES:
            return not has_room(directory, _RESERVE_BYTES + 1)
    return False


def shortage_bytes(directory: Path) -> int:
    """Return how much must be freed for the disk to have room: 2 GiB, or a tenth of a small one.

    Raises OSError.
    """
    disk = os.statvfs(directory)
    room = min(_ROOM_BYTES, disk.f_blocks * disk.f_frsize // 10)
    if (free := disk.f_bavail * disk.f_frsize) < room:
        return room - free
    return 0 if has_room(directory, _RESERVE_BYTES) else _ROOM_BYTES


def adjust_reserve(home: Path) -> None:
    """Set space aside while there is plenty, and give it up on a full disk.

    A lab can then start, so that the learner can choose what to remove from it.
    """
    reserve = home / _RESERVE
    with suppress(OSError):
        if not has_room(home):
            reserve.unlink()
        elif not reserve.exists() and has_room(home, 3 * _RESERVE_BYTES):
            with reserve.open("xb") as file:
                _allocate(file.fileno(), _RESERVE_BYTES)


def full_disk_message(home: Path) -> str:
    return f"the disk is full (no space left for {home})"
