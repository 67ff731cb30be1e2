"""The compose view as text and as a drawing.

Services are the nodes of a layered graph that flows from left to right, or downwards if it is too
deep for the width. An arrow is solid if a connection was observed, and dashed otherwise. A
service's networks and volumes are labels on its card. A large application has small cards, which
leave those to the details. A connection that fails is red, and is listed below the graph.
"""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from html import escape
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from labkit.views.common import diagram
from labkit.views.common.sizes import size_text
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit, fit_name
from labkit.views.compose.layout import Layout, lay_out
from labkit.views.compose.sources import ApplicationSource
from labkit.views.compose.state import OUTSIDE, compose_state

if TYPE_CHECKING:
    from labkit.client import LabClient


WIDE, NARROW = 920, 480
_PAD, _LINE, _PORT_W, _LABEL_W = 18, 21, 124, 66
_CARD_MIN, _CARD_MAX = 132, 210
_SMALL_CARD_MIN, _SMALL_GAP, _FULL_CARDS_MAX, _FAULTS_MAX = 96, 32, 5, 6
_NETWORK_COLOURS = (diagram.NET, diagram.CONTROL, diagram.PLAIN, OKABE_ITO["sky"])
_MARKS = {
    "healthy": OKABE_ITO["green"],
    "running": OKABE_ITO["green"],
    "ready": OKABE_ITO["green"],
    "not ready": OKABE_ITO["vermillion"],
    "starting": OKABE_ITO["orange"],
    "restarting": OKABE_ITO["vermillion"],
    "unhealthy": OKABE_ITO["vermillion"],
    "failed": OKABE_ITO["vermillion"],
    "dead": OKABE_ITO["vermillion"],
}
_MARKS_MAX = 4


def rate_key(project: str, service: str, network: str) -> str:
    """Return the key of the label that shows a service's traffic on a network."""
    return f"{project}/{service}/{network}"


# -- text -----------------------------------------------------------------------------------------


def describe(state: Mapping[str, Any]) -> str:
    """Return the view as text, for screen readers and terminals."""
    if not state["projects"]:
        return "Compose: no application here. `%compose up -d` starts the one in a compose.yaml."
    return "\n\n".join(_text_project(project) for project in state["projects"])


def _text_project(project: Mapping[str, Any]) -> str:
    names = {network["id"]: network["name"] for network in project["networks"]}
    lines = [f"{project['kind']} {project['name']}"]
    lines += [f"✗ {row['fault']}" for row in project["faults"]]
    for service in project["services"]:
        lines += ["", f"service {service['name']}: {service['summary']}"]
        lines += [f"  image     {service['image']}"] if service["image"] else []
        lines += [f"  published localhost:{port}" for port in service["ports"]]
        for need in service["needs"]:
            lines.append(f"  depends   on {need['service']} ({need['until']})")
        for link in project["links"]:
            if link["from"] == service["name"] and link["seen"]:
                lines.append(f"  connects  to {link['to']}:{', '.join(link['ports'])}")
            elif link["from"] == service["name"] and any(link.get("configured", ())):
                lines.append(f"  names     {link['to']}:{max(link['configured'])}")
        if service["networks"]:
            lines.append(f"  networks  {', '.join(names[key] for key in service['networks'])}")
        lines += [
            f"  volume    {volume['id']} at {volume['target']}" for volume in service["volumes"]
        ]
    lines += ["", f"and {project['left_out']} more services"] if project["left_out"] else []
    facts = [f"{network['name']} ({network['facts']})" for network in project["networks"]]
    lines += ["", f"networks: {', '.join(facts)}"] if facts else []
    left = [volume["id"] for volume in project["volumes"] if not volume["used"]]
    lines += ["", f"unused volumes: {', '.join(left)}"] if left else []
    return "\n".join(lines)


# -- the drawing ----------------------------------------------------------------------------------


@dataclass(slots=True)
class _Graph:
    """A project's geometry. A node is a service's name, or `(OUTSIDE, name)` for its ports."""

    layout: Layout
    layers: dict[Hashable, int]
    sizes: dict[Hashable, tuple[float, float]]
    spans: dict[int, tuple[float, float]]
    """Where each layer begins and ends along the flow."""
    is_horizontal: bool
    width: float
    height: float
    left: float = _PAD
    top: float = 0

    def point(self, along: float, across: float) -> tuple[float, float]:
        x, y = (along, across) if self.is_horizontal else (across, along)
        return round(self.left + x, 1), round(self.top + y, 1)

    def bounds(self, node: Hashable) -> tuple[float, float, float, float]:
        width, height = self.sizes[node]
        x, y = self.point(sum(self.spans[self.layers[node]]) / 2, self.layout.centres[node])
        return x - width / 2, y - height / 2, width, height


