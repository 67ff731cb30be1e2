"""The drawing of layers: a stack with a band for each layer, and two images on shared layers."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from html import escape
from itertools import groupby
from typing import Any

from labkit.base.dockerapi.quantities import format_size
from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH
from labkit.views.common.svg import Shapes, fit

MERGED_Y = 68
"""The middle of the band that shows the merged view."""
_BAND_H, _THIN_H, _GAP, _GROWTH_MAX = 48, 24, 5, 70
_IMAGE_H = 36
"""The height that stands for the size of the whole image, beyond what the labels need."""
_BANDS_MAX, _TOWER_MAX = 6, 3

Layer = Mapping[str, Any]


def size_of(count: int) -> str:
    """Format a number of bytes as `docker images` does."""
    return format_size(count, digits=3)


def label_width(width: float) -> float:
    """Return the width of the bands' labels in a drawing of `width`."""
    return 330 if width >= WIDTH else 176


def extra_height(size: int, layers: Sequence[Layer]) -> float:
    """Return the height that stands for `size` bytes in a drawing of `layers`.

    The scale is the image's, so that its layers stay as they are when a container writes.
    """
    image_bytes = sum(layer["bytes"] for layer in layers if layer["kind"] == "image")
    return round(_IMAGE_H * size / max(1, size, image_bytes))


