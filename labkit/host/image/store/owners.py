"""The repair of layers that were unpacked while the lab had only one user ID."""

from __future__ import annotations

import contextlib
import json
import os
import stat
from pathlib import Path
from typing import Any

from labkit.base.files.directories import open_directory
from labkit.base.files.stored_file import replace_file
from labkit.host.image.confined_fs import open_in_root, proc_path


def restore_owners(root: Path) -> None:
    """Give the files in a store's layers the owners that could not be set at unpacking.

    An owner that still has no mapping stays on record. The store must not be in use.
    """
    for record in root.glob("overlay2/*/refused.json"):
        with contextlib.suppress(OSError, ValueError):
            refused = json.loads(record.read_text(encoding="utf-8"))
            layer = open_directory(record.with_name("diff"))
            try:
                restored = [path for path in refused if _restore(layer, path, refused[path])]
            finally:
                os.close(layer)
            for path in restored:
                del refused[path]["uid"], refused[path]["gid"]
            if restored:
                replace_file(record, json.dumps({k: v for k, v in refused.items() if v}))


def _restore(layer: int, path: str, metadata: dict[str, Any]) -> bool:
    """Set one file's owner, and return whether that was done."""
    if "uid" not in metadata:
        return False
    directory, _, name = path.rpartition("/")
    name = name or "."
    try:
        parent = open_in_root(layer, directory or ".", os.O_PATH | os.O_DIRECTORY)
    except OSError:
        return False
    try:
        # The paths come from a layer's archive, and this one could name a directory outside it.
        if name == "..":
            return False
        mode = os.stat(name, dir_fd=parent, follow_symlinks=False).st_mode
        os.chown(name, metadata["uid"], metadata["gid"], dir_fd=parent, follow_symlinks=False)
        if stat.S_ISREG(mode):  # chown drops the set-user-ID and set-group-ID bits
            os.chmod(proc_path(parent, name), stat.S_IMODE(mode))
    except OSError:
        return False
    finally:
        os.close(parent)
    return True
