"""Directory listings of a stack of layers: which layer provides each name, and what it hides.

`union.py` computes what overlayfs shows; this module explains why. The rules are the same
(Documentation/filesystems/overlayfs.rst), but no layer is skipped: a file under a whiteout is still
in its layer, and anyone with the image can read it.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from labkit.base.dockerapi.layer_rows import kind_of
from labkit.base.errors import NotFound
from labkit.base.files.directories import open_directory
from labkit.base.types import JsonDict
from labkit.host.image.layers.changes import is_same_stat
from labkit.host.image.layers.union import UnionEntry, UnionView
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout

_ENTRIES_MAX = 600


@dataclass(frozen=True, slots=True)
class NumberedLayer:
    """One layer of a stack: its number (1 is the lowest) and its directory.

    `whole` marks a container's full copy on a host without overlayfs; its changes are its
    differences from the layers below.
    """

    number: int
    path: Path
    whole: bool = False


@dataclass(frozen=True, slots=True)
class _LayerEntry:
    """The entry for a name in one layer."""

    source: NumberedLayer
    stat: os.stat_result | None
    """The entry's lstat, or None for a whiteout."""
    link: str = ""
    opaque: bool = False
    silent: bool = False
    """True if this is an unchanged directory, listed only because its contents may differ."""


@dataclass(slots=True)
class _LayerDir:
    """A directory in one layer; `hidden` records which layer hides it, and how."""

    source: NumberedLayer
    fd: int
    hidden: JsonDict | None = None
    below: UnionEntry | None = None
    """For a full copy, the same directory in the layers below."""


@dataclass(slots=True)
class _Visibility:
    """The visible and the hidden entries for one name across all layers."""

    visible: list[_LayerEntry] = field(default_factory=list)
    hidden: list[tuple[_LayerEntry, JsonDict]] = field(default_factory=list)
    gone_by: int = 0


def list_directory(
    sources: Sequence[NumberedLayer], path: str, only: Sequence[str] = ()
) -> JsonDict:
    """List the directory `path`, including hidden names. `sources` are topmost first.

    The result is {"path", "entries": [{"name", "kind", "bytes", "names", "mode", "uid", "gid",
    "link", "layer", "layers", "deleted_by", "hidden": [{"layer", "kind", "bytes", "by", "how"}]}],
    "left_out": n}. `layer` is 0 for a name that only hidden layers have; `names` counts a file's
    hard links. Symbolic links are not followed. Raises NotFound if no layer has the directory.
    With `only`, no other names are listed.
    """
    parts = [part for part in path.split("/") if part not in ("", ".", "..")]
    with ExitStack() as stack:
        lower = None
        if any(source.whole for source in sources):
            lower = stack.enter_context(
                UnionView([layer.path for layer in sources if not layer.whole])
            )
        layer_dirs = []
        for source in sources:
            fd = open_directory(source.path)
            stack.callback(os.close, fd)
            below = lower.root if lower is not None and source.whole else None
            layer_dirs.append(_LayerDir(source, fd, None, below))
        for part in parts:
            layer_dirs = _descend(layer_dirs, part, lower, stack)
        if not layer_dirs:
            raise NotFound(f"no directory /{'/'.join(parts)} in any layer")
        by_name: dict[str, list[tuple[_LayerDir, _LayerEntry]]] = {}
        for layer_dir in layer_dirs:
            for name in sorted(only or _names(layer_dir, lower), key=os.fsencode):
                item = _read_entry(layer_dir, name, lower)
                if item is not None:
                    by_name.setdefault(name, []).append((layer_dir, item))
        names = sorted(
            by_name, key=lambda name: (not _is_directory(by_name[name]), os.fsencode(name))
        )
        entries = [_entry_json(name, by_name[name]) for name in names[:_ENTRIES_MAX]]
    return {
        "path": "/" + "/".join(parts),
        "entries": [entry for entry in entries if entry is not None],
        "left_out": max(0, len(names) - _ENTRIES_MAX),
    }


def _is_directory(items: Iterable[tuple[_LayerDir, _LayerEntry]]) -> bool:
    return any(item.stat is not None and stat.S_ISDIR(item.stat.st_mode) for _, item in items)


def _names(layer_dir: _LayerDir, lower: UnionView | None) -> set[str]:
    names = set(os.listdir(layer_dir.fd))
    if layer_dir.source.whole and lower is not None and layer_dir.below is not None:
        names.update(lower.names(layer_dir.below))
    return names


