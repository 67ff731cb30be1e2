"""The frames of the layers view: a read, a write, a delete and a new file, each in a column.

The columns show files that the layers really contain. If a container has not yet written or deleted
a file, the column shows what would happen, and says so.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from html import escape
from typing import Any

from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool
from labkit.views.common.svg import Shapes, fit
from labkit.views.layers.experiment import Snapshot, draw_experiment
from labkit.views.layers.mounts import draw_mounts, mount_sentence
from labkit.views.layers.space import draw_space
from labkit.views.layers.stack import (
    MERGED_Y,
    draw_sharing,
    draw_stack,
    label_width,
    size_of,
)
from labkit.views.layers.steps import changed_file, is_full_copy, visible_files

_CARD_H, _COLUMNS_MAX = 36, 4
_WIDE_PX, _COLUMN_PX = 780, 130
_WASTEFUL_BYTES = 1_000_000
_NO_FILE = ("no such file", "", diagram.BAD)

Drawn = dict[str, tuple[Shapes, float]]
"""The parts of one column by key, each with its y position."""


@dataclass(slots=True)
class _Column:
    """One operation on one file. `upper` is the layer that it changes or reads."""

    topic: str
    path: str
    upper: int
    size: int
    hidden: list[Mapping[str, Any]]
    is_whiteout: bool = False
    is_real: bool = True
    width: float = 0
    middles: Mapping[int, float] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return self.path.rpartition("/")[2]

    def card(self, title: str, note: str, colour: str, *, dashed: bool = False) -> Shapes:
        shapes, top = Shapes(), -_CARD_H / 2
        shapes.raw("<g>" if self.topic == "Mount" else f'<g data-file="{escape(self.path)}">')
        shapes.rect(0, top, self.width, _CARD_H, fill="var(--back)")
        diagram.box(shapes, 0, top, self.width, _CARD_H, colour, dashed=dashed, tint=0.1)
        label = fit(title, self.width - 8, 12, mono=True)
        shapes.text(self.width / 2, -2 if note else 4, label, classes="m b", anchor="middle")
        shapes.text(self.width / 2, 12, fit(note, self.width + 10), anchor="middle")
        shapes.raw("</g>")
        return shapes

    def merged(self, layer: int) -> Drawn:
        """Return the card of the merged view: the file of `layer`, or none for 0."""
        card = (self.name, f"from layer {layer}", diagram.PLAIN) if layer else _NO_FILE
        return {"merged": (self.card(*card, dashed=not self.is_real), MERGED_Y)}

    def originals(self, note: str) -> Drawn:
        """Return the card of the version that the change hides."""
        if not self.hidden:
            return {}
        card = self.card(self.name, f"{size_of(self.hidden[0]['bytes'])} · {note}", diagram.DATA)
        return {"lower": (card, self.middles[self.hidden[0]["layer"]])}

    def whiteout(self) -> Shapes:
        return self.card("✕ whiteout", f"hides {self.name}", diagram.BAD, dashed=not self.is_real)

    def link(self, start: float, end: float, label: str, colour: str) -> Drawn:
        """Return an arrow between the cards whose middles are `start` and `end`."""
        shapes, x = Shapes(), self.width / 2
        inset = _CARD_H / 2 if end > start else -_CARD_H / 2
        diagram.arrow(shapes, (x, start + inset), (x, end - inset), colour=colour, weight=2.4)
        if abs(end - start) > 70:
            shapes.text(x + 9, min(start, end) + _CARD_H / 2 + 27, label, classes="b")
        return {"link": (shapes, 0)}


def layers_story(
    data: Mapping[str, Any],
    state: Mapping[str, Any],
    snapshots: Sequence[Snapshot] = (),
    width: int = WIDTH,
    pane_height: int = 0,
) -> dict[str, Any]:
    """Return the `parts`, `frames` and `width` of the view. A frame's `time` holds its topic."""
    pool, frames = ShapePool(), []
    width = WIDTH if width >= _WIDE_PX else width
    if state["other"]:
        shapes, height, caption = draw_sharing(state, width)
        placed = Placed("sharing", pool.add(shapes), 0, 0)
        frames.append(Frame("sharing", "Sharing", caption, height, [placed]))
    if state["layers"]:
        frames += _stack_frames(data, state, pool, (width, pane_height))
        shapes, height, caption = draw_space(state, width)
        space = Frame("space", "Space", caption, height, [Placed("space", pool.add(shapes), 0, 0)])
        is_wasteful = state["kind"] == "image" and state["wasted"] >= _WASTEFUL_BYTES
        opens = state["filter"] or (is_wasteful and not state["other"])
        frames.insert(0 if opens else len(frames), space)
    else:
        frames.append(Frame("overview", "Overview", "This image has no layers.", 1, []))
    experiment = list(draw_experiment(snapshots, pool, width, pane_height))
    # Beside a lesson, the reader's own change comes before the examples that would predict it.
    opens = width < WIDTH and not state["filter"]
    frames = [*experiment, *frames] if opens else [*frames, *experiment]
    return {"parts": pool.parts, "frames": frames, "width": width}


