"""Exports whose marks or comments no longer hold. None may wait among the grades to be uploaded."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from labkit.base.files.written_files import WrittenFiles
from labkit.instructor.gradebook.exports.upgrade import unrecorded_exports
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import ABSENT, Grade, comments_digest
from labkit.instructor.gradebook.record.facts import Exported
from labkit.views.common.documents import counted


def exported_files(folder: Path) -> WrittenFiles:
    """Return the exports that labkit has written to a directory. Raises OSError."""
    return WrittenFiles(folder, ledger=folder / ".labkit-written.log")


def changed_since(export: Exported, grades: Sequence[Grade]) -> dict[str, str]:
    """Return the students for whom an export is outdated, each with "mark", or else "comment"."""
    now = {row.listed_as: row for row in grades} | {row.student: row for row in grades}

    def holds(row: Grade | None, points: float | None) -> bool:
        if points is None:  # a 0 for handing in nothing
            return row is None or row.reason == ABSENT or row.final_score == 0
        return row is not None and row.final_score == points

    changed = {
        name: "comment"
        for name, digest in export.comments.items()
        if name in now and comments_digest(now[name]) != digest
    }
    return changed | {
        name: "mark" for name, points in export.marks.items() if not holds(now.get(name), points)
    }


def count_changes(changed: Mapping[str, str]) -> str:
    """Return what `changed_since` has found in words, such as "2 marks and 1 comment"."""
    counts = sorted(Counter(changed.values()).items(), reverse=True)
    return " and ".join(counted(number, noun) for noun, number in counts)


def withdraw_stale_exports(directory: GradeDirectory) -> list[str]:
    """Delete the outdated exports in a directory, and return what to tell."""
    notes = []
    with directory.reading():
        with suppress(OSError):  # the next change tries again
            if unrecorded := list(unrecorded_exports(directory, exported_files(directory.path))):
                directory.add(*unrecorded)
        exports = {fact.file: fact for fact in directory.record.exports if fact.file}
        present = {name: f for name, f in exports.items() if (directory.path / name).exists()}
        for name, export in present.items():
            if not (changed := changed_since(export, directory.grades())):
                continue
            what = "marks" if "mark" in changed.values() else "comments"
            is_removed = False
            with suppress(OSError):  # the change is recorded, so this must not look like a failure
                is_removed = exported_files(directory.path).remove(name)
            notes.append(
                f"{name} had {what} that have changed, and was removed; export it again"
                if is_removed
                else f"{name} has {what} that have changed; do not upload it, but export it again"
            )
    return notes
