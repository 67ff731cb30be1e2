"""Reading and writing .ipynb files as plain JSON.

A `Notebook` is for grading, and tolerates whatever students send. A document is the JSON itself,
for code that changes a notebook and writes it back.

nbformat costs most of a second to import and is not needed to look at cells.
"""

from __future__ import annotations

import json
import os
import re
import stat
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_bytes
from labkit.base.output.sanitize import replace_surrogates
from labkit.records.course.markup import source_of
from labkit.records.course.pictures import pasted_pictures
from labkit.records.course.private_content import public_document
from labkit.records.course.upgrade_imports import upgrade_imports

MAX_NOTEBOOK_BYTES = 64 << 20
_NO_CELLS = "the file is not a notebook: it has no list of cells"
_TOO_DEEP = "the file is nested too deeply to be a notebook"
_COMMENT_OR_BLANK = re.compile(r"\s*(#.*)?\Z")


@dataclass(frozen=True, slots=True)
class Cell:
    """One cell. `grade_id` and `solution` come from nbgrader's metadata, or from a tag."""

    kind: str
    source: str
    grade_id: str = ""
    solution: bool = False
    tags: tuple[str, ...] = ()
    id: str = ""
    points: str = ""
    """What a written answer is worth, unchecked: from a tag `points-N`, or from nbgrader."""
    pictures: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)
    """The data URL of each pasted picture, by name."""

    @property
    def normal(self) -> str:
        """Return the source without trailing whitespace, for comparison."""
        return "\n".join(line.rstrip() for line in self.source.strip().splitlines())

    @property
    def is_code(self) -> bool:
        return self.kind == "code"

    @property
    def does_something(self) -> bool:
        """Return whether this is a code cell with more than blank lines and comments."""
        return self.is_code and any(
            not _COMMENT_OR_BLANK.match(line) for line in self.source.splitlines()
        )


@dataclass(frozen=True, slots=True)
class Notebook:
    """A notebook's cells and its whole document."""

    cells: tuple[Cell, ...]
    document: dict[str, Any]

    @property
    def code(self) -> tuple[Cell, ...]:
        return tuple(cell for cell in self.cells if cell.is_code)

    def by_grade_id(self, grade_id: str) -> Cell | None:
        """Return the first cell with this grade_id, or else with this tag."""
        by_id = (cell for cell in self.cells if cell.grade_id == grade_id)
        by_tag = (cell for cell in self.cells if grade_id in cell.tags)
        return next(by_id, None) or next(by_tag, None)


def read_file(path: Path, *, limit: int = MAX_NOTEBOOK_BYTES) -> bytes:
    """Read a regular file without following a final symlink.

    Raises InvalidParameter with the reason if it cannot be read.
    """
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError as error:
        reason = "it is a symbolic link" if path.is_symlink() else error.strerror
        raise InvalidParameter(f"cannot read {path.name}: {reason}") from error
    with os.fdopen(descriptor, "rb") as file:
        file_stat = os.fstat(descriptor)
        if not stat.S_ISREG(file_stat.st_mode):
            raise InvalidParameter(f"cannot read {path.name}: it is not a regular file")
        if file_stat.st_size > limit:
            raise InvalidParameter(f"cannot read {path.name}: it is larger than {limit >> 20} MiB")
        return file.read(limit)


def read_notebook(path: Path) -> Notebook:
    """Read and parse the notebook at `path`. Raises InvalidParameter if it is invalid."""
    return parse_notebook(read_file(path))


def parse_notebook(data: bytes) -> Notebook:
    """Parse a notebook file's content (format 4, or format 3 with worksheets)."""
    return as_notebook(_upgraded(_decode(data)))


def notebook_as_stored(path: Path) -> Notebook:
    """Return a notebook without upgrading its imports. Raises InvalidParameter."""
    return as_notebook(_decode(read_file(path)))


