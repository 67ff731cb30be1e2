"""Exports whose marks no longer hold. None may wait among the grades to be uploaded."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from labkit.base.files.written_files import WrittenFiles
from labkit.instructor.gradebook.exports.upgrade import unrecorded_exports
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import ABSENT, Grade
from labkit.instructor.gradebook.record.facts import Exported


def exported_files(folder: Path) -> WrittenFiles:
    """Return the exports that labkit has written to a directory. Raises OSError."""
    return WrittenFiles(folder, ledger=folder / ".labkit-written.log")


def changed_since(export: Exported, grades: Sequence[Grade]) -> list[str]:
    """Return the students whose mark in an export is not their mark any more."""
    now = {row.listed_as: row for row in grades} | {row.student: row for row in grades}

    def holds(row: Grade | None, points: float | None) -> bool:
        if points is None:  # a 0 for handing in nothing
            return row is None or row.reason == ABSENT or row.final_score == 0
        return row is not None and row.final_score == points

    return [name for name, points in export.marks.items() if not holds(now.get(name), points)]


def withdraw_stale_exports(directory: GradeDirectory) -> list[str]:
    """Delete the exports in a directory that have a changed mark, and return what to tell."""
    notes = []
    with directory.reading():
        with suppress(OSError):  # the next change tries again
            if unrecorded := list(unrecorded_exports(directory, exported_files(directory.path))):
                directory.add(*unrecorded)
        exports = {fact.file: fact for fact in directory.record.exports if fact.file}
        present = {name: f for name, f in exports.items() if (directory.path / name).exists()}
        for name, export in present.items():
            if not changed_since(export, directory.grades()):
                continue
            is_removed = False
            with suppress(OSError):  # the change is recorded, so this must not look like a failure
                is_removed = exported_files(directory.path).remove(name)
            notes.append(
                f"{name} had marks that have changed, and was removed; export it again"
                if is_removed
                else f"{name} has marks that have changed; do not upload it, but export it again"
            )
    return notes