def _edge(link: Mapping[str, Any]) -> tuple[Hashable, Hashable]:
    return (OUTSIDE, link["to"]) if link["from"] == OUTSIDE else link["from"], link["to"]


def _is_large(project: Mapping[str, Any]) -> bool:
    return len(project["services"]) > _FULL_CARDS_MAX


def _graph(project: Mapping[str, Any], width: int) -> _Graph:
    layers = {service["name"]: service["layer"] for service in project["services"]}
    columns, available = len(set(layers.values())), width - 2 * _PAD
    ports = {_edge(link)[0]: link["ports"] for link in project["links"] if link["from"] == OUTSIDE}
    is_large = _is_large(project)
    card_min, gap_min = (_SMALL_CARD_MIN, _SMALL_GAP) if is_large else (_CARD_MIN, _LABEL_W)
    card = (available - (_PORT_W if ports else -gap_min)) / max(1, columns) - gap_min
    is_horizontal = card >= card_min
    if not is_horizontal:
        card = available / max(Counter(layers.values()).values()) - 16
    card = max(card_min, min(_CARD_MIN + 4 if is_large else _CARD_MAX, card))
    sizes: dict[Hashable, tuple[float, float]] = {}
    for service in project["services"]:
        height = 62 + _LINE * (len(service["networks"]) + bool(service["volumes"]))
        if is_large:
            height = 40 if is_horizontal else 22
        sizes[service["name"]] = card, height
    sizes |= {node: (_PORT_W, 12 + 16 * len(published)) for node, published in ports.items()}
    layers |= dict.fromkeys(ports, -1)
    across = {node: size[is_horizontal] for node, size in sizes.items()}
    layout = lay_out(layers, across, map(_edge, project["links"]), 14 if is_large else 16)
    depths = {
        layer: max(sizes[node][not is_horizontal] for node in layers if layers[node] == layer)
        for layer in sorted(set(layers.values()))
    }
    spare = (available - sum(depths.values())) / max(1, len(depths) - 1)
    row_gap = max(16, 400 / len(depths) - 22) if is_large else _LABEL_W
    gap, end = min(150.0, spare) if is_horizontal else row_gap, 0.0
    spans: dict[int, tuple[float, float]] = {}
    for layer, depth in depths.items():
        start = end + gap if spans else 0
        spans[layer] = start, (end := start + depth)
    extents = (end, layout.extent) if is_horizontal else (layout.extent, end)
    return _Graph(layout, layers, sizes, spans, is_horizontal, *extents)


def draw(state: Mapping[str, Any], width: int = WIDE, totals: bool = True) -> str:
    """Return the view as an SVG document, wider than `width` if a graph needs it.

    `totals` writes each interface's byte count; otherwise the labels are left empty for a live
    view's rates.
    """
    graphs = [_graph(project, width) for project in state["projects"]]
    width = max([width, *(round(graph.width) + 2 * _PAD for graph in graphs)])
    drawing = Drawing(width, "Compose view", describe(state))
    if not state["projects"]:
        drawing.heading(_PAD, 32, "Compose", "")
        message = "No application here yet: %compose up -d starts the one in a compose.yaml."
        drawing.text(_PAD, 58, fit(message, width - 2 * _PAD), classes="s")
        return drawing.document(76)
    y = 0.0
    for project, graph in zip(state["projects"], graphs, strict=True):
        if y:
            drawing.rect(_PAD, y + 4, width - 2 * _PAD, 1, fill="var(--line)", radius=0)
            y += 8
        title = f"{project['kind']} {project['name']}"
        if state["projects"][1:]:
            drawing.text(_PAD, y + 30, fit(title, width - 2 * _PAD, 17), size=17, classes="b")
        else:
            drawing.heading(_PAD, 30, title, "")
        graph.left, graph.top = (width - graph.width) / 2, y + 50
        for link in sorted(project["links"], key=lambda link: ("fault" in link, link["seen"])):
            _link(drawing, project, graph, link)
            if link["from"] == OUTSIDE:
                _published_ports(drawing, project, graph, link)
        for service in project["services"]:
            _service(drawing, project, graph, service, totals)
        y = _legend(drawing, project, _faults(drawing, project, graph.top + graph.height + 18))
    return drawing.document(y + 6)


