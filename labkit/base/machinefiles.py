"""Writing to the machine's folders from within a kernel of the lab's own.

Such a kernel sees the machine's files as whoever started it does. Started by root it may only read
them, lest something inside that takes itself for the machine's root changes the machine. A folder
that a container mounts for writing is another matter: that is what it is mounted for.
"""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.machineport import DOOR
from labkit.base.syscalls import (
    CLONE_FS,
    CLONE_NEWNS,
    MS_NODEV,
    MS_NOSUID,
    attach_mounts,
    mount,
    setns,
    sync_file_system,
    unshare,
    writable_copy,
)

__all__ = ["hand_to_machine", "is_machines", "let_write", "mount_machine"]

_ROOT = Path("/")


def mount_machine(folder: str, place: str) -> None:
    """A folder of the machine at a place inside, so that it can be changed there."""
    mount("machine", place, "hostfs", MS_NOSUID | MS_NODEV, folder)


def is_machines(path: Path) -> bool:
    """Whether this is the lab's own kernel, and `path` a file that the machine shows to it.

    Those have no attributes, so overlayfs would not see their marks.
    """
    return DOOR in os.environ and path.exists() and path.stat().st_dev == _ROOT.stat().st_dev


def let_write(path: str, namespace: int | None = None, *, make: bool = False) -> None:
    """Before `path` is mounted or made on the host whose mount `namespace` this is. Raises OSError.

    With `make` a missing one is made, as a folder. Where nothing is read-only this does nothing.
    """
    if DOOR not in os.environ or not os.statvfs(_ROOT).f_flag & os.ST_RDONLY:
        return
    from concurrent.futures import ThreadPoolExecutor

    def act() -> None:
        if namespace is not None:
            unshare(CLONE_FS)
            setns(namespace, CLONE_NEWNS)
        _open_up(Path(os.path.realpath(path)), make=make)

    with ThreadPoolExecutor(1, "let-write") as own:  # where a thread has gone, it ends
        own.submit(act).result()


def _open_up(path: Path, *, make: bool) -> None:
    folder = next(one for one in (path, *path.parents) if one.is_dir())
    if not is_machines(folder) or not os.statvfs(folder).f_flag & os.ST_RDONLY:
        return
    if make and not os.path.lexists(path):
        with writable_copy(str(folder)) as tree:
            os.makedirs(f"/proc/thread-self/fd/{tree}/{path.relative_to(folder)}", exist_ok=True)
        folder = path
    if folder != _ROOT:
        # A copy with all that is mounted below it: the lab's own folders may be.
        with writable_copy(str(folder)) as tree:
            attach_mounts(tree, str(folder))


def hand_to_machine(folder: Path) -> None:
    """Let what was written to the disk of `folder` outlive a `kill -9`. Raises OSError.

    On the machine's kernel it does anyway; the lab's own is a process, and dies with its caches.
    """
    if DOOR in os.environ:
        sync_file_system(str(folder))
