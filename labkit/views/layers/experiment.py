"""The layers view's experiment: the reader writes to a file of a running container, or deletes it.

Each picked file has a column, with a card for every version that the layers hold. Unlike the
examples of story.py, it shows only what has happened.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.actions import Effect, action
from labkit.views.common.frames import Frame, Placed, ShapePool
from labkit.views.common.svg import Shapes, fit
from labkit.views.layers.stack import MERGED_Y, draw_stack, extra_height, label_width, size_of
from labkit.views.layers.steps import is_full_copy, read_rank, visible_files

_COLUMNS, _CARD_H, _SNAPSHOTS_MAX = 3, 36, 12
_HEADROOM = 20
"""The part of the stack's heading that a one-line heading leaves unused."""

Data = Mapping[str, Any]
Entry = Mapping[str, Any]


class Snapshot(NamedTuple):
    """The files that have a column at one moment, and the change that led to it."""

    layers: Sequence[Entry]
    files: Mapping[str, Entry]
    say: str
    changed: Sequence[str] = ()


class Experiment:
    """The files that have a column, and the container's changes since the view was opened."""

    def __init__(self, selected_node: str) -> None:
        self.paths: list[str] = []
        self._followed = ""
        self._written: dict[str, Entry] | None = None
        self._history: list[Snapshot] = []
        self._change: tuple[str, list[str]] | None = None
        self._is_new_change = False
        self._selected_node = selected_node
        """Where a `docker` command without `--context` goes: actions keep the view's engine."""

    def update(self, data: Data, followed: str) -> list[JsonDict]:
        """Take in a response of GET /v1/views/layers, and return the actions that apply."""
        if data.get("state") != "running" or "context" not in data or data.get("is_read_only"):
            self.paths, self._written, self._change = [], None, None
            self._history = []
            return []
        files, top = visible_files(data), data["layers"][-1]["number"]
        written = {path: entry for path, entry in files.items() if _holder(entry) == top}
        self.paths = [path for path in self.paths if path in files] or _first_files(files, top)
        if followed != self._followed and followed in files:
            self._pick(followed)
        self._followed = followed
        if self._written is not None:
            self._note_changes(data, self._written, written)
        self._written = written
        return list(self._actions(data, files))

    def snapshots(self, data: Data, layers: Sequence[Entry]) -> list[Snapshot]:
        """Return the moments so far. The last is that of `data`, which `update` has taken in."""
        if not self.paths:
            return []
        invitation = "Click a file, and append a byte to it or delete it."
        if is_full_copy(data):
            invitation = (
                "The lab cannot use overlayfs here, so the container has a copy of every file."
            )
        files = visible_files(data)
        say, changed = self._change or (invitation, [])
        earlier = self._history if self._is_new_change else self._history[:-1]
        now = Snapshot(layers, {path: files[path] for path in self.paths}, say, changed)
        self._history, self._is_new_change = [*earlier, now][-_SNAPSHOTS_MAX:], False
        return self._history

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
            self._change, self._is_new_change = (say, changed), True
        elif before.keys() - after.keys():  # such as a new container of the same name
            self._change, self._history = None, []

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
    snapshots: Sequence[Snapshot], pool: ShapePool, width: int, height: int = 0
) -> Iterator[Frame]:
    """Yield a frame for each moment, with a column for each of its files."""
    for number, (layers, files, say, changed) in enumerate(snapshots, 1 - len(snapshots)):
        needed = {layers[0]["number"], *map(_holder, files.values())}
        needed |= {hidden["layer"] for entry in files.values() for hidden in entry["hidden"][:1]}
        bands, middles, bottom = draw_stack(layers, needed, width=width, height=height + _HEADROOM)
        placements = [Placed("stack", pool.add(bands), 0, -_HEADROOM)]
        left = label_width(width)
        pitch = (width - left - 4) / len(files)
        for position, (path, entry) in enumerate(files.items()):
            column = _Column(path, entry, min(200, pitch - 10), layers, middles)
            x = left + position * pitch + (pitch - column.width) / 2
            for key, shapes in column.parts():
                placements.append(Placed(f"{key}:{path}", pool.add(shapes), x, -_HEADROOM))
        keys = [f"upper:{path}" for path in changed]
        # Counted from the end, so that a view on the last frame follows a new change.
        yield Frame(f"experiment {number}", "Try it", say, bottom - _HEADROOM, placements, keys)


