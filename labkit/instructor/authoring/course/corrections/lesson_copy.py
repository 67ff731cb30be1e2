"""An instructor's copy of one of labkit's lessons: its files, their bases, and their merge."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from labkit.base.errors import Conflict
from labkit.base.files.trees import is_executable
from labkit.instructor.authoring.course.corrections.file_version import (
    FileVersion,
    difference,
    is_same,
)
from labkit.instructor.authoring.course.corrections.three_way import merge_file
from labkit.instructor.authoring.course.corrections.transaction import Change, apply_changes
from labkit.records.course.course_config import available
from labkit.records.course.course_directory import COURSE_FILE, builtin_course
from labkit.records.course.links import links_in
from labkit.records.course.merge_conflicts import CONFLICT_SUFFIX, describe_conflicts, files_below
from labkit.records.course.recorded_base import BASE


@dataclass(frozen=True)
class LessonCopy:
    """A lesson in the course at `root`, whose original is in the course at `source`.

    `name` is its path in both: `notebooks/07-volumes.ipynb` or `exercises/07-volumes`.
    """

    root: Path
    name: str
    source: Path

    @property
    def is_chapter(self) -> bool:
        return self.name.startswith("notebooks/")

    @property
    def checks_name(self) -> str:
        """The path of its checks."""
        if self.is_chapter:
            return self.name.removesuffix(".ipynb") + ".checks.py"
        return f"{self.name}/checks.py"

    @property
    def has_base(self) -> bool:
        return (self.root / BASE / self.checks_name).is_file()

    @property
    def unknown_base_record(self) -> Path:
        """The file that exists if its base cannot be proven. It lists the possible releases."""
        return self.root / BASE / f"{self.name}.unknown"

    @cached_property
    def file_names(self) -> list[str]:
        """The paths of labkit's files. A picture that it has dropped may serve another page."""
        if self.is_chapter:
            links = sorted(set(links_in(self.name, self.source / self.name)))
            pictures = [link for link in links if not link.endswith((".ipynb", ".md"))]
            pictures = [link for link in pictures if (self.source / link).is_file()]
            return [self.name, self.checks_name, *pictures]
        names = set()
        for root in (self.source, self.root / BASE):
            names |= {path.relative_to(root).as_posix() for path in files_below(root / self.name)}
        return sorted(names)

    def yours(self, name: str) -> FileVersion | None:
        """Return the instructor's version of a file."""
        return self._read(self.root, name)

    def base(self, name: str) -> FileVersion | None:
        """Return the recorded version of a file."""
        return self._read(self.root / BASE, name)

    def corrected(self, name: str) -> FileVersion | None:
        """Return labkit's version of a file."""
        return self._read(self.source, name)

    def _read(self, root: Path, name: str) -> FileVersion | None:
        path = root / name
        if not path.exists():
            return None
        # On a drive of Windows, every file looks executable.
        has_modes = not is_executable(self.root / COURSE_FILE)
        return FileVersion(name, path.read_bytes(), has_modes and is_executable(path))

    def corrected_files(self) -> list[str]:
        """Return the paths of the files that labkit has changed since the base."""
        return [n for n in self.file_names if not is_same(self.base(n), self.corrected(n))]

    def differences(self) -> Iterator[str]:
        """Yield a diff of labkit's corrections, or without a base of the copy and the original."""
        read, label = (self.base, "before") if self.has_base else (self.yours, "yours")
        for name in self.file_names:
            yield from difference(name, read(name), self.corrected(name), (label, "labkit's"))

    def conflicts(self) -> list[str]:
        """Return a sentence for each conflict that a merge has left."""
        if not self.is_chapter:
            return list(describe_conflicts(files_below(self.root / self.name)))
        return self._conflicts_in(self.file_names)

    def _conflicts_in(self, names: list[str]) -> list[str]:
        names = [name + suffix for name in names for suffix in ("", CONFLICT_SUFFIX)]
        return list(describe_conflicts(self.root / name for name in names))

    def record_base(self, versions: Mapping[str, FileVersion | None]) -> None:
        """Record the files that the copy began from. Raises OSError."""
        changes = []
        for name in sorted({*self.file_names, *versions}):
            is_shared = self.is_chapter and name not in (self.name, self.checks_name)
            if not (is_shared and self.base(name)):  # that belongs to another chapter's copy
                changes.append(Change(name, None, None, versions.get(name)))
        apply_changes(self.root, changes)
        self.unknown_base_record.unlink(missing_ok=True)

    def create(self) -> list[str]:
        """Copy the lesson and record its base, and return the new files. Raises OSError.

        A chapter's checks are only recorded. A picture that the course has already stays.
        """
        changes = []
        for name in self.file_names:
            original = self.corrected(name)
            if self.is_chapter and name == self.checks_name:
                changes.append(Change(name, None, None, original))
            elif (self.root / name).exists():
                changes.append(Change(name, None, None, self.base(name) or original))
            else:
                changes.append(Change(name, None, original, original))
        apply_changes(self.root, changes)
        self.unknown_base_record.unlink(missing_ok=True)
        return [change.name for change in changes if change.after]

    def merged(self) -> list[Change]:
        """Return the changes that merge labkit's corrections. Raises LabkitError and OSError."""
        names, changes = self.corrected_files(), []
        for description in self._conflicts_in(names):
            raise Conflict(f"the last merge has left a {description}")
        for name in names:
            base, yours, corrected = self.base(name), self.yours(name), self.corrected(name)
            # Without its own checks or picture, a chapter uses labkit's.
            is_inherited = self.is_chapter and not yours and (base or name == self.checks_name)
            merged = [] if is_inherited else merge_file(base, yours, corrected)
            files = {file.name: file for file in merged}
            after = files.pop(name, None)
            changes += [Change(file.name, None, file, None) for file in files.values()]
            changes.append(Change(name, yours, after, corrected))
        return changes


def lesson_copies(root: Path) -> list[LessonCopy]:
    """Return the lessons in a course's directory that have the name of one of labkit's."""
    source, copies = builtin_course(), []
    if root.resolve() != source:
        for kind in ("chapters", "exercises"):
            originals = available(source, kind)
            for name, path in available(root, kind).items():
                if name in originals:
                    copies.append(LessonCopy(root, path.relative_to(root).as_posix(), source))
    return copies
