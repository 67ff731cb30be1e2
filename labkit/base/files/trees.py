"""Walking and copying a user's directory tree, which has modes and links as well as content.

Python 3.11's `os.walk` and `rglob` fail on a deep one.
"""

from __future__ import annotations

import os
import re
import shutil
import stat
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter

TREE_DEPTH_MAX = 200
"""The levels of a tree that labkit copies. `shutil` and `Path.mkdir` recurse for each level."""
_Ignore = Callable[[str, list[str]], Iterable[str]]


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


def is_inner_link(path: str, target: str) -> bool:
    """Return whether a link at the relative `path` stays in its tree, if all other links do.

    `..` may only begin the target. After a name it could leave through that link: with `a -> .`,
    `a/..` is the tree's parent.
    """
    names = [name for name in target.split("/") if name not in ("", ".")]
    levels = names.count("..")
    is_relative = re.fullmatch(r"[^/\0][^\0]{,1000}", target) is not None
    return is_relative and levels <= path.count("/") and ".." not in names[levels:]


def inner_target(link: Path, root: Path) -> str:
    """Return the target with which a link works in any copy of `root`, or "" if it leads out."""
    real = Path(os.path.realpath(link))
    if not real.is_relative_to(os.path.realpath(root)):
        return ""
    target = os.readlink(link)
    if is_inner_link(link.relative_to(root).as_posix(), target):
        return target
    return os.path.relpath(real, os.path.realpath(link.parent))


def copy_tree(source: Path, target: Path, ignore: _Ignore | None = None) -> list[Path]:
    """Copy a tree with its modes and links. Raises OSError.

    A link that leads out of it is not copied. Return the relative paths of those.
    """
    links: list[Path] = []

    def not_copied(parent: str, names: list[str]) -> set[str]:
        ignored = set(ignore(parent, names) if ignore else ())
        paths = [Path(parent, name) for name in names if name not in ignored]
        links.extend(path.relative_to(source) for path in paths if path.is_symlink())
        return ignored

    shutil.copytree(source, target, symlinks=True, ignore=not_copied)
    outer = []
    for link in links:
        inner = inner_target(source / link, source)
        if inner != os.readlink(target / link):
            (target / link).unlink()
            if inner:
                (target / link).symlink_to(inner)
            else:
                outer.append(link)
    return outer


def is_executable(path: Path) -> bool:
    """Return whether a file's owner may run it, which is all that Git keeps of a mode."""
    return bool(path.stat().st_mode & stat.S_IXUSR)


def set_executable(path: Path, executable: bool) -> None:
    """Do what `chmod +x` or `chmod -x` does, for those who may read the file. Raises OSError."""
    if is_executable(path) != executable:
        mode = stat.S_IMODE(path.stat().st_mode)
        with suppress(PermissionError):  # a shared folder may have no modes
            path.chmod(mode | (mode & 0o444) >> 2 if executable else mode & ~0o111)
