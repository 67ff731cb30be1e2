"""The identity of the installed source, which tells a long-running process that it is outdated.

The version number does not: it stays the same from one commit to the next. The identity is a
checksum of the names, sizes and modification times of the Python files. Git, pip and editors all
change those, and no file has to be read.
"""

from __future__ import annotations

import contextlib
import os
import zlib

_ROOT = os.path.dirname(os.path.dirname(__file__))
# `builtin` is the course in a wheel, which the grader hides from the notebook but not from its lab.
_SKIPPED = ("__pycache__", "node_modules", "builtin")
_CLIENT_PACKAGES = (
    *("cli", "client", "commands", "grading", "instructor"),
    *("jupyter", "lessons", "practice", "setup", "views"),
)


def lab_identity() -> str:
    """Return the identity of the packages that the daemon and its control processes run."""
    return source_identity(_CLIENT_PACKAGES)


def source_identity(without: tuple[str, ...] = ()) -> str:
    """Return the identity of labkit as it is on disk now, `without` these top-level packages."""
    files = []
    pending, skipped = [""], [f"/{package}" for package in without]
    while pending:
        package = pending.pop()
        # An update may be removing the directory at this moment.
        with contextlib.suppress(OSError), os.scandir(_ROOT + package) as entries:
            for entry in entries:
                if (name := entry.name).endswith(".py") and name[0] != ".":
                    status = entry.stat()
                    # Whole seconds are the same through every file system that shares the source.
                    files.append(f"{package}/{name} {status.st_size} {int(status.st_mtime)}")
                elif name not in _SKIPPED and f"{package}/{name}" not in skipped and entry.is_dir():
                    pending.append(f"{package}/{name}")
    return f"{zlib.crc32(os.fsencode(' '.join(sorted(files)))):08x}"
