"""The three-way merge of a file: a notebook by cell, and each text by line, with Git.

In each function `base` is the version that both sides began from, `yours` the instructor's, and
`corrected` labkit's. None stands for something that is absent. Cells are ordered as in a learner's
copy. But a learner's copy has only hashes of its base, and is never left with a conflict.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from labkit.instructor.authoring.course.corrections.file_version import (
    Cell,
    FileVersion,
    cell_settings,
    cell_text,
    has_same_content,
    notebook_settings,
)
from labkit.lessons.copy.cell_merge import arranged, digest
from labkit.lessons.copy.git_commands import merge_lines
from labkit.records.course.merge_conflicts import CONFLICT_SUFFIX, LABKIT, YOURS, conflict_text
from labkit.records.course.notebook_file import document_text

_MAX_VALUE_LENGTH = 200
_Cells = Mapping[str, Cell]


def merge_file(
    base: FileVersion | None, yours: FileVersion | None, corrected: FileVersion | None
) -> list[FileVersion]:
    """Return the files that replace `yours`. Raises LabkitError.

    That is none if it is deleted, and two if labkit's version must stand beside it.
    """
    if corrected is None:
        return [yours] if yours and not has_same_content(base, yours) else []
    beside = replace(corrected, name=corrected.name + CONFLICT_SUFFIX)
    if yours is None:
        if base is None:
            return [corrected]
        return [] if has_same_content(base, corrected) else [beside]
    is_mode_corrected = base and base.is_executable != corrected.is_executable
    if is_mode_corrected:
        yours = replace(yours, is_executable=corrected.is_executable)
    content = _merge_content(base, yours, corrected)
    return [yours, beside] if content is None else [replace(yours, content=content)]


def _merge_content(
    base: FileVersion | None, yours: FileVersion, corrected: FileVersion
) -> bytes | None:
    if has_same_content(base, corrected) or has_same_content(yours, corrected):
        return yours.content
    if yours.is_notebook:
        original = base.document if base else {"cells": []}
        document = merge_notebook(original, yours.document, corrected.document)
        return _encoded_like(yours, document_text(document))
    if base and base.content == yours.content:
        return corrected.content
    original_text = base.text if base else ""
    if original_text is None or yours.text is None or corrected.text is None:
        return None
    return _encoded_like(yours, merge_text(original_text, yours.text, corrected.text))


def _encoded_like(version: FileVersion, text: str) -> bytes:
    """Return a text with the encoding and the line endings that the instructor's editor uses."""
    encoding = json.detect_encoding(version.content)
    if "\r\n" in version.content.decode(encoding, "replace"):
        text = text.replace("\n", "\r\n")
    return text.encode(encoding, "replace")


def merge_text(base: str, yours: str, corrected: str) -> str:
    """Return a text with both sides' changes, and conflict marks where they disagree."""
    if corrected in (base, yours):
        return yours
    if yours == base:
        return corrected
    merged, is_clean = merge_lines(f"{base}\n", f"{yours}\n", f"{corrected}\n", (YOURS, LABKIT))
    # For Git, changes of adjacent lines conflict. So would a paragraph that was added to a cell
    # of one line with each correction of that line.
    above, unchanged, below = f"\n{yours}\n".partition(f"\n{base}\n")
    added = set(f"{above}\n{below}".split("\n")) - {""}
    if not is_clean and base and unchanged and added.isdisjoint(corrected.split("\n")):
        return f"{above}\n{corrected}\n{below}"[1:-1]
    return merged.removesuffix("\n")


def merge_notebook(
    base: Mapping[str, Any], yours: Mapping[str, Any], corrected: Mapping[str, Any]
) -> dict[str, Any]:
    """Return a notebook with both sides' changes. A conflict is marked in the text of a cell."""
    originals = _by_key(base["cells"], {})
    own, new = _by_key(yours["cells"], originals), _by_key(corrected["cells"], originals)
    merged = {}
    for key in {**own, **new}:
        if cell := _merge_cell(originals.get(key), own.get(key), new.get(key)):
            merged[key] = cell
    common = originals.keys() & own.keys() & new.keys()
    base_order, own_order, new_order = (
        [key for key in cells if key in common] for cells in (originals, own, new)
    )
    leading, other = (new, own) if own_order == base_order else (own, new)
    cells = [merged[key] for key in arranged(leading, other, merged)]
    conflicts: list[str] = []
    if own_order != base_order and new_order not in (base_order, own_order):
        conflicts.append(_order_conflict(own_order, new_order, own))
    settings = [notebook_settings(document) for document in (base, yours, corrected)]
    metadata = _merge_value("notebook.metadata", settings, conflicts)
    for key in yours.get("metadata", {}).keys() - notebook_settings(yours).keys():
        metadata[key] = yours["metadata"][key]
    if conflicts:
        text = "\n\n".join(conflicts)
        ident = f"conflict-{digest(text.encode(errors='replace'))}"
        cells.append({"cell_type": "raw", "id": ident, "metadata": {}, "source": text})
    minor = max(document.get("nbformat_minor", 0) for document in (yours, corrected))
    return {
        **yours,
        "cells": _with_unique_ids(cells),
        "metadata": metadata,
        "nbformat_minor": minor,
    }


