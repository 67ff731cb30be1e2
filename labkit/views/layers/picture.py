"""The layers view as text and as a static drawing."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from textwrap import wrap
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter
from labkit.views.common.frames import WIDTH
from labkit.views.common.svg import Drawing, fit
from labkit.views.layers.mounts import mount_sentence
from labkit.views.layers.space import space_lines
from labkit.views.layers.state import directories_to_expand, layers_state

if TYPE_CHECKING:
    from labkit.client import LabClient


_PAD, _ROW = 14, 21
_WIDTH = WIDTH + 2 * _PAD
_ROWS_MAX = 44
_FILES_MAX = 24


def query_of(words: list[str], folders: list[str] | tuple[str, ...] = ()) -> dict[str, Any]:
    """Return the query of GET /v1/views/layers for the user's arguments."""
    names = [word for word in words if not word.startswith("filter=")]
    if names[2:]:
        raise InvalidParameter(
            f"view layers cannot read '{names[2]}'", hint="%lab view layers --help"
        )
    query: dict[str, Any] = {"of": names[0] if names else "", "path": list(folders)}
    if len(names) > 1:
        query["other"] = names[1]
    for word in words:
        if word not in names:
            query["filter"] = word.removeprefix("filter=")
    return query


def _short(digest: str) -> str:
    return digest.partition(":")[2][:12]


