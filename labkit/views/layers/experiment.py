"""The layers view's experiment: the reader writes to a file of a running container, or deletes it.

Each picked file has a column, with a card for every version that the layers hold. Unlike the
examples of story.py, it shows only what has happened.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from html import escape
from typing import Any

from labkit.base.types import JsonDict
from labkit.targets.selection import selected_engine
from labkit.views.common import diagram
from labkit.views.common.actions import Effect, action
from labkit.views.common.frames import Frame, Placed, ShapePool
from labkit.views.common.svg import Shapes, fit
from labkit.views.layers.stack import MERGED_Y, draw_stack, extra_height, label_width, size_of
from labkit.views.layers.steps import is_full_copy, read_rank, visible_files

__all__ = ["Experiment", "draw_experiment"]

_COLUMNS, _CARD_H = 3, 36
_HEADROOM = 20
"""The part of the stack's heading that a one-line heading leaves unused."""

Data = Mapping[str, Any]
Entry = Mapping[str, Any]


class Experiment:
    """The files that have a column, and the container's latest change."""

    def __init__(self) -> None:
        self.paths: list[str] = []
        self._followed = ""
        self._written: dict[str, Entry] | None = None
        self._change: JsonDict | None = None
        self._selected_node = selected_engine().node
        """Where a `docker` command without `--context` goes: actions keep the view's engine."""

    def update(self, data: Data, followed: str) -> JsonDict:
        """Take in a response of GET /v1/views/layers, and return the `actions` and the `change`."""
        if data.get("state") != "running" or "context" not in data or data.get("is_read_only"):
            self.paths, self._written, self._change = [], None, None
            return {"actions": [], "change": None}
        files, top = visible_files(data), data["layers"][-1]["number"]
        written = {path: entry for path, entry in files.items() if _holder(entry) == top}
        self.paths = [path for path in self.paths if path in files] or _first_files(files, top)
        if followed != self._followed and followed in files:
            self._pick(followed)
        self._followed = followed
        if self._written is not None:
            self._note_changes(data, self._written, written)
        self._written = written
        return {"actions": list(self._actions(data, files)), "change": self._change}

    def _pick(self, path: str) -> None:
        if path not in self.paths:
            self.paths = [*self.paths[: _COLUMNS - 1], path]

    def _note_changes(self, data: Data, before: Data, after: Data) -> None:
        changed = [path for path in after if _version(after[path]) != _version(before.get(path))]
        if changed:
            path = max(changed, key=lambda path: (path in self.paths, after[path]["bytes"]))
            self._pick(path)
            say = _sentence(data, path, after[path], is_first=path not in before)
            if changed[1:]:
                say += f" ({len(changed)} files have changed.)"
            self._change = {"keys": [f"upper:{path}" for path in changed], "say": say}
        elif before.keys() - after.keys():  # such as a new container of the same name
            self._change = None

    def _actions(self, data: Data, files: Data) -> Iterator[JsonDict]:
        context = [] if data["context"] == self._selected_node else ["--context", data["context"]]
        run, top = ["docker", *context, "exec", data["name"]], data["layers"][-1]["number"]
        for path in self.paths:
            entry = files[path]
            # A file that the container has created may be the only copy of a user's data.
            if not entry["layer"] or (entry["layer"] == top and not entry["hidden"]):
                continue
            append = ["sh", "-c", f"printf x >> {shlex.quote(path)}"]
            file, on = f"{path} in {data['name']}", f"file:{path}"
            appended, deleted = Effect(f"appended a byte to {file}"), Effect(f"deleted {file}")
            yield action("Append one byte", [*run, *append], appended, on=on, group=path)
            yield action("Delete the file", [*run, "rm", path], deleted, on=on, group=path)


def _holder(entry: Entry) -> int:
    """Return the layer that has a file's topmost version, or its whiteout."""
    return int(entry["layer"] or entry["deleted_by"])


def _version(entry: Entry | None) -> tuple[int, int] | None:
    return (entry["layer"], entry["bytes"]) if entry else None


def _first_files(files: Data, top: int) -> list[str]:
    """Return the largest files of the image's upper layers, and then small ones of its lowest."""

    def image_version(path: str) -> Entry:
        entry: Entry = files[path]
        return next(iter(entry["hidden"]), entry) if _holder(entry) == top else entry

    upper = [path for path in files if 1 < image_version(path)["layer"] < top]
    upper.sort(key=lambda path: -image_version(path)["bytes"])
    lowest = [path for path in files if files[path]["layer"] == 1]
    lowest.sort(key=lambda path: read_rank(path, files[path]))
    return [*upper[: _COLUMNS - 1], *lowest][:_COLUMNS]


