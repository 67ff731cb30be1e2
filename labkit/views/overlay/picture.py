"""The overlay view as text and as a drawing, which the widget shows too."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from textwrap import wrap
from typing import TYPE_CHECKING, Any

from labkit.views.common.svg import Drawing, fit, fit_name, text_on
from labkit.views.overlay.scene import SCENE_HEIGHT, overlay_scene
from labkit.views.overlay.selection import choose_capture, find_unbuilt
from labkit.views.overlay.state import overlay_state, unbuilt_state

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDTH, _PAD = 920, 18
_LOST, _NEW, _OUTER = "#D55E00", "#E69F00", "#0072B2"
_OUTER_COLUMNS = {"Ethernet": (150, 106), "IP": (258, 92), "ports": (352, 46), "VXLAN": (400, 80)}
_COLUMNS = {"Ethernet": (486, 106), "IP": (594, 84), "ports": (680, 46), "payload": (728, 171)}
"""The x position and width of each header; the inner frame stays in the same columns."""
_ROW = 44


# -- text -----------------------------------------------------------------------------------------


def describe(state: Mapping[str, Any]) -> str:
    """Return the view as text, for screen readers and terminals."""
    lines = [f"{state['title']}: {'; '.join(state['facts']) or 'no packet'}."]
    if state["note"]:
        lines.append(state["note"])
    journey = state["journey"]
    if journey is None:
        return "\n".join(lines if state["note"] else [*lines, "No packets were captured."])
    lines += ["", *filter(None, (journey["summary"], journey["outcome"])), ""]
    direction = "there"
    for number, step in enumerate(journey["steps"], 1):
        if step["way"] != direction:
            direction = step["way"]
            lines += ["", f"The reply: {journey['answer']}", ""]
        station = journey["stations"][step["at"]]
        lost = "  ✗ LOST HERE" if step["lost"] else ""
        lines += [
            f"{number:>3}  {station['owner']}, {station['name']}{lost}",
            f"     {step['say']}",
        ]
        lines.append("     " + " | ".join(_format_header(layer) for layer in step["layers"]))
    for table in state["tables"]:
        lines += ["", _table_title(table)]
        lines += [f"  {text}{'  <' if used else ''}" for text, used in _table_rows(table)]
    return "\n".join(lines)


def _format_header(layer: Mapping[str, Any]) -> str:
    outer = "outer " if layer["outer"] and layer["name"] != "VXLAN" else ""
    return f"{outer}{layer['name']} {' → '.join(layer['lines'])}"


def _table_title(table: Mapping[str, Any]) -> str:
    return f"{table['node']} ({table['host']}): {table['device']}, VXLAN {table['vni']}"


def _table_rows(table: Mapping[str, Any]) -> list[tuple[str, bool]]:
    """Return each row's text and whether the packet used it."""
    rows = []
    for entry in table["services"]:
        tasks = ", ".join(entry["tasks"]) or "no tasks"
        name = entry["name"] if entry["name"] != entry["address"] else "VIP"
        rows.append((f"{entry['address']}  {name} → {tasks}", entry["used"]))
    for entry in table["entries"]:
        where = f"at {entry['host']}" if entry["host"] else "on an unknown node"
        name = f" {entry['name']}" if entry["name"] != entry["address"] else ""
        rows.append((f"{entry['address']}{name}  {entry['mac']}  {where}".lstrip(), entry["used"]))
    return rows


# -- the picture ----------------------------------------------------------------------------------


def draw(state: Mapping[str, Any]) -> str:
    """Return the view as an SVG document: the encapsulated packet, then every step."""
    drawing = Drawing(_WIDTH, state["title"], describe(state))
    drawing.heading(_PAD, 32, state["title"], " · ".join(state["facts"]))
    journey = state["journey"]
    if journey is None:
        lines = wrap(state["note"] or "No packets were captured.", 130)
        for number, line in enumerate(lines):
            drawing.text(_PAD, 66 + 18 * number, line, size=13)
        return drawing.document(68 + 18 * len(lines))
    drawing.text(_PAD, 62, fit(journey["summary"], 880, 14), size=14, classes="b")
    drawing.text(
        _PAD, 82, fit(journey["outcome"], 880, 12.5), size=12.5,
        fill=_LOST if journey["lost"] else "",
    )  # fmt: skip
    scene = overlay_scene(journey)
    arrival = sum(step["way"] == "there" for step in journey["steps"]) - 1
    for _, part, x, y in scene["steps"][(journey["start"] or arrival) if journey["steps"] else 0]:
        drawing.raw(f'<g transform="translate({x:g} {y + 96:g})">{scene["parts"][part]}</g>')
    bottom = 96 + SCENE_HEIGHT + 14
    for line in wrap(state["note"], 130):
        drawing.text(_PAD, bottom + 6, line, size=12.5)
        bottom += 18
    drawing.begin_details(bottom)
    return drawing.document(_ladder(drawing, state, bottom) + 10)


