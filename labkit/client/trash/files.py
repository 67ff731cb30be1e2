"""Moving files into the trash and back."""

from __future__ import annotations

import errno
import filecmp
import itertools
import os
import shutil
import subprocess
from pathlib import Path

from labkit.base.files.disk_space import shortage_bytes
from labkit.base.lab.lab_state import AS_OWNER
from labkit.base.lab.paths import LabPaths
from labkit.client.trash import notice
from labkit.records.course.course_copy import STATE, copy_around, hide_trash_from_git
from labkit.records.labs.trash import TrashDirectory, TrashItem, copy_whole

_SNAPSHOT_AGE_S = 90 * 86400


class FileTrash(TrashDirectory):
    """The trashed files of a course copy, or with None those of notebooks outside any copy."""

    def __init__(self, copy: Path | None, paths: LabPaths) -> None:
        parent = copy / STATE if copy else paths.own.home
        super().__init__(parent / "trash", remove_tree, notice.add_dropped)
        self._copy = copy
        self.snapshots = self.path / "snapshots"

    @classmethod
    def of(cls, directory: Path, paths: LabPaths) -> FileTrash:
        """Return the trash that takes the files of `directory`."""
        return cls(copy_around(directory), paths)

    def prepare(self) -> None:
        """Create the directory, out of git's sight."""
        super().prepare()
        if self._copy:
            hide_trash_from_git(self._copy)

    def create_for(self, directory: Path, title: str, owner: str) -> TrashItem:
        """Add an empty item for files of `directory`. It stays valid if the copy is moved."""
        origin = directory.relative_to(self._copy) if self._copy else directory
        return self.create(title, owner, str(origin))

    def put(self, item: TrashItem, name: str, source: Path) -> None:
        """Move a file or a directory into an item, under a relative path."""
        target = self.data(item) / name
        target.parent.mkdir(parents=True, exist_ok=True)
        move(source, target)

    def close(self, item: TrashItem) -> list[TrashItem]:
        """Finish an item and return it, or drop it if nothing was put into it."""
        if not os.listdir(self.data(item)):
            self.delete(item)
            return []
        return [self.finish(item)]

    def expire(self, now: float) -> None:
        """Also delete the old snapshots of chapters that were never left, if the disk is short."""
        super().expire(now)
        for index in list(self.snapshots.glob("*/index.json")):
            if now - index.stat().st_mtime > _SNAPSHOT_AGE_S and shortage_bytes(self.path):
                remove_tree(index.parent)

    def destination(self, item: TrashItem) -> Path:
        """Return the directory that an item is restored to."""
        if self._copy is None:
            return Path(item.origin).absolute()
        path = self._copy / item.origin
        if path.resolve().is_relative_to(self._copy.resolve()):
            return path
        return self._copy / f"trash-{item.id}"  # the copy may have come from another person

    def restore(self, item: TrashItem) -> list[Path]:
        """Move an item's files back, and return those that got a new name. Raises OSError."""
        destination = self.destination(item)
        destination.parent.mkdir(parents=True, exist_ok=True)
        renamed = _merge(self.data(item), destination)
        self.delete(item)
        return renamed


def move(source: Path, target: Path) -> None:
    """Rename `source`, or copy and then remove it. Raises OSError, and then loses nothing."""
    try:
        os.rename(source, target)
        return
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
    partial = target.with_name(f".moving-{os.urandom(6).hex()}")
    try:
        copy_whole(source, partial)
    except OSError:
        remove_tree(partial)
        raise
    os.rename(partial, target)
    remove_tree(source)


def _merge(source: Path, target: Path) -> list[Path]:
    if not os.path.lexists(target):
        move(source, target)
        return []
    if _is_directory(source) and _is_directory(target):
        renamed = []
        try:
            for child in sorted(source.iterdir()):
                renamed += _merge(child, target / child.name)
        except PermissionError:  # what a container's user owns can be moved only with its parent
            renamed.append(_move_beside(source, target))
        return renamed
    if _is_equal(source, target):
        return []
    return [_move_beside(source, target)]


def _move_beside(source: Path, target: Path) -> Path:
    beside = target.with_stem(f"{target.stem}.restored")
    for number in itertools.count(2):
        if not os.path.lexists(beside):
            break
        beside = target.with_stem(f"{target.stem}.restored-{number}")
    move(source, beside)
    return beside


def _is_equal(first: Path, second: Path) -> bool:
    try:
        if first.is_symlink() or second.is_symlink():
            return first.readlink() == second.readlink()
        return filecmp.cmp(first, second, shallow=False)
    except OSError:
        return False


def _is_directory(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def remove_tree(path: Path) -> None:
    """Delete a file or a directory, also one that a container wrote. Raises OSError."""
    try:
        if _is_directory(path):
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    except (OSError, RecursionError):
        # Without root, what a container wrote through a bind mount belongs to a subordinate ID.
        subprocess.run([*AS_OWNER, "remove", path], capture_output=True, check=False)
        if path.exists():
            raise
