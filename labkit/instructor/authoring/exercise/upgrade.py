"""Converting the directory of an exercise that has the layout of releases up to 0.11.

It had the students' notebook beside solution.ipynb, and a whole notebook for each wrong answer.
The students' notebook is removed last. Until then the exercise is graded as before, and an
interrupted conversion is completed by the next.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Mapping
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.stored_file import locked, remove_abandoned, replace_file
from labkit.instructor.authoring.exercise.conversion import one_source, pair_cells
from labkit.lessons.checks.fingerprint import (
    PLANTED,
    conversion_record,
    notebook_content,
)
from labkit.practice.exam.definition import is_exam
from labkit.records.course.editions import Editions
from labkit.records.course.exercise_source import (
    BEFORE_CONVERSION,
    CONVERSION_KEY,
    SOLUTION_FILE,
    solved,
    without_answers,
)
from labkit.records.course.given_files import HANDOUT
from labkit.records.course.markup import source_of, with_source
from labkit.records.course.notebook_file import (
    Notebook,
    as_notebook,
    notebook_as_stored,
    read_document,
    serialize,
)
from labkit.records.course.private_content import public_document
from labkit.records.course.upgrade_marks import upgrade_exercise

_Document = dict[str, Any]


def upgrade_exercise_directory(folder: Path, text: str = "") -> list[str]:
    """Convert an exercise if it needs that, and return what to tell its author.

    `text` is as for `one_source`. Raises LabkitError, and changes nothing if texts disagree.
    """
    folder = folder.resolve()
    if not _has_earlier_layout(folder):
        return []
    try:
        with locked(folder / BEFORE_CONVERSION / SOLUTION_FILE):
            return _convert(folder, text) if _has_earlier_layout(folder) else []
    except OSError as error:
        raise SystemFailure(
            f"cannot convert {folder} to one source: {error.strerror}",
            hint="make sure that you can write there, and run the command again",
        ) from error
    finally:
        with suppress(OSError):  # unless it is empty, having held only the lock
            (folder / BEFORE_CONVERSION).rmdir()


def _has_earlier_layout(folder: Path) -> bool:
    """Return False also for what stays as it was handed out, such as an earlier edition."""
    if not all((folder / name).is_file() for name in (SOLUTION_FILE, f"{folder.name}.ipynb")):
        return False
    is_release = (folder / HANDOUT).is_dir()
    return not (is_release or Editions(folder).own or is_exam(folder.parent.parent))


def _convert(folder: Path, text: str) -> list[str]:
    handout, path = folder / f"{folder.name}.ipynb", folder / SOLUTION_FILE
    remove_abandoned(folder)
    students, solution = _read(handout), _read(path)
    documents: dict[Path, _Document] = {}
    if CONVERSION_KEY not in solution.get("metadata", {}):
        source = upgrade_exercise(one_source(students, solution, folder.name, text))
        record = {}
        if _has_same_code(source, students):
            record = conversion_record(*map(as_notebook, (source, students, solution)))
        source["metadata"] = {**source.get("metadata", {}), CONVERSION_KEY: record}
        documents[path] = solution = source
    elif _texts(without_answers(solution)) != _texts(students):
        raise InvalidParameter(
            f"{handout} is back after the exercise was converted, and differs from its source",
            hint=f"make its changes in {SOLUTION_FILE}, and remove it",
        )
    notes = []
    for planted in sorted((folder / PLANTED).glob("*.ipynb")):
        wrong = _read(planted)
        if CONVERSION_KEY not in wrong.get("metadata", {}):
            documents[planted], others = _only_changes(wrong, solved(as_notebook(solution)))
            if others:
                notes.append(
                    f"{PLANTED}/{planted.name} had another text or given code in cell "
                    f"{', '.join(map(str, others))}, which never affected its points"
                )
    _keep(folder, [handout, *documents])
    for target, document in documents.items():
        replace_file(target, serialize(document))
    handout.unlink()
    converted = (
        f"converted {folder.name}: edit only {SOLUTION_FILE}, from which the students' notebook "
        f"is now generated; your earlier notebooks are in {folder / BEFORE_CONVERSION}"
    )
    return [converted, *notes]


def _read(path: Path) -> _Document:
    """Return a notebook with its outputs, and with the imports that its author's students have."""
    read_document(path)  # says what is wrong with a damaged one
    return notebook_as_stored(path).document


def _texts(document: Mapping[str, Any]) -> list[str]:
    return [source_of(cell) for cell in public_document(document)["cells"]]


def _has_same_code(source: _Document, students: _Document) -> bool:
    """Return False if the author's choice between two texts has changed what students run."""

    def code(document: _Document) -> bytes:
        return notebook_content(as_notebook(public_document(document)))

    return code(without_answers(source)) == code(students)


def _only_changes(wrong: _Document, solution: Notebook) -> tuple[_Document, list[int]]:
    """Return a whole wrong solution as the cells that differ, and the numbers of dropped ones.

    Prose and given cells are dropped even if they differ: the grader ran neither.
    """
    own = as_notebook(wrong).cells
    partners = pair_cells(solution.cells, own)
    additions: dict[int, list[_Document]] = {}
    position = 0
    by_own = {other: index for index, other in partners.items()}
    for index, cell in enumerate(own):
        position = by_own.get(index, position)
        if index not in by_own and cell.does_something:
            additions.setdefault(position, []).append({**wrong["cells"][index], "metadata": {}})
    cells, dropped = [], []
    for index, cell in enumerate(solution.cells):
        other = own[partners[index]] if index in partners else None
        is_given = cell.grade_id and not cell.solution and "parameters" not in cell.tags
        text = cell.source
        if cell.is_code and not is_given:
            text = other.source if other and other.is_code else ""
        elif other and other.normal != cell.normal:
            dropped.append(partners[index] + 1)
        if text.strip() != cell.source.strip() or index in additions:
            cells += [
                with_source(solution.document["cells"][index], text),
                *additions.get(index, ()),
            ]
    metadata = {**wrong.get("metadata", {}), CONVERSION_KEY: {}}
    return {**wrong, "cells": cells, "metadata": metadata}, dropped


def _keep(folder: Path, paths: Iterable[Path]) -> None:
    """Copy files to BEFORE_CONVERSION, without replacing another version that is there."""
    for path in paths:
        first = folder / BEFORE_CONVERSION / path.relative_to(folder)
        names = (first.with_stem(f"{first.stem}-{n}") if n > 1 else first for n in count(1))
        data = path.read_bytes()
        target = next(name for name in names if not name.exists() or name.read_bytes() == data)
        target.parent.mkdir(parents=True, exist_ok=True)
        replace_file(target, data)
        shutil.copymode(path, target)
