"""Walking a user's directory tree. Python 3.11's `os.walk` and `rglob` fail on a deep one."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from labkit.base.errors import InvalidParameter

TREE_DEPTH_MAX = 200
"""The levels of a tree that labkit copies. `shutil` and `Path.mkdir` recurse for each level."""


def walk_tree(root: Path) -> Iterator[tuple[str, list[str], list[str]]]:
    """Yield what `os.walk` yields, at any depth. The caller may prune the directories."""
    pending = [os.fspath(root)]
    while pending:
        entry = next(os.walk(pending.pop()), None)
        if entry is None:  # it cannot be read
            continue
        yield entry
        parent, directories, _ = entry
        paths = (os.path.join(parent, name) for name in reversed(directories))
        pending += [path for path in paths if not os.path.islink(path)]


def check_depth(path: str, root: Path = Path()) -> None:
    """Raise InvalidParameter if a normalized path, relative to `root`, has too many levels."""
    if path.count("/") >= TREE_DEPTH_MAX:
        top = root / path.partition("/")[0]
        raise InvalidParameter(
            f"cannot read {top}: it has over {TREE_DEPTH_MAX} levels of directories",
            hint="a directory was probably copied into itself: delete the copies",
        )


def paths_below(root: Path) -> list[Path]:
    """Return all files and directories below `root`, sorted. Raises as `check_depth` does."""
    paths = []
    for parent, directories, files in walk_tree(root):
        check_depth(os.path.relpath(parent, root), root)
        paths += [Path(parent, name) for name in (*directories, *files)]
    return sorted(paths)
