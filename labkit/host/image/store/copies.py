"""Recognizing a directory of layers that was copied or restored from a backup.

`rsync -a` and `tar` drop extended attributes, and without root also owners and whiteouts. No copy
can keep a file's change time, so a stamp that was written only once tells the original.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

_STAMP = ".in-place"


def is_in_place(directory: Path) -> bool:
    """Return whether a directory has not been copied since `mark_in_place`."""
    try:
        status, inode = (directory / _STAMP).stat(), int((directory / _STAMP).read_bytes())
    except (OSError, ValueError):
        return False
    return inode == status.st_ino and status.st_ctime_ns == status.st_mtime_ns


def mark_in_place(directory: Path) -> None:
    """Stamp a directory. On a full disk, its layers are merely verified once more."""
    with suppress(OSError), open(directory / _STAMP, "w") as stamp:
        stamp.write(str(os.fstat(stamp.fileno()).st_ino))
