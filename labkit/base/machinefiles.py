"""Writing to the machine's folders from within a kernel of the lab's own.

Such a kernel sees the machine's files as whoever started it does. Started by root it may only read
them, lest something inside that takes itself for the machine's root changes the machine. A folder
that a container mounts for writing is another matter: that is what it is mounted for.
"""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.machineport import DOOR
from labkit.base.syscalls import MS_NODEV, MS_NOSUID, mount, sync_file_system

__all__ = ["hand_to_machine", "let_write", "mount_machine"]


def mount_machine(folder: str, place: str) -> None:
    """A folder of the machine at a place inside, so that it can be changed there."""
    mount("machine", place, "hostfs", MS_NOSUID | MS_NODEV, folder)


def let_write(path: str) -> None:
    """Before a container mounts `path`, which may not exist yet. Elsewhere this does nothing."""
    if DOOR not in os.environ:
        return
    folder = Path(path)
    while not folder.is_dir():
        folder = folder.parent
    is_machines = folder.stat().st_dev == os.stat("/").st_dev
    if is_machines and os.statvfs(folder).f_flag & os.ST_RDONLY and folder != Path("/"):
        mount_machine(str(folder), str(folder))


def hand_to_machine(folder: Path) -> None:
    """Let what was written to the disk of `folder` outlive a `kill -9`. Raises OSError.

    On the machine's kernel it does anyway; the lab's own is a process, and dies with its caches.
    """
    if DOOR in os.environ:
        sync_file_system(str(folder))