def _upgraded(document: dict[str, Any]) -> dict[str, Any]:
    for cell in _objects(document.get("cells")):
        source = cell.get("source")
        if cell.get("cell_type") == "code" and isinstance(source, str):
            cell["source"] = upgrade_imports(source)
        elif cell.get("cell_type") == "code" and isinstance(source, list):
            cell["source"] = [upgrade_imports(s) if isinstance(s, str) else s for s in source]
    return document


def as_notebook(document: dict[str, Any]) -> Notebook:
    """Return the cells of a notebook's JSON. Raises InvalidParameter if it has none."""
    try:
        document = replace_surrogates(document)
    except RecursionError:
        raise InvalidParameter(_TOO_DEEP) from None
    raw = document.get("cells")
    if raw is None and isinstance(sheets := document.get("worksheets"), list):
        parts = [sheet.get("cells") for sheet in sheets if isinstance(sheet, dict)]
        lists = [part for part in parts if isinstance(part, list)]
        raw = [cell for part in lists for cell in part] if lists else None
    if not isinstance(raw, list):
        raise InvalidParameter(_NO_CELLS)
    return Notebook(
        tuple(parse_cell(raw_cell) for raw_cell in raw if isinstance(raw_cell, dict)), document
    )


def public_notebook(notebook: Notebook) -> Notebook:
    """Return an author's notebook without what is for instructors only."""
    if "cells" not in notebook.document:  # format 3
        return notebook
    document = public_document(_checked(notebook.document))
    return Notebook(tuple(map(parse_cell, document["cells"])), document)


def read_document(path: Path) -> dict[str, Any]:
    """Return a notebook of the course without its author's outputs. Raises InvalidParameter."""
    try:
        document = parse_document(read_bytes(path, path.name, MAX_NOTEBOOK_BYTES))
    except (OSError, InvalidParameter) as error:
        raise InvalidParameter(f"cannot read the notebook {path}: {error}") from None
    clear_outputs(document)
    return document


def parse_document(data: bytes) -> dict[str, Any]:
    """Return a notebook of format 4 as it was saved. Raises InvalidParameter."""
    return _checked(_upgraded(_decode(data)))


def _checked(document: dict[str, Any]) -> dict[str, Any]:
    if not isinstance(document.get("cells"), list):
        raise InvalidParameter(_NO_CELLS)
    if not isinstance(document.get("metadata", {}), dict):
        raise InvalidParameter("the notebook's metadata is not an object")
    for number, cell in enumerate(document["cells"], 1):
        if not isinstance(cell, dict) or "cell_type" not in cell:
            raise InvalidParameter(f"cell {number} has no cell_type")
        if not isinstance(cell.get("source", ""), str | list):
            raise InvalidParameter(f"the source of cell {number} is not text")
    return document


def output_records(notebook: Notebook) -> list[dict[str, Any]]:
    """Return what labkit has stored in the metadata of the outputs, in the notebook's order."""
    records = []
    for cell in _objects(notebook.document.get("cells")):
        for output in _objects(cell.get("outputs")):
            metadata = output.get("metadata")
            if isinstance(metadata, dict) and isinstance(metadata.get("labkit"), dict):
                records.append(metadata["labkit"])
    return records


def saved_bundles(notebook: Notebook, mime_type: str) -> list[dict[str, Any]]:
    """Return the saved outputs' JSON objects of one type, in the notebook's order."""
    bundles = []
    for cell in _objects(notebook.document.get("cells")):
        for output in _objects(cell.get("outputs")):
            data = output.get("data")
            if isinstance(data, dict) and isinstance(data.get(mime_type), dict):
                bundles.append(data[mime_type])
    return bundles


def _objects(value: Any) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def clear_outputs(document: dict[str, Any]) -> None:
    """Remove what running a notebook has stored in it."""
    document.get("metadata", {}).pop("widgets", None)
    for cell in document["cells"]:
        if cell.get("cell_type") == "code":
            cell.update(outputs=[], execution_count=None)


