"""The marks that `labkit course merge` leaves where an edit and a correction disagree.

The marks are the only record of a conflict, so it is resolved as soon as they are deleted.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.base.files.trees import walk_tree
from labkit.records.course.exercise_source import BEFORE_CONVERSION
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document

YOURS, LABKIT = "yours", "labkit"
CONFLICT_SUFFIX = ".labkit-conflict"
"""Added to the name of labkit's version of a file that cannot be merged by line."""
_NO_PART = ("__pycache__", ".ipynb_checkpoints", ".git", BEFORE_CONVERSION)
_BEGIN, _END = f"<<<<<<< {YOURS}", f">>>>>>> {LABKIT}"
_MARK = re.compile(rf"^[ \t]*(?:{_BEGIN}|{_END})\s*$", re.MULTILINE)
_RESOLVE = (
    f"has your text below `{_BEGIN}`, and labkit's correction below `=======`. "
    f"Keep what you want, and delete those two lines and `{_END}`"
)


def conflict_text(yours: str, corrected: str) -> str:
    """Return two texts between Git's conflict marks."""
    return "\n".join(filter(None, (_BEGIN, yours, "=======", corrected, _END)))


def files_below(folder: Path) -> list[Path]:
    """Return an exercise's files, without caches and backups."""
    files = []
    for parent, directories, names in walk_tree(folder):
        directories[:] = [name for name in directories if name not in _NO_PART]
        files += [Path(parent, name) for name in names]
    return sorted(files)


def describe_conflicts(files: Iterable[Path]) -> Iterator[str]:
    """Yield a sentence for each unresolved conflict in these files, which says what to do."""
    for path in files:
        name = os.path.relpath(path)
        if path.name.endswith(CONFLICT_SUFFIX) and path.exists():
            original = path.name.removesuffix(CONFLICT_SUFFIX)
            yield (
                f"conflict: labkit has corrected {original}, which you changed or deleted. "
                f"Rename {name} to {original} to take the correction, or else delete it"
            )
        elif path.is_file():
            for place in _marked_places(path):
                yield f"conflict: {place} of {name} {_RESOLVE}"


def _marked_places(path: Path) -> list[str]:
    try:
        if path.suffix == ".ipynb":
            cells = enumerate(read_document(path)["cells"], 1)
            return [f"cell {number}" for number, cell in cells if _MARK.search(source_of(cell))]
        text = read_text(path)
    except InvalidParameter:  # a merge marks only notebooks and texts that it can read
        return []
    places, is_open = [], False
    for number, line in enumerate(text.split("\n"), 1):
        if _MARK.match(line):
            if _BEGIN in line or not is_open:
                places.append(f"line {number}")
            is_open = _BEGIN in line
    return places


def refuse_conflicts(folder: Path) -> None:
    """Raise Conflict if a merge has left one in an exercise."""
    for description in describe_conflicts(files_below(folder)):
        raise Conflict(f"{folder.name} has an unresolved {description}")
