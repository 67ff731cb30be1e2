"""Write access to the host's directories from inside the lab's own kernel (User-Mode Linux).

That kernel accesses host files as the user who started it. If root started it, they are read-only,
so that root inside cannot change the host by accident. Directories that a container bind-mounts
read-write are the exception.
"""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.linux.syscalls import (
    CLONE_FS,
    CLONE_NEWNS,
    MS_NODEV,
    MS_NOSUID,
    attach_mounts,
    clone_mount_writable,
    mount,
    setns,
    sync_file_system,
    unshare,
)
from labkit.base.network.host_socket import HOST_SOCKET_ENV
from labkit.base.variables import ENVIRONMENT

_ROOT = Path("/")


def mount_hostfs(folder: str, place: str) -> None:
    """Mount the host directory `folder` read-write at `place` with hostfs."""
    mount("machine", place, "hostfs", MS_NOSUID | MS_NODEV, folder)


def is_on_hostfs(path: Path) -> bool:
    """Return whether this is the lab's own kernel and `path` is a host file seen through hostfs.

    hostfs has no extended attributes, which overlayfs needs for its markers.
    """
    return (
        HOST_SOCKET_ENV in ENVIRONMENT
        and path.exists()
        and path.stat().st_dev == _ROOT.stat().st_dev
    )


def is_read_only_hostfs(path: Path) -> bool:
    """Return whether `path` is a host file that the lab's own kernel has mounted read-only."""
    return is_on_hostfs(path) and bool(os.statvfs(path).f_flag & os.ST_RDONLY)


def ensure_host_path_writable(
    path: str, namespace: int | None = None, *, make: bool = False
) -> None:
    """Make a host path writable before it is mounted or created in the mount `namespace`.

    With `make`, a missing path is created as a directory. Does nothing unless the root is a
    read-only hostfs. Raises OSError.
    """
    if HOST_SOCKET_ENV not in ENVIRONMENT or not os.statvfs(_ROOT).f_flag & os.ST_RDONLY:
        return
    from concurrent.futures import ThreadPoolExecutor

    def act() -> None:
        if namespace is not None:
            unshare(CLONE_FS)
            setns(namespace, CLONE_NEWNS)
        if os.statvfs(_ROOT).f_flag & os.ST_RDONLY:  # a node's own root is not on hostfs
            _remount_writable(Path(os.path.realpath(path)), make=make)

    with ThreadPoolExecutor(1, "let-write") as executor:  # the thread changes namespace
        executor.submit(act).result()


def _remount_writable(path: Path, *, make: bool) -> None:
    directory = next(ancestor for ancestor in (path, *path.parents) if ancestor.is_dir())
    if not is_read_only_hostfs(directory):
        return
    if make and not os.path.lexists(path):
        with clone_mount_writable(str(directory)) as tree:
            os.makedirs(f"/proc/thread-self/fd/{tree}/{path.relative_to(directory)}", exist_ok=True)
        directory = path
    if directory != _ROOT:
        # Clone recursively: the lab's own directories may be mounted below it.
        with clone_mount_writable(str(directory)) as tree:
            attach_mounts(tree, str(directory))


def sync_to_host(folder: Path) -> None:
    """Flush the file system of `folder`, so that its writes survive `kill -9`. Raises OSError.

    Only the lab's own kernel needs this: it is a process, and its page cache dies with it.
    """
    if HOST_SOCKET_ENV in ENVIRONMENT:
        sync_file_system(str(folder))
