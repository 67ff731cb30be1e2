"""A student's work as the page shows it. All of it is text, however a notebook has formatted it."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.grading.replay.saved_outputs import output_text
from labkit.grading.reports.result import Result
from labkit.grading.reports.result_json import GradedCheck
from labkit.grading.submissions.transcript import RESTORE_TAG
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.records.course.notebook_file import parse_notebook, read_file
from labkit.views.common.documents import shortened

MAX_CELLS = 1000
MAX_FILES = 200
_MAX_CHARACTERS = 20_000
_COLOUR = re.compile(r"\x1b\[[0-9;]*[A-Za-z]")


@dataclass
class Level:
    """A level's results, beside the student's answer. That is None if it has no cells."""

    title: str
    answer: str | None
    checks: list[GradedCheck]

    @property
    def has_loss(self) -> bool:
        return any(check["score"] < check["max"] for check in self.checks)


class ShownCell(NamedTuple):
    """A cell, with its number in the notebook from 1."""

    number: int
    is_code: bool
    source: str
    output: str


def levels(result: Result) -> list[Level]:
    checks, shown = result.checks, []
    for level in result.levels:
        own = [check for check in checks if check["name"] in level["checks"]]
        shown.append(Level(level["title"], level["answer"], own))
    placed = {name for level in result.levels for name in level["checks"]}
    if rest := [check for check in checks if check.get("name") not in placed]:
        answer = None if shown else result.code or None
        shown.append(Level("Other checks" if shown else "", answer, rest))
    return shown


def replayed_notebook(directory: GradeDirectory, row: Grade) -> bytes:
    """Return the notebook as the grader ran it, or nothing if it is not kept."""
    with suppress(InvalidParameter):
        return read_file(directory.path / "notebooks" / row.notebook) if row.notebook else b""
    return b""


def cells(data: bytes) -> list[ShownCell]:
    """Return a notebook's cells, or none if it cannot be read."""
    try:
        notebook = parse_notebook(data)
    except InvalidParameter:
        return []
    stored = notebook.document.get("cells")
    raw = [cell for cell in stored if isinstance(cell, dict)] if isinstance(stored, list) else []
    outputs = [_text(cell.get("outputs")) for cell in raw] or [""] * len(notebook.cells)
    return [
        ShownCell(number, cell.is_code, shortened(cell.source, _MAX_CHARACTERS), output)
        for number, (cell, output) in enumerate(zip(notebook.cells, outputs, strict=True), 1)
        if cell.source.strip() and RESTORE_TAG not in cell.tags
    ]


def file_text(data: bytes) -> str:
    """Return the beginning of a file, or "" if it is no text."""
    if b"\0" in data[:_MAX_CHARACTERS]:
        return ""
    return shortened(data[: 4 * _MAX_CHARACTERS].decode(errors="replace"), _MAX_CHARACTERS)


def _text(outputs: object) -> str:
    errors = [
        f"{output.get('ename')}: {output.get('evalue')}"
        for output in (outputs if isinstance(outputs, list) else ())
        if isinstance(output, dict) and output.get("output_type") == "error"
    ]
    text = "\n".join([output_text(outputs).strip("\n"), *errors]).strip("\n")
    return _COLOUR.sub("", shortened(text, _MAX_CHARACTERS)).replace("\r\n", "\n")
