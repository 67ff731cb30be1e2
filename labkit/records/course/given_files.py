"""The selection of the files that students get with an exercise's notebook and visible checks.

As with a course's other files, students get what is listed or linked to, and nothing because it
lies in the directory.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path

from labkit.base.errors import InvalidParameter

HANDOUT = ".handout"
"""The directory in a release that keeps the exercise as it was handed out, for rehearsals."""
OWN_FILES = frozenset({"checks.py", "solution.ipynb", "exercise.toml", "README.md", "planted"})
_LEFTOVER = re.compile(
    r"__pycache__|\.(git|ipynb_checkpoints|DS_Store|_.*|#.*|.*\.sw[op])"
    r"|.*(~|\.bak|\.orig)|#.*#|.*-Copy\d+(\..*)?"
)
_PRIVATE = re.compile(
    r"__.*|\.git.*|.*\.ipynb|incidents\.py|(?i:checks.*\.py.*|(.*[^a-z])?solution.*)"
)


def given_entries(folder: Path, listed: Sequence[str] | None) -> list[Path]:
    """Return the files and directories that are `listed`, and the files that the text links to.

    Releases up to 0.11 gave everything that did not look private if there was no list. Their
    students' work needs those files in the grader, but no new release has any: see `unlisted`.
    """
    entries = listed_entries(folder, ["*"] if listed is None else listed)
    linked = {path for path in _linked(folder) if set(entries).isdisjoint((path, *path.parents))}
    return sorted([*entries, *linked])


def unlisted(folder: Path, listed: Sequence[str] | None) -> list[Path]:
    """Return the files and directories that students could get, but that nothing selects."""
    chosen = set(given_files(folder, listed or ()))
    others = {path for path in given_files(folder, None) if path not in chosen}
    return sorted({folder / path.relative_to(folder).parts[0] for path in others})


def is_work_directory(directory: Path, exercise: str) -> bool:
    """Return whether a directory's files are work on an exercise, unlike a home directory's."""
    return exercise in directory.name or (directory / HANDOUT).is_dir()


def _linked(folder: Path) -> Iterator[Path]:
    # Every line in an exercise's terminal imports this module, and reads no notebook.
    from labkit.records.course.exercise_source import exercise_file
    from labkit.records.course.links import links_in

    with suppress(InvalidParameter):  # loading the exercise reports a damaged notebook
        for name in links_in("", exercise_file(folder)):
            parts = name.split("/")
            is_private = any(not part or part[0] == "." or _looks_private(part) for part in parts)
            is_own = parts[0] in OWN_FILES and name != "README.md"
            if not (is_private or is_own) and os.path.isfile(folder / name):
                yield folder / name


def _looks_private(name: str) -> bool:
    return bool(_LEFTOVER.fullmatch(name) or _PRIVATE.fullmatch(name))


def listed_entries(folder: Path, listed: Sequence[str]) -> list[Path]:
    """Return the files and directories in `folder` that match a pattern in `listed`."""
    listed = [pattern.rstrip("/") for pattern in listed]
    entries = []
    for path in sorted(folder.iterdir()):
        name = path.name
        if name in listed:
            is_given = not name.endswith(".ipynb")
        elif any(fnmatchcase(name, pattern) for pattern in listed):
            is_tools = name.startswith(".") and path.is_dir()
            is_given = not (is_tools or _looks_private(name))
        else:
            is_given = False
        is_listed_readme = name == "README.md" and name in listed
        if is_listed_readme or (is_given and name not in OWN_FILES):
            entries.append(path)
    return entries


def given_files(folder: Path, listed: Sequence[str] | None) -> list[Path]:
    """Return each file of `given_entries`, without backups and caches in the directories."""
    pending, files = given_entries(folder, listed), []
    while pending:
        path = pending.pop()
        if path.is_dir():
            pending += [child for child in path.iterdir() if not is_leftover(child.name)]
        elif path.is_file():
            files.append(path)
    return sorted(files)


def is_leftover(name: str) -> bool:
    """Return whether a file is an editor's backup or a tool's cache."""
    return _LEFTOVER.fullmatch(name) is not None
