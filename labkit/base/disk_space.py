"""A check for a full disk, for work that would otherwise fail with a misleading error."""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.errors import SystemFailure

__all__ = ["require_free_space"]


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
