"""The overlay view's picture for a narrow pane: each node is a column above the underlay."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby, pairwise
from textwrap import wrap
from typing import Any, NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.overlay.scene import (
    PORT_KINDS,
    inner_title,
    marker,
    outer_title,
    station_colour,
)

_TOP, _PITCH, _BOX_H, _GAP = 26, 31, 24, 10
_MARKER_W, _UNDERLAY_H = 84, 24
_TITLE_H, _HEADER_H, _INSET = 20, 48, 6
_ROW_H = _TITLE_H + _HEADER_H
PACKET_HEIGHT = 2 * _ROW_H + 2 * _INSET + 6
_HEADER_SHARES = {"Ethernet": 15, "IP": 21, "payload": 16}
_PORTS_SHARE = 7

Journey = Mapping[str, Any]


class _Spot(NamedTuple):
    """The centre and the width of a station's box."""

    x: float
    y: float
    width: float


def pane_scene(journey: Journey, width: float) -> JsonDict:
    """Return the drawings and, for each step of the journey, where they are placed."""
    pool = ShapePool()
    topology, spots, underlay_y = _topology(journey, width)
    background = Placed("topology", pool.add(topology), 0, 0)
    packet_y = underlay_y + _UNDERLAY_H / 2 + 8
    # The trail is all that the capture has seen, so that no step looks like the packet's end.
    reached = max((step["at"] for step in journey["steps"]), default=0)
    trail = Shapes()
    trail.raw(
        f'<path d="{_path(spots[: reached + 1], underlay_y)}" fill="none" '
        f'stroke="{diagram.WORK}" stroke-opacity=".55" stroke-width="9"/>'
    )
    steps = []
    for step in journey["steps"]:
        placements = [Placed("trail", pool.add(trail), 0, 0), background]
        placements += _position(step, spots[step["at"]], pool)
        placements += packet_parts(journey, step, width, packet_y, pool)
        steps.append(placements)
    height = packet_y + (PACKET_HEIGHT if steps else 0)
    return {"box": f"0 0 {width} {height:g}", "parts": pool.parts, "steps": steps or [[background]]}


def _topology(journey: Journey, width: float) -> tuple[Shapes, list[_Spot], float]:
    """Draw the nodes. Returns the shapes, the spot of each station and the underlay's middle."""
    stations = journey["stations"]
    runs = [list(run) for _, run in groupby(stations, key=lambda station: station["node"])]
    column_width = (width - 2 - _GAP * (len(runs) - 1)) / len(runs)
    bottom = _TOP + _PITCH * max(map(len, runs)) - 4
    underlay_y = bottom + 6 + _UNDERLAY_H / 2
    shapes, spots = Shapes(), []
    for number, run in enumerate(runs):
        x = 1 + number * (column_width + _GAP)
        if run[0]["node"]:
            diagram.region(shapes, x, 1, column_width, bottom)
            title = fit(f"Node {run[0]['node']}", column_width - 16, 13)
            shapes.text(x + 8, 17, title, size=13, classes="b")
        box_width = column_width - 8 - (_MARKER_W if len(runs) <= 2 else _MARKER_W / 2)
        rows = [bottom - 6 - _BOX_H / 2 - _PITCH * row for row in range(len(run))]
        is_arriving = run[0]["kind"] in PORT_KINDS
        if not is_arriving:
            rows.reverse()
        spots += [_Spot(x + 8 + box_width / 2, y, box_width) for y in rows]
    diagram.box(shapes, 1, underlay_y - _UNDERLAY_H / 2, width - 2, _UNDERLAY_H, diagram.CONTROL)
    shapes.text(9, underlay_y + 4.5, "Underlay", size=13, classes="b")
    shapes.raw(
        f'<path d="{_path(spots, underlay_y)}" fill="none" stroke="{diagram.PLAIN}" '
        'stroke-width="2"/>'
    )
    for station, spot in zip(stations, spots, strict=True):
        _station(shapes, station, spot, journey["nodes"].get(station["node"], {}))
    return shapes, spots, underlay_y


def _path(spots: Sequence[_Spot], underlay_y: float) -> str:
    """Return the path data of the line through the first stations, which are at `spots`."""
    data = f"M{spots[0].x:g} {spots[0].y:g}"
    for start, end in pairwise(spots):
        if start.x == end.x:
            data += f"V{end.y:g}"
        else:
            data += f"V{underlay_y:g}H{end.x:g}V{end.y:g}"
    return data