class _Column:
    """The drawing of one file: what the container sees, and the versions in the layers."""

    def __init__(
        self,
        path: str,
        entry: Entry,
        width: float,
        layers: Sequence[Entry],
        middles: Mapping[int, float],
    ) -> None:
        self.width = width
        self._path, self._entry, self._layers, self._middles = path, entry, layers, middles
        self._name = path.rpartition("/")[2]

    def parts(self) -> Iterator[tuple[str, Shapes]]:
        """Yield the column, which has the file's actions, and the container's own version."""
        entry, holder = self._entry, _holder(self._entry)
        is_own, original = holder == self._layers[0]["number"], next(iter(entry["hidden"]), None)
        shapes, x = Shapes(), self.width / 2
        path = fit(self._path[::-1], self.width + 6, mono=True)[::-1]  # keep the file name
        shapes.text(x, 36, path, classes="m b", anchor="middle")
        # The line of a lookup ends at the topmost version.
        shapes.raw(
            f'<path d="M{x:g} {MERGED_Y}V{self._middles[holder]:g}" stroke="var(--soft)" '
            'stroke-width="1.5" stroke-dasharray="2 4"/>'
        )
        seen = (self._name, f"from layer {holder}") if entry["layer"] else ("no such file", "")
        self._card(shapes, MERGED_Y, 0, seen, diagram.CONTROL if entry["layer"] else diagram.BAD)
        if original:
            note = f"{size_of(original['bytes'])} · covered"
            middle = self._middles[original["layer"]]
            self._card(shapes, middle, original["bytes"], (self._name, note), diagram.PLAIN)
            if is_own and entry["layer"]:
                below = middle - self._card_height(original["bytes"]) / 2
                above = self._middles[holder] + self._card_height(entry["bytes"]) / 2
                diagram.arrow(shapes, (x, below), (x, above + 3), colour=diagram.WORK, weight=2.4)
        version = Shapes() if is_own else shapes
        self._version(version, is_own=is_own)
        yield "file", shapes
        if is_own:
            yield "upper", version

    def _version(self, shapes: Shapes, *, is_own: bool) -> None:
        """Draw the topmost version. A copy rises from its original, and a whiteout comes down."""
        entry, original = self._entry, next(iter(self._entry["hidden"]), None)
        middle = self._middles[_holder(entry)]
        start = self._middles[original["layer"]] if original and entry["layer"] else MERGED_Y
        shapes.raw(
            f'<g class="lk-arrives" style="--from:0 {start - middle:g}px">' if is_own else "<g>"
        )
        if entry["layer"]:
            note = size_of(entry["bytes"]) + (" · copy" if is_own and original else "")
            colour = diagram.WORK if is_own else diagram.DATA
            self._card(shapes, middle, entry["bytes"], (self._name, note), colour)
        else:
            self._card(shapes, middle, 0, ("✕ whiteout", "0B"), diagram.BAD)
        shapes.raw("</g>")

    def _card_height(self, size: int) -> float:
        return _CARD_H + extra_height(size, self._layers)

    def _card(
        self, shapes: Shapes, middle: float, size: int, lines: tuple[str, str], colour: str
    ) -> None:
        """Draw a card whose height grows with `size`. A grey one is covered by another version."""
        height = self._card_height(size)
        top, x = middle - height / 2, self.width / 2
        shapes.rect(0, top, self.width, height, fill="var(--back)")
        is_covered = colour == diagram.PLAIN
        diagram.box(shapes, 0, top, self.width, height, colour, dashed=is_covered, tint=0.1)
        title = fit(lines[0], self.width - 8, mono=True)
        shapes.text(x, middle + (-2 if lines[1] else 4), title, classes="m b", anchor="middle")
        shapes.text(x, middle + 12, fit(lines[1], self.width + 10), anchor="middle")