def _faults(drawing: Drawing, project: Mapping[str, Any], y: float) -> float:
    """List the connections that fail; return the next y."""
    texts = [row["fault"].replace("`", "") for row in project["faults"]]
    if len(texts) > _FAULTS_MAX:
        texts[_FAULTS_MAX - 1 :] = [f"and {len(texts) - _FAULTS_MAX + 1} more: select a service"]
    for text in texts:
        _cross(drawing, _PAD + 7, y + 7)
        for line in textwrap.wrap(text, int((drawing.width - 60) / 6.5), break_on_hyphens=False):
            drawing.text(_PAD + 21, y + 11, line)
            y += 15
        y += 4
    return y + 4 * bool(texts)


def _cross(drawing: Drawing, x: float, y: float) -> None:
    drawing.raw(
        f'<circle cx="{x:g}" cy="{y:g}" r="7" fill="{diagram.BAD}"/><path stroke="#fff" '
        f'stroke-width="1.8" d="M{x - 3:g},{y - 3:g} l6,6 m0,-6 l-6,6"/>'
    )


def _legend(drawing: Drawing, project: Mapping[str, Any], y: float) -> float:
    """Draw the networks, the meaning of the arrows and what was left out; return the next y."""
    x, limit = float(_PAD), drawing.width - _PAD
    for number, network in enumerate(project["networks"]):
        name = f"network {network['name']}"
        label = fit(f"{name} · {network['facts']}", limit - _PAD - 14, 11, mono=True)
        if x > _PAD and x + diagram.pill_width(label) > limit:
            x, y = _PAD, y + 24
        drawing.open_item(f"{project['name']}/{network['id']}", f"{name}, {network['facts']}")
        x += diagram.pill(drawing, x, y, label, _network_colour(number)) + 8
        drawing.raw("</g>")
    y += 26 if project["networks"] else 0
    if project["links"] and project["kind"] != "Compose project":
        diagram.arrow(drawing, (_PAD, y + 8), (_PAD + 34, y + 8), weight=1.4, dashed=True)
        drawing.text(_PAD + 40, y + 12, "named in a variable or a command", classes="s")
        y += 22
    elif project["links"]:
        diagram.arrow(drawing, (_PAD, y + 8), (_PAD + 34, y + 8), colour="var(--fg)", weight=2.2)
        drawing.text(_PAD + 40, y + 12, "connected in the last minute", classes="s")
        diagram.arrow(drawing, (_PAD + 232, y + 8), (_PAD + 266, y + 8), weight=1.4, dashed=True)
        drawing.text(_PAD + 272, y + 12, "configured, or idle", classes="s")
        y += 22
    unused = [volume["id"] for volume in project["volumes"] if not volume["used"]]
    notes = [f"{', '.join(unused)}: kept, not in use"] if unused else []
    notes += [f"and {project['left_out']} more services"] if project["left_out"] else []
    for note in notes:
        drawing.text(_PAD, y + 12, fit(note, limit - _PAD), classes="s")
        y += 20
    return y


def _network_colour(number: int) -> str:
    return _NETWORK_COLOURS[number % len(_NETWORK_COLOURS)]


