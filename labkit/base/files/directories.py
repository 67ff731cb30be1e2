"""Opening a directory whose name another process may have replaced with a symbolic link."""

from __future__ import annotations

import os

# Without O_PATH, some versions of gVisor follow a link despite O_NOFOLLOW. macOS has no O_PATH.
_LOOK_UP = getattr(os, "O_PATH", os.O_RDONLY) | os.O_DIRECTORY | os.O_NOFOLLOW


def open_directory(name: str | os.PathLike[str], *, dir_fd: int | None = None) -> int:
    """Open a directory without following a symbolic link in the last component."""
    handle = os.open(name, _LOOK_UP, dir_fd=dir_fd)
    try:
        return os.open(".", os.O_RDONLY | os.O_DIRECTORY, dir_fd=handle)
    except OSError as error:
        error.filename = os.fspath(name)
        raise
    finally:
        os.close(handle)
