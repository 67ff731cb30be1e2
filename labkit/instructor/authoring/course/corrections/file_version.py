"""One version of a lesson's file, and what of it counts as a change."""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode_exactly
from labkit.records.course.exercise_source import CONVERSION_KEY
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import parse_document
from labkit.records.course.upgrade_marks import upgrade_chapter, upgrade_exercise

Cell = Mapping[str, Any]
_OWN_METADATA = ("kernelspec", "language_info", CONVERSION_KEY)
"""Each editor describes its own kernel, and a conversion the exercise that it was given."""


@dataclass(frozen=True)
class FileVersion:
    """A file's content and mode. `name` is its path in a course."""

    name: str
    content: bytes
    is_executable: bool = False

    @cached_property
    def text(self) -> str | None:
        """Its text with Unix line endings, or None if it is binary."""
        try:
            text = decode_exactly(self.content, self.name)
        except InvalidParameter:
            return None
        return None if "\0" in text else text.replace("\r\n", "\n")

    @cached_property
    def document(self) -> dict[str, Any]:
        """The notebook in today's format, so that an upgrade is no change. Raises LabkitError."""
        upgrade = upgrade_chapter if self.name.startswith("notebooks/") else upgrade_exercise
        try:
            document = parse_document(self.content)
            for number, cell in enumerate(document["cells"], 1):
                if not _has_valid_metadata(cell):
                    raise InvalidParameter(f"the metadata of cell {number} is damaged")
            return upgrade(document)
        except InvalidParameter as error:
            raise InvalidParameter(f"cannot read {self.name}: {error.message}") from None

    @property
    def is_notebook(self) -> bool:
        return self.name.endswith(".ipynb")

    @property
    def meaning(self) -> object:
        """Its content without what differs by editor and platform. Raises InvalidParameter."""
        if self.is_notebook:
            cells = [(cell_text(cell), cell_settings(cell)) for cell in self.document["cells"]]
            return cells, notebook_settings(self.document)
        return self.content if self.text is None else self.text


def _has_valid_metadata(cell: Cell) -> bool:
    metadata = cell.get("metadata", {})
    if not isinstance(metadata, dict) or not isinstance(metadata.get("nbgrader", {}), dict):
        return False
    tags = metadata.get("tags", [])
    return isinstance(tags, list) and all(isinstance(tag, str) for tag in tags)


def cell_text(cell: Cell) -> str:
    """Return a cell's source with Unix line endings."""
    return source_of(cell).replace("\r\n", "\n")


def cell_settings(cell: Cell) -> dict[str, Any]:
    """Return what an author sets of a cell besides its source."""
    return {key: cell[key] for key in ("id", "cell_type", "metadata", "attachments") if key in cell}


def notebook_settings(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a notebook's metadata without the keys that describe only this file."""
    metadata = document.get("metadata", {})
    return {key: metadata[key] for key in metadata if key not in _OWN_METADATA}


def has_same_content(first: FileVersion | None, second: FileVersion | None) -> bool:
    """Return whether two versions mean the same. None stands for a file that is absent."""
    if first is None or second is None:
        return first is second
    return first.content == second.content or first.meaning == second.meaning


def is_same(first: FileVersion | None, second: FileVersion | None) -> bool:
    """Return whether two versions have the same content and the same mode."""
    if first and second and first.is_executable != second.is_executable:
        return False
    return has_same_content(first, second)


def difference(
    name: str, old: FileVersion | None, new: FileVersion | None, labels: tuple[str, str]
) -> Iterator[str]:
    """Yield the lines of a unified diff. A notebook is shown as the text of its cells."""
    if is_same(old, new):
        return
    yield f"--- {name} ({labels[0]})"
    yield f"+++ {name} ({labels[1]})"
    hunks = list(difflib.unified_diff(_lines(old), _lines(new), lineterm="", n=2))[2:]
    yield from hunks or ["They differ in binary content, or in the IDs or metadata of cells."]


def _lines(version: FileVersion | None) -> list[str]:
    if version is None:
        return []
    if not version.is_notebook:
        lines = ["[binary]"] if version.text is None else version.text.splitlines()
        return ["[executable]", *lines] if version.is_executable else lines
    lines = []
    for cell in version.document["cells"]:
        tags = map(str, cell.get("metadata", {}).get("tags", ()))
        lines += [
            f"[{' '.join([cell['cell_type'], 'cell', *tags])}]",
            *cell_text(cell).splitlines(),
        ]
    return lines