def _notable(state: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    """Yield the rows for a static picture, collapsing each run of unremarkable rows."""
    skipped: dict[int, int] = {}
    rows = state["rows"]
    single = sum(layer["kind"] == "image" for layer in state["layers"]) == 1
    for number, row in enumerate(rows):
        depth = row["depth"]
        if state["filter"] or row["notable"] or row["open"] or (single and depth == 0):
            yield row
        else:
            skipped[depth] = skipped.get(depth, 0) + 1
        following = rows[number + 1]["depth"] if number + 1 < len(rows) else -1
        for ended in sorted((level for level in skipped if level > following), reverse=True):
            count = skipped.pop(ended)
            text = f"and {count} more from layer 1"
            yield {**row, "name": text, "depth": ended, "kind": "note", "words": "", "size": ""}


# -- text ---------------------------------------------------------------------------------------


def describe(state: Mapping[str, Any]) -> str:
    """Return the view as text, for screen readers and terminals."""
    lines = [f"{state['title']}: {'; '.join(state['facts'])}.", *space_lines(state["space"])]
    lines += map(mount_sentence, state["mounts"])
    lines += ["", "From the top down:"]
    for layer in state["layers"]:
        lines.append(f"  {layer['number']}  {layer['size']:>8}  {layer['instruction']}")
        lines.append(f"               {layer['summary']}")
        for digest in layer["hashes"]:
            value = digest["value"] or "none until the image is pushed or saved"
            note = f" ({digest['note']})" if digest["note"] else ""
            lines.append(f"               {digest['name']:<8} {value}{note}")
        if layer["kind"] == "writable" or layer["number"] > 1:
            changes = layer["deeds"] if layer["kind"] != "init" else []
            lines += [
                f"               {change['mark']} {change['path']}  {change['words']}"
                for change in changes
            ]
            if layer["more"] and layer["kind"] != "init":
                lines.append(f"               and {layer['more']} more")
    if state["metadata"]:
        lines += ["", f"Steps without a layer: {'; '.join(state['metadata'])}"]
    lines += ["", "Step by step:"]
    lines += [f"  {topic}: {say}" for _, topic, say, *_ in state["frames"]]
    rows = list(_notable(state))
    if rows:
        lines += ["", "Files, with the layer they come from:"]
    for row in rows:
        lines.append(_text_row(row))
    lines += _text_other(state["other"]) if state["other"] else []
    if state.get("error"):
        lines += ["", f"Not up to date: {state['error']}"]
    return "\n".join(lines)


def _text_row(row: Mapping[str, Any]) -> str:
    name = "  " * row["depth"] + row["name"]
    if row["kind"] == "note":
        return f"      {name}"
    tail = "  ".join(column for column in (row["size"], row["words"]) if column)
    gone = "(gone) " if row["gone"] and not row.get("is_covered") else ""
    return f"  {row['layer']:>2}  {gone}{name}" + (f"   {tail}" if tail else "")


def _text_other(other: Mapping[str, Any]) -> list[str]:
    lines = ["", f"{other['title']}; files: {other['counts']}."]
    for pair in other["pairs"]:
        verdict = "same     " if pair["same"] else "different"
        sides = [
            f"{_short(side['diff_id'])} {side['size']}" if side else "none"
            for side in (pair["left"], pair["right"])
        ]
        lines.append(f"  {pair['number']:>2}  {verdict}  here {sides[0]}, there {sides[1]}")
    lines += [f"  {file['mark']} {file['path']}  {file['words']}" for file in other["files"]]
    return lines


# -- the drawing --------------------------------------------------------------------------------


def draw(state: Mapping[str, Any]) -> str:
    """Return the view as an SVG document."""
    drawing = Drawing(_WIDTH, state["title"], describe(state))
    drawing.heading(_PAD, 32, state["title"], " · ".join(state["facts"]))
    y = 48.0
    for name, _, say, height, placements, _ in state["frames"]:
        if name not in ("sharing", "overview", "space"):
            continue
        for _, part, left, top in placements:
            at = f"{left + _PAD:g} {top + y:g}"
            drawing.raw(f'<g transform="translate({at})">{state["parts"][part]}</g>')
        drawing.text(_PAD, y + height + 16, say, size=13)
        y += height + 32
        if name == state["frames"][0][0]:
            drawing.begin_details(y)
    y = _captions(drawing, state, y)
    y = _tree(drawing, state, y + 12)
    if state["other"]:
        y = _comparison(drawing, state["other"], y + 12)
    return drawing.document(y + 10)


def _badge(drawing: Drawing, entry: Mapping[str, Any], x: float, y: float, size: float) -> None:
    if entry["colour"]:
        drawing.rect(x, y, size, size, fill=entry["colour"], radius=5)
    else:
        drawing.rect(x, y, size, size, stroke="var(--soft)", dash="3 2", radius=5)
    text = str(entry["layer"])
    at = x + size / 2, y + size * 0.72
    drawing.text(*at, text, size=size * 0.56, classes="b", fill=entry["ink"], anchor="middle")


def _captions(drawing: Drawing, state: Mapping[str, Any], y: float) -> float:
    """Write the conclusion of each column: the caption of its last step."""
    conclusions = {topic: say for name, topic, say, *_ in state["frames"] if ":" in name}
    for topic, say in conclusions.items():
        drawing.text(_PAD, y + 8, topic, classes="b")
        for line in wrap(say, 130):
            drawing.text(_PAD + 66, y + 8, line)
            y += 17
    return y


def _tree(drawing: Drawing, state: Mapping[str, Any], y: float) -> float:
    rows = list(_notable(state))
    if not rows:
        return y
    drawing.text(_PAD, y + 12, "Files, and the layer that each comes from", size=13, classes="b")
    y += 24
    for row in rows[:_ROWS_MAX]:
        x = _PAD + 34 + 18 * row["depth"]
        if row["kind"] == "note":
            drawing.text(x, y + 13, row["name"], size=11, classes="s")
        else:
            _badge(drawing, row, _PAD + 4, y + 1, 17)
            style = "m s" if row["gone"] else "m"
            drawing.text(x, y + 14, fit(row["name"], 420, 12, mono=True), classes=style)
            if row["gone"]:
                length = min(len(row["name"]), 57) * 7.3
                drawing.rect(x, y + 9.4, length, 1.2, fill="var(--soft)", radius=0)
            drawing.text(_PAD + 560, y + 14, row["size"], size=11, classes="s", anchor="end")
            drawing.text(_PAD + 580, y + 14, fit(row["words"], 300, 11), size=11, classes="s")
        y += _ROW
    if len(rows) > _ROWS_MAX:
        drawing.text(_PAD + 34, y + 13, f"… and {len(rows) - _ROWS_MAX} more rows", classes="s")
        y += _ROW
    return y


def _comparison(drawing: Drawing, other: Mapping[str, Any], y: float) -> float:
    drawing.text(_PAD, y + 14, fit(other["title"], 660, 14), size=14, classes="b")
    drawing.text(_WIDTH - _PAD, y + 14, fit(other["counts"], 300), classes="s", anchor="end")
    y += 26
    for file in other["files"][:_FILES_MAX]:
        drawing.text(_PAD + 4, y + 14, file["mark"], classes="m b")
        drawing.text(_PAD + 22, y + 14, fit(file["path"], 430, 12, mono=True), classes="m")
        drawing.text(
            _WIDTH - _PAD,
            y + 14,
            fit(file["words"], 420, 11),
            size=11,
            classes="s",
            anchor="end",
        )
        y += _ROW
    left_out = other["more"] + max(0, len(other["files"]) - _FILES_MAX)
    if left_out:
        drawing.text(_PAD + 22, y + 14, f"… and {left_out} more", classes="s")
        y += _ROW
    return y


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the current state."""
    first = client.json("GET", "/v1/views/layers", query=query_of(words))
    directories = directories_to_expand(first)
    state = layers_state(client.json("GET", "/v1/views/layers", query=query_of(words, directories)))
    return draw(state), describe(state)
