"""The three-way merge of a learner's notebook with a new version, by cell ID.

`theirs` is the learner's copy, `ours` the current course, and `given` the hashes of the cells as
they were handed out. A cell whose hash differs from `given` was changed by that side. The package's
docstring has an example. These functions do no I/O.
"""

from __future__ import annotations

import hashlib
import re
import textwrap
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Any

from labkit.records.course.markup import BLANK, level_of, source_of, tags_of
from labkit.records.course.writefile_cell import parse_writefile

_COURSE_METADATA = ("labkit", "jupyter", "nbgrader")
_MAX_TEXT_AROUND_GAP = 1500
_CAPTION = re.compile(r"# .*\n")
_Cell = Mapping[str, Any]
_Cells = Mapping[str, str]


def merge_chapter(
    theirs: Sequence[_Cell],
    ours: Sequence[_Cell],
    given: _Cells,
    edited_files: _Cells | None = None,
) -> list[_Cell]:
    """Return the new chapter with the learner's answers in its gaps, and their own cells.

    An edit that has no place in it becomes a note, so that it is kept but does not run.
    `edited_files` has the file that a task's `#| edit:` names, by cell ID.
    """
    new = {_id(cell): cell for cell in ours}
    cells: list[_Cell] = []
    for cell in theirs:
        original, successor = given.get(_id(cell)), new.get(_id(cell))
        edited_file = (edited_files or {}).get(_id(cell), "")
        if original in (None, _hash(cell)):
            cells.append(cell)
        elif successor is None:
            cells.append(_as_note(cell, "a cell that the chapter no longer has"))
        elif _hash(successor) in (original, _hash(cell)):
            cells.append(cell)
        elif source := _refilled(
            source_of(cell), given[_id(cell)], source_of(successor), edited_file
        ):
            cells.append({**cell, "source": source})
        else:
            cells += [successor, _as_note(cell, "the cell above, before it was updated")]
    # A cell that the learner deleted returns once it has changed: the new text may rely on it.
    missing = new.keys() - hashes(theirs).keys()
    returning = {ident for ident in missing if given.get(ident) != _hash(new[ident])}
    return merge(cells, ours, {ident: given[ident] for ident in given.keys() - returning})


def _refilled(filled: str, original: str, template: str, edited_file: str) -> str:
    """Return `template` with the answer from `filled` in its gap, or "" if there is none.

    Only the hash `original` of the unfilled cell was recorded, so each span of `filled` is tried
    as the gap. For `run nginx`, `run ____` has that hash, so the answer is `nginx`.
    """
    before, blank, after = template.partition(BLANK)
    if not blank:
        return ""
    if _CAPTION.fullmatch(before) and not after:
        # The whole cell is now the answer, so that includes the text around its earlier gap.
        answer = _without_caption(filled, original, before)
        written = parse_writefile(answer)
        if written and not written.appends and written.name == edited_file:
            return ""  # it would replace a file that the chapter now provides
        return before + answer
    for text in dict.fromkeys((filled, filled.rstrip())):
        limit = min(len(text), _MAX_TEXT_AROUND_GAP)
        for suffix_length in range(limit):
            end = len(text) - suffix_length
            for start in range(limit - suffix_length):
                if _hash({"source": text[:start] + BLANK + text[end:]}) == original:
                    return before + text[start:end] + after
    return filled if filled.startswith(before) and filled.endswith(after) else ""


def _without_caption(filled: str, original: str, caption: str) -> str:
    """Return a filled cell without the caption that it was given, which may have other words."""
    lines = filled.splitlines(keepends=True)
    for index, line in enumerate(lines):
        was_given = _hash({"source": "".join(lines[: index + 1]) + BLANK}) == original
        has_same_label = line.partition(":")[0].rstrip() == caption.partition(":")[0].rstrip()
        if _CAPTION.fullmatch(line) and (was_given or has_same_label):
            return "".join(lines[:index] + lines[index + 1 :])
    return filled


def _as_note(cell: _Cell, subject: str) -> _Cell:
    text = source_of(cell)
    if cell.get("cell_type") != "markdown":
        text = textwrap.indent(text, "    ")
    source = f"*Your version of {subject}:*\n\n{text}"
    ident = f"yours-{_id(cell)[:36]}-{_hash(cell)}"
    note = {"cell_type": "markdown", "id": ident, "metadata": {}, "source": source}
    return note | {key: cell[key] for key in cell.keys() & {"attachments"}}


