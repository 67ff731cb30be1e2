"""The overlay view's main picture: the nodes above the underlay, and one large packet below."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby, pairwise
from textwrap import wrap
from typing import Any, NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common.diagram import BAD, CONTROL, DATA, NET, PLAIN, WORK, region
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name

_WIDTH, SCENE_HEIGHT = 920, 442
_TINT = "29"
_MARGIN, _NODE_GAP, _BYSTANDER_WIDTH = 4, 12, 104
_ROW_Y, _PORT_Y, _UNDERLAY_Y, _PACKET_Y = 86, 152, 208, 262
_NODE_HEIGHT = _PORT_Y - _MARGIN
PORT_KINDS = ("underlay", "seal")
_STATION_STYLES = {
    "host": (DATA, "translation"),
    "vtep": (NET, "tunnel end"),
    "port": (CONTROL, "published"),
}
_OUTER_WIDTHS = {"Ethernet": 138, "IP": 126, "VXLAN": 66}
_OUTER_BYTES = {"Ethernet": 14, "IP": 20, "IPv6": 40, "UDP": 8, "VXLAN": 8}
_INNER_WIDTHS = {"Ethernet": 138, "IP": 126, "payload": 128}
_PORTS_WIDTH, _HEADER_GAP, _HEADER_HEIGHT = 66, 4, 134
_INNER_X = 428


class _Box(NamedTuple):
    """A station's centre and size."""

    x: float
    y: float
    width: float
    height: float


def overlay_scene(journey: Mapping[str, Any]) -> JsonDict:
    """Return the drawings and, for each step of the journey, where they are placed."""
    pool = ShapePool()
    topology, boxes = _topology(journey)
    background = Placed("topology", pool.add(topology), 0, 0)
    steps = [
        [background, *_step_parts(journey, step, boxes[step["at"]], pool)]
        for step in journey["steps"]
    ]
    height = SCENE_HEIGHT if steps else _PACKET_Y - 30
    return {"box": f"0 0 {_WIDTH} {height}", "parts": pool.parts, "steps": steps or [[background]]}


def station_colour(station: JsonDict) -> str:
    """Return the colour of a station's box."""
    if station.get("fault"):
        return BAD
    if station["kind"] in PORT_KINDS:
        return CONTROL
    return WORK if station["kind"] == "own" else _STATION_STYLES.get(station["kind"], (PLAIN,))[0]


def is_unplugged(*neighbours: JsonDict) -> bool:
    """Return whether two stations are a bridge and a VTEP that is not attached to it."""
    has_bridge = any(station["kind"] == "bridge" for station in neighbours)
    return has_bridge and any(station.get("is_detached") for station in neighbours)


def _tinted(shapes: Shapes, box: _Box, colour: str) -> None:
    corner = (box.x - box.width / 2, box.y - box.height / 2, box.width, box.height)
    shapes.rect(*corner, fill="var(--back)")
    shapes.rect(*corner, fill=colour + _TINT, stroke=colour, stroke_width=1.5)


def _label(shapes: Shapes, box: _Box, name: str, note: str) -> None:
    name_y = box.y - 2 if note else box.y + 5
    shapes.text(
        box.x, name_y, fit_name(name, box.width - 4, 13), size=13, classes="b", anchor="middle"
    )
    note = fit(note, box.width + 6, 11.5)
    shapes.text(box.x, box.y + 14, note, size=11.5, classes="s", anchor="middle")


def _line(shapes: Shapes, path: str) -> None:
    shapes.raw(f'<path d="{path}" fill="none" stroke="{PLAIN}" stroke-width="2"/>')


# -- nodes and underlay ---------------------------------------------------------------------------


