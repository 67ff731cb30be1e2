"""The layers view's state: the layer stack, the file tree and a comparison of two images.

Each layer has a number (1 is the lowest) and a colour. The number accompanies the colour
everywhere, so colour is never the only cue.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from labkit.base.dockerapi.quantities import format_size
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import text_on
from labkit.views.layers.mounts import mount_at, own_mounts
from labkit.views.layers.space import space_state
from labkit.views.layers.steps import read_steps
from labkit.views.layers.story import layers_story

State = dict[str, Any]
_COLOURS = [OKABE_ITO[name] for name in ("blue", "orange", "green", "purple", "sky", "yellow")]
_WRITABLE_COLOUR = OKABE_ITO["vermillion"]
_HASH = re.compile(r"\b(?:file|dir|multi):[0-9a-f]{64}")
_CHANGES_MAX = 12
_OPENED_MAX = 8
_CHANGE_SYMBOLS = {"added": "+", "replaced": "~", "deleted": "−"}


def layers_state(data: Mapping[str, Any], seen: Collection[str] = (), followed: str = "") -> State:
    """Return `layers_facts` with the frames of a wide picture."""
    state = layers_facts(data, seen, followed)
    return state | layers_story(data, state)


def layers_facts(data: Mapping[str, Any], seen: Collection[str] = (), followed: str = "") -> State:
    """Build the view state from the response of GET /v1/views/layers, without its drawings.

    `seen` are the writable layer's previous paths; new ones are highlighted. `followed` is the file
    whose lookup is traced through the layers.
    """
    colours = {layer["number"]: _colour(layer) for layer in data["layers"]}
    largest = max((layer["bytes"] for layer in data["layers"]), default=0)
    layers = [_layer(layer, colours, largest) for layer in reversed(data["layers"])]
    wasted = sum(layer["wasted"] for layer in data["layers"] if layer["kind"] == "image")
    image = data["image"]
    writable = next((layer for layer in data["layers"] if layer["kind"] == "writable"), None)
    written_paths = sorted(change["path"] for change in writable["deeds"]) if writable else []
    matches = data.get("matches")
    rows = _rows({"/": matches} if matches else data["folders"], colours)
    _mark_mounted(rows, data)
    return {
        "name": data["name"],
        "kind": data["kind"],
        "title": f"Layers of {data['kind']} {data['name']}",
        "facts": _facts(data, wasted),
        "image": {"id": image["id"], "digests": image["digests"], "stand_in": image["stand_in"]},
        "layers": layers,
        "metadata": [_brief(step["instruction"]) for step in data["steps"] if not step["layer"]],
        "wasted": wasted,
        "rows": rows,
        "mounts": own_mounts(data),
        "is_read_only": bool(data.get("is_read_only")),
        "filter": matches["pattern"] if matches else "",
        "space": space_state(data, rows),
        "reading": read_steps(data, followed),
        "own": written_paths,
        "lit": sorted(set(written_paths).difference(seen)),
        "other": _comparison_state(data) if data.get("other") else None,
        "error": "",
    }


def directories_to_expand(data: Mapping[str, Any]) -> list[str]:
    """Return the root and the directories that upper layers changed most, with their parents."""
    weights: dict[str, int] = {}
    for layer in data["layers"]:
        if layer["kind"] == "init" or (layer["number"] == 1 and len(data["layers"]) > 1):
            continue
        for change in layer["deeds"][:60]:
            directory = change["path"].rpartition("/")[0] or "/"
            weight = {"writable": 4}.get(layer["kind"], 1) + 3 * (change["how"] != "added")
            weights[directory] = weights.get(directory, 0) + weight
    best = sorted(weights, key=lambda directory: (-weights[directory], directory))[:_OPENED_MAX]
    opened = {"/"}
    for directory in best:
        parts = [part for part in directory.split("/") if part]
        opened.update("/" + "/".join(parts[:depth]) for depth in range(1, len(parts) + 1))
    return sorted(opened)


def _colour(layer: Mapping[str, Any]) -> str:
    if layer["kind"] == "writable":
        return _WRITABLE_COLOUR
    return "" if layer["kind"] == "init" else _COLOURS[(layer["number"] - 1) % len(_COLOURS)]


def _brief(instruction: str) -> str:
    """Shorten the file hashes in an instruction to twelve digits, and omit RUN's shell."""
    instruction = instruction.replace("RUN /bin/sh -c ", "RUN ", 1)
    return _HASH.sub(lambda match: match[0][: match[0].index(":") + 13], instruction)


def _ink(colour: str) -> str:
    return text_on(colour) if colour else ""