def unapplied_corrections(
    merged: Sequence[_Cell], ours: Sequence[_Cell], given: _Cells
) -> list[int]:
    """Return the positions in `ours`, from 1, of the corrected cells that `merged` lacks."""
    present, positions = hashes(merged), []
    for position, cell in enumerate(ours, 1):
        if _hash(cell) not in (given.get(_id(cell)), present.get(_id(cell))):
            positions.append(position)
    return positions


def has_work(cell: _Cell, given: _Cells) -> bool:
    """Return whether the learner has run, edited or added a cell."""
    # A question comes with an output, which shows it before its cell has run.
    has_output = cell.get("outputs") and not source_of(cell).startswith(("%%ask", "%%why"))
    return bool(has_output or cell.get("execution_count")) or given.get(_id(cell)) != _hash(cell)


def code_hashes(cells: Sequence[_Cell]) -> dict[str, str]:
    """Return the hash of each code cell, by ID."""
    return hashes(_code(cells))


def is_work_unaffected(theirs: Sequence[_Cell], ours: Sequence[_Cell], given: _Cells) -> bool:
    """Return whether the course's code is unchanged up to the learner's last piece of work."""
    by_id = {_id(cell): cell for cell in theirs}
    code_ids = {_id(cell) for cell in _code([*theirs, *ours])}
    old = [(ident, given[ident]) for ident in given if ident in code_ids]
    positions = {ident: position for position, (ident, _) in enumerate(old, 1)}
    reached = max((positions[ident] for ident in positions if ident not in by_id), default=0)
    position = 0
    for cell in theirs:
        position = positions.get(_id(cell), position)
        if has_work(cell, given):
            reached = max(reached, position, 1)
    new = list(hashes(_code(ours)).items())
    return old[:reached] == new[:reached]


def merge(
    theirs: Sequence[Mapping[str, Any]], ours: Sequence[Mapping[str, Any]], given: _Cells
) -> list[Mapping[str, Any]]:
    """Return the cells of an updated copy. A cell that both sides changed stays the learner's."""
    by_id = {_id(cell): cell for cell in theirs}
    untouched = {ident for ident, cell in by_id.items() if given.get(ident) == _hash(cell)}
    merged = {ident: cell for ident, cell in by_id.items() if ident not in untouched}
    for cell in ours:
        ident = _id(cell)
        if ident not in by_id:
            if ident not in given:  # otherwise the learner deleted it
                merged[ident] = cell
        elif ident in untouched and given[ident] != _hash(cell):
            merged[ident] = cell
        else:
            merged[ident] = _with_course_metadata(by_id[ident], cell)
    return [merged[ident] for ident in arranged(map(_id, ours), by_id, merged)]


def arranged(leading: Iterable[str], other: Iterable[str], kept: Container[str]) -> list[str]:
    """Return the `kept` IDs of two versions of a notebook, in the order of `leading`.

    An ID that only `other` has follows its predecessor there: `b a` and `a x b` give `b a x`.
    """
    followers: dict[str | None, list[str]] = {None: []}
    followers |= {ident: [ident] for ident in leading if ident in kept}
    predecessor = None
    for ident in other:
        if ident in followers:
            predecessor = ident
        elif ident in kept:
            followers[predecessor].append(ident)
    return [ident for group in followers.values() for ident in group]


def _with_course_metadata(theirs: _Cell, ours: _Cell) -> _Cell:
    metadata = theirs.get("metadata", {})
    own = {key: metadata[key] for key in metadata if key not in _COURSE_METADATA}
    merged = {**ours.get("metadata", {}), **own}
    if "tags" not in own and level_of(ours) is not None and len(tags_of(ours)) == 1:
        del merged["tags"]  # it is read from the course, and is no update to report
    return {**theirs, "metadata": merged}


def _id(cell: _Cell) -> str:
    return str(cell.get("id"))


def _code(cells: Sequence[_Cell]) -> list[_Cell]:
    return [cell for cell in cells if cell.get("cell_type") == "code"]


def digest(data: bytes) -> str:
    """Return the short hash by which a distributed cell or file is recorded."""
    return hashlib.sha256(data).hexdigest()[:16]


def _hash(cell: _Cell) -> str:
    return digest(source_of(cell).encode("utf-8", "replace"))


def hashes(cells: Sequence[_Cell]) -> dict[str, str]:
    """Return the hash of each cell, by ID."""
    return {_id(cell): _hash(cell) for cell in cells}
