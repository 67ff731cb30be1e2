"""Removal of directory trees without following symbolic links."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path


def remove_directory(folder: Path) -> None:
    """Remove a tree without ever following a link out of it."""
    from labkit.base.files.directories import open_directory
    from labkit.host.image.confined_fs import remove_tree

    with contextlib.suppress(FileNotFoundError):
        parent = open_directory(folder.parent)
        try:
            remove_tree(folder.name, dir_fd=parent)
        finally:
            os.close(parent)
