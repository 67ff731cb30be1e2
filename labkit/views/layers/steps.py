"""The files that the layers view uses as examples, and the lookup of one file through the layers.

Everything derives from GET /v1/views/layers: which layer provides a file, which others contain it,
and which deleted it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from labkit.base.dockerapi.quantities import format_size
from labkit.views.layers.mounts import mount_at

State = dict[str, Any]
Entry = Mapping[str, Any]


def is_full_copy(data: Mapping[str, Any]) -> bool:
    """Return whether a container's root is a copy of its image, which needs no init layer."""
    kinds = {layer["kind"] for layer in data["layers"]}
    return "writable" in kinds and "init" not in kinds


def visible_files(data: Mapping[str, Any]) -> dict[str, Entry]:
    """Return the topmost file or whiteout of each path that a layer or an open directory lists."""
    files: dict[str, Entry] = {}
    covered: set[str] = set()
    for layer in reversed(data["layers"]):
        for change in layer["deeds"]:
            path, is_deleted = change["path"], change["how"] == "deleted"
            if (is_deleted or change["kind"] == "file") and covered.isdisjoint(_lineage(path)):
                files[path] = {
                    "layer": 0 if is_deleted else layer["number"],
                    "deleted_by": layer["number"] if is_deleted else 0,
                    "bytes": change["bytes"],
                    "hidden": change["hides"],
                }
        covered.update(
            change["path"]
            for change in layer["deeds"]
            if change["how"] != "added" or change["kind"] != "folder"
        )
    for path, directory in data["folders"].items():
        for entry in directory["entries"]:
            if entry["kind"] == "file":
                files[f"{path.rstrip('/')}/{entry['name']}"] = entry
    for entry in (data.get("matches") or {}).get("entries", ()):
        if entry["kind"] == "file":
            files[entry["name"]] = entry
    return {path: entry for path, entry in files.items() if not mount_at(data, path)}


def _lineage(path: str) -> Iterator[str]:
    while path:
        yield path
        path = path.rpartition("/")[0]


def changed_file(files: Mapping[str, Entry], how: str, layers: set[int]) -> str | None:
    """Return the largest file that one of `layers` added, replaced or deleted."""

    def rank(path: str) -> tuple[int, int]:
        entry = files[path]
        size = entry["bytes"] + sum(hidden["bytes"] for hidden in entry["hidden"])
        return size, entry["layer"] or entry["deleted_by"]

    def change_of(entry: Entry) -> str:
        if not entry["hidden"]:
            return "added" if entry["layer"] else ""
        return "replaced" if entry["layer"] else "deleted"

    paths = [path for path in files if change_of(files[path]) == how and rank(path)[1] in layers]
    return max(paths, key=rank, default=None)


def read_steps(data: Mapping[str, Any], path: str = "") -> State | None:
    """Return the steps of reading `path`, or else a file of a low layer; None without files.

    Each step has a layer number (0 for none yet), a short result (`mark`) and a sentence.
    """
    files = visible_files(data)
    if not files:
        return None
    if path not in files:
        path = min(files, key=lambda candidate: read_rank(candidate, files[candidate]))
    if is_full_copy(data):
        steps = [_full_copy_step(path, files[path], data["layers"][-1]["number"])]
    else:
        steps = list(_lookup(path, files[path], data["layers"]))
    opened = f"A process opens {path}. The lookup starts at the top layer."
    return {"path": path, "steps": [_step(0, "", opened), *steps]}


def _step(layer: int, mark: str, say: str) -> State:
    return {"layer": layer, "mark": mark, "say": say}


def read_rank(path: str, entry: Entry) -> tuple[Any, ...]:
    """Rank first the unchanged files of the lowest layer, and of those a short path in /etc."""
    is_changed = bool(entry["hidden"]) or not entry["layer"]
    return is_changed, entry["layer"], not entry["bytes"], not path.startswith("/etc/"), len(path)


def _size(entry: Entry) -> str:
    return format_size(entry["bytes"], digits=3)


def _lookup(path: str, entry: Entry, layers: list[Any]) -> Iterator[State]:
    """Yield the lookup steps from the top layer down to the file or its whiteout."""
    last = entry["layer"] or entry["deleted_by"]
    for number in range(layers[-1]["number"], last, -1):
        say = f"Layer {number} has no {path}, so the lookup falls through to the layer below."
        yield _step(number, "not here", say)
    hidden_copies = " and ".join(
        f"layer {hidden['layer']} ({_size(hidden)})"
        for hidden in entry["hidden"]
        if hidden["layer"] < last
    )
    if not entry["layer"]:
        say = f"Layer {last} has a whiteout for it, so the result is “No such file or directory”."
        remains = f" The file is still in {hidden_copies}." if hidden_copies else ""
        yield _step(last, "deleted here", say + remains)
        return
    say = f"Layer {last} has the file. Its {_size(entry)} are read from there; nothing is copied."
    hides = f" It hides the version in {hidden_copies}." if hidden_copies else ""
    yield _step(last, "read here", say + hides)


def _full_copy_step(path: str, entry: Entry, number: int) -> State:
    """Return the only step on a host without overlayfs."""
    if not entry["layer"]:
        say = f"The container’s copy no longer has {path}: “No such file or directory”."
        return _step(number, "deleted here", say)
    return _step(
        number,
        "read here",
        "The lab cannot use overlayfs here, so the container got a copy of every file when it was "
        f"created: {_size(entry)} are read from that copy.",
    )