def ladder_svg(state: Mapping[str, Any]) -> str:
    """Return the SVG of the per-step headers and the tables, for the widget."""
    drawing = Drawing(_WIDTH, state["title"], state["journey"]["outcome"])
    return drawing.document(_ladder(drawing, state, 2) + 6)


def _ladder(drawing: Drawing, state: Mapping[str, Any], y: float) -> float:
    journey = state["journey"]
    direction = "there"
    for number, step in enumerate(journey["steps"]):
        if step["way"] != direction:
            direction = step["way"]
            heading = fit(f"The reply:  {journey['answer']}", 880, 13)
            drawing.text(_PAD, y + 20, heading, size=13, classes="b")
            y += 30
        drawing.raw(f'<g data-step="{number}">')
        _rung(drawing, journey["stations"][step["at"]], step, number, y)
        drawing.raw("</g>")
        y += _ROW + 3
    return _draw_tables(drawing, state["tables"], y + 8)


def _rung(
    drawing: Drawing, station: Mapping[str, Any], step: Mapping[str, Any], number: int, y: float
) -> None:
    edge = _LOST if step["lost"] else "var(--line)"
    drawing.rect(_PAD, y, _WIDTH - 2 * _PAD, _ROW, fill="var(--panel)", stroke=edge, radius=6)
    mark = "✗" if step["lost"] else str(number + 1)
    drawing.text(_PAD + 7, y + 18, mark, classes="b", fill=_LOST if step["lost"] else "")
    drawing.text(_PAD + 30, y + 18, fit_name(station["owner"], 100, 11.5), size=11.5, classes="b")
    drawing.text(_PAD + 30, y + 34, fit(station["name"], 100, 10.5), size=10.5, classes="s")
    for layer in step["layers"]:
        _header(drawing, layer, y + 3)
    if not any(layer["outer"] for layer in step["layers"]):
        for index, line in enumerate(wrap(step["say"], 58, max_lines=3, placeholder=" …")):
            drawing.text(_OUTER_COLUMNS["Ethernet"][0], y + 13 + 13 * index, line, size=10.5)


def _header(drawing: Drawing, layer: Mapping[str, Any], y: float) -> None:
    columns = _OUTER_COLUMNS if layer["outer"] else _COLUMNS
    x, width = columns.get(layer["name"], columns["ports"])
    fill = _OUTER if layer["outer"] else _NEW if layer["new"] else "var(--back)"
    ink = "" if fill.startswith("var") else text_on(fill)
    drawing.rect(x, y, width, _ROW - 6, fill=fill, stroke="var(--soft)", radius=4)
    drawing.text(x + 4, y + 11, layer["name"], size=9, fill=ink, classes="" if ink else "s")
    for index, line in enumerate(layer["lines"]):
        text = fit(line, width - 6, 9, mono=True)
        drawing.text(x + 4, y + 22 + 11 * index, text, size=9, classes="m", fill=ink)


def _draw_tables(drawing: Drawing, tables: Sequence[Mapping[str, Any]], y: float) -> float:
    """Draw the tables two per row, highlighting the entries that the packet used."""
    width = (_WIDTH - 2 * _PAD - 12) / 2
    for first in range(0, len(tables), 2):
        bottom = y
        for column, table in enumerate(tables[first : first + 2]):
            x = _PAD + column * (width + 12)
            rows = _table_rows(table)
            height = 28 + 16 * len(rows)
            drawing.rect(x, y, width, height, stroke="var(--line)", radius=6)
            title = fit(_table_title(table), width - 16, 11)
            drawing.text(x + 8, y + 17, title, size=11, classes="b")
            for number, (text, used) in enumerate(rows):
                line = y + 34 + 16 * number
                if used:
                    drawing.rect(x + 4, line - 11, width - 8, 15, fill=_NEW, radius=3)
                drawing.text(
                    x + 8, line, fit(text, width - 16, 10, mono=True), size=10, classes="m",
                    fill="#111111" if used else "",
                )  # fmt: skip
            bottom = max(bottom, y + height)
        y = bottom + 10
    return y


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of a capture, or of a new request to a service."""
    if path := find_unbuilt(client, "".join(words)):
        state = unbuilt_state(path)
    else:
        identifier, _ = choose_capture(client, "".join(words))
        state = overlay_state(client.json("GET", f"/v1/captures/{identifier}/flows"))
    return draw(state), describe(state)