def _topology(journey: Mapping[str, Any]) -> tuple[Shapes, list[_Box]]:
    """Draw the nodes, and return the box of each station."""
    stations, nodes = journey["stations"], journey["nodes"]
    runs = [list(run) for _, run in groupby(stations, key=lambda station: station["node"])]
    on_path = {station["node"] for station in stations}
    bystanders = [name for name in nodes if name not in on_path and stations[0]["kind"] != "client"]
    columns = [
        max(2, sum(each["kind"] not in PORT_KINDS for each in run)) if run[0]["node"] else 1
        for run in runs
    ]
    gaps = _NODE_GAP * (len(runs) - 1) + (_BYSTANDER_WIDTH + _NODE_GAP) * bool(bystanders)
    column_width = (_WIDTH - 2 * _MARGIN - gaps) / sum(columns)
    shapes, boxes, x = Shapes(), list[_Box](), float(_MARGIN)
    for number, (run, count) in enumerate(zip(runs, columns, strict=True)):
        width = count * column_width
        if run[0]["node"]:
            is_first = number == (0 if runs[0][0]["node"] else 1)
            boxes += _node(shapes, run, nodes.get(run[0]["node"], {}), x, width, is_first=is_first)
        else:
            boxes.append(_Box(x + width / 2, _ROW_Y, min(width - 6, 130), 50))
            # Far enough for a node whose only station is in its middle.
            _line(shapes, f"M{boxes[0].x:g} {_ROW_Y}h{1.5 * width + _NODE_GAP:g}")
            _client(shapes, run[0], boxes[0])
        x += width + _NODE_GAP
        if bystanders and not number:
            _bystander(shapes, bystanders, nodes[bystanders[0]], x)
            x += _BYSTANDER_WIDTH + _NODE_GAP
    if not bystanders and not any(station["kind"] in PORT_KINDS for station in stations):
        note = "The packet was seen in no tunnel."
        shapes.text(_WIDTH / 2, _UNDERLAY_Y + 5, note, size=13, classes="s", anchor="middle")
        return shapes, boxes
    _tinted(shapes, _Box(_WIDTH / 2, _UNDERLAY_Y, _WIDTH - 2 * _MARGIN, 36), CONTROL)
    shapes.text(16, _UNDERLAY_Y + 5, "Underlay network", size=14, classes="b")
    is_encrypted = any(station["kind"] == "seal" for station in stations)
    note = "carries only encrypted packets (ESP)" if is_encrypted else "routes node addresses only"
    shapes.text(_WIDTH - 16, _UNDERLAY_Y + 5, note, size=12.5, classes="s", anchor="end")
    return shapes, boxes


def _client(shapes: Shapes, station: JsonDict, box: _Box) -> None:
    _tinted(shapes, box, PLAIN)
    _label(shapes, box, "client", station["address"])
    if station["owner"] != station["address"]:
        place = fit(f"on {station['owner']}", box.width + 10, 11.5)
        shapes.text(box.x, box.y + 41, place, size=11.5, classes="s", anchor="middle")


def _node_frame(shapes: Shapes, name: str, x: float, width: float) -> None:
    region(shapes, x, _MARGIN, width, _NODE_HEIGHT)
    shapes.text(x + 10, 24, fit(name, width - 14, 14), size=14, classes="b")


def _node(
    shapes: Shapes,
    stations: Sequence[JsonDict],
    node: Mapping[str, Any],
    x: float,
    width: float,
    *,
    is_first: bool,
) -> list[_Box]:
    """Draw a node: its stations in a row, and its ports on the lower edge."""
    _node_frame(shapes, f"Node {stations[0]['node']}", x, width)
    ports = [station for station in stations if station["kind"] in PORT_KINDS]
    slot = (width - 8) / max(len(stations) - len(ports), 1)
    boxes, column, port_number = [], 0, 0
    for station in stations:
        if station["kind"] in PORT_KINDS:
            offset = 64 + 126 * (len(ports) - 1 - port_number if is_first else port_number)
            boxes.append(_Box(x + (width - offset if is_first else offset), _PORT_Y, 116, 40))
            port_number += 1
        else:
            boxes.append(_Box(x + 4 + slot * (column + 0.5), _ROW_Y, min(slot - 14, 130), 50))
            column += 1
    for (a, b), pair in zip(pairwise(boxes), pairwise(stations), strict=True):
        if is_unplugged(*pair):
            continue
        upper, lower = sorted((a, b), key=lambda box: box.y)
        _line(shapes, f"M{upper.x:g} {upper.y:g}V{lower.y:g}H{lower.x:g}")
    for station, box in zip(stations, boxes, strict=True):
        if station["kind"] == "own":
            _tinted(shapes, box, WORK)
            _label(shapes, box, station["owner"], station["address"])
            shapes.text(box.x, box.y + 41, "container", size=11.5, classes="s", anchor="middle")
        elif station["kind"] == "client":
            _client(shapes, station, box)
        elif station["kind"] in PORT_KINDS:
            _line(shapes, f"M{box.x:g} {box.y:g}V{_UNDERLAY_Y - 18}")
            _tinted(shapes, box, CONTROL)
            _label(shapes, box, station["name"], node.get("address", ""))
        else:
            _, note = _STATION_STYLES.get(station["kind"], (PLAIN, ""))
            _tinted(shapes, box, station_colour(station))
            _label(shapes, box, station["name"], station.get("label", note))
            if fault := station.get("fault"):
                text_y = box.y + box.height / 2 + 15
                shapes.text(box.x, text_y, f"✗ {fault}", classes="b", anchor="middle")
    passed = {station["owner"] for station in stations}
    if others := [name for name in node.get("containers", ()) if name not in passed]:
        text = fit(f"also runs {', '.join(others)}", width - 150, 12)
        text_x, anchor = (x + 10, "start") if is_first else (x + width - 10, "end")
        shapes.text(text_x, _PORT_Y - 8, text, size=12, classes="s", anchor=anchor)
    return boxes