def _read_entry(layer_dir: _LayerDir, name: str, lower: UnionView | None) -> _LayerEntry | None:
    """Return the entry for a name in one layer, or None if the layer does not affect it."""
    try:
        status = os.stat(name, dir_fd=layer_dir.fd, follow_symlinks=False)
    except FileNotFoundError:
        status = None
    if layer_dir.source.whole:
        lower_entry = None
        if lower is not None and layer_dir.below is not None:
            lower_entry = lower.child(layer_dir.below, name)
        if status is None:
            return _LayerEntry(layer_dir.source, None) if lower_entry is not None else None
        if lower_entry is not None and is_same_stat(lower_entry.stat, status):
            is_dir = stat.S_ISDIR(status.st_mode)
            return _LayerEntry(layer_dir.source, status, silent=True) if is_dir else None
    elif status is None:
        return None
    elif is_whiteout(status, layer_dir.fd, name):
        return _LayerEntry(layer_dir.source, None)
    link = ""
    if stat.S_ISLNK(status.st_mode):
        try:
            link = os.readlink(name, dir_fd=layer_dir.fd)
        except OSError:
            link = "?"  # it was replaced concurrently
    opaque = stat.S_ISDIR(status.st_mode) and is_opaque(layer_dir.fd, name)
    return _LayerEntry(layer_dir.source, status, link, opaque)


def _classify(items: Iterable[tuple[_LayerDir, _LayerEntry]]) -> _Visibility:
    """Split a name's entries (topmost first) into visible and hidden, noting what hides each."""
    visibility = _Visibility()
    barrier: JsonDict | None = None
    for layer_dir, item in items:
        if layer_dir.hidden is not None:
            if item.stat is not None:
                visibility.hidden.append((item, layer_dir.hidden))
            continue
        if item.stat is None:
            if barrier is None:
                visibility.gone_by = 0 if visibility.visible else item.source.number
            barrier = {"by": item.source.number, "how": "deleted"}
            continue
        is_dir = stat.S_ISDIR(item.stat.st_mode)
        if barrier is None and visibility.visible and not is_dir:
            barrier = {"by": visibility.visible[0].source.number, "how": "replaced"}
        if barrier is not None:
            visibility.hidden.append((item, barrier))
            if not is_dir:  # it is the first to hide the layers below it
                barrier = {"by": item.source.number, "how": "replaced"}
            continue
        visibility.visible.append(item)
        if not is_dir:
            barrier = {"by": item.source.number, "how": "replaced"}
        elif item.opaque:
            barrier = {"by": item.source.number, "how": "deleted"}
    return visibility


def _descend(
    layer_dirs: Sequence[_LayerDir], part: str, lower: UnionView | None, stack: ExitStack
) -> list[_LayerDir]:
    items = [
        (layer_dir, item)
        for layer_dir in layer_dirs
        if (item := _read_entry(layer_dir, part, lower)) is not None
    ]
    parents = {item.source.number: layer_dir for layer_dir, item in items}
    visibility = _classify(items)
    candidates: list[tuple[_LayerEntry, JsonDict | None]] = [
        (item, None) for item in visibility.visible
    ]
    candidates += visibility.hidden
    subdirs = []
    for item, hidden in sorted(candidates, key=lambda pair: -pair[0].source.number):
        if item.stat is None or not stat.S_ISDIR(item.stat.st_mode):
            continue
        parent = parents[item.source.number]
        fd = open_directory(part, dir_fd=parent.fd)
        stack.callback(os.close, fd)
        below = None
        if lower is not None and parent.below is not None:
            below = lower.child(parent.below, part)
            below = below if below is not None and below.is_dir else None
        subdirs.append(_LayerDir(item.source, fd, hidden, below))
    return subdirs


def _entry_json(text: str, items: Sequence[tuple[_LayerDir, _LayerEntry]]) -> JsonDict | None:
    visibility = _classify(items)
    top = visibility.visible[0] if visibility.visible else None
    best = top or (visibility.hidden[0][0] if visibility.hidden else None)
    if best is None or best.stat is None:
        return None  # a whiteout of something that no layer here has
    layer_numbers = [entry.source.number for entry in visibility.visible if not entry.silent]
    status = best.stat
    return {
        "name": text,
        "kind": kind_of(status.st_mode),
        "bytes": 0 if stat.S_ISDIR(status.st_mode) else status.st_size,
        "names": status.st_nlink if stat.S_ISREG(status.st_mode) else 1,
        "mode": stat.filemode(status.st_mode),
        "uid": status.st_uid,
        "gid": status.st_gid,
        "link": best.link,
        "layer": (layer_numbers or [visibility.visible[0].source.number])[0]
        if visibility.visible
        else 0,
        "layers": layer_numbers,
        "deleted_by": 0
        if visibility.visible
        else visibility.gone_by or visibility.hidden[0][1]["by"],
        "hidden": [
            {
                "layer": item.source.number,
                "kind": kind_of(item.stat.st_mode),
                "bytes": 0 if stat.S_ISDIR(item.stat.st_mode) else item.stat.st_size,
                **hidden_by,
            }
            for item, hidden_by in visibility.hidden
            if item.stat is not None
        ],
    }
