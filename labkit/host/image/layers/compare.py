"""Comparison of two stacks of layers: the layers they share and the files that differ."""

from __future__ import annotations

import os
import stat
from collections.abc import Sequence
from contextlib import ExitStack

from labkit.base.dockerapi.layer_rows import kind_of
from labkit.base.files.directories import open_directory
from labkit.base.types import JsonDict
from labkit.host.image.layers.listing import NumberedLayer
from labkit.host.image.layers.stats import UnionCursor, files_below
from labkit.host.image.layers.union import UnionEntry, UnionView
from labkit.host.image.layers.walk import walk
from labkit.host.image.layers.whiteouts import is_opaque

_LISTED_MAX = 400
_WALKED_MAX = 300_000
_COMPARED_BYTES_MAX = 64 << 20
_Pair = tuple[str, UnionEntry | None, UnionEntry | None]


def compare(one: Sequence[NumberedLayer], other: Sequence[NumberedLayer], shared: int) -> JsonDict:
    """Return the files that differ between two stacks of layers, each topmost first.

    The `shared` lowest layers are identical, so only the paths in the others are examined. The
    result is {"added", "removed", "changed", "touched", "complete", "files": [{"path", "how",
    "kind", "before", "after"}]}; before and after are {"layer", "bytes"} or None. `touched` means
    the same content with another mode, owner or time.
    """
    counts = {"added": 0, "removed": 0, "changed": 0, "touched": 0}
    files: list[JsonDict] = []
    with ExitStack() as stack:
        left = stack.enter_context(UnionView([source.path for source in one]))
        right = stack.enter_context(UnionView([source.path for source in other]))
        own_layers = [*one[: len(one) - shared], *other[: len(other) - shared]]
        names, recreated = _paths_in_layers(own_layers)
        complete = len(names) <= _WALKED_MAX
        for directory in recreated:  # the files it hides appear in no examined layer
            for union in (left, right):
                entry = UnionCursor(union).find(directory)
                if entry is not None and entry.is_dir:
                    names.update(path for path, _ in files_below(union, entry, directory))
        before, after = UnionCursor(left), UnionCursor(right)
        seen: set[str] = set()
        for name in sorted(names, key=lambda path: [os.fsencode(p) for p in path.split("/")]):
            pair = before.find(name), after.find(name)
            for path, old, new in _pairs(left, right, name, *pair):
                if path in seen:
                    continue
                seen.add(path)
                change = _difference(old, new)
                if not change:
                    continue
                counts[change] += 1
                if len(files) < _LISTED_MAX:
                    files.append(_row(path, change, old, new, one, other))
    return {**counts, "complete": complete, "files": files}


def _paths_in_layers(sources: Sequence[NumberedLayer]) -> tuple[set[str], set[str]]:
    """Return all paths in these layers, and the directories that may hide lower entries.

    Such a directory is opaque, or another layer has a whiteout or a file in its place.
    """
    names: set[str] = set()
    directories: set[str] = set()
    hiding: set[str] = set()
    for source in sources:
        fd = open_directory(source.path)
        try:
            for path, status, dir_fd, name in walk(fd):
                if len(names) > _WALKED_MAX:
                    break
                names.add(path)
                if stat.S_ISDIR(status.st_mode):
                    directories.add(path)
                if not stat.S_ISDIR(status.st_mode) or is_opaque(dir_fd, name):
                    hiding.add(path)
        finally:
            os.close(fd)
    return names, directories & hiding


def _pairs(
    left: UnionView, right: UnionView, path: str, old: UnionEntry | None, new: UnionEntry | None
) -> list[_Pair]:
    """Return (path, old, new) for a path, expanding a directory that only one side has."""
    if old is not None and old.is_dir and (new is None or not new.is_dir):
        removed: list[_Pair] = [
            (file_path, entry, None) for file_path, entry in files_below(left, old, path)
        ]
        return [*removed, (path, None, new)]
    if new is not None and new.is_dir and (old is None or not old.is_dir):
        added: list[_Pair] = [
            (file_path, None, entry) for file_path, entry in files_below(right, new, path)
        ]
        return [(path, old, None), *added]
    return [(path, old, new)]


def _difference(old: UnionEntry | None, new: UnionEntry | None) -> str:
    if old is None or new is None:
        return "removed" if old is not None else "added" if new is not None else ""
    old_stat, new_stat = old.stat, new.stat
    same_metadata = (old_stat.st_mode, old_stat.st_uid, old_stat.st_gid, old_stat.st_mtime_ns) == (
        new_stat.st_mode,
        new_stat.st_uid,
        new_stat.st_gid,
        new_stat.st_mtime_ns,
    )
    if old.is_dir and new.is_dir:
        return ""
    if stat.S_IFMT(old_stat.st_mode) != stat.S_IFMT(new_stat.st_mode):
        return "changed"
    if not _same_content(old, new):
        return "changed"
    return "" if same_metadata else "touched"


def _same_content(old: UnionEntry, new: UnionEntry) -> bool:
    if stat.S_ISLNK(old.stat.st_mode):
        return os.readlink(old.name, dir_fd=old.dir_fd) == os.readlink(new.name, dir_fd=new.dir_fd)
    if not stat.S_ISREG(old.stat.st_mode):
        return old.stat.st_rdev == new.stat.st_rdev
    old_stat, new_stat = old.stat, new.stat
    if old_stat.st_size != new_stat.st_size:
        return False
    if (old_stat.st_dev, old_stat.st_ino) == (new_stat.st_dev, new_stat.st_ino):
        return True
    if old_stat.st_size > _COMPARED_BYTES_MAX:  # too large to read for a view; compare times
        return old_stat.st_mtime_ns == new_stat.st_mtime_ns
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
    with (
        os.fdopen(os.open(old.name, flags, dir_fd=old.dir_fd), "rb") as first,
        os.fdopen(os.open(new.name, flags, dir_fd=new.dir_fd), "rb") as second,
    ):
        while chunk := first.read(1 << 18):
            if chunk != second.read(1 << 18):
                return False
        return True


def _row(
    path: str,
    change: str,
    old: UnionEntry | None,
    new: UnionEntry | None,
    old_sources: Sequence[NumberedLayer],
    new_sources: Sequence[NumberedLayer],
) -> JsonDict:
    entry = new or old
    assert entry is not None, path
    return {
        "path": f"/{path}",
        "how": change,
        "kind": kind_of(entry.stat.st_mode),
        "before": _side(old, old_sources),
        "after": _side(new, new_sources),
    }


def _side(entry: UnionEntry | None, sources: Sequence[NumberedLayer]) -> JsonDict | None:
    if entry is None:
        return None
    return {"layer": sources[entry.layer].number, "bytes": entry.stat.st_size}
