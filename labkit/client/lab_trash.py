"""Moving a lesson's lab into the trash and back."""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import NotFound
from labkit.base.lab.lab_files import CLAIM, RUN
from labkit.base.lab.lab_state import DISK, has_state
from labkit.base.lab.paths import LESSON_RECORD, LabPaths
from labkit.client.ownership.record import copy_directories
from labkit.client.shutdown import remove_files, take_down
from labkit.client.trash import notice
from labkit.client.trash.files import remove_tree
from labkit.records.labs.disk_usage import pulled_names
from labkit.records.labs.labs import LessonLab, all_labs, exclusive
from labkit.records.labs.trash import TrashDirectory, TrashItem, files_in

_DATA_PATTERNS = ("hosts/*/docker/volumes", "kube/volumes", DISK)
"""The paths in a home that have the learner's data."""
_SMALL_BYTES = 10**7
"""The size below which a lab is worth more than the room that it takes."""


class LabTrash(TrashDirectory):
    """The trashed labs of a learner's lessons. An item's data is a whole home."""

    def __init__(self, own: LabPaths) -> None:
        super().__init__(own.lessons / ".trash", remove_tree, notice.add_dropped)
        self._own = own

    def take(self, lab: LessonLab) -> None:
        """Replace a lab with an empty one. Raises LabkitError."""
        with exclusive(lab):
            item = self.finish(self._replace(lab, None))
            if has_state(self.data(item)) or (self.data(item) / DISK).exists():
                notice.add(item)

    def restore(self, item: TrashItem) -> TrashItem:
        """Put a lab back, and return the item that now holds its successor. Raises LabkitError."""
        lab = next((lab for lab in all_labs(self._own) if lab.name == item.origin), None)
        if lab is None or not (self.data(item) / LESSON_RECORD).exists():
            raise NotFound(
                f"cannot restore {item.title}: its lesson, or its images and containers, are gone",
                hint=f"open the lesson first, or look at {self.data(item)}",
            )
        with exclusive(lab):
            successor = self._replace(lab, self.data(item))
            self.delete(item)
            return self.finish(successor)

    def _replace(self, lab: LessonLab, replacement: Path | None) -> TrashItem:
        """Stop a lab and move its home into a new item. A kill at any point loses neither home."""
        home = lab.paths.home
        lab.paths.prepare()
        take_down(lab.paths)
        remove_files(lab.paths.run, RUN)
        item = self.create(f"the lab {lab.name}", lab.owner, lab.name)
        try:
            if replacement is None:
                replacement = self.data(item).with_name("empty")
                replacement.mkdir(mode=0o700)
                (replacement / CLAIM).touch()
                copy_directories(home, replacement)
            for name in (LESSON_RECORD, "last-used"):
                with suppress(FileNotFoundError):
                    shutil.copy2(home / name, replacement / name)
            home.rename(self.data(item))
        except OSError:
            self.delete(item)
            raise
        replacement.rename(home)
        return item

    def _measure(self, item: TrashItem) -> int:
        """Return what deleting a lab would free, with the cache's layers that only it has."""
        home, pulled = self.data(item), pulled_names(self._own.image_cache)
        statuses = [status for status in files_in(home).values() if status.st_nlink == 1]
        for pattern in ("overlay2/*", "blobs/sha256/*"):
            for path in home.glob(f"hosts/*/docker/{pattern}"):
                is_link = path.is_symlink() or path.is_file()
                if is_link and path.lstat().st_nlink == 2 and path.name not in pulled:
                    statuses += [path.lstat(), *files_in(path).values()]
        return sum(status.st_blocks * 512 for status in statuses)

    def _shrink(self, items: list[TrashItem], excess_bytes: int) -> None:
        """Give up the labs' images and containers first, and only then files of their volumes."""
        remaining = []
        for item in sorted(items, key=lambda item: -item.size):
            reduced = self._reduce_to_volumes(item) if excess_bytes > 0 else item
            excess_bytes -= item.size - reduced.size
            remaining.append(reduced)
        if excess_bytes > 0:
            super()._shrink(remaining, excess_bytes)

    def _reduce_to_volumes(self, item: TrashItem) -> TrashItem:
        """Delete all of a lab but its volumes, which can then be read but not restored."""
        home = self.data(item)
        if item.size < _SMALL_BYTES or not (home / LESSON_RECORD).exists():
            return item
        kept = [path for pattern in _DATA_PATTERNS for path in home.glob(pattern)]
        reduced = item._replace(title=f"the volumes of {item.title} (the disk was short)")
        self._describe(reduced)
        (home / LESSON_RECORD).unlink()  # first, so that a kill leaves no half lab to restore
        _remove_all_but(home, kept)
        reduced = reduced._replace(size=self._measure(item))
        self._describe(reduced)
        self._report_dropped(f"the images and containers of {item.title} (the disk is short)")
        return reduced


def _remove_all_but(directory: Path, kept: list[Path]) -> None:
    for path in set(directory.iterdir()).difference(kept):
        if path.is_symlink() or not path.is_dir():
            path.unlink()
        elif any(path in other.parents for other in kept):
            _remove_all_but(path, kept)
        else:
            remove_tree(path)