def _bystander(shapes: Shapes, names: Sequence[str], node: Mapping[str, Any], x: float) -> None:
    """Draw the first of the network's nodes that the packet does not pass."""
    middle = x + _BYSTANDER_WIDTH / 2
    shapes.raw('<g opacity=".7">')
    _node_frame(shapes, names[0], x, _BYSTANDER_WIDTH)
    _line(shapes, f"M{middle:g} {_PORT_Y}V{_UNDERLAY_Y - 18}")
    if containers := node["containers"]:
        box = _Box(middle, _ROW_Y, _BYSTANDER_WIDTH - 20, 50)
        _tinted(shapes, box, WORK)
        _label(shapes, box, containers[0], f"+{len(containers) - 1} more" if containers[1:] else "")
    note = f"+{len(names) - 1} more" if names[1:] else "not on the path"
    shapes.text(middle, _PORT_Y - 12, note, size=11.5, anchor="middle")
    shapes.raw("</g>")


# -- the packet -----------------------------------------------------------------------------------


def _step_parts(
    journey: Mapping[str, Any], step: Mapping[str, Any], box: _Box, pool: ShapePool
) -> Iterator[Placed]:
    station = journey["stations"][step["at"]]
    outer = [layer for layer in step["layers"] if layer["outer"]]
    inner = [layer for layer in step["layers"] if not layer["outer"]]
    halo = Shapes()
    halo.rect(
        -box.width / 2 - 3, -box.height / 2 - 3, box.width + 6, box.height + 6, radius=9,
        stroke=BAD if step["lost"] else "var(--fg)", stroke_width=2.5,
    )  # fmt: skip
    yield Placed("halo", pool.add(halo), box.x, box.y)
    marker_y = _UNDERLAY_Y if station["kind"] in PORT_KINDS else _ROW_Y - 42
    yield Placed("marker", pool.add(marker(step, is_wrapped=bool(outer))), box.x, marker_y)
    heading = Shapes()
    what = "reply" if step["way"] == "back" else "request"
    where = f"The {what} at {station['owner']}, {station['name']}"
    if station["kind"] == "seal":
        where += ", without its encryption"
    heading.text(0, 0, fit(where, 700, 14), size=14, classes="b")
    if any(layer["before"] for layer in inner):
        heading.rect(_WIDTH - 104, -12, 16, 14, fill=DATA, radius=3)
        heading.text(_WIDTH - 82, 0, "rewritten", size=13)
    yield Placed("heading", pool.add(heading), _MARGIN, _PACKET_Y - 9)
    frame, width = _inner_frame(inner, journey["names"], inner_title(journey, station))
    if outer:
        envelope = _envelope(outer, journey["names"], width)
        yield Placed("outer", pool.add(envelope), _MARGIN, _PACKET_Y)
    yield Placed("inner", pool.add(frame), _INNER_X if outer else (_WIDTH - width) / 2, _PACKET_Y)


def inner_title(journey: Mapping[str, Any], station: JsonDict) -> str:
    """Return the title of the packet's own headers at a station."""
    if not any(other["kind"] == "vtep" for other in journey["stations"]):
        return "Packet"
    is_outside = station["kind"] in ("client", "port")
    return "Packet: client and node" if is_outside else "Inner frame: overlay addresses"


def marker(step: Mapping[str, Any], *, is_wrapped: bool, has_arrow: bool = True) -> Shapes:
    """Draw the packet as an envelope, in the colours of the large one."""
    shapes, half = Shapes(), 27 if is_wrapped else 14
    if is_wrapped:
        shapes.rect(-half, -12, 2 * half, 24, fill=CONTROL, radius=3)
        shapes.rect(-20, -9, 8, 18, fill=NET, radius=2)
    left = -5 if is_wrapped else -half
    shapes.rect(left, -9, 28, 18, fill=BAD if step["lost"] else WORK, radius=2)
    shapes.raw(
        f'<path d="M{left + 2} -7l12 9l12 -9" fill="none" stroke="#fff" stroke-width="1.6"/>'
    )
    if step["lost"]:
        shapes.text(half + 5, 6, "✗ lost", size=15, classes="b")
    elif has_arrow:
        sign = -1 if step["way"] == "back" else 1
        shapes.raw(
            f'<path d="M{sign * (half + 4)} -8l{sign * 10} 8l{sign * -10} 8z" fill="var(--fg)"/>'
        )
    return shapes