def _stack_frames(
    data: Mapping[str, Any], state: Mapping[str, Any], pool: ShapePool, pane: tuple[int, int]
) -> Iterator[Frame]:
    width, height = pane[0], 0.0 if state["mounts"] else pane[1]
    columns = [*_columns(data, state), *_mount_column(state)]
    if len(columns) > _COLUMNS_MAX:
        columns = [column for column in columns if column.is_real or column.topic != "Delete"]
    needed = {column.upper for column in columns}
    needed |= {column.hidden[0]["layer"] for column in columns if column.hidden}
    bands, middles, height = draw_stack(
        state["layers"], needed, is_read_only=state["is_read_only"], width=width, height=height
    )
    height = draw_mounts(bands, state["mounts"], height, width)
    left = label_width(width)
    count = len(columns) if width == WIDTH else min(len(columns), int(width - left) // _COLUMN_PX)
    pitch = (width - left - 4) / max(1, count)
    scripts = []
    for column in columns:
        column.width, column.middles = min(200, pitch - 10), middles
        scripts.append(list(_SCRIPTS[column.topic](column, state)))

    def frame(name: str, topic: str, caption: str, active: int, drawn: Drawn) -> Frame:
        placements = [Placed("stack", pool.add(bands), 0, 0)]
        first = max(0, active + 1 - count)  # a narrow drawing has no room for all columns
        for number, column in list(enumerate(columns))[first : first + count]:
            x = left + (number - first) * pitch + (pitch - column.width) / 2
            parts = drawn if number == active else scripts[number][-1][1]
            for key, (shapes, y) in {"head": (_heading(column), 0), **parts}.items():
                if active not in (-1, number):
                    shapes = _faded(shapes)
                placements.append(Placed(f"{column.topic}:{key}", pool.add(shapes), x, y))
        return Frame(name, topic, caption, height, placements)

    overview = "Outside the mounts, the" if state["mounts"] else "The"
    overview += " topmost layer that has a path decides what a process sees. "
    if state["is_read_only"]:
        overview += "The root is read-only: no layer changes."
    elif state["kind"] == "container":
        overview += (
            "Only the writable layer ever changes. The init layer holds only the mount points that "
            "the engine adds, such as /etc/hosts."
        )
    else:
        overview += "A layer can hide a file of a lower layer, but never removes it."
    if is_full_copy(data):
        overview = (
            "The lab cannot use overlayfs here, so the container has a full copy of the image. "
            "%lab doctor shows the reason and the remedy."
        )
    yield frame("overview", "Overview", overview, -1, {})
    for number, column in enumerate(columns):
        # Counted from the end, so that the result keeps its name when another file is read.
        for step, (caption, drawn) in enumerate(scripts[number], 1 - len(scripts[number])):
            yield frame(f"{column.topic}:{step}", column.topic, caption, number, drawn)


def _columns(data: Mapping[str, Any], state: Mapping[str, Any]) -> Iterator[_Column]:
    if not state["reading"]:
        return
    files, path = visible_files(data), state["reading"]["path"]
    read, last = files[path], state["reading"]["steps"][-1]["layer"]
    yield _Column("Read", path, last, read["bytes"], read["hidden"], not read["layer"])
    if is_full_copy(data):
        return
    top, is_container = state["layers"][0]["number"], state["kind"] == "container"
    if state["is_read_only"]:
        yield _Column("Write", path, top, 0, [], is_real=False)
        return
    images = {layer["number"] for layer in state["layers"] if layer["kind"] == "image"}
    for topic, how, layers in (
        ("Write", "replaced", {top}) if is_container else ("Replace", "replaced", images),
        ("Delete", "deleted", images | {top}),
        ("Create", "added", {top} if is_container else images - {1}),
    ):
        if (changed := changed_file(files, how, layers)) is not None:
            entry = files[changed]
            upper = entry["layer"] or entry["deleted_by"]
            yield _Column(topic, changed, upper, entry["bytes"], entry["hidden"])
        elif is_container and how != "added" and 0 < read["layer"] < top:
            yield _Column(topic, path, top, read["bytes"], [read], is_real=False)


def _mount_column(state: Mapping[str, Any]) -> Iterator[_Column]:
    """Yield the column of one file that a mount hides, if there is any."""
    if state["mounts"] and (hidden := state["mounts"][0]["hidden"]):
        entry = min(hidden, key=lambda entry: entry["kind"] != "file")
        yield _Column("Mount", entry["path"], entry["layer"], entry["bytes"], [])


def _heading(column: _Column) -> Shapes:
    shapes, middle = Shapes(), column.width / 2
    title = column.topic if column.is_real else f"{column.topic} (what if)"
    shapes.text(middle, 16, title, size=14, classes="b", anchor="middle")
    path = fit(column.path[::-1], column.width + 10, mono=True)[::-1]  # keep the file name
    shapes.text(middle, 34, path, classes="m s", anchor="middle")
    return shapes


def _faded(shapes: Shapes) -> Shapes:
    faded = Shapes()
    faded.raw(f'<g class="faded">{shapes.markup()}</g>')
    return faded


Script = Iterator[tuple[str, Drawn]]
"""The caption and the parts of each step of a column. The last step also serves the overview."""


def _read(column: _Column, state: Mapping[str, Any]) -> Script:
    target, x = column.middles[column.upper], column.width / 2
    colour = diagram.DATA if state["layers"][-column.upper]["kind"] == "image" else diagram.WORK
    card = column.card(column.name, size_of(column.size), colour)
    stored = column.originals("hidden") | {
        "upper": (column.whiteout() if column.is_whiteout else card, target)
    }
    token, misses = Shapes(), Shapes()
    token.raw(f'<circle cx="{x:g}" r="8" fill="{diagram.CONTROL}" stroke="var(--back)"/>')
    *searching, result = state["reading"]["steps"]
    visited = set()
    for step in searching:
        y = column.middles.get(step["layer"], MERGED_Y + _CARD_H / 2)
        if y in visited:  # folded layers share a band
            continue
        visited.add(y)
        if step["mark"]:
            misses.text(x + 12, y + 4, step["mark"], classes="s")
        trail = Shapes()
        trail.raw(misses.markup())
        opening = {"merged": (column.card(column.name, "open()", diagram.CONTROL), MERGED_Y)}
        yield step["say"], {**opening, **stored, "misses": (trail, 0), "token": (token, y)}
    yield (
        result["say"],
        {
            **column.merged(0 if column.is_whiteout else column.upper),
            **stored,
            "misses": (misses, 0),
            **column.link(MERGED_Y, target, "", diagram.CONTROL),
        },
    )


def _mount(column: _Column, state: Mapping[str, Any]) -> Script:
    mount = state["mounts"][0]
    merged = column.card("the mount", "not the layers", diagram.NET)
    lower = column.card(column.name, "hidden by the mount", diagram.DATA)
    yield (
        mount_sentence(mount),
        {"merged": (merged, MERGED_Y), "lower": (lower, column.middles[column.upper])},
    )


def _write(column: _Column, state: Mapping[str, Any]) -> Script:
    if state["is_read_only"]:
        refusal = column.card("✕ refused", "read-only root", diagram.BAD, dashed=True)
        caption = f"A write to {column.path} fails with “Read-only file system”. Nothing is copied."
        yield caption, {"merged": (refusal, MERGED_Y)}
        return
    source, size = column.hidden[0]["layer"], size_of(column.hidden[0]["bytes"])
    below, above = column.middles[source], column.middles[column.upper]
    copy = column.card(column.name, f"{size} · copy", diagram.WORK, dashed=not column.is_real)
    link = column.link(below, above, "copy-up", diagram.WORK)
    event = "The container wrote" if column.is_real else "Suppose that the container writes"
    # The copy starts behind the original, so that it is seen to rise out of it.
    yield (
        f"Before the write: {column.path} is only in layer {source}, which is read-only.",
        {**column.merged(source), "upper": (copy, below), **column.originals("original")},
    )
    yield (
        f"Copy-up: on the first write, the whole file ({size}) is copied to the writable layer.",
        {**column.merged(source), "upper": (copy, above), **column.originals("original"), **link},
    )
    changed = column.card(column.name, f"{size_of(column.size)} · changed", diagram.WORK)
    caption = (
        f"{event} to {column.path}. The write goes to a copy of the whole file ({size}), which "
        f"hides the original. Layer {source} is unchanged, for every other container."
    )
    yield (
        caption,
        {
            **column.merged(column.upper),
            "upper": (changed if column.is_real else copy, above),
            **column.originals("unchanged"),
            **link,
        },
    )


def _replace(column: _Column, _state: Mapping[str, Any]) -> Script:
    source, size = column.hidden[0]["layer"], size_of(column.hidden[0]["bytes"])
    card = column.card(column.name, f"{size_of(column.size)} · new", diagram.DATA)
    caption = (
        f"Layer {column.upper} has a new version of {column.path}. It hides the version in layer "
        f"{source}, whose {size} are still part of the image."
    )
    yield (
        caption,
        {
            **column.merged(column.upper),
            "upper": (card, column.middles[column.upper]),
            **column.originals("hidden"),
        },
    )


def _delete(column: _Column, state: Mapping[str, Any]) -> Script:
    source, size = column.hidden[0]["layer"], size_of(column.hidden[0]["bytes"])
    is_writable = state["layers"][-column.upper]["kind"] == "writable"
    event = "The container deleted" if is_writable else f"The step of layer {column.upper} deleted"
    if not column.is_real:
        event = "Suppose that the container deletes"
    # The whiteout starts behind the merged view's card, so that it is seen to drop into its layer.
    yield (
        f"Before the deletion: {column.path} is in layer {source}, which is read-only.",
        {
            "upper": (column.whiteout(), MERGED_Y),
            **column.merged(source),
            **column.originals("original"),
        },
    )
    caption = (
        f"{event} {column.path}. Layer {column.upper} gets a whiteout: a marker that ends every "
        f"lookup of that path. The {size} stay in layer {source}, so no space is freed."
    )
    yield (
        caption,
        {
            "upper": (column.whiteout(), column.middles[column.upper]),
            **column.merged(0),
            **column.originals("still here"),
            **column.link(MERGED_Y, column.middles[column.upper], "", diagram.BAD),
        },
    )


def _create(column: _Column, state: Mapping[str, Any]) -> Script:
    is_writable = state["kind"] == "container"
    colour = diagram.WORK if is_writable else diagram.DATA
    card = column.card(column.name, f"{size_of(column.size)} · new", colour)
    caption = (
        f"The new file {column.path} exists only in the writable layer, and is lost with the "
        "container."
        if is_writable
        else f"Layer {column.upper} adds {column.path}. A layer stores only what its step changed."
    )
    yield caption, {**column.merged(column.upper), "upper": (card, column.middles[column.upper])}


_SCRIPTS = {
    "Read": _read,
    "Write": _write,
    "Replace": _replace,
    "Delete": _delete,
    "Create": _create,
    "Mount": _mount,
}
