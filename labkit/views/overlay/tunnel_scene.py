"""The picture of a tunnel that a user builds: both nodes, with every piece that exists so far.

A piece that is missing is an empty outline, and the buttons that break or mend one are on it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.buttons import icon_button, text_button
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.overlay.pane_scene import PACKET_HEIGHT, packet_parts
from labkit.views.overlay.scene import marker
from labkit.views.overlay.tunnel import TunnelPath, default_hosts
from labkit.views.overlay.tunnel_actions import PING, piece_control

_GAP, _BOX_H, _VTEP_H, _CONTAINER_W, _CONTAINERS_MAX = 12, 26, 50, 96, 2
_LOW, _HIGH = 232, 400
"""The height of the nodes and the underlay: above a packet's headers, and at most."""

Journey = Mapping[str, Any]
Part = tuple[str, Shapes, float, float]


def tunnel_scene(path: TunnelPath, journey: Journey, width: float, height: float) -> JsonDict:
    """Return the drawings and, for each step of the journey, where they are placed."""
    pool, below = ShapePool(), PACKET_HEIGHT + 6 if journey["steps"] else 0
    tunnel = _Tunnel(path, width, min(_HIGH, max(_LOW, height - below)))

    def placed(parts: Iterator[Part]) -> list[Placed]:
        return [Placed(key, pool.add(shapes), x, y) for key, shapes, x, y in parts]

    ground, pieces = placed(tunnel.ground()), placed(tunnel.pieces(journey["stations"]))
    # A faint trail is all that the capture has seen, so that no step looks like the packet's end.
    reached = max((step["at"] for step in journey["steps"]), default=0)
    steps = []
    for step in journey["steps"]:
        trail = Placed(
            "trail",
            pool.add(tunnel.trail(reached, step["at"] if step["way"] == "there" else reached)),
            0,
            0,
        )
        packet = packet_parts(journey, step, width, tunnel.height + 6, pool)
        steps.append([*ground, trail, *pieces, *placed(tunnel.position(step)), *packet])
    box = f"0 0 {width} {tunnel.height + below:g}"
    return {
        "box": box,
        "parts": pool.parts,
        "steps": steps or [[*ground, *pieces, *placed(tunnel.label())]],
    }


