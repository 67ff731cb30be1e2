"""Per-layer statistics: the files a layer adds, replaces and deletes, and the bytes it wastes.

A file that a higher layer replaces or deletes is still downloaded and stored, so its bytes are
wasted. Each hidden file is counted once, at the layer that first hides it.
"""

from __future__ import annotations

import os
import stat
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from itertools import islice

from labkit.base.dockerapi.layer_rows import change_weight, kind_of, path_matches
from labkit.base.files.directories import open_directory
from labkit.base.types import JsonDict
from labkit.host.image.layers.listing import NumberedLayer
from labkit.host.image.layers.union import UnionEntry, UnionView
from labkit.host.image.layers.walk import walk
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout

_LISTED_MAX = 400
_WALKED_MAX = 300_000


class UnionCursor:
    """A cursor for looking up paths of a union in walk order.

    It caches the ancestors of the last path, so each step needs one lookup and few descriptors.
    """

    def __init__(self, union: UnionView) -> None:
        self._union = union
        self._ancestors: list[tuple[str, UnionEntry | None]] = [("", union.root)]

    def find(self, path: str) -> UnionEntry | None:
        """Return the entry at `path` without following links, or None."""
        parts = path.split("/")
        depth = 0
        while depth < len(parts) - 1 and depth + 1 < len(self._ancestors):
            if self._ancestors[depth + 1][0] != parts[depth]:
                break
            depth += 1
        del self._ancestors[depth + 1 :]
        for part in parts[depth:-1]:
            self._ancestors.append((part, self._child(self._ancestors[-1][1], part)))
        return self._child(self._ancestors[-1][1], parts[-1])

    def _child(self, directory: UnionEntry | None, name: str) -> UnionEntry | None:
        return (
            self._union.child(directory, name)
            if directory is not None and directory.is_dir
            else None
        )


def files_below(
    union: UnionView, folder: UnionEntry, path: str
) -> Iterator[tuple[str, UnionEntry]]:
    """Yield the path and entry of every non-directory below a directory of the union."""
    pending = [(path, folder)]
    while pending:
        dir_path, current = pending.pop()
        for name in union.names(current):
            child = union.child(current, name)
            if child is None:
                continue  # a running container removed it meanwhile
            if child.is_dir:
                pending.append((f"{dir_path}/{name}", child))
            else:
                yield f"{dir_path}/{name}", child


def layer_changes(
    source: NumberedLayer, below: Sequence[NumberedLayer], growth: dict[str, float] | None = None
) -> JsonDict:
    """Return the changes that a layer makes to the layers `below` it (topmost first).

    The result is {"files", "added", "replaced", "deleted", "wasted", "complete", "deeds": [{"path",
    "kind", "bytes", "how", "hides": [{"layer", "bytes"}]}]}. `wasted` is the number of bytes that
    the layer hides. `deeds` is a truncated list of changes, those that hide the most first.
    `complete` is False if the layer had too many files to walk. `wasted_in` has the wasted bytes by
    the layer that holds them. The change in the size of each directory's own files is added to
    `growth`.
    """
    tally = _ChangeTally({} if growth is None else growth)
    with ExitStack() as stack:
        lower = (
            stack.enter_context(UnionView([lower_source.path for lower_source in below]))
            if below
            else None
        )
        cursor = UnionCursor(lower) if lower is not None else None
        numbers = [lower_source.number for lower_source in below]
        fd = open_directory(source.path)
        stack.callback(os.close, fd)
        for path, status, dir_fd, name in walk(fd):
            tally.walked += 1
            if tally.walked > _WALKED_MAX:
                tally.complete = False
                break
            is_covered = path.startswith(f"{tally.replaced_directory}/")
            lower_entry = None if cursor is None or is_covered else cursor.find(path)
            _record_entry(tally, lower, numbers, path, status, lower_entry, dir_fd, name)
    return tally.told()


