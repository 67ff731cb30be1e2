"""A container's file system changes for `docker diff`: 0 C(hanged), 1 A(dded), 2 D(eleted).

As in Docker, a path's letter says how it differs from the image, whatever happened in between, and
every directory above a change counts as changed. Paths are sorted component by component.
"""

from __future__ import annotations

import os
import stat
from dataclasses import dataclass

from labkit.host.image.layers.union import UnionEntry, UnionView
from labkit.host.image.layers.walk import walk
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout

CHANGED, ADDED, DELETED = 0, 1, 2


@dataclass(frozen=True, slots=True)
class Change:
    """One line of `docker diff`."""

    path: str
    kind: int

    @property
    def letter(self) -> str:
        return "CAD"[self.kind]


class _Changes:
    def __init__(self) -> None:
        self._kinds: dict[str, int] = {}

    def add(self, path: str, kind: int) -> None:
        self._kinds[path] = kind
        parent = path.rpartition("/")[0]
        while parent and parent not in self._kinds:
            self._kinds[parent] = CHANGED
            parent = parent.rpartition("/")[0]

    def sorted(self) -> list[Change]:
        ordered = sorted(self._kinds.items(), key=lambda item: os.fsencode(item[0]).split(b"/"))
        return [Change("/" + path, kind) for path, kind in ordered]


def _is_same_directory(left: os.stat_result, right: os.stat_result) -> bool:
    return (
        stat.S_ISDIR(left.st_mode)
        and left.st_mtime_ns == right.st_mtime_ns
        and (left.st_mode, left.st_uid, left.st_gid) == (right.st_mode, right.st_uid, right.st_gid)
    )


def overlay_changes(lower: UnionView, upper_fd: int) -> list[Change]:
    """Return the changes in an overlay's upper directory relative to its lower layers."""
    changes = _Changes()
    # The lower layers' entry for each ancestor of the current path.
    lower_ancestors: list[UnionEntry | None] = [lower.root]
    # Opaque directories and those below them: the lower entries are gone there, without whiteouts.
    recreated: set[str] = set()
    for path, status, dir_fd, name in walk(upper_fd):
        del lower_ancestors[path.count("/") + 1 :]
        lower_parent = lower_ancestors[-1]
        lower_entry = lower.child(lower_parent, name) if lower_parent else None
        lower_ancestors.append(lower_entry)
        if is_whiteout(status, dir_fd, name):
            # A whiteout for a file that existed only in the upper layer deletes nothing.
            if lower_entry is not None:
                changes.add(path, DELETED)
            continue
        if lower_entry is None:
            changes.add(path, ADDED)
            continue
        if not _is_same_directory(status, lower_entry.stat):
            changes.add(path, CHANGED)
        parent = path.rpartition("/")[0]
        if stat.S_ISDIR(status.st_mode) and (parent in recreated or is_opaque(dir_fd, name)):
            recreated.add(path)
            present = os.listdir(f"/proc/self/fd/{dir_fd}/{name}")
            for hidden in set(lower.names(lower_entry)).difference(present):
                changes.add(f"{path}/{hidden}", DELETED)
    return changes.sorted()


def tree_changes(lower: UnionView, upper: UnionView) -> list[Change]:
    """Return the changes between two full trees, for hosts without overlayfs."""
    changes = _Changes()
    pending: list[tuple[str, UnionEntry | None, UnionEntry]] = [("", lower.root, upper.root)]
    while pending:
        prefix, old, new = pending.pop()
        before = lower.names(old) if old else []
        after = upper.names(new)
        for name in set(before).difference(after):
            changes.add(prefix + name, DELETED)
        for name in after:
            path = prefix + name
            old_child = lower.child(old, name) if old else None
            new_child = upper.child(new, name)
            if new_child is None:
                continue  # a running container removed it meanwhile
            is_same = _is_same_directory if new_child.is_dir else is_same_stat
            if old_child is None:
                changes.add(path, ADDED)
            elif not is_same(old_child.stat, new_child.stat):
                changes.add(path, CHANGED)
            if new_child.is_dir:
                pending.append((f"{path}/", old_child, new_child))
    return changes.sorted()


def is_same_stat(one: os.stat_result, other: os.stat_result) -> bool:
    """Return whether two files have the same type, mode, owner, size, mtime and device."""
    return (one.st_mode, one.st_uid, one.st_gid, one.st_size, one.st_mtime_ns, one.st_rdev) == (
        other.st_mode,
        other.st_uid,
        other.st_gid,
        other.st_size,
        other.st_mtime_ns,
        other.st_rdev,
    )