def _by_key(cells: Sequence[Cell], originals: _Cells) -> dict[str, Cell]:
    """Return cells in order, each under the key of its original, or else under a key of its own.

    Cutting and pasting gives a cell a new ID, and some editors drop the IDs. Such a cell is
    recognized by its nbgrader ID or its exact text, if no other cell has taken that original.
    """
    keys: dict[int, str] = {}
    free = dict(originals)
    features: tuple[Callable[[Cell], object], ...] = (_id, _grade_id, cell_text)
    for feature in features:
        candidates: dict[object, list[str]] = {}
        for key, original in free.items():
            candidates.setdefault(feature(original), []).append(key)
        for position, cell in enumerate(cells):
            if position not in keys and feature(cell) and candidates.get(feature(cell)):
                keys[position] = candidates[feature(cell)].pop(0)
                del free[keys[position]]
    keyed: dict[str, Cell] = {}
    for position, cell in enumerate(cells):
        key = keys.get(position) or _id(cell) or f"text {cell_text(cell)}"
        if position not in keys and (key in keyed or key in originals):
            key = f"{key} {position}"
        keyed[key] = cell
    return keyed


def _id(cell: Cell) -> str:
    return str(cell.get("id") or "")


def _grade_id(cell: Cell) -> str:
    return str(cell.get("metadata", {}).get("nbgrader", {}).get("grade_id", ""))


def _with_unique_ids(cells: Sequence[Cell]) -> list[Cell]:
    unique: dict[str, Cell] = {}
    for position, cell in enumerate(cells):
        ident = _id(cell)
        if not ident or ident in unique:
            ident = digest(f"{position} {cell_text(cell)}".encode(errors="replace"))
        unique[ident] = {**cell, "id": ident}
    return list(unique.values())


def _merge_cell(base: Cell | None, yours: Cell | None, corrected: Cell | None) -> Cell | None:
    if yours is None or corrected is None:
        remaining = yours or corrected
        if base is None or remaining is None:
            return remaining
        if _text_and_tags(remaining) == _text_and_tags(base):
            return None
        texts = [cell_text(cell or {}) for cell in (yours, corrected)]
        return {**remaining, "source": conflict_text(*texts)}
    versions = (base or {}, yours, corrected)
    conflicts: list[str] = []
    settings = [{**cell_settings(cell), "id": None} for cell in versions]
    cell = _merge_value("cell", settings, conflicts)
    # Students' progress is stored under the ID that the instructor has published.
    cell["id"] = _id(corrected) if _id(yours) in ("", _id(base or {})) else _id(yours)
    cell["source"] = "\n".join([merge_text(*map(cell_text, versions)), *conflicts])
    cell.setdefault("metadata", {})
    if cell["cell_type"] == "code":
        ran = yours if cell["source"] == cell_text(yours) else {}
        cell.update(outputs=ran.get("outputs", []), execution_count=ran.get("execution_count"))
    return dict(cell)


def _text_and_tags(cell: Cell) -> tuple[str, set[str]]:
    """Return what an author edits. An editor also adds metadata to cells that nobody touched."""
    return cell_text(cell), set(cell.get("metadata", {}).get("tags", ()))


def _merge_value(path: str, versions: Sequence[Any], conflicts: list[str]) -> Any:
    """Merge JSON values. Of two that disagree, return yours, and add both to `conflicts`."""
    base, yours, corrected = versions
    if corrected in (base, yours):
        return yours
    if yours == base:
        return corrected
    if all(isinstance(value, dict | None) for value in versions):
        tables, merged = [value or {} for value in versions], {}
        for key in {**tables[1], **tables[2]}:
            value = _merge_value(f"{path}.{key}", [table.get(key) for table in tables], conflicts)
            if value is not None:
                merged[key] = value
        return merged
    if path.endswith(".tags"):
        old, own, new = (value or [] for value in versions)
        kept = [tag for tag in own if tag in new or tag not in old]
        return kept + [tag for tag in new if tag not in old and tag not in own]
    texts = [f"{path}: {json.dumps(value)[:_MAX_VALUE_LENGTH]}" for value in (yours, corrected)]
    conflicts.append(conflict_text(*texts))
    return yours


def _order_conflict(own_order: list[str], new_order: list[str], cells: _Cells) -> str:
    moved = [n for n, (own, new) in enumerate(zip(own_order, new_order, strict=True)) if own != new]
    texts = []
    for order in (own_order, new_order):
        keys = order[moved[0] : moved[-1] + 1]
        texts.append("\n".join(cell_text(cells[key]).partition("\n")[0][:70] for key in keys))
    advice = "You and labkit have both moved cells. They are in your order. Delete this cell."
    return f"{advice}\n{conflict_text(*texts)}"