def _station(shapes: Shapes, station: JsonDict, spot: _Spot, node: JsonDict) -> None:
    name, note = station["name"], station.get("address", "")
    if station["kind"] == "own":
        name = station["owner"]
    elif station["kind"] in PORT_KINDS:
        note = note or node.get("address", "")
    elif station.get("label"):
        name, note = station["label"], station.get("note", name)
    left, top = spot.x - spot.width / 2, spot.y - _BOX_H / 2
    shapes.rect(left, top, spot.width, _BOX_H, fill="var(--back)")
    diagram.box(shapes, left, top, spot.width, _BOX_H, station_colour(station))
    name = fit_name(name, spot.width / 2 + 10 if note else spot.width - 12, 12.5)
    shapes.text(left + 7, spot.y + 4.5, name, size=12.5, classes="b")
    note = fit(note, spot.width - 7.4 * len(name) - 10)
    right = left + spot.width - 6
    shapes.text(right, spot.y + 4.5, note, anchor="end")


def _position(step: JsonDict, spot: _Spot, pool: ShapePool) -> Iterator[Placed]:
    """Yield the ring around the packet's station, and the small packet beside it."""
    halo = Shapes()
    halo.rect(
        -spot.width / 2 - 2, -_BOX_H / 2 - 2, spot.width + 4, _BOX_H + 4, radius=8,
        stroke=diagram.BAD if step["lost"] else "var(--fg)", stroke_width=2.5,
    )  # fmt: skip
    yield Placed("halo", pool.add(halo), spot.x, spot.y)
    if step["lost"]:
        small = Shapes()
        small.text(-32, 5, "✗ lost", size=14, classes="b")
    else:
        small = marker(step, is_wrapped=step["layers"][0]["outer"], has_arrow=False)
    yield Placed("marker", pool.add(small), spot.x + spot.width / 2 + 39, spot.y)


def packet_parts(
    journey: Journey, step: JsonDict, width: float, y: float, pool: ShapePool
) -> Iterator[Placed]:
    """Yield the inner frame and, on the underlay, the outer headers around it."""
    outer = [layer for layer in step["layers"] if layer["outer"]]
    inner = [layer for layer in step["layers"] if not layer["outer"]]
    if outer:
        envelope = Shapes()
        height = 2 * _ROW_H + 2 * _INSET + 4
        diagram.box(envelope, 0, 0, width - 2, height, diagram.CONTROL, tint=0.08, radius=10)
        _headers(envelope, outer_title(outer), outer, journey["names"], width - 2)
        yield Placed("outer", pool.add(envelope), 1, y)
    frame, frame_width = Shapes(), width - 2 - 2 * _INSET
    frame.rect(0, 0, frame_width, _ROW_H + _INSET, fill="var(--back)", radius=8)
    diagram.box(frame, 0, 0, frame_width, _ROW_H + _INSET, diagram.WORK, tint=0.08, radius=8)
    title = inner_title(journey, journey["stations"][step["at"]])
    _headers(frame, title, inner, journey["names"], frame_width)
    yield Placed("inner", pool.add(frame), 1 + _INSET, y + (_ROW_H + 5 if outer else 0))


def _headers(
    shapes: Shapes, title: str, layers: Sequence[JsonDict], names: Mapping[str, str], width: float
) -> None:
    """Draw a title above a row of headers, each with its source above its destination."""
    shapes.text(_INSET + 2, 15, title, size=12.5, classes="b")
    shares = [_HEADER_SHARES.get(layer["name"], _PORTS_SHARE) for layer in layers]
    x, unit = float(_INSET), (width - 2 * _INSET + 4) / sum(shares)
    for layer, share in zip(layers, shares, strict=True):
        colour = diagram.CONTROL if layer["outer"] else diagram.WORK
        if layer["name"] == "VXLAN" or layer["before"]:
            colour = diagram.DATA if layer["before"] else diagram.NET
        room = share * unit - 4
        diagram.box(shapes, x, _TITLE_H, room, _HEADER_H, colour, radius=4)
        name = f"{layer['name']}, rewritten" if layer["before"] else layer["name"]
        shapes.text(x + 5, _TITLE_H + 14, fit(name, room), classes="b")
        lines = [f"{line} {names.get(line, '')}".rstrip() for line in layer["lines"]]
        if layer["name"] == "payload":
            lines = wrap(lines[0], int(room / 6.8), max_lines=2, placeholder="…")
        else:
            lines[1:] = [f"→ {line}" for line in lines[1:]]
        for number, line in enumerate(lines):
            shapes.text(x + 5, _TITLE_H + 28 + 14 * number, fit(line, room + 4))
        x += share * unit