class _Tunnel:
    """The geometry of the two nodes. The stations of each lie on a vertical line."""

    def __init__(self, path: TunnelPath, width: float, height: float) -> None:
        self.height, self._path, self._width = height, path, width
        self._node_w = (width - 2 - _GAP) / 2
        gap = (height - 26 - 36 - _BOX_H - _VTEP_H - 32) / 3
        self._container_y = 26 + 18
        self._bridge_y = self._container_y + 18 + 0.7 * gap + _BOX_H / 2
        self._vtep_y = self._bridge_y + _BOX_H / 2 + 1.5 * gap + _VTEP_H / 2
        self._underlay_y = height - 17
        self._lefts = (1.0, 1 + self._node_w + _GAP)
        rows = [self._container_y, self._bridge_y, self._vtep_y, self._underlay_y]
        near, far = (left + 10 + _CONTAINER_W / 2 for left in self._lefts)
        self._spots = [(near, y) for y in rows] + [(far, y) for y in reversed(rows)]

    def ground(self) -> Iterator[Part]:
        shapes, ends = Shapes(), (self._path.near, self._path.far)
        for left, end in zip(self._lefts, ends, strict=True):
            bottom = self._underlay_y - 22
            diagram.box(shapes, left, 1, self._node_w, bottom, diagram.PLAIN, tint=0.05, radius=10)
            shapes.text(left + 10, 19, fit(end["node"], self._node_w, 14), size=13.5, classes="b")
        diagram.box(
            shapes, 1, self._underlay_y - 16, self._width - 2, 32, diagram.CONTROL, tint=0.1
        )
        yield "nodes", shapes, 0, 0

    def pieces(self, stations: Sequence[JsonDict]) -> Iterator[Part]:
        path = self._path
        sides = ((path.near, path.source, stations[2]), (path.far, path.target, stations[5]))
        for left, (end, address, vtep) in zip(self._lefts, sides, strict=True):
            yield f"{end['node']}:cables", self._cables(end), left, 0
            yield from self._containers(end, address, left)
            bridge = _box(self._node_w - 20, _BOX_H, diagram.PLAIN)
            bridge.text(8, 4.5, fit(f"bridge {end['bridge']}", self._node_w - 36), classes="b")
            yield f"{end['node']}:bridge", bridge, left + 10, self._bridge_y
            yield f"{end['node']}:vtep", self._vtep(end, vtep), left + 10, self._vtep_y
            port = _box(_CONTAINER_W + 44, 22, diagram.CONTROL)
            port.text(7, 4.5, f"eth0 {end['host']}")
            yield f"{end['node']}:underlay", port, left + 10, self._underlay_y
            yield f"{end['node']}:buttons", self._buttons(end), left, 0

    def _cables(self, end: JsonDict) -> Shapes:
        shapes, x = Shapes(), 10 + _CONTAINER_W / 2
        for number in range(min(len(end["containers"]), _CONTAINERS_MAX)):
            _cable(shapes, x + number * (_CONTAINER_W + 8), self._container_y, self._bridge_y)
        _cable(shapes, x, self._bridge_y, self._vtep_y, is_plugged=end["is_attached"])
        _cable(shapes, x, self._vtep_y, self._underlay_y, is_plugged=bool(end["device"]))
        return shapes

    def _containers(self, end: JsonDict, first: str, left: float) -> Iterator[Part]:
        addresses = [first, *(address for address in end["containers"] if address != first)]
        for number, address in enumerate(addresses[:_CONTAINERS_MAX]):
            card, name = _box(_CONTAINER_W, 36, diagram.WORK), end["containers"][address]
            card.text(8, -3, fit_name(name, _CONTAINER_W - 8), size=12.5, classes="b")
            card.text(8, 12, fit(address, _CONTAINER_W))
            x = left + 10 + number * (_CONTAINER_W + 8)
            yield f"{end['node']}:{name}", card, x, self._container_y
        if hidden := addresses[_CONTAINERS_MAX:]:
            note = Shapes()
            note.text(0, 0, f"and {len(hidden)} more", classes="s", anchor="end")
            yield f"{end['node']}:more", note, left + self._node_w - 10, 19

    def _vtep(self, end: JsonDict, station: JsonDict) -> Shapes:
        width = self._node_w - 20
        if not end["device"]:
            shapes = _box(width, _VTEP_H, diagram.PLAIN, is_missing=True)
            shapes.text(width / 2, 4.5, "no VTEP", size=13, classes="s", anchor="middle")
            return shapes
        is_faulty = station["fault"] not in ("", "no default entry")
        shapes = _box(width, _VTEP_H, diagram.BAD if is_faulty else diagram.NET)
        state = f"✕ {station['fault']}" if is_faulty else f"VNI {end['vni']}"
        title = f"VTEP {fit_name(end['device'], 72)} · {state}"
        shapes.text(8, -7, fit(title, width - 20), size=12.5, classes="b")
        entry = f"default entry: to {station['destinations']}"
        shapes.text(8, 16, fit(entry if default_hosts(end) else "✕ no default entry", 186))
        return shapes

    def _buttons(self, end: JsonDict) -> Shapes:
        shapes, node, right = Shapes(), end["node"], self._node_w - 26
        power, cable, entry = (piece_control(node, number) for number in range(3))
        cable_x = 10 + _CONTAINER_W / 2
        cable_y = (self._bridge_y + _BOX_H / 2 + self._vtep_y - _VTEP_H / 2) / 2
        # What breaks a piece has an icon, and what mends it says so.
        if end["is_up"]:
            icon_button(shapes, right, self._vtep_y, power, "power", "Switch the VTEP off")
        else:
            text_button(shapes, right - 76, self._vtep_y + 10, power, "Switch on")
        if end["is_attached"]:
            icon_button(shapes, cable_x, cable_y, cable, "scissors", "Detach the VTEP")
        else:
            text_button(shapes, cable_x - 32, cable_y, cable, "Attach")
        if default_hosts(end):
            icon_button(shapes, 202, self._vtep_y + 11, entry, "bin", "Delete the default entry")
        else:
            text_button(shapes, 150, self._vtep_y + 10, entry, "Add")
        if end is self._path.near:
            x = 10 + min(len(end["containers"]), _CONTAINERS_MAX) * (_CONTAINER_W + 8)
            label = f"Ping {self._path.receiver}" if len(end["containers"]) == 1 else "Ping"
            text_button(shapes, x, self._container_y, PING, fit(label, self._node_w - x - 30))
        return shapes

    def trail(self, reached: int, passed: int) -> Shapes:
        shapes = Shapes()
        for last, opacity in ((reached, 0.15), (passed, 0.55)):
            points = "L".join(f"{x:g} {y:g}" for x, y in self._spots[: last + 1])
            shapes.raw(
                f'<path d="M{points}" fill="none" stroke="{diagram.WORK}" stroke-width="9" '
                f'stroke-opacity="{opacity}" stroke-linejoin="round"/>'
            )
        return shapes

    def position(self, step: JsonDict) -> Iterator[Part]:
        """Yield the packet in miniature, beside the cable on which it has come to its station."""
        (x, y), at = self._spots[step["at"]], step["at"]
        small = marker(step, is_wrapped=step["layers"][0]["outer"], has_arrow=False)
        if at in (3, 4):
            x += 130
        elif at in (2, 5):
            x, y = x + 54, y - _VTEP_H / 2 - 13
        else:
            x, y = x + (104 if at in (1, 6) else 70), y - (0 if at in (1, 6) else 20)
        yield "marker", small, x, y
        yield from self.label() if at != 4 else ()

    def label(self) -> Iterator[Part]:
        """Yield the underlay's name, whose place the packet takes when it has arrived there."""
        shapes = Shapes()
        shapes.text(0, 4.5, "Underlay", classes="b", anchor="end")
        yield "label", shapes, self._width - 10, self._underlay_y


def _box(width: float, height: float, colour: str, *, is_missing: bool = False) -> Shapes:
    """Draw a box whose left edge has its middle at the origin."""
    shapes = Shapes()
    shapes.rect(0, -height / 2, width, height, fill="var(--back)")
    tint = 0 if is_missing else 0.16
    diagram.box(shapes, 0, -height / 2, width, height, colour, dashed=is_missing, tint=tint)
    return shapes


def _cable(shapes: Shapes, x: float, top: float, bottom: float, *, is_plugged: bool = True) -> None:
    look = 'stroke-width="2.5"' if is_plugged else 'stroke-dasharray="2 5" stroke-opacity=".7"'
    shapes.raw(f'<path d="M{x:g} {top:g}V{bottom:g}" stroke="{diagram.PLAIN}" {look}/>')
