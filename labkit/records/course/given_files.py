"""The selection of the files that students get with an exercise's notebook and visible checks."""

from __future__ import annotations

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

OWN_FILES = frozenset({"checks.py", "solution.ipynb", "exercise.toml", "README.md", "planted"})
_LEFTOVER = re.compile(
    r"__pycache__|\.(git|ipynb_checkpoints|DS_Store|_.*|#.*|.*\.sw[op])"
    r"|.*(~|\.bak|\.orig)|#.*#|.*-Copy\d+(\..*)?"
)
_PRIVATE = re.compile(
    r"__.*|\.git.*|.*\.ipynb|incidents\.py|(?i:checks.*\.py.*|(.*[^a-z])?solution.*)"
)


def given_entries(folder: Path, listed: Sequence[str] | None) -> list[Path]:
    """Return the files and directories in `folder` that match a pattern in `listed`.

    The list is optional. Without one, everything is given that does not look private.
    """
    if listed is not None:
        listed = [pattern.rstrip("/") for pattern in listed]
    entries = []
    for path in sorted(folder.iterdir()):
        name = path.name
        if listed is not None and name in listed:
            is_given = not name.endswith(".ipynb")
        elif listed is None or any(fnmatchcase(name, pattern) for pattern in listed):
            is_tools = name.startswith(".") and path.is_dir()
            is_given = not (is_tools or _LEFTOVER.fullmatch(name) or _PRIVATE.fullmatch(name))
        else:
            is_given = False
        is_listed_readme = name == "README.md" and name in (listed or ())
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