def _inner_frame(
    layers: Sequence[JsonDict], names: Mapping[str, str], title: str
) -> tuple[Shapes, float]:
    widths = [_INNER_WIDTHS.get(layer["name"], _PORTS_WIDTH) for layer in layers]
    width = sum(widths) + _HEADER_GAP * (len(widths) + 2)
    shapes, x = Shapes(), 1.5 * _HEADER_GAP
    shapes.rect(0, 6, width, _HEADER_HEIGHT + 32, fill="var(--back)", radius=9)
    shapes.rect(
        0, 6, width, _HEADER_HEIGHT + 32, fill=f"{WORK}14", stroke=WORK, stroke_width=2.5,
        radius=9,
    )  # fmt: skip
    shapes.text(10, 25, title, size=13, classes="b")
    for layer, layer_width in zip(layers, widths, strict=True):
        _header(shapes, layer, names, (x, layer_width), WORK)
        x += layer_width + _HEADER_GAP
    return shapes, width


def _header_bytes(layer: JsonDict) -> int:
    is_ipv6 = layer["name"] == "IP" and ":" in layer["lines"][0]
    return _OUTER_BYTES["IPv6" if is_ipv6 else layer["name"]]


def outer_title(layers: Sequence[JsonDict]) -> str:
    """Return the title of the outer headers, with their size."""
    return f"Outer headers: node to node, {sum(map(_header_bytes, layers))} extra bytes"


def _envelope(layers: Sequence[JsonDict], names: Mapping[str, str], inner_width: float) -> Shapes:
    shapes, x = Shapes(), 1.5 * _HEADER_GAP
    shapes.rect(
        0, 0, _INNER_X + inner_width + 2, _HEADER_HEIGHT + 44, fill=f"{CONTROL}14", stroke=CONTROL,
        stroke_width=2.5, radius=12,
    )  # fmt: skip
    shapes.text(10, 25, outer_title(layers), size=13, classes="b")
    for layer in layers:
        width = _OUTER_WIDTHS.get(layer["name"], _PORTS_WIDTH)
        _header(shapes, layer, names, (x, width), NET if layer["name"] == "VXLAN" else CONTROL)
        x += width + _HEADER_GAP
    return shapes


def _header(
    shapes: Shapes,
    layer: Mapping[str, Any],
    names: Mapping[str, str],
    span: tuple[float, float],
    colour: str,
) -> None:
    """Draw a header. A rewritten field is highlighted, and followed by its previous value."""
    (x, width), top, lines = span, 32, layer["lines"]
    shapes.rect(x, top, width, _HEADER_HEIGHT, fill=colour + _TINT, stroke=colour)
    shapes.text(x + 7, top + 18, layer["name"], size=13, classes="b")
    size = 11.5 if layer["name"] == "Ethernet" else 13
    if layer["name"] == "payload":
        for number, line in enumerate(wrap(lines[0], 15, max_lines=5, placeholder=" …")):
            shapes.text(x + 7, top + 53 + 17 * number, line, classes="m")
        return
    if len(lines) == 1:
        label, value = lines[0].split()
        shapes.text(x + 7, top + 36, label, size=11.5, classes="s")
        shapes.text(x + 7, top + 53, fit(value, width - 8, size, mono=True), size=size, classes="m")
        return
    for number, (label, value) in enumerate(zip(("from", "to"), lines, strict=True)):
        y = top + 36 + 51 * number
        before = layer["before"][number] if layer["before"] else value
        if before != value:
            shapes.rect(x + 3, y + 3, width - 6, 18, fill=DATA, radius=4)
            text = fit(f"was {before}", width + 8, 10.5)
            shapes.text(x + 7, y + 33, text, size=10.5, classes="s")
        name = names.get(value, "") if layer["name"] == "IP" else ""
        shapes.text(
            x + 7, y - 1, f"{label} {fit_name(name, width - 16, 11.5)}", size=11.5, classes="s"
        )
        shapes.text(
            x + 7, y + 17, fit(value, width - 6, size, mono=True), size=size, classes="m",
            fill="#111111" if before != value else "",
        )  # fmt: skip