def _facts(data: Mapping[str, Any], wasted: int) -> list[str]:
    images = [layer for layer in data["layers"] if layer["kind"] == "image"]
    count = f"{len(images)} image layer{'' if len(images) == 1 else 's'}"
    facts = [f"{count}, {format_size(data['image']['bytes'], digits=3)}"]
    writable = next((layer for layer in data["layers"] if layer["kind"] == "writable"), None)
    if data.get("is_read_only"):
        facts.append("read-only root")
    elif writable is not None:
        facts.append(f"writable layer: {format_size(writable['bytes'], digits=3)}")
    if wasted:
        facts.append(f"{format_size(wasted, digits=3)} wasted")
    elif writable is None:  # the count leaves out what a container has copied up
        facts.append("nothing wasted")
    if data["image"]["stand_in"]:
        facts.append("stand-in")
    return facts


def _layer(layer: Mapping[str, Any], colours: Mapping[int, str], largest: int) -> State:
    colour = colours[layer["number"]]
    hashes = []
    if layer["kind"] == "image":
        blob = layer["blobs"][0] if layer["blobs"] else None
        blob_size = f"{format_size(blob['bytes'], digits=3)} compressed" if blob else ""
        hashes = [
            {"name": "digest", "value": blob["digest"] if blob else "", "note": blob_size},
            {"name": "diff-id", "value": layer["diff_id"], "note": ""},
            {"name": "chain-id", "value": layer["chain_id"], "note": ""},
        ]
    changes = [_change_row(change, layer["kind"]) for change in layer["deeds"]]
    total = layer["added"] + layer["replaced"] + layer["deleted"]
    return {
        "number": layer["number"],
        "kind": layer["kind"],
        "colour": colour,
        "ink": _ink(colour),
        "instruction": _brief(layer["instruction"]) or "(not in the image’s history)",
        "size": format_size(layer["bytes"], digits=3),
        "bytes": layer["bytes"],
        "is_empty": not total and not layer["bytes"],
        "share": layer["bytes"] / largest if largest else 0.0,
        "hashes": hashes,
        "summary": _summary(layer),
        "deeds": changes[:_CHANGES_MAX],
        "more": max(0, total - len(changes[:_CHANGES_MAX])),
    }


def _summary(layer: Mapping[str, Any]) -> str:
    counts = [f"{layer[how]} {how}" for how in ("added", "replaced", "deleted") if layer[how]]
    summary = ", ".join(counts) or "no file changed"
    if layer["wasted"]:
        hidden = format_size(layer["wasted"], digits=3)
        summary += f"; hides {hidden} of the layers below"
    return summary if layer["complete"] else f"{summary} (too many to list)"


def _change_row(change: Mapping[str, Any], kind: str) -> State:
    below = ", ".join(str(shadowed["layer"]) for shadowed in change["hides"])
    size = format_size(change["bytes"], digits=3)
    if change["how"] == "added":
        description = size if change["kind"] == "file" else change["kind"]
    elif change["how"] == "replaced":
        relation = "copied up from" if kind == "writable" else "hides the version in"
        description = f"{size}, {relation} layer {below}" if below else f"{size}, changed"
    else:
        hidden_size = format_size(sum(shadowed["bytes"] for shadowed in change["hides"]), digits=3)
        description = f"{hidden_size} stay in layer {below}" if below else "gone"
    return {
        "path": change["path"],
        "how": change["how"],
        "is_file": change["kind"] == "file",
        "mark": _CHANGE_SYMBOLS[change["how"]],
        "words": description,
    }


# -- the tree -----------------------------------------------------------------------------------


def _rows(folders: Mapping[str, Any], colours: Mapping[int, str]) -> list[State]:
    """Return the rows of the open directories, each followed by its contents."""
    rows: list[State] = []

    def add(path: str, depth: int) -> None:
        directory = folders[path]
        for entry in directory["entries"]:
            where = f"{path.rstrip('/')}/{entry['name'].lstrip('/')}"
            rows.append(_row(where, depth, entry, colours, is_open=where in folders))
            if where in folders:
                add(where, depth + 1)
        if directory["left_out"]:
            text = f"… and {directory['left_out']} more names"
            rows.append(_blank(f"{path.rstrip('/')}/…", depth, text))
        if directory.get("error"):
            rows.append(_blank(f"{path.rstrip('/')}/…", depth, directory["error"]))

    if "/" in folders:
        add("/", 0)
    return rows


def _mark_mounted(rows: Sequence[State], data: Mapping[str, Any]) -> None:
    """Mark the mount points, and strike out the layers' files below them."""
    for row in rows:
        mount = mount_at(data, row["path"])
        if mount is None or row["kind"] == "note" or row["gone"]:
            continue
        point, source = mount
        if row["path"] == point:
            row |= {"words": f"mounted here: {source}", "size": ""}
        else:
            row |= {
                "words": f"the mount at {point} hides this layer’s",
                "gone": True,
                "is_covered": True,
            }


def _blank(path: str, depth: int, text: str) -> State:
    return {
        "path": path,
        "name": text,
        "depth": depth,
        "kind": "note",
        "open": False,
        "layer": 0,
        "layers": [],
        "colour": "",
        "ink": "",
        "size": "",
        "words": "",
        "gone": False,
        "notable": True,
    }


