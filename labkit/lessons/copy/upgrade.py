"""Upgrading what a copy's manifest says about the cells and files that were handed out."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.written_files import WrittenFiles
from labkit.client.trash.displaced import trash_unrecorded
from labkit.client.trash.files import FileTrash
from labkit.lessons.copy.cell_merge import hashes
from labkit.lessons.copy.manifest import FORMAT, Manifest
from labkit.records.course.course_config import Course, load_course
from labkit.records.course.course_copy import learner_lab
from labkit.records.course.course_directory import COURSE_FILE, SOURCE
from labkit.records.course.links import GLOSSARY, notebooks_of, supporting_files
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import parse_document
from labkit.records.course.upgrade_imports import earlier_spellings


def upgrade_manifest(manifest: Manifest, folder: Path, course: Course) -> list[str]:
    """Upgrade the manifest of the copy in `folder`, before an update. Raises OSError.

    Returns the files that it has moved to the trash, for the update to write again.
    """
    if manifest.format == FORMAT:
        return []
    manifest.format = FORMAT
    originals = notebooks_of(course)
    for name, given in manifest.notebooks.items():
        for path in (folder / name, originals.get(name)):
            if path and path.is_file():
                with suppress(InvalidParameter):  # the update reports a damaged notebook
                    given.update(upgrade_hashes(given, parse_document(path.read_bytes())["cells"]))
    if manifest.notebooks and GLOSSARY not in manifest.files:
        return _trash_outdated_pages(manifest, folder, course)
    return []


def _trash_outdated_pages(manifest: Manifest, folder: Path, course: Course) -> list[str]:
    """Releases up to 0.2.0 recorded no hash of pages and diagrams, which would stay outdated."""
    files, outdated = WrittenFiles(folder, manifest.files.items()), []
    for name, source in supporting_files(course).items():
        is_page = name.startswith("notebooks/") and name.endswith((".md", ".svg"))
        if is_page and not files.holds(name, source.read_bytes()):
            outdated.append(name)
    return trash_unrecorded(
        files, outdated, FileTrash(folder.absolute(), learner_lab()), "before a course update"
    )


def upgrade_hashes(given: Mapping[str, str], cells: Iterable[Mapping[str, Any]]) -> dict[str, str]:
    """Return `given` with today's hash for each of `cells` that it has with an older import.

    Such a cell would otherwise count as edited by the learner, or as corrected by the course.
    """
    upgraded = dict(given)
    for cell in cells:
        for source in earlier_spellings(source_of(cell)):
            if hashes([{**cell, "source": source}]).items() <= given.items():
                upgraded |= hashes([cell])
    return upgraded


def is_beside_its_course(folder: Path) -> bool:
    """Return whether a published directory is its author's, which 0.10.0 did not record."""
    for file in folder.parent.glob(f"*/{COURSE_FILE}"):
        with suppress(LabkitError):
            is_same_user = file.stat().st_uid == folder.stat().st_uid
            if is_same_user and load_course(file.parent).id == load_course(folder / SOURCE).id:
                return True
    return False
