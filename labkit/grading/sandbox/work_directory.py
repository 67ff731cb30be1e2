"""The grader's temporary directory, which the next run removes if it is left behind."""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import lock_file

_PREFIX = "labkit-grade-"


class WorkFolder:
    """A private temporary directory, locked with flock(2) while its creator runs.

    If the grader is killed, the kernel releases the lock, and the same user's next grader removes
    the directory.
    """

    def __init__(self, parent: Path | None = None) -> None:
        parent = parent or Path(tempfile.gettempdir())
        _remove_leftovers(parent)
        self.path = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=parent))
        self._alive = _lock(self.path, os.O_CREAT | os.O_EXCL)

    def close(self) -> None:
        """Remove the directory and its contents."""
        shutil.rmtree(self.path, ignore_errors=True)
        if self._alive is not None:
            os.close(self._alive)
            self._alive = None


def _lock(folder: Path, flags: int = 0) -> int | None:
    """Lock `folder` and return the descriptor, or None if it is locked or has no lock file."""
    flags |= os.O_RDWR | os.O_NOFOLLOW | os.O_CLOEXEC
    try:
        descriptor = os.open(folder / "lock", flags, 0o600)
    except OSError:
        return None
    with suppress(OSError):  # a file system without locks
        if lock_file(descriptor, timeout_s=0):
            return descriptor
    os.close(descriptor)
    return None


def _remove_leftovers(parent: Path) -> None:
    for folder in parent.glob(f"{_PREFIX}*"):
        with contextlib.suppress(OSError):
            if folder.is_symlink() or folder.lstat().st_uid != os.geteuid():
                continue
            descriptor = _lock(folder)
            if descriptor is not None:
                shutil.rmtree(folder, ignore_errors=True)
                os.close(descriptor)