class _ChangeTally:
    def __init__(self, growth: dict[str, float]) -> None:
        self._growth = growth
        self.replaced_directory = ""
        """The last directory that hides a lower one, whose files are thus counted already."""
        self._wasted_in: Counter[str] = Counter()
        self.walked = self.wasted = 0
        self.complete = True
        self.counts = {"added": 0, "replaced": 0, "deleted": 0}
        self._overwrites: list[JsonDict] = []
        self._additions: list[JsonDict] = []

    def note(self, path: str, kind: str, size: int, how: str, hides: list[JsonDict]) -> None:
        self.counts[how] += 1
        self.wasted += sum(hidden["bytes"] for hidden in hides)
        changes = self._overwrites if how != "added" else self._additions
        self._wasted_in.update({str(hidden["layer"]): hidden["bytes"] for hidden in hides})
        if how != "added" or len(changes) < _LISTED_MAX:
            row = {"path": f"/{path}", "kind": kind, "bytes": size, "how": how, "hides": hides}
            changes.append(row)

    def grow(self, path: str, size: float) -> None:
        directory = f"/{path}".rpartition("/")[0]
        self._growth[directory] = self._growth.get(directory, 0) + size

    def told(self) -> JsonDict:
        ranked = sorted(self._overwrites, key=change_weight, reverse=True)
        changes = [*ranked, *self._additions][:_LISTED_MAX]
        return {
            "files": self.counts["added"] + self.counts["replaced"],
            **self.counts,
            "wasted": self.wasted,
            "wasted_in": dict(self._wasted_in),
            "complete": self.complete,
            "deeds": changes,
        }


def _record_entry(
    tally: _ChangeTally,
    lower: UnionView | None,
    numbers: Sequence[int],
    path: str,
    status: os.stat_result,
    lower_entry: UnionEntry | None,
    dir_fd: int,
    name: str,
) -> None:
    """Record the change that one entry of a layer makes."""
    if is_whiteout(status, dir_fd, name):
        if lower_entry is not None:
            kind = kind_of(lower_entry.stat.st_mode)
            hides = _hidden_bytes(tally, lower, lower_entry, path, numbers)
            tally.note(path, kind, 0, "deleted", hides)
        return
    if stat.S_ISDIR(status.st_mode):
        if lower_entry is not None and (not lower_entry.is_dir or is_opaque(dir_fd, name)):
            tally.replaced_directory = path
            hides = _hidden_bytes(tally, lower, lower_entry, path, numbers)
            tally.note(path, "folder", 0, "replaced", hides)
        return
    size = status.st_size  # for a link, the length of its target, as in the layer's size
    tally.grow(path, size / max(1, status.st_nlink))
    how = "added" if lower_entry is None else "replaced"
    hides = (
        _hidden_bytes(tally, lower, lower_entry, path, numbers) if lower_entry is not None else []
    )
    tally.note(path, kind_of(status.st_mode), size, how, hides)


def _hidden_bytes(
    tally: _ChangeTally,
    lower: UnionView | None,
    lower_entry: UnionEntry,
    path: str,
    numbers: Sequence[int],
) -> list[JsonDict]:
    """Return, for each lower layer, the bytes that are hidden when a path is covered."""
    assert lower is not None
    sums = {numbers[lower_entry.layer]: 0}
    files = files_below(lower, lower_entry, path) if lower_entry.is_dir else [(path, lower_entry)]
    with suppress(FileNotFoundError):
        for file_path, entry in files:
            # A file's size is divided equally among its hard links.
            size, number = entry.stat.st_size / max(1, entry.stat.st_nlink), numbers[entry.layer]
            sums[number] = sums.get(number, 0) + int(size)
            tally.grow(file_path, -size)
    return [{"layer": number, "bytes": count} for number, count in sorted(sums.items())]


def matching_files(source: NumberedLayer, pattern: str) -> dict[str, int]:
    """Return the size of each file of a layer whose path matches, by its path."""
    fd = open_directory(source.path)
    try:
        return {
            f"/{path}": status.st_size
            for path, status, dir_fd, name in islice(walk(fd), _WALKED_MAX)
            if path_matches(f"/{path}", pattern)
            and not stat.S_ISDIR(status.st_mode)
            and not is_whiteout(status, dir_fd, name)
        }
    finally:
        os.close(fd)
