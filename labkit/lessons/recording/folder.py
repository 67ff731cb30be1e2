"""Listing and reading the files in a lesson's directory that may be a student's work.

A file's *stamp* is a short text, made from its metadata, that changes whenever the file is written.
Comparing stamps shows which files a cell or a command wrote, without reading them.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path, PurePath
from typing import NamedTuple

from labkit.base.files.trees import walk_tree
from labkit.client.ownership.files import stamp
from labkit.records.course.given_files import is_leftover

MAX_FILES = 1000
MAX_FILE_BYTES = 1 << 20
_MAX_SNAPSHOT_BYTES = 4 << 20


class FileVersion(NamedTuple):
    """A file at one moment. `data` is None if it was too large to record."""

    stamp: str
    data: bytes | None
    is_executable: bool = False


def work_files(root: Path, path: str = ".", skipped: Collection[str] = ()) -> Iterator[str]:
    """Yield the files below `path`, relative to `root`, without the directories named `skipped`."""
    for parent, folders, names in walk_tree(root / path):
        ignored = (".", "__", "node_modules")
        folders[:] = [f for f in sorted(folders) if not f.startswith(ignored) and f not in skipped]
        for name in sorted(names):
            is_handed_in = name.endswith(".ipynb") or name == f"{root.name}.zip"
            if not is_handed_in and not is_leftover(name):
                yield os.path.relpath(Path(parent, name), root)


def stamps(root: Path, paths: Iterable[str] = (".",)) -> dict[str, str]:
    """Return the stamp of each file at or below `paths`, by its path relative to `root`.

    It stops at MAX_FILES files. A directory outside `root` is not entered.
    """
    stamp_of: dict[str, str] = {}
    for path in paths:
        is_folder = not path.startswith("..") and (root / path).is_dir()
        for name in work_files(root, path) if is_folder else [path]:
            if len(stamp_of) < MAX_FILES and (value := stamp(str(root / name))):
                stamp_of[name] = value
            if len(stamp_of) == MAX_FILES:
                return stamp_of
    return stamp_of


def snapshot(root: Path, paths: Iterable[str]) -> dict[str, FileVersion]:
    """Return the present version of each file at or below `paths`."""
    versions, room = {}, _MAX_SNAPSHOT_BYTES
    for name, value in stamps(root, paths).items():
        data = read_file(root / name) if room > 0 else None
        room -= len(data or b"")
        versions[name] = FileVersion(value, data, os.access(root / name, os.X_OK))
    return versions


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
