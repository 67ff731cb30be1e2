"""Host state that the UML kernel cannot observe: the time after a suspend, and free disk space.

The kernel's clock stops while a laptop sleeps. Its disk is a growing file: if the host's disk
filled first, writes that the kernel had accepted would fail. So the host reports both periodically,
and the kernel sets its clock and reserves the disk space that the host cannot provide. If other
programs fill the host's disk anyway, the UML disk becomes read-only and the lab stops; the next
start recovers from the journal.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import struct
import time
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.lab.lab_state import DISK
from labkit.daemon.uml.relay import Relay

STATUS_TARGET = "machine"
"""The first word of a status report's relay target; the time and the free bytes follow, and
then the offset of a part of the disk to trim, if any.
"""
_INTERVAL_S, _LOW_SPACE_INTERVAL_S = 10.0, 1.0
_LOW_SPACE_BYTES = 4 << 30
"""The free space below which a writer could fill the host's disk between two reports."""
_HOST_RESERVE_BYTES = 256 << 20
"""The space that is always left free on the host."""
_STEP = 64 << 20
_BEHIND_S, _AHEAD_S = 0.5, 120.0
_RESERVED_BLOCKS = Path("/sys/fs/ext4/ubda/reserved_clusters")
"""The number of blocks that ext4 gives to no file. Changing it costs no I/O."""
_EXT4_RESERVE_BYTES = 4 << 20
"""What ext4 keeps at least, for its own metadata."""
_FITRIM = 0xC0185879
"""The ioctl(2) request that discards unused blocks."""


class HostStatusReporter:
    """A periodic report of the host's time and free disk space in `home` to the UML kernel."""

    def __init__(self, carrier: Relay, home: Path) -> None:
        self._relay = carrier
        self._home = home
        self._trimmed_bytes = 0
        carrier.after(0, self._send_status)

    def _send_status(self) -> None:
        free = shutil.disk_usage(self._home).free
        report = f"{STATUS_TARGET} {time.time()} {free}"
        is_low = free < _LOW_SPACE_BYTES
        if is_low:
            with contextlib.suppress(OSError):  # every part has been trimmed
                report += f" {self._next_part_to_trim()}"
        self._relay.dial(report).close()
        self._relay.after(_LOW_SPACE_INTERVAL_S if is_low else _INTERVAL_S, self._send_status)

    def _next_part_to_trim(self) -> int:
        """Return the offset of the disk's next part that occupies space on the host.

        Files removed just before a kernel exited still do. Debian's kernel stands still while it
        trims, for over a second per GB, so it never gets the whole disk.
        """
        with open(self._home / DISK, "rb") as disk:
            offset = os.lseek(disk.fileno(), self._trimmed_bytes, os.SEEK_DATA)
        self._trimmed_bytes = offset + _STEP
        return offset


def bytes_to_reserve(kept: int, free_inside: int, free_outside: int) -> int:
    """Return how many bytes of the disk to reserve, given that `kept` are reserved now."""
    desired = (
        max(0, kept + free_inside - max(0, free_outside - _HOST_RESERVE_BYTES)) // _STEP * _STEP
    )
    return min(desired, kept + free_inside // _STEP * _STEP)


def is_clock_skewed(own_time: float, told_time: float) -> bool:
    """Return whether to set the clock. A busy kernel gets the time late and must not step back."""
    return not -_BEHIND_S <= own_time - told_time <= _AHEAD_S


def disk_errors() -> int:
    """Return the UML disk's error count since it was created."""
    return int(Path("/sys/fs/ext4/ubda/errors_count").read_text())


def apply_host_status(told: list[str], home: Path, errors_before: int = 0) -> None:
    """Set the UML kernel's clock, and reserve the disk space that the host cannot provide.

    Raises SystemFailure when the disk has failed.
    """
    # The host caches these files too; `MemoryBalloon` can return the freed memory to it.
    Path("/proc/sys/vm/drop_caches").write_text("3")
    now, free_outside = float(told[0]), int(told[1])
    if is_clock_skewed(time.time(), now):
        time.clock_settime(time.CLOCK_REALTIME, now)
    if disk_errors() > errors_before:
        raise SystemFailure(
            "the kernel's disk has failed; check whether the machine's disk is full"
        )
    disk = os.statvfs(home)
    reserved = int(_RESERVED_BLOCKS.read_text()) * disk.f_frsize
    desired = bytes_to_reserve(reserved, disk.f_bavail * disk.f_frsize, free_outside)
    _RESERVED_BLOCKS.write_text(str(max(desired, _EXT4_RESERVE_BYTES) // disk.f_frsize))
    for offset in told[2:]:
        _trim(home, int(offset))


def _trim(home: Path, offset: int) -> None:
    directory = os.open(home, os.O_RDONLY | os.O_CLOEXEC)
    try:
        with contextlib.suppress(OSError):  # not every file system of a host has holes
            # The argument is a struct fstrim_range: start, length and minimum.
            fcntl.ioctl(directory, _FITRIM, struct.pack("QQQ", offset, _STEP, 0))
    finally:
        os.close(directory)