def _published_ports(
    drawing: Drawing, project: Mapping[str, Any], graph: _Graph, link: Mapping[str, Any]
) -> None:
    x, y, width, height = graph.bounds(_edge(link)[0])
    ports = [f"localhost:{port}" for port in link["ports"]]
    drawing.open_item(f"{project['name']}/:{link['to']}", f"published: {', '.join(ports)}")
    diagram.box(drawing, x, y, width, height, diagram.NET, radius=14)
    for number, port in enumerate(ports):
        size = min(12, 180 // len(port))
        drawing.text(
            x + width / 2, y + 18 + 16 * number, port, size=size, classes="m", anchor="middle"
        )
    drawing.raw("</g>")


def _link(
    drawing: Drawing, project: Mapping[str, Any], graph: _Graph, link: Mapping[str, Any]
) -> None:
    """Draw an arrow that crosses each layer in a straight line and curves between layers."""
    source, target = _edge(link)
    route = graph.layout.routes[source, target]
    direction = 1 if route[-1][0] > route[0][0] else -1
    # The arrows of one node leave and arrive side by side, in the order of their other ends.
    route = [
        (route[0][0], route[0][1] + _fan(graph, (source, target), 0)),
        *route[1:-1],
        (route[-1][0], route[-1][1] + _fan(graph, (source, target), 1)),
    ]

    def border(node: Hashable, side: int) -> float:
        middle = sum(graph.spans[graph.layers[node]]) / 2
        return middle + side * graph.sizes[node][not graph.is_horizontal] / 2

    def at(along: float, across: float) -> str:
        return "{:g},{:g}".format(*graph.point(along, across))

    path = f"M{at(border(source, direction), route[0][1])}"
    for (layer, across), (next_layer, next_across) in pairwise(route):
        start = graph.spans[layer][direction > 0]
        end = graph.spans[next_layer][direction < 0] - 12 * direction
        middle = (start + end) / 2
        path += f" L{at(start, across)} C{at(middle, across)} {at(middle, next_across)}"
        path += f" {at(end, next_across)}"
    tip, across = border(target, -direction), route[-1][1]
    head = diagram.arrowhead(graph.point(tip - direction, across), graph.point(tip, across))
    colour = "var(--fg)" if link["seen"] else "var(--soft)"
    stroke = 'stroke-width="2.2"' if link["seen"] else 'stroke-width="1.4" stroke-dasharray="5 4"'
    if "fault" in link:
        colour, stroke = diagram.BAD, 'stroke-width="2.4"'
    ends = _ends(project, link["from"] or f":{link['to']}", link["to"])
    drawing.raw(
        f'<path {ends} fill="none" stroke="{colour}" {stroke} '
        f'd="{path} L{at(tip - 7 * direction, across)}">'
        f"<title>{escape(_sentence(link))}</title></path>"
        f'<path {ends} fill="{colour}" d="{head}"/>'
    )
    along = (graph.spans[route[0][0]][direction > 0] + graph.spans[route[1][0]][direction < 0]) / 2
    x, y = graph.point(along - 6 * direction, (route[0][1] + route[1][1]) / 2)
    if "fault" in link:
        _cross(drawing, x, y)
    elif link["from"] != OUTSIDE and link["ports"] and not _is_large(project):
        label = fit(":" + ",".join(link["ports"]), _LABEL_W - 6, 11, mono=True)
        half = 3.4 * len(label) + 2
        drawing.raw(f"<g {ends}>")
        drawing.rect(x - half, y - 8, 2 * half, 16, fill="var(--back)", radius=4)
        drawing.text(x, y + 4, label, size=11, classes="m", anchor="middle")
        drawing.raw("</g>")


def _fan(graph: _Graph, edge: tuple[Hashable, Hashable], end: int) -> float:
    """Return an edge's offset from the middle of its source (`end` 0) or its target (1)."""
    node, routes = edge[end], graph.layout.routes
    nearest = {
        other: route[1 if other[0] == node else -2]
        for other, route in routes.items()
        if node in other
    }
    side = sorted(
        (other for other in nearest if nearest[other][0] == nearest[edge][0]),
        key=nearest.__getitem__,
    )
    spacing = min(
        26 if graph.is_horizontal else 48, graph.sizes[node][graph.is_horizontal] / len(side)
    )
    return (side.index(edge) - (len(side) - 1) / 2) * spacing


def _ends(project: Mapping[str, Any], start: str, end: str) -> str:
    """Return the attributes with which the live view highlights a line and its endpoints."""
    owner = escape(project["name"], quote=True)
    first, second = escape(start, quote=True), escape(end, quote=True)
    return f'data-from="{owner}/{first}" data-to="{owner}/{second}"'


def _sentence(link: Mapping[str, Any]) -> str:
    if "fault" in link:
        return str(link["fault"])
    if link["from"] == OUTSIDE:
        return f"localhost:{', '.join(link['ports'])} leads to {link['to']}"
    phrases = []
    if link["condition"]:
        phrases.append(f"{link['from']} starts after {link['to']}")
    if link["ports"]:
        when = "connects" if link["seen"] else "has connected"
        phrases.append(f"{link['from']} {when} to {link['to']}:{', '.join(link['ports'])}")
    return "; ".join(phrases) or f"the configuration of {link['from']} names {link['to']}"


def _service(
    drawing: Drawing,
    project: Mapping[str, Any],
    graph: _Graph,
    service: Mapping[str, Any],
    totals: bool,
) -> None:
    x, y, width, height = graph.bounds(service["name"])
    label = f"service {service['name']}, {service['summary']}"
    drawing.open_item(f"{project['name']}/{service['name']}", label)
    colours = {_MARKS.get(mark, diagram.PLAIN) for mark in service["marks"]}
    colour = next(
        (colour for colour in (diagram.BAD, diagram.WORK) if colour in colours), diagram.PLAIN
    )
    diagram.box(drawing, x, y, width, height, colour, dashed=not service["containers"], tint=0.12)
    on_arrows = {link.get("fault") for link in project["links"]}
    others = [
        row["from"] or row["to"] for row in project["faults"] if row["fault"] not in on_arrows
    ]
    if service["name"] in others:
        _cross(drawing, x + width, y)
    if _is_large(project):
        _small_card(drawing, service, x, y, width, height)
        drawing.raw("</g>")
        return
    marks = service["marks"][:_MARKS_MAX]
    for number, mark in enumerate(reversed(marks)):
        _mark(drawing, mark, x + width - 15 - 14 * number, y + 16)
    name = fit_name(service["name"], width - 22 - 14 * len(marks), 15)
    drawing.text(x + 10, y + 21, name, size=15, classes="b")
    drawing.text(x + 10, y + 38, fit(service["summary"], width - 16), size=12)
    is_absent = not service["containers"] and project["kind"] == "Compose project"
    image = "required by depends_on" if is_absent else service["image"]
    drawing.text(x + 10, y + 53, fit(image, width - 16, 11.5), size=11.5, classes="s")
    y += 60
    for number, network in enumerate(project["networks"]):
        if network["id"] not in service["networks"]:
            continue
        key = escape(rate_key(project["name"], service["name"], network["id"]), quote=True)
        byte_count = _bytes_transferred(service, network["id"]) if totals else 0
        drawing.raw(f'<g {_ends(project, service["name"], network["id"])}><g data-flow="{key}">')
        name = fit(network["name"], width - 80, 11, mono=True)
        diagram.pill(drawing, x + 8, y, name, _network_colour(number))
        drawing.raw(
            f'</g><text data-live="{key}" x="{x + width - 8:g}" y="{y + 13:g}" font-size="10.5" '
            f'text-anchor="end" class="s">{size_text(byte_count) if byte_count else ""}</text></g>'
        )
        y += _LINE
    if volumes := [v["id"].removeprefix(f"{project['name']}_") for v in service["volumes"]]:
        names = fit(f"volume {', '.join(volumes)}", width - 28, 11, mono=True)
        diagram.pill(drawing, x + 8, y, names, diagram.DATA)
    drawing.raw("</g>")


def _small_card(
    drawing: Drawing, service: Mapping[str, Any], x: float, y: float, width: float, height: float
) -> None:
    """Draw a service's name and worst state, and the summary if there is room for two lines."""
    has_summary = height > 30
    name = fit(service["name"], width - (10 if has_summary else 26))
    drawing.text(x + 6, y + 16, name, size=12)
    if has_summary:
        drawing.text(x + 6, y + 32, fit(service["summary"], width - 24, 11), size=11, classes="s")
    for mark in sorted(service["marks"], key=lambda mark: _MARKS.get(mark) == diagram.WORK)[:1]:
        _mark(drawing, mark, x + width - 12, y + height - 11)


def _bytes_transferred(service: Mapping[str, Any], network: str) -> int:
    return sum(
        endpoint["received"] + endpoint["sent"]
        for container in service["containers"]
        for endpoint in container["networks"]
        if endpoint["network"] == network
    )


def _mark(drawing: Drawing, mark: str, x: float, y: float) -> None:
    """Draw a container's state marker, distinguishable by shape as well as colour."""
    colour = _MARKS.get(mark, "var(--soft)")
    if mark in ("unhealthy", "failed", "dead", "restarting", "not ready"):
        shape = f'<path d="M{x:g},{y - 5:g} l5.5,10 h-11 z" fill="{colour}"/>'
    elif mark in ("healthy", "ready"):
        shape = (
            f'<circle cx="{x:g}" cy="{y:g}" r="6" fill="{colour}"/><path fill="none" stroke="#fff" '
            f'stroke-width="1.8" d="M{x - 3:g},{y:g} l2.2,2.3 l4,-4.4"/>'
        )
    elif mark == "running":
        shape = f'<circle cx="{x:g}" cy="{y:g}" r="5" fill="{colour}"/>'
    else:
        dash = ' stroke-dasharray="3 2"' if mark == "starting" else ""
        shape = (
            f'<circle cx="{x:g}" cy="{y:g}" r="4.5" fill="none" stroke="{colour}" '
            f'stroke-width="2"{dash}/>'
        )
    drawing.raw(shape)


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the current state."""
    state = compose_state(ApplicationSource(client, words)())
    return draw(state), describe(state)
