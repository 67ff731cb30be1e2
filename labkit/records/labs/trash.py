"""The storage format of the course's trash, and what it gives up when the disk is short.

An item is a directory ID with `item.json` and `data/`. The description is written first, so an item
that a kill interrupts is still listed. Each kind of trash is on the file system of what it takes:

    FileTrash     client/trash/files.py            files, in the course copy
    LabTrash      client/lab_trash.py              whole labs, beside the lessons' homes
    VolumeTrash   daemon/labkitd/volume_trash.py   volumes, claims and nodes' files, in their lab
"""

from __future__ import annotations

import errno
import json
import os
import re
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from labkit.base.files.disk_space import shortage_bytes
from labkit.base.files.stored_file import replace_file
from labkit.base.files.trees import walk_tree
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate

KEPT_BYTES = 100 * 10**6
"""The size up to which a trash directory loses nothing: another program has filled the disk."""
_DAY_S = 86400
_ID = re.compile(r"[0-9a-f]{8}")


class TrashItem(NamedTuple):
    """What was moved aside at one time. `origin` is the directory or volume to restore it to."""

    id: str
    title: str
    owner: str
    origin: str
    time: float
    size: int = 0


def volume_trash_path(paths: LabPaths) -> Path:
    """Return labkitd's trash directory. Below hosts/, it moves and is reset with the volumes."""
    return paths.host_data().with_name("course-trash")


def files_in(directory: Path) -> dict[str, os.stat_result]:
    """Return the status of each file below `directory` by its relative path, following no link."""
    statuses = {}
    for parent, _, names in walk_tree(directory):
        prefix = parent[len(str(directory)) + 1 :]
        for name in names:
            with suppress(OSError):
                statuses[os.path.join(prefix, name)] = os.lstat(os.path.join(parent, name))
    return statuses


def copy_whole(source: str | Path, target: Path) -> None:
    """Copy a file or a directory. Raises OSError."""
    import subprocess  # most commands import this module, and copy nothing

    # Unlike shutil, cp keeps hard links, holes, owners and special files.
    command = ["cp", "-a", "--", str(source), str(target)]
    copied = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if copied.returncode:
        raise OSError(errno.EIO, copied.stderr.strip().rpartition(": ")[2])


class TrashDirectory:
    """The items in one directory. Methods that write raise OSError."""

    def __init__(
        self,
        path: Path,
        remove_tree: Callable[[Path], None],
        report_dropped: Callable[[str], None] = lambda _: None,
    ) -> None:
        """`report_dropped` receives a description of whatever `expire` deletes."""
        self.path = path
        self._remove_tree = remove_tree
        self._report_dropped = report_dropped

    def data(self, item: TrashItem) -> Path:
        """Return the directory with an item's files."""
        return self.path / item.id / "data"

    def prepare(self) -> None:
        """Create the directory."""
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)

    def create(self, title: str, owner: str, origin: str) -> TrashItem:
        """Add an empty item."""
        item = TrashItem(os.urandom(4).hex(), title, owner, origin, time.time())
        self.prepare()
        (self.path / item.id).mkdir()
        try:
            self._describe(item)
            self.data(item).mkdir()
        except OSError:
            self.delete(item)
            raise
        return item

    def finish(self, item: TrashItem, size: int | None = None) -> TrashItem:
        """Store the size of a filled item, measured unless it is given, and make room."""
        item = item._replace(size=self._measure(item) if size is None else size)
        with suppress(OSError):  # the files are safe already
            self._describe(item)
            self.expire(time.time())
        return item

    def items(self) -> list[TrashItem]:
        """Return the items, oldest first."""
        names = [path.name for path in self.path.glob("*") if not path.is_symlink()]
        items = [self._read(name) for name in names if _ID.fullmatch(name)]
        return sorted(items, key=lambda item: item.time)

    def delete(self, item: TrashItem) -> None:
        """Delete an item permanently."""
        self._remove_tree(self.path / item.id)

    def expire(self, now: float) -> None:
        """Delete as much as the disk is short of, but nothing from the last day."""
        items = [item for item in self.items() if not self.data(item).is_symlink()]
        older = [item for item in items if now - item.time > _DAY_S]
        total = sum(item.size for item in older)
        if total > KEPT_BYTES and (shortage := shortage_bytes(self.path)):
            self._shrink(older, min(shortage, total - KEPT_BYTES))

    def _shrink(self, items: list[TrashItem], excess_bytes: int) -> None:
        """Delete the largest files, so that an image archive does not take the notes beside it."""
        for item, names in self._largest_files(items, excess_bytes).items():
            self._drop_files(item, names)

    def _largest_files(
        self, items: list[TrashItem], excess_bytes: int
    ) -> dict[TrashItem, list[str]]:
        links: dict[tuple[int, TrashItem, int], list[str]] = {}
        for item in items:
            for name, status in files_in(self.data(item)).items():
                links.setdefault((status.st_size, item, status.st_ino), []).append(name)
        total = sum(size for size, _, _ in links)
        wanted_total = max(total - excess_bytes, KEPT_BYTES)
        excess: dict[TrashItem, list[str]] = {}
        for size, item, inode in sorted(links, key=lambda file: -file[0]):
            if total <= wanted_total:
                break
            excess.setdefault(item, []).extend(links[size, item, inode])
            total -= size
        return excess

    def _drop_files(self, item: TrashItem, names: list[str]) -> None:
        """Delete files of an item. Its title names them first, so that a kill hides no loss."""
        listed = abbreviate(names)
        reduced = item._replace(title=f"{item.title}, without {listed} (the disk was short)")
        self._describe(reduced)
        for name in names:
            try:
                (self.data(item) / name).unlink(missing_ok=True)
            except PermissionError:
                self._remove_tree(self.data(item) / name)
        self._describe(reduced._replace(size=self._measure(item)))
        self._report_dropped(f"{listed} of item {item.id} (the disk is short)")

    def _measure(self, item: TrashItem) -> int:
        sizes = {status.st_ino: status.st_size for status in files_in(self.data(item)).values()}
        return sum(sizes.values())

    def _describe(self, item: TrashItem) -> None:
        replace_file(self.path / item.id / "item.json", json.dumps(item._asdict()))

    def _read(self, name: str) -> TrashItem:
        path = self.path / name / "item.json"
        try:
            stored = json.loads(path.read_bytes())
            title, owner, origin = (str(stored[key]) for key in ("title", "owner", "origin"))
            return TrashItem(name, title, owner, origin, float(stored["time"]), int(stored["size"]))
        except (OSError, ValueError, KeyError, TypeError):
            # Its age is unknown, so it never loses a file.
            return TrashItem(name, f"unknown ({path} is damaged)", "", f"trash-{name}", time.time())