def _decode(data: bytes) -> dict[str, Any]:
    if not data.strip():
        raise InvalidParameter("the file is empty")
    try:
        document = json.loads(data)
    except RecursionError:
        raise InvalidParameter(_TOO_DEEP) from None
    except UnicodeDecodeError:
        raise InvalidParameter("the file is not text, so it cannot be a notebook") from None
    except ValueError as error:
        where = f"line {error.lineno}" if isinstance(error, json.JSONDecodeError) else "it"
        raise InvalidParameter(
            f"the file is cut off or damaged ({where} is not JSON); "
            "its author can save it again in Jupyter, or use an earlier copy"
        ) from None
    if not isinstance(document, dict):
        raise InvalidParameter("the file is not a notebook: JSON without an object at its top")
    return document


def parse_cell(raw: Mapping[str, Any]) -> Cell:
    """Return the role and the text of a cell's JSON."""
    source = raw.get("source", raw.get("input", ""))
    if isinstance(source, list):
        source = "".join(part for part in source if isinstance(part, str))
    metadata = raw.get("metadata")
    metadata = metadata if isinstance(metadata, dict) else {}
    graded = metadata.get("nbgrader")
    graded = graded if isinstance(graded, dict) else {}
    tags = metadata.get("tags")
    tags = tuple(map(str, tags)) if isinstance(tags, list) else ()
    points = [tag.removeprefix("points-") for tag in tags if tag.startswith("points-")]
    if raw.get("cell_type") == "markdown" and graded.get("solution") and graded.get("points"):
        points.append(str(graded["points"]))
    for tag in tags:  # unlike the metadata, a tag can be set without editing JSON
        role, _, name = tag.partition("-")
        if role in ("answer", "given") and name:
            graded = {"grade_id": name, "solution": role == "answer"}
    return Cell(
        kind=str(raw.get("cell_type", "")),
        source=source if isinstance(source, str) else "",
        grade_id=str(graded.get("grade_id", "")),
        solution=bool(graded.get("solution", False)),
        tags=tags,
        id=str(raw.get("id", "")),
        points=points[0] if points else "",
        pictures=pasted_pictures(raw),
    )


def serialize(document: Mapping[str, Any], *, sort_keys: bool = False) -> str:
    """Return a notebook's file, with its sources in the form that they have."""
    return json.dumps(document, indent=1, ensure_ascii=False, sort_keys=sort_keys) + "\n"


def document_text(document: Mapping[str, Any]) -> str:
    """Return a notebook's file as Jupyter saves it, so that git can merge it line by line."""
    cells = [{**c, "source": source_of(c).splitlines(keepends=True)} for c in document["cells"]]
    return serialize({**document, "cells": cells}, sort_keys=True)


def notebook_text(cells: list[dict[str, Any]]) -> str:
    """Return the file of a notebook with these cells."""
    kernel = {"name": "python3", "language": "python", "display_name": "Python 3"}
    document = {
        "cells": cells,
        "metadata": {"kernelspec": kernel},
        "nbformat": 4,
        "nbformat_minor": 5,
    }
    return serialize(document)


def notebook_cell(
    kind: str, grade_id: str, source: str, *, is_solution: bool = False, tag: str = ""
) -> dict[str, Any]:
    """Return a cell with nbgrader's metadata. Unless it is a solution, it is given."""
    nbgrader = {
        "grade": False,
        "grade_id": grade_id,
        "locked": not is_solution,
        "schema_version": 3,
        "solution": is_solution,
        "task": False,
    }
    tag = "parameters" if grade_id == "parameters" else tag
    tags = {"tags": [tag]} if tag else {}
    return {
        "cell_type": kind,
        "id": grade_id,
        "metadata": {"nbgrader": nbgrader, **tags},
        "source": source.splitlines(keepends=True),
        **({"execution_count": None, "outputs": []} if kind == "code" else {}),
    }


@dataclass(frozen=True)
class Attachment:
    """A file that was handed in with a notebook. `path` is relative to the notebook."""

    path: str
    data: bytes = field(repr=False)
    is_executable: bool = False
    # The fingerprints of stored marks include the `repr`.
    is_link: bool = field(default=False, repr=False)
    """Whether it is a symbolic link, whose target is `data`."""
