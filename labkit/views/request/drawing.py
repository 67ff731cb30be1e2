"""The drawing of a request's path: a band for each node, with its kernel and its pods.

A packet only ever passes through pods and kernels. Pink marks where an address is replaced.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from textwrap import wrap
from typing import NamedTuple

from labkit.views.common import diagram
from labkit.views.common.frames import Frame, Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.request.state import Endpoint, Outcome, PathPoint

WIDTH = 580
_TOP, _HEAD_H, _ROW_H, _GAP = 40, 22, 52, 6
_KERNEL_X, _KERNEL_W, _POD_X, _POD_W = 34, 222, 310, 260
_RULE_H = 66
_OUTSIDE, _ELSEWHERE = "outside the cluster", "not seen on the way"


class _Card(NamedTuple):
    """A pod or an outside client."""

    node: str
    name: str
    address: str
    note: str
    colour: str
    is_on_path: bool = True


def path_frames(
    steps: Sequence[PathPoint],
    endpoints: Sequence[Endpoint],
    outcome: Outcome,
    pool: ShapePool,
    note: str,
    *,
    is_direct: bool,
) -> list[Frame]:
    """Return a frame for each step. `note` stands below the nodes."""
    shapes = Shapes()
    cards = _cards(steps, endpoints, is_direct=is_direct)
    on_path = [_band_of(step) for step in steps if step.kind != "unseen"]
    kernels: dict[str, diagram.Point] = {}
    pods: dict[str, float] = {}
    y = float(_TOP)
    for node in dict.fromkeys([*on_path, *(card.node for card in cards)]):
        members = [card for card in cards if card.node == node]
        rules = [
            (before, step)
            for before, step in pairwise(steps)
            if step.kind == "rule" and step.node == node
        ]
        height = max(len(members) * (_ROW_H + _GAP) - _GAP, _RULE_H * len(rules) + 26, 40)
        height = height if node != _OUTSIDE else _ROW_H
        diagram.region(shapes, 1, y, WIDTH - 2, _HEAD_H + height + _GAP)
        is_node = node not in (_OUTSIDE, _ELSEWHERE)
        shapes.text(_KERNEL_X, y + 16, f"Node {node}" if is_node else node, size=12.5, classes="b")
        y += _HEAD_H
        if is_node:
            _kernel(shapes, y, height, rules)
        kernels[node] = y, y + height
        for number, card in enumerate(members):
            top = y + number * (_ROW_H + _GAP)
            _card(shapes, card, top)
            pods[card.name] = top + _ROW_H / 2
        y += height + 2 * _GAP + 2
    stops = _draw_path(shapes, steps, kernels, pods)
    if outcome.has_failed or steps[-1].kind == "unseen":
        mark, colour = ("✗", diagram.BAD) if outcome.has_failed else ("?", "")
        end_x = _KERNEL_X + _KERNEL_W + 6 if steps[-1].kind == "unseen" else WIDTH - 36
        shapes.text(end_x, stops[-1][1] + 8, mark, size=22, classes="b", fill=colour)
    if note:
        shapes.text(4, y + 10, note, classes="s")
        y += 18
    for line in wrap(outcome.cause, 80, break_on_hyphens=False):
        shapes.text(4, y + 12, line, size=12.5, fill=diagram.BAD)
        y += 18
    marker = Shapes()
    marker.raw('<circle r="7" fill="var(--fg)" stroke="var(--back)" stroke-width="2"/>')
    background, frames = Placed("path", pool.add(shapes), 0, 0), []
    for number, (step, stop) in enumerate(zip(steps, stops, strict=True)):
        packet = Placed("packet", pool.add(_packet(step, steps[max(0, number - 1)])), 1, 2)
        things = [background, packet, Placed("marker", pool.add(marker), *stop)]
        elapsed = f"{(step.at_ns - steps[0].at_ns) / 1e6:.3f} ms"
        frames.append(Frame(str(number), elapsed, step.said, y, things))
    return frames


def _band_of(step: PathPoint) -> str:
    return _OUTSIDE if step.kind == "client" else step.node


def _host(address: str) -> str:
    return address.rpartition(":")[0]


def _cards(
    steps: Sequence[PathPoint], endpoints: Sequence[Endpoint], *, is_direct: bool
) -> list[_Card]:
    """Return the client, the proxies and the endpoints."""
    cards = []
    for number, step in enumerate(steps[:-1]):
        address = _host(step.source)
        if step.kind == "client":
            cards.append(_Card(_OUTSIDE, step.owner, address, "client", diagram.PLAIN))
        elif step.kind in ("pod", "route"):
            role = "proxy" if number else "client"
            cards.append(_Card(step.node, step.owner, address, step.route or role, diagram.WORK))
    for endpoint in endpoints:
        is_chosen = endpoint.address == _host(steps[-1].target)
        notes = ["chosen"] if is_chosen and not is_direct else []
        notes += [] if endpoint.is_ready else ["not ready"]
        if endpoint.requests or not is_chosen:
            plural = "" if endpoint.requests == 1 else "s"
            notes.append(f"{endpoint.requests} captured request{plural}")
        name, node = endpoint.name, endpoint.node or _ELSEWHERE
        if is_chosen and steps[-1].kind == "pod":
            name, node = steps[-1].owner, steps[-1].node
        colour = diagram.WORK if endpoint.is_ready else diagram.PLAIN
        cards.append(_Card(node, name, endpoint.address, " · ".join(notes), colour, is_chosen))
    return list({card.name: card for card in cards}.values())  # a pod may be its own client


def _card(shapes: Shapes, card: _Card, y: float) -> None:
    tint = 0.25 if card.is_on_path else 0.05
    diagram.box(shapes, _POD_X, y, _POD_W, _ROW_H, card.colour, tint=tint)
    title = card.name if card.node == _OUTSIDE else f"Pod {card.name}"
    shapes.text(_POD_X + 12, y + 16, fit_name(title, _POD_W - 16), classes="b")
    shapes.text(_POD_X + 12, y + 31, card.address, classes="m")
    shapes.text(_POD_X + 12, y + 46, fit(card.note, _POD_W - 16))


def _kernel(
    shapes: Shapes, y: float, height: float, rules: Sequence[tuple[PathPoint, PathPoint]]
) -> None:
    diagram.box(shapes, _KERNEL_X, y, _KERNEL_W, height, diagram.PLAIN, tint=0.1)
    shapes.text(_KERNEL_X + 8, y + 16, "kernel", classes="s")
    for number, (before, rule) in enumerate(rules):
        x, top = _KERNEL_X + 8, y + 23 + _RULE_H * number
        diagram.box(shapes, x, top, _KERNEL_W - 16, _RULE_H - 4, diagram.NET, tint=0.25)
        shapes.text(x + 7, top + 17, fit(f"Rule for {rule.owner}", _KERNEL_W - 36), classes="b")
        shapes.text(x + 7, top + 35, before.target, classes="m")
        shapes.text(x + 7, top + 52, f"→ {rule.target}", classes="m")


def _draw_path(
    shapes: Shapes,
    steps: Sequence[PathPoint],
    kernels: dict[str, diagram.Point],
    pods: dict[str, float],
) -> list[diagram.Point]:
    """Draw the packet's way, and return where it is at each step.

    `kernels` has the top and the bottom of each node's kernel, and `pods` the middle of each card.
    """
    edge = _KERNEL_X + _KERNEL_W
    stops: list[diagram.Point] = []
    for number, step in enumerate(steps):
        if step.kind == "unseen":
            stops.append(stops[-1])
        elif step.kind in ("node", "rule"):
            stops.append((edge - 20.0, kernels[step.node][0] + (54 if step.kind == "rule" else 13)))
        else:
            stops.append((_POD_X, pods[step.owner]))
        if not number or step.kind == "unseen":
            continue
        before = steps[number - 1]
        lines: list[Sequence[diagram.Point]] = []
        if before.kind in ("pod", "route"):
            lines.append([(_POD_X, pods[before.owner] + 7), (edge, pods[before.owner] + 7)])
        if _band_of(before) != step.node:
            gutter, end_y = 8 + 6 * (number % 2), kernels[step.node][0] + 13
            start = _KERNEL_X, kernels[_band_of(before)][1] - 13
            if before.kind == "client":
                start = _POD_X, pods[before.owner]
            lines.append([start, (gutter, start[1]), (gutter, end_y), (_KERNEL_X, end_y)])
        if step.kind in ("pod", "route"):
            lines.append([(edge, pods[step.owner] - 7), (_POD_X, pods[step.owner] - 7)])
        for line in lines:
            diagram.arrow(shapes, *line, colour="var(--fg)", weight=2.2)
    return stops


def _packet(step: PathPoint, previous: PathPoint) -> Shapes:
    """Draw the packet's addresses, highlighting those that this step replaced."""
    card = Shapes()
    card.rect(0, 0, WIDTH - 2, 30, stroke="var(--fg)")
    card.text(10, 20, "● The packet", size=12.5, classes="b")
    fields = ("from", step.source, previous.source), ("to", step.target, previous.target)
    for number, (name, value, before) in enumerate(fields):
        x = 150 + 220 * number
        if value != before:
            diagram.box(card, x, 5, 180, 20, diagram.NET, tint=0.35, radius=4)
        card.text(x - 5, 20, name, size=12.5, classes="s", anchor="end")
        card.text(x + 6, 20, value, size=12.5, classes="m b" if value != before else "m")
    return card