def _row(
    path: str, depth: int, entry: Mapping[str, Any], colours: Mapping[int, str], *, is_open: bool
) -> State:
    layer = entry["layer"] or (entry["hidden"][0]["layer"] if entry["hidden"] else 0)
    name = entry["name"] + ("/" if entry["kind"] == "folder" else "")
    size = entry.get("total", entry["bytes"])
    if entry["link"]:
        name += f" → {entry['link']}"
    return {
        "path": path,
        "name": name,
        "depth": depth,
        "kind": entry["kind"],
        "open": is_open,
        "layer": layer,
        "layers": entry["layers"],
        "colour": colours.get(layer, ""),
        "ink": _ink(colours.get(layer, "")),
        "bytes": size,
        "size": format_size(size, digits=3)
        if entry["kind"] == "file" or entry.get("total")
        else "",
        "words": _entry_note(entry),
        "gone": not entry["layer"],
        "notable": bool(entry["hidden"]) or layer > 1 or len(entry["layers"]) > 1,
    }


def _entry_note(entry: Mapping[str, Any]) -> str:
    hidden = entry["hidden"]
    if not entry["layer"]:
        remains = ", ".join(str(shadowed["layer"]) for shadowed in reversed(hidden))
        return f"deleted by layer {entry['deleted_by']}, still in layer {remains}"
    if entry["kind"] == "folder" and len(entry["layers"]) > 1:
        merged = ", ".join(str(number) for number in reversed(entry["layers"]))
        return f"merged from layers {merged}"
    if hidden:
        below = ", ".join(str(shadowed["layer"]) for shadowed in hidden)
        remains = format_size(sum(shadowed["bytes"] for shadowed in hidden), digits=3)
        return f"hides layer {below}’s ({remains})"
    return f"one of {entry['names']} hard links" if entry.get("names", 1) > 1 else ""


# -- two images ---------------------------------------------------------------------------------


def _comparison_state(data: Mapping[str, Any]) -> State:
    other = data["other"]
    image_layers = [layer for layer in data["layers"] if layer["kind"] == "image"]
    pairs = []
    for number in range(max(len(image_layers), len(other["layers"])), 0, -1):
        left, right = _at(image_layers, number), _at(other["layers"], number)
        pairs.append(
            {
                "number": number,
                "same": number <= other["shared"],
                "left": _side(left),
                "right": _side(right),
            }
        )
    own = next((layer for layer in data["layers"] if layer["kind"] == "writable"), None)
    differences = other["differences"]
    labels = {
        "changed": "changed",
        "added": f"only in {other['name']}",
        "removed": f"only in {data['name']}",
        "touched": "with a different mode, owner or time",
    }
    counts = [f"{differences[how]} {label}" for how, label in labels.items() if differences[how]]
    shared = other["shared"]
    if shared == len(image_layers) == len(other["layers"]):
        same = "every layer is the same"
    elif not shared:
        same = "no layer is the same from the bottom up"
    else:
        same = f"the lowest {shared} layer{' is' if shared == 1 else 's are'} the same"
    subject = f"the image of {other['name']}" if "writable" in other else other["name"]
    return {
        "name": other["name"],
        "title": f"Compared with {subject}: {same}",
        "counts": ", ".join(counts) or "no file differs",
        "pairs": pairs,
        # Only a comparison with a container is about the writable layers.
        "writable": [_side(own if "writable" in other else None), _side(other.get("writable"))],
        "files": [_difference_row(file, labels[file["how"]]) for file in differences["files"][:60]],
        "more": max(0, sum(differences[how] for how in _SUMS) - 60),
    }


_SUMS = ("added", "removed", "changed", "touched")


def _at(layers: Sequence[Mapping[str, Any]], number: int) -> Mapping[str, Any] | None:
    return layers[number - 1] if number <= len(layers) else None


def _side(layer: Mapping[str, Any] | None) -> State | None:
    if layer is None:
        return None
    return {
        "instruction": _brief(layer["instruction"]),
        "number": layer["number"],
        "kind": layer["kind"],
        "summary": _summary(layer),
        "bytes": layer["bytes"],
        "diff_id": layer["diff_id"],
        "size": format_size(layer["bytes"], digits=3),
    }


# The arrow points to the column above that has the file.
_MARKS = {"added": "▸", "removed": "◂", "changed": "≠", "touched": "·"}


def _difference_row(file: Mapping[str, Any], label: str) -> State:
    sides = [
        f"{format_size(side['bytes'], digits=3)} in layer {side['layer']}"
        for side in (file["before"], file["after"])
        if side is not None
    ]
    where = f"here {sides[0]}, there {sides[1]}" if len(sides) == 2 else sides[0]
    description = label if file["how"] == "touched" else f"{label}: {where}"
    return {"path": file["path"], "how": label, "mark": _MARKS[file["how"]], "words": description}
