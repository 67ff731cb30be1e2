"""The union of indexed layers, with the same reports as `host/image/layers` makes from disk."""

from __future__ import annotations

import posixpath
import stat
from collections import Counter, defaultdict
from dataclasses import dataclass

from labkit.base.dockerapi.layer_rows import (
    MATCHES_MAX,
    change_weight,
    directory_totals,
    kind_of,
    path_matches,
)
from labkit.base.types import JsonDict
from labkit.client.targets.image_archive import FileEntry, LayerIndex, absolute_path

WHITEOUT = ".wh."
_OPAQUE = ".wh..wh..opq"
_CHANGES_MAX, _ENTRIES_MAX = 400, 600
_IMPLIED_DIRECTORY = FileEntry(stat.S_IFDIR | 0o755)


@dataclass(slots=True)
class _Version:
    """One layer's entry for a path; `hidden` records which layer hides it, and how."""

    layer: int
    entry: FileEntry
    hidden: JsonDict | None = None

    @property
    def is_dir(self) -> bool:
        return stat.S_ISDIR(self.entry.mode)

    @property
    def size(self) -> int:
        return 0 if self.is_dir else self.entry.size


class LayerStack:
    """A stack of layers that remembers every version of every path."""

    def __init__(self, layers: list[LayerIndex]) -> None:
        self._versions: dict[str, list[_Version]] = {}
        self._children: dict[str, list[str]] = defaultdict(list)
        self.changes = [self._apply(number, layer) for number, layer in enumerate(layers, start=1)]
        """What each layer adds, replaces and deletes, like `layer_changes`."""
        own_bytes: dict[str, float] = defaultdict(float)
        for path, version in self._files().items():
            own_bytes[path.rpartition("/")[0]] += version.size / version.entry.names
        self._sizes = directory_totals(own_bytes)

    def _visible(self, path: str) -> list[_Version]:
        """Return a path's visible versions, topmost first. Only a directory has several."""
        return [version for version in self._versions.get(path, ()) if version.hidden is None]

    def _hide(self, path: str, layer: int, how: str) -> list[JsonDict]:
        """Hide the lower versions of a path and its contents; return their bytes by layer."""
        sizes: Counter[int] = Counter()
        pending = [path]
        while pending:
            current = pending.pop()
            for version in self._visible(current):
                if version.layer < layer:
                    version.hidden = {"by": layer, "how": how}
                    sizes[version.layer] += version.size // version.entry.names
            pending += self._children.get(current, ())
        return [{"layer": number, "bytes": size} for number, size in sorted(sizes.items())]

    def _add(self, path: str, layer: int, entry: FileEntry) -> None:
        while path != "/":
            parent = posixpath.dirname(path)
            if path not in self._versions:
                self._children[parent].append(path)
            self._versions.setdefault(path, []).insert(0, _Version(layer, entry))
            if any(version.layer == layer for version in self._visible(parent)):
                return
            path, entry = parent, _IMPLIED_DIRECTORY

    def _apply(self, number: int, layer: LayerIndex) -> JsonDict:
        rows: list[JsonDict] = []

        def record(path: str, mode: int, size: int, how: str, hides: list[JsonDict]) -> None:
            kind = kind_of(mode)
            rows.append({"path": path, "kind": kind, "bytes": size, "how": how, "hides": hides})

        for path, entry in sorted(layer.items()):
            directory, name = posixpath.split(path)
            if name == _OPAQUE:
                if hides := self._hide(directory, number, "deleted"):
                    record(directory, stat.S_IFDIR, 0, "replaced", hides)
            elif name.startswith(WHITEOUT):
                target = posixpath.join(directory, name.removeprefix(WHITEOUT))
                if versions := self._visible(target):
                    hides = self._hide(target, number, "deleted")
                    record(target, versions[0].entry.mode, 0, "deleted", hides)
            else:
                added, below = _Version(number, entry), self._visible(path)
                if below and not (added.is_dir and below[0].is_dir):
                    hides = self._hide(path, number, "replaced")
                    record(path, entry.mode, added.size, "replaced", hides)
                elif not added.is_dir:
                    record(path, entry.mode, added.size, "added", [])
                self._add(path, number, entry)
        counts = Counter(row["how"] for row in rows)
        wasted_in: Counter[str] = Counter()
        for row in rows:
            wasted_in.update({str(hidden["layer"]): hidden["bytes"] for hidden in row["hides"]})
        rows.sort(key=lambda row: (row["how"] == "added", -change_weight(row)))
        return {
            "files": counts["added"] + counts["replaced"],
            **{how: counts[how] for how in ("added", "replaced", "deleted")},
            "wasted": wasted_in.total(),
            "wasted_in": dict(wasted_in),
            "complete": True,
            "deeds": rows[:_CHANGES_MAX],
        }

    def listing(self, directory: str) -> JsonDict:
        """List a directory with its hidden names, like `list_directory`."""
        directory = absolute_path(directory)
        if directory != "/" and directory not in self._versions:
            error = f"no directory {directory} in any layer"
            return {"path": directory, "entries": [], "left_out": 0, "error": error}
        paths = sorted(
            self._children.get(directory, ()),
            key=lambda path: (not any(version.is_dir for version in self._versions[path]), path),
        )
        return {
            "path": directory,
            "entries": [self._listed(path) for path in paths[:_ENTRIES_MAX]],
            "left_out": max(0, len(paths) - _ENTRIES_MAX),
        }

    def matches(self, pattern: str) -> JsonDict:
        """List the largest files of any layer whose paths match, with those paths as names."""
        paths = [
            path
            for path, versions in self._versions.items()
            if path_matches(path, pattern) and not versions[0].is_dir
        ]
        paths.sort(key=lambda path: (-self._versions[path][0].size, path))
        entries = [self._listed(path) | {"name": path} for path in paths[:MATCHES_MAX]]
        return {"pattern": pattern, "entries": entries, "left_out": len(paths) - len(entries)}

    def _listed(self, path: str) -> JsonDict:
        visible = self._visible(path)
        hidden = [
            {"layer": version.layer, "kind": kind_of(version.entry.mode), "bytes": version.size}
            | version.hidden
            for version in self._versions[path]
            if version.hidden is not None
        ]
        top = (visible or self._versions[path])[0]
        return {
            "name": posixpath.basename(path),
            "kind": kind_of(top.entry.mode),
            "bytes": top.size,
            "names": top.entry.names,
            "mode": stat.filemode(top.entry.mode),
            "uid": top.entry.uid,
            "gid": top.entry.gid,
            "link": top.entry.link,
            "layer": top.layer if visible else 0,
            "layers": [version.layer for version in visible],
            "deleted_by": 0 if visible else hidden[0]["by"],
            "hidden": hidden,
            **({"total": round(self._sizes.get(path, 0))} if top.is_dir else {}),
        }

    def _files(self) -> dict[str, _Version]:
        tops = ((path, self._visible(path)[:1]) for path in self._versions)
        return {path: top[0] for path, top in tops if top and not top[0].is_dir}

    def differences(self, other: LayerStack) -> JsonDict:
        """Return the files that differ in `other`, like `compare`."""
        before, after = self._files(), other._files()
        rows = []
        for path in sorted(before | after):
            old, new = before.get(path), after.get(path)
            if how := _difference(old.entry if old else None, new.entry if new else None):
                kind = kind_of((after.get(path) or before[path]).entry.mode)
                sides = {
                    side: version and {"layer": version.layer, "bytes": version.size}
                    for side, version in (("before", old), ("after", new))
                }
                rows.append({"path": path, "how": how, "kind": kind, **sides})
        counts = Counter(row["how"] for row in rows)
        return {
            **{how: counts[how] for how in ("added", "removed", "changed", "touched")},
            "complete": True,
            "files": rows[:_CHANGES_MAX],
        }


def _difference(old: FileEntry | None, new: FileEntry | None) -> str:
    if old is None or new is None:
        return "added" if old is None else "removed"
    if (kind_of(old.mode), old.content, old.link) != (kind_of(new.mode), new.content, new.link):
        return "changed"
    return "" if old._replace(names=1) == new._replace(names=1) else "touched"