def _sentence(data: Data, path: str, entry: Entry, *, is_first: bool) -> str:
    actor = f"A process in {data['name']}"
    if not entry["hidden"]:
        return f"{actor} wrote {path}, which no lower layer has: it is only in the writable layer."
    source, size = entry["hidden"][0]["layer"], size_of(entry["hidden"][0]["bytes"])
    if is_full_copy(data):
        verb = "wrote to" if entry["layer"] else "deleted"
        return f"{actor} {verb} its own copy of {path}. Layer {source} still has the {size}."
    if not entry["layer"]:
        return (
            f"{actor} deleted {path}. Layer {source} is read-only, so OverlayFS hid the file with "
            f"a whiteout, and its {size} stay there."
        )
    if not is_first:
        return f"{actor} wrote to {path} again. The copy exists, so nothing more was copied."
    result = f"copied the whole file, {size}, into the writable layer"
    if entry["bytes"] < entry["hidden"][0]["bytes"]:  # the process has replaced its content
        result = "put the new version into the writable layer"
    return f"{actor} wrote to {path}. Layer {source} is read-only, so OverlayFS {result}."


def draw_experiment(
    data: Data, state: Data, paths: Sequence[str], pool: ShapePool, width: int
) -> Frame:
    """Return the frame with a column for each of `paths`."""
    files, layers = visible_files(data), state["layers"]
    needed = {_holder(files[path]) for path in paths}
    needed |= {hidden["layer"] for path in paths for hidden in files[path]["hidden"][:1]}
    bands, middles, height = draw_stack(layers, needed, width=width)
    placements = [Placed("stack", pool.add(bands), 0, -_HEADROOM)]
    left = label_width(width)
    pitch = (width - left - 4) / len(paths)
    for number, path in enumerate(paths):
        column = _Column(path, files[path], min(200, pitch - 10), layers)
        x = left + number * pitch + (pitch - column.width) / 2
        placements.append(Placed(f"file:{path}", pool.add(column.draw(middles)), x, -_HEADROOM))
    caption = "Pick a file in the picture or under Details, and change it with the buttons below."
    if is_full_copy(data):
        caption = "The lab cannot use overlayfs here, so the container has a copy of every file."
    return Frame("experiment", "Try it", caption, height - _HEADROOM, placements)


class _Column:
    """The drawing of one file: what the container sees, and the versions in the layers."""

    def __init__(self, path: str, entry: Entry, width: float, layers: Sequence[Entry]) -> None:
        self.width = width
        self._path, self._entry, self._layers = path, entry, layers
        self._shapes = Shapes()

    def draw(self, middles: Mapping[int, float]) -> Shapes:
        shapes, entry, name = self._shapes, self._entry, self._path.rpartition("/")[2]
        path = fit(self._path[::-1], self.width + 6, mono=True)[::-1]  # keep the file name
        shapes.text(self.width / 2, 36, path, classes="m b", anchor="middle")
        holder, original = _holder(entry), next(iter(entry["hidden"]), None)
        is_own = holder == self._layers[0]["number"]
        if entry["layer"]:
            self._card(MERGED_Y, 0, (name, f"from layer {holder}"), diagram.PLAIN)
        else:
            self._card(MERGED_Y, 0, ("no such file", ""), diagram.BAD)
        shapes.raw(f'<g data-id="upper:{escape(self._path)}">')
        if entry["layer"]:
            note = size_of(entry["bytes"]) + (" · copy" if is_own and original else "")
            colour = diagram.WORK if is_own else diagram.DATA
            _, bottom = self._card(middles[holder], entry["bytes"], (name, note), colour)
        else:
            _, bottom = self._card(middles[holder], 0, ("✕ whiteout", "0B"), diagram.BAD)
        shapes.raw("</g>")
        if original:
            fate = "unchanged" if entry["layer"] else "still here"
            note = f"{size_of(original['bytes'])} · {fate}"
            top, _ = self._card(middles[original["layer"]], original["bytes"], (name, note))
            if is_own and entry["layer"]:
                x = self.width / 2
                diagram.arrow(shapes, (x, top), (x, bottom), colour=diagram.WORK, weight=2.4)
        return shapes

    def _card(
        self, middle: float, size: int, lines: tuple[str, str], colour: str = diagram.DATA
    ) -> tuple[float, float]:
        """Draw a card whose height grows with `size`, and return its top and its bottom."""
        shapes, height = self._shapes, _CARD_H + extra_height(size, self._layers)
        top, x = middle - height / 2, self.width / 2
        shapes.rect(0, top, self.width, height, fill="var(--back)")
        diagram.box(shapes, 0, top, self.width, height, colour, tint=0.1)
        title = fit(lines[0], self.width - 8, mono=True)
        shapes.text(x, middle + (-2 if lines[1] else 4), title, classes="m b", anchor="middle")
        shapes.text(x, middle + 12, fit(lines[1], self.width + 10), anchor="middle")
        return top, top + height
