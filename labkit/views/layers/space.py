"""Where an image's space goes: its layers, the ranking of wasted space, and its directories.

A file that a higher layer replaces or deletes is still downloaded and stored, so it is wasted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from html import escape
from typing import Any

from labkit.base.dockerapi.layer_rows import change_weight, path_matches
from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH
from labkit.views.common.svg import Shapes, fit
from labkit.views.layers.stack import size_of

_RANKED_MAX, _HIDDEN_MAX, _LARGEST_MAX, _LAYERS_MAX = 10, 3, 8, 22
_ROW, _RIGHT = 20, 410


def space_state(data: Mapping[str, Any], rows: Sequence[JsonDict]) -> JsonDict:
    """Return the two rankings, and the wasted bytes that each image layer holds."""
    matches = data.get("matches")
    wasted_in: Counter[str] = Counter()
    for layer in data["layers"]:
        if layer["kind"] == "image":
            wasted_in.update(layer.get("wasted_in", {}))
    waste = _rank_waste([layer for layer in data["layers"] if layer["kind"] == "image"])
    # What only this container hides is no waste: the image's other containers still read it.
    hidden = _rank_waste([layer for layer in data["layers"] if layer["kind"] == "writable"])
    titles = ["Wasted space in the image", "Largest directories and files"]
    largest = [row for row in rows if row["kind"] != "note" and not row["depth"]]
    if matches:
        pattern, count = matches["pattern"], len(matches["entries"]) + matches["left_out"]
        waste = [row for row in waste if path_matches(row["path"], pattern)]
        hidden = [row for row in hidden if path_matches(row["path"], pattern)]
        titles = [f"Wasted space that matches {pattern}", f"Files that match {pattern}: {count}"]
    else:
        largest = [row for row in largest if row["bytes"] and not row["gone"]]
    if len(waste) > _RANKED_MAX:
        titles[0] += f": the largest {_RANKED_MAX}"
    return {
        "titles": titles,
        "waste": waste[:_RANKED_MAX],
        "hidden": hidden[:_HIDDEN_MAX],
        "largest": sorted(largest, key=lambda row: -row["bytes"])[:_LARGEST_MAX],
        "wasted_in": dict(wasted_in),
    }


def _rank_waste(layers: Sequence[JsonDict]) -> list[JsonDict]:
    """Return each path with the bytes of all its hidden versions, largest first."""
    sizes: Counter[str] = Counter()
    holders: dict[str, list[str]] = {}
    causes = {}
    for layer in layers:
        for change in layer["deeds"]:
            if size := change_weight(change):
                path = change["path"] + "/" * (change["kind"] == "folder")
                sizes[path] += size
                holders.setdefault(path, []).extend(
                    str(each["layer"]) for each in change["hides"] if each["bytes"]
                )
                by = "the container" if layer["kind"] == "writable" else layer["number"]
                causes[path] = f"{change['how']} by {by}"
    ranking = []
    for path, size in sizes.most_common():
        count = len(holders[path])
        where = (
            f"{count} layers"
            if count > 2
            else f"layer{'s' * (count - 1)} {' and '.join(holders[path])}"
        )
        ranking.append({"path": path, "bytes": size, "words": f"in {where}, {causes[path]}"})
    return ranking


def _rankings(space: Mapping[str, Any]) -> list[tuple[str, Sequence[JsonDict], str]]:
    """Return the title, the rows and the colour of each ranking."""
    rankings = [(space["titles"][0], space["waste"], diagram.BAD)]
    if space["hidden"]:
        rankings.append(
            ("Hidden by this container, but still stored", space["hidden"], diagram.DATA)
        )
    return [*rankings, (space["titles"][1], space["largest"], diagram.CONTROL)]


def space_lines(space: Mapping[str, Any]) -> list[str]:
    """Return the rankings as text."""
    lines = []
    for title, rows, _ in _rankings(space):
        lines += ["", title]
        lines += [
            f"  {size_of(row['bytes']):>8}  {row['path']}  {_origin(row)}" for row in rows
        ] or ["  none"]
    return lines


def _origin(row: Mapping[str, Any]) -> str:
    if not row.get("layers"):  # it is hidden, and the words say by what
        return str(row["words"])
    return (
        f"from {len(row['layers'])} layers" if row["layers"][1:] else f"from layer {row['layer']}"
    )


def draw_space(state: Mapping[str, Any], width: float = WIDTH) -> tuple[Shapes, float, str]:
    """Draw the layers beside or above the rankings. Returns the shapes, height and caption."""
    shapes, space = Shapes(), state["space"]
    left_height = _layers(shapes, state["layers"], space["wasted_in"])
    left, y = (_RIGHT, 0.0) if width >= WIDTH else (0, left_height + 8)
    for title, rows, colour in _rankings(space):
        y = _ranking(shapes, title, rows, (left, y, width - left), colour) + 10
    total = sum(layer["bytes"] for layer in state["layers"] if layer["kind"] == "image")
    caption = "No layer of the image hides a file of another, so the image wastes no space."
    if wasted := state["wasted"]:
        share = 100 * wasted / max(total, wasted)
        caption = (
            f"{size_of(wasted)} of the image’s {size_of(total)} ({share:.0f} %) "
            "are stored and downloaded, but hidden. "
            "Only the step that creates a file can free its space."
        )
    if space["hidden"]:
        caption += " What the container has replaced or deleted stays in the image’s layers."
    if wasted and space["waste"]:
        caption += f" The list begins with {space['waste'][0]['path']}."
    return shapes, max(left_height, y), caption


def _layers(shapes: Shapes, layers: Sequence[JsonDict], wasted_in: Mapping[str, int]) -> float:
    layers = [layer for layer in layers if layer["kind"] != "init"]
    largest = sorted(layers, key=lambda layer: -layer["bytes"])[:_LAYERS_MAX]
    title = "Layers" if len(layers) == len(largest) else f"The largest of {len(layers)} layers"
    shapes.text(2, 16, title, size=14, classes="b")
    for x, label, colour in ((250, "visible", diagram.CONTROL), (320, "wasted", diagram.BAD)):
        shapes.rect(x, 7, 10, 10, fill=colour, radius=2)
        shapes.text(x + 14, 16, label, classes="s")
    scale, y = 80 / max(1, largest[0]["bytes"]), 26
    for layer in sorted(largest, key=lambda layer: -layer["number"]):
        shapes.raw(f"<g><title>{escape(layer['instruction'])}</title>")
        shapes.rect(0, y, _RIGHT - 22, _ROW - 2, fill="var(--panel)", radius=4)
        shapes.text(22, y + 13, str(layer["number"]), classes="b", anchor="end")
        shapes.text(30, y + 13, fit(layer["instruction"], 214, mono=True), classes="m")
        shapes.text(298, y + 13, layer["size"], anchor="end")
        shapes.rect(304, y + 4, layer["bytes"] * scale, 10, fill=diagram.CONTROL, radius=2)
        wasted = wasted_in.get(str(layer["number"]), 0)
        shapes.rect(304, y + 4, wasted * scale, 10, fill=diagram.BAD, radius=2)
        shapes.raw("</g>")
        y += _ROW
    return y


def _ranking(
    shapes: Shapes,
    title: str,
    rows: Sequence[JsonDict],
    bounds: tuple[float, float, float],
    colour: str,
) -> float:
    x, y, width = bounds
    shapes.text(x, y + 16, fit(title, width, 14), size=14, classes="b")
    y += 26
    if not rows:
        shapes.text(x, y + 13, "none", classes="s")
        return y + _ROW
    half = (width - 60) / 2
    for row in rows:
        length = max(2, width * row["bytes"] / max(1, rows[0]["bytes"]))
        shapes.raw(f"<g><title>{escape(row['path'])}: {escape(_origin(row))}</title>")
        shapes.rect(x, y, length, _ROW - 2, fill=f"{colour}40", radius=4)
        shapes.text(x + 58, y + 13, size_of(row["bytes"]), classes="b", anchor="end")
        path = fit(row["path"][::-1], half - 10, mono=True)[::-1]  # keep the file name
        shapes.text(x + 68, y + 13, path, classes="m")
        shapes.text(x + width - 6, y + 13, fit(_origin(row), half + 20), anchor="end")
        shapes.raw("</g>")
        y += _ROW
    return y
