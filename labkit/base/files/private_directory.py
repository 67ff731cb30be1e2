"""Directories that the machine's other users cannot enter, whatever the home's mode is."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path


def make_private(directory: Path) -> None:
    """Close one of this user's directories to other accounts, if its file system has modes.

    Its files keep their modes, so that a container's user can read them through a bind mount.
    A group that the owner has chosen, such as that of the teaching assistants, keeps its access.
    """
    with suppress(OSError):
        status = directory.stat()
        is_home = directory.resolve() == Path.home().resolve()
        if status.st_uid != os.geteuid() or is_home or status.st_mode & stat.S_ISVTX:
            return
        has_chosen_group = status.st_gid not in (os.getegid(), directory.parent.stat().st_gid)
        is_for_group = has_chosen_group or status.st_mode & stat.S_ISGID or _has_acl(directory)
        closed = stat.S_IRWXO if is_for_group else stat.S_IRWXO | stat.S_IRWXG
        if status.st_mode & closed:
            directory.chmod(stat.S_IMODE(status.st_mode) & ~closed)


def _has_acl(directory: Path) -> bool:
    """Return whether the group's bits are the mask of an access control list."""
    with suppress(OSError):
        return hasattr(os, "listxattr") and "system.posix_acl_access" in os.listxattr(directory)
    return False
