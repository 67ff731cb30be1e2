"""Listing and reading the files in a lesson's directory that may be a student's work."""

from __future__ import annotations

import hashlib
import os
import stat
from collections import deque
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path, PurePath
from typing import NamedTuple

from labkit.base.files.trees import is_inner_link
from labkit.records.course.given_files import is_leftover

MAX_FILES = 1000
MAX_FILE_BYTES = 1 << 20


class FileVersion(NamedTuple):
    """A file, a directory or a link at one moment. `mode` has its type too, and is 0 if it is gone.

    `data` is a file's content or a link's target, and None if that cannot be recorded.
    """

    data: bytes | None
    mode: int = stat.S_IFREG | 0o644

    @property
    def digest(self) -> str:
        """A text that differs between two versions, or "" if the file is gone."""
        content = "unread" if self.data is None else hashlib.sha256(self.data).hexdigest()[:16]
        return f"{content} {self.mode:o}" if self.mode else ""


def read_version(root: Path, name: str) -> FileVersion:
    """Return the present version of the path `name`, relative to `root`. Raises OSError."""
    path = root / name
    mode = os.stat(path, follow_symlinks=name.startswith("../")).st_mode
    if stat.S_ISLNK(mode):  # one that leaves the directory leads to a file that is not the work
        target = os.readlink(path)
        return FileVersion(os.fsencode(target) if is_inner_link(name, target) else None, mode)
    return FileVersion(b"" if stat.S_ISDIR(mode) else read_file(path), mode)


def work_paths(root: Path, path: str = ".", skipped: Collection[str] = ()) -> Iterator[str]:
    """Yield `path` and all below it, relative to `root`, without the names in `skipped`.

    Those nearest to the top come first, so that a limit cuts off a library and not the sources.
    """
    pending = deque([path])
    while pending:
        parent = pending.popleft()
        if parent != ".":
            yield parent
        with suppress(OSError):  # it is a file, or a container owns it
            is_entered = parent == "." or not (parent.startswith("..") or _is_link(root / parent))
            for name in sorted(os.listdir(root / parent)) if is_entered else ():
                if name not in skipped and _is_work(root / parent / name):
                    pending.append(os.path.normpath(f"{parent}/{name}"))


def _is_link(path: Path) -> bool:
    return stat.S_ISLNK(path.lstat().st_mode)


def _is_work(path: Path) -> bool:
    if os.path.isdir(path):
        is_tools = path.name.startswith((".", "__", "node_modules"))
        return not is_tools and not os.path.exists(path / "pyvenv.cfg")
    return not path.name.endswith(".ipynb") and not is_leftover(path.name)


def work_files(root: Path, paths: Iterable[str] = (".",)) -> list[str]:
    """Return the first MAX_FILES files at or below `paths`, relative to `root`."""
    names = (name for path in paths for name in work_paths(root, path))
    return list(islice((name for name in names if os.path.isfile(root / name)), MAX_FILES))


def read_file(path: Path) -> bytes | None:
    """Return a file's content, or None if it is too large or no regular file."""
    with suppress(OSError):
        status = path.stat()
        if stat.S_ISREG(status.st_mode) and status.st_size <= MAX_FILE_BYTES:
            return path.read_bytes()
    return None


def is_within(name: str, paths: Iterable[str]) -> bool:
    """Return whether `name` is one of `paths`, or below one."""
    return any(map(PurePath(name).is_relative_to, paths))