def draw_stack(
    layers: Sequence[Layer],
    needed: Collection[int],
    *,
    is_read_only: bool = False,
    width: float = WIDTH,
    height: float = 0,
) -> tuple[Shapes, dict[int, float], float]:
    """Draw the merged view above `layers`, which are ordered from the top down.

    A band's height grows with its layer's size. A tall stack keeps the `needed` and the largest
    layers, and folds the others. The bands grow to fill `height`. Returns the shapes, the middle of
    each band and the height.
    """
    shapes, middles = Shapes(), {}
    is_container = layers[0]["kind"] == "writable"
    diagram.region(shapes, 1, MERGED_Y - _BAND_H / 2, width - 2, _BAND_H)
    title = f"What {'the' if is_container else 'a'} container sees"
    if width < WIDTH:
        title = title.removeprefix("What ").capitalize()
    shapes.text(10, MERGED_Y - 3, title, size=13.5, classes="b")
    shapes.text(10, MERGED_Y + 14, "all layers, merged", classes="s")
    ranked = sorted(
        (layer for layer in layers if layer["number"] in needed or not _is_thin(layer)),
        key=lambda layer: (
            layer["number"] not in needed,
            layer["kind"] == "image",
            -layer["bytes"],
        ),
    )
    unfolded = {layer["number"] for layer in ranked[: max(_BANDS_MAX, len(needed) + 1)]}
    y = MERGED_Y + _BAND_H / 2 + 10
    bands = []
    for (number, _), run in groupby(
        layers, lambda layer: (layer["number"] * (layer["number"] in unfolded), layer["kind"])
    ):
        members = list(run)
        natural = _BAND_H + extra_height(members[0]["bytes"], layers) if number else _THIN_H
        bands.append((number, members, natural))
    spare = max(0, height - y - sum(natural + _GAP for *_, natural in bands))
    growth = min(_GROWTH_MAX, spare // max(1, len(unfolded)))
    for number, members, natural in bands:
        height = natural + growth if number else natural
        if number:
            _band(shapes, members[0], (y, width, height), is_read_only=is_read_only)
        else:
            diagram.box(shapes, 1, y, width - 2, height, _colour(members[0]), tint=0.08)
            shapes.text(10, y + 16, _folded_label(members, is_wide=width >= WIDTH), classes="s")
        middles.update({layer["number"]: y + height / 2 for layer in members})
        y += height + _GAP
    return shapes, middles, y


def _is_thin(layer: Layer) -> bool:
    """Return whether a layer holds no file of an image or a container."""
    return bool(layer["is_empty"] if layer["kind"] == "writable" else layer["kind"] == "init")


def _colour(layer: Layer) -> str:
    return {"writable": diagram.WORK, "image": diagram.DATA}.get(layer["kind"], diagram.PLAIN)


def _folded_label(layers: Sequence[Layer], *, is_wide: bool = True) -> str:
    numbers = sorted(layer["number"] for layer in layers)
    if layers[0]["kind"] == "init":
        content = "the engine’s mount points, such as /etc/hosts" if is_wide else "mount points"
        return f"Layer {numbers[0]} · init: {content}"
    name = f"Layer {numbers[0]}" if len(numbers) == 1 else f"Layers {numbers[0]} to {numbers[-1]}"
    if layers[0]["kind"] == "writable":
        name += " · writable"
    return f"{name} · {size_of(sum(layer['bytes'] for layer in layers))}"


def _band(
    shapes: Shapes, layer: Layer, bounds: tuple[float, float, float], *, is_read_only: bool
) -> None:
    y, width, height = bounds
    right = label_width(width) - 8
    diagram.box(shapes, 1, y, width - 2, height, _colour(layer))
    role = {"image": "read-only"}.get(layer["kind"], layer["kind"])
    instruction = layer["instruction"]
    if is_read_only and role == "writable":
        role, instruction = "read-only", "the container’s own, mounted read-only"
    shapes.text(10, y + 20, f"Layer {layer['number']} · {role}", size=13.5, classes="b")
    shapes.text(10, y + 38, layer["size"], size=13.5, classes="b")
    is_code, left = layer["kind"] == "image", 20 + 9 * len(layer["size"])
    if width >= WIDTH:  # a narrow drawing has room only for a stub of it
        instruction = fit(instruction, right - left, mono=is_code)
        shapes.text(left, y + 38, instruction, classes="m s" if is_code else "s")


def draw_sharing(state: Mapping[str, Any], width: float = WIDTH) -> tuple[Shapes, float, str]:
    """Draw two images or containers whose common layers appear once, with a caption."""
    pairs = state["other"]["pairs"]
    shared = [pair["left"] for pair in pairs if pair["same"]]
    towers = [
        [pair[side] for pair in pairs if pair[side] and not pair["same"]]
        for side in ("left", "right")
    ]
    first = state["name"] if state["kind"] == "image" else f"of container {state['name']}"
    titles = [f"Image {first}", f"Image {state['other']['name']}"]
    for side, name in enumerate((state["name"], state["other"]["name"])):
        if writable := state["other"]["writable"][side]:
            towers[side].insert(0, writable)
            titles[side] = f"Container {name}"
    has_container = any(state["other"]["writable"])
    shared_bytes = sum(layer["bytes"] for layer in shared)
    own_bytes = [sum(layer["bytes"] for layer in tower) for tower in towers]
    shapes, half = Shapes(), (width - 22) / 2
    everything = [*shared, *towers[0], *towers[1]]
    height = max(_tower_height(tower, everything) for tower in towers)
    for side, title in enumerate(titles):
        x = 1 + side * (half + 20)
        note = f"{size_of(own_bytes[side])} of its own"
        _tower(shapes, towers[side], (x, 1, half, height), (title, note), everything)
        if shared:
            diagram.arrow(shapes, (x + half / 2, height + 1), (x + half / 2, height + 31))
            shapes.text(
                x + half / 2 + 12, height + 20, "uses" if has_container else "built on", classes="s"
            )
    if not shared:
        return (
            shapes,
            height + 4,
            "The images have no base layer in common, so each is stored whole.",
        )
    bounds = 1, height + 31, width - 2, _tower_height(shared, everything)
    title = "Read-only image layers, shared by both" if has_container else "Shared by both images"
    _tower(shapes, shared, bounds, (title, f"{size_of(shared_bytes)}, stored once"), everything)
    total = shared_bytes + sum(own_bytes)
    caption = (
        f"Identical base layers are stored once: together the images take {size_of(total)}, "
        f"not {size_of(total + shared_bytes)}."
    )
    if has_container:
        caption = (
            "The image’s layers are stored once. A container adds only a writable layer: together "
            f"they take {size_of(total)}, not {size_of(total + shared_bytes)}."
        )
    return shapes, bounds[1] + bounds[3] + 3, caption


def _box_height(layer: Layer, everything: Sequence[Layer]) -> float:
    """Return the height of a layer in a tower. A small one has room for a single line."""
    return _THIN_H + 2 * extra_height(layer["bytes"], everything)


def _tower_height(layers: Sequence[Layer], everything: Sequence[Layer]) -> float:
    folded = _THIN_H + _GAP if len(layers) > _TOWER_MAX else 0
    heights = [_box_height(layer, everything) + _GAP for layer in layers[:_TOWER_MAX]]
    return 38 + (sum(heights) or _THIN_H + _GAP) + folded


def _tower(
    shapes: Shapes,
    layers: Sequence[Layer],
    bounds: tuple[float, float, float, float],
    heading: tuple[str, str],
    everything: Sequence[Layer],
) -> None:
    """Draw a region with its topmost layers, standing on the region's floor."""
    (x, y, width, height), (title, note) = bounds, heading
    diagram.region(shapes, *bounds)
    shapes.text(x + 12, y + 22, fit(title, width - 6.6 * len(note) - 36, 14), size=14, classes="b")
    shapes.text(x + width - 12, y + 22, note, classes="s", anchor="end")
    y += height - _tower_height(layers, everything) + 33
    if not layers:
        shapes.text(x + width / 2, y + 16, "no layer of its own", classes="s", anchor="middle")
    for layer in layers[:_TOWER_MAX]:
        box_height, is_empty = _box_height(layer, everything), not layer["bytes"]
        tint = 0.03 if is_empty else 0.16
        bounds = x + 10, y, width - 20, box_height
        diagram.box(shapes, *bounds, _colour(layer), dashed=is_empty, tint=tint)
        shapes.raw(f"<g><title>{escape(layer['summary'])}</title>")
        if layer["kind"] == "writable":
            shapes.text(x + 20, y + 17, "Writable layer", size=13, classes="b")
        else:
            shapes.text(x + 20, y + 17, f"Layer {layer['number']}", size=13, classes="b")
            instruction = fit(layer["instruction"], width - 180, mono=True)
            shapes.text(x + 92, y + 17, instruction, classes="m")
        shapes.text(x + width - 20, y + 17, layer["size"], size=13, classes="b", anchor="end")
        if box_height >= 42:
            shapes.text(x + 20, y + 35, fit(layer["summary"], width - 30), classes="s")
        shapes.raw("</g>")
        y += box_height + _GAP
    if folded := layers[_TOWER_MAX:]:
        diagram.box(shapes, x + 10, y, width - 20, _THIN_H, diagram.DATA, tint=0.08)
        shapes.text(x + 20, y + 16, _folded_label(folded), classes="s")
