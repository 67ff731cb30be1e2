"""The lifecycle view as data, as text, and as a drawing.

States and arrows come from the engine's own transition table; only their positions are defined
here. A state the table may gain later is put into a row of its own.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from datetime import datetime
from html import escape
from itertools import pairwise, starmap
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import format_duration
from labkit.views.common.diagram import CONTROL, Point, arrowhead
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, Shapes, fit, fit_name, text_on

if TYPE_CHECKING:
    from labkit.client import LabClient


WIDTH, HEIGHT = 960, 348
_NODE_W, _NODE_H = 132, 56
# Centres of the states; None is "no such container yet".
_STATE_POSITIONS: dict[str | None, tuple[float, float]] = {
    None: (16, 166),
    "created": (136, 166),
    "running": (376, 166),
    "exited": (640, 166),
    "removing": (842, 166),
    "paused": (376, 44),
    "restarting": (508, 276),
    "dead": (842, 276),
}
_GREY = "#8a8a8a"
_COLOURS = {
    "created": OKABE_ITO["sky"],
    "running": OKABE_ITO["green"],
    "paused": OKABE_ITO["orange"],
    "restarting": OKABE_ITO["yellow"],
    "exited": OKABE_ITO["vermillion"],
    "removing": OKABE_ITO["purple"],
    "dead": _GREY,
}
_MEANINGS = {
    "created": "created, never started",
    "running": "its main process is running",
    "paused": "frozen by the cgroup freezer",
    "restarting": "exited, waiting to restart",
    "exited": "its main process has exited",
    "removing": "being removed",
    "dead": "could not be removed",
}
# The engine records `die` whether `docker stop` ended the process or it exited by itself.
_ACTION_LABELS = {"die": "stop/exit", "die-restart": "auto-restart"}
# Path, place of the label, and its anchor, for every arrow of the table.
_ARROWS: dict[tuple[str | None, str], tuple[str, float, float, str]] = {
    (None, "created"): ("M24,166 H68", 44, 156, "middle"),
    ("created", "running"): ("M202,166 H308", 255, 158, "middle"),
    ("running", "exited"): ("M442,156 H572", 474, 149, "middle"),
    ("exited", "running"): ("M574,178 H444", 540, 194, "middle"),
    ("running", "paused"): ("M362,138 V74", 352, 110, "end"),
    ("paused", "running"): ("M390,72 V136", 400, 110, "start"),
    ("paused", "exited"): ("M442,36 H600 Q640,36 640,76 V136", 560, 28, "middle"),
    ("paused", "restarting"): ("M442,56 H486 Q506,56 506,76 V246", 514, 100, "start"),
    ("running", "restarting"): ("M352,194 V264 Q352,284 372,284 H440", 344, 246, "end"),
    ("restarting", "running"): ("M442,266 H412 Q392,266 392,246 V196", 402, 240, "start"),
    ("restarting", "exited"): ("M574,276 H620 Q640,276 640,256 V196", 596, 293, "start"),
    ("exited", "removing"): ("M706,160 H774", 740, 152, "middle"),
    ("created", "removing"): (
        "M136,194 V312 Q136,328 152,328 H738 Q754,328 754,312 V196 Q754,180 774,180",
        300, 320, "middle",
    ),
    ("dead", "removing"): ("M828,248 V196", 820, 226, "end"),
    ("removing", "dead"): ("M856,194 V246", 864, 226, "start"),
    ("created", "created"): ("M114,138 C102,96 170,96 158,136", 136, 98, "middle"),
    ("exited", "exited"): ("M664,138 C652,96 716,96 704,136", 714, 112, "start"),
}  # fmt: skip


def lifecycle_state(data: Mapping[str, Any]) -> dict[str, Any]:
    """Build the nodes, arrows and container histories from GET /v1/views/lifecycle."""
    containers = [_container(container) for container in data["containers"]]
    positions = dict(_STATE_POSITIONS)
    unknown = [state for state in data["states"] if state not in positions]
    for number, state in enumerate(unknown):
        positions[state] = (100 + 150 * number, HEIGHT + 34)
    nodes = [
        {
            "id": state,
            "x": positions[state][0] - _NODE_W / 2,
            "y": positions[state][1] - _NODE_H / 2,
            "w": _NODE_W,
            "h": _NODE_H,
            "colour": _COLOURS.get(state, _GREY),
            "ink": text_on(_COLOURS.get(state, _GREY)),
            "meaning": _MEANINGS.get(state, ""),
            "containers": [
                container["name"] for container in containers if container["state"] == state
            ],
        }
        for state in data["states"]
    ]
    return {
        "height": HEIGHT + (70 if unknown else 0),
        "start": {"x": positions[None][0], "y": positions[None][1]},
        "nodes": nodes,
        "arrows": _arrows(data["transitions"], positions),
        "containers": containers,
        "error": "",
    }


def _arrows(
    transitions: list[Mapping[str, Any]], positions: Mapping[str | None, tuple[float, float]]
) -> list[dict[str, Any]]:
    """Return one arrow per pair of states, labelled with all its actions."""
    actions: dict[tuple[str | None, str], list[str]] = {}
    for row in transitions:
        actions.setdefault((row["from"], row["to"]), []).append(row["action"])
    arrows = []
    for (source, target), names in actions.items():
        path, x, y, anchor = _ARROWS.get((source, target)) or _straight(positions, source, target)
        arrows.append(
            {
                "from": source or "",
                "to": target,
                "actions": names,
                "label": " / ".join(map(_label, names)),
                "path": path,
                "x": x,
                "y": y,
                "anchor": anchor,
            }
        )
    return arrows


def _label(action: str) -> str:
    return _ACTION_LABELS.get(action, action)


def _straight(
    positions: Mapping[str | None, tuple[float, float]], source: str | None, target: str
) -> tuple[str, float, float, str]:
    (x1, y1), (x2, y2) = positions[source], positions[target]
    return f"M{x1:g},{y1:g} L{x2:g},{y2:g}", (x1 + x2) / 2, (y1 + y2) / 2, "middle"


def _container(data: Mapping[str, Any]) -> dict[str, Any]:
    history = list(data.get("history") or [])
    steps = []
    for number, change in enumerate(history):
        following = history[number + 1]["at_ns"] if number + 1 < len(history) else None
        steps.append(
            {
                "state": change["state"],
                "action": _label(change["action"]),
                "time": _clock(change["at_ns"]),
                "stayed": "" if following is None else _length(following - change["at_ns"]),
            }
        )
    return {
        "id": data["id"],
        "name": data["name"].lstrip("/"),
        "state": data["state"],
        "status": data.get("status", ""),
        "steps": steps,
    }


def _clock(at_ns: int) -> str:
    # Local time: this is compared with the clock on the wall.
    return datetime.fromtimestamp(at_ns / 1e9).astimezone().strftime("%H:%M:%S")


def _length(nanoseconds: int) -> str:
    """Format a duration, rounded for reading: 350ms, 12s, 3m5s."""
    if nanoseconds < 1_000_000_000:
        return format_duration(round(nanoseconds, -6))
    digits = -8 if nanoseconds < 60_000_000_000 else -9
    return format_duration(round(nanoseconds, digits))


def describe(state: Mapping[str, Any]) -> str:
    """Return the view as text."""
    lines = ["Container states and their transitions:"]
    for arrow in state["arrows"]:
        source = arrow["from"] or "(none)"
        lines.append(f"  {source:<11} --{arrow['label']}--> {arrow['to']}")
    lines += [
        "",
        f"{len(state['containers'])} containers:" if state["containers"] else "No container.",
    ]
    for container in state["containers"]:
        lines.append(f"  {container['name']}: {container['state']} ({container['status']})")
        lines += [f"    {step['time']}  {_step_text(step)}" for step in container["steps"]]
    if state.get("error"):
        lines += ["", f"Not up to date: {state['error']}"]
    return "\n".join(lines)


def _step_text(step: Mapping[str, Any]) -> str:
    stayed = f", stayed {step['stayed']}" if step["stayed"] else ""
    return f"{step['action']} → {step['state']}{stayed}"


_STILL_ROWS_MAX = 40
_STEPS_MAX = 8
_MIN_WIDTH = 600
"""In a narrower pane the drawing scrolls, because the diagram would be illegible."""
_PAD, _HEADING_BOTTOM, _LINE = 10, 34, 20


def arrow_key(source: str, target: str) -> str:
    """Return the `data-part` of the arrow between two states. That of a state is its name."""
    return f"{source}>{target}"


def visited_parts(container: Mapping[str, Any]) -> list[str]:
    """Return the `data-part` of each state and arrow that a container has passed."""
    states = [step["state"] for step in container["steps"]]
    return sorted({*states, *starmap(arrow_key, pairwise(["", *states]))})


def draw(state: Mapping[str, Any], width: int = WIDTH, taken: Collection[str] = ()) -> str:
    """Return the view as an SVG document. The arrows with the keys `taken` are highlighted."""
    width = max(width, _MIN_WIDTH)
    drawing = Drawing(width, "Life of a container", describe(state))
    count = sum(len(node["containers"]) for node in state["nodes"])
    drawing.heading(_PAD, 26, "Life of a container", f"{count} container{'s' * (count != 1)}", 16)
    scale = width / WIDTH
    drawing.raw(f'<g transform="translate(0 {_HEADING_BOTTOM}) scale({scale:.4f})">')
    for arrow in state["arrows"]:
        _arrow(drawing, arrow, taken)
    start = state["start"]
    drawing.raw(f'<circle cx="{start["x"]:g}" cy="{start["y"]:g}" r="6" fill="var(--fg)"/>')
    for node in state["nodes"]:
        _node(drawing, node)
    drawing.raw("</g>")
    y = round(_HEADING_BOTTOM + state["height"] * scale)
    if not state["containers"]:
        drawing.text(_PAD, y + 16, "No container yet.", size=13, classes="s")
        return drawing.document(y + 26)
    drawing.open_choices("Containers")
    for container in state["containers"]:
        y += _container_row(drawing, container, y) + 6
    drawing.raw("</g>")
    if omitted := state.get("omitted"):
        drawing.text(_PAD, y + 14, f"and {omitted} more: docker ps -a", classes="s")
        y += 24
    return drawing.document(y)


def draw_still(state: Mapping[str, Any]) -> str:
    """Return the view as an SVG document that does not scroll, and so lists few containers."""
    shown, omitted = state["containers"][:_STILL_ROWS_MAX], state["containers"][_STILL_ROWS_MAX:]
    return draw({**state, "containers": shown, "omitted": len(omitted)})


def _arrow(drawing: Drawing, arrow: Mapping[str, Any], taken: Collection[str]) -> None:
    key = arrow_key(arrow["from"], arrow["to"])
    look = 'color="var(--soft)" stroke-width="1.4"'
    if key in taken:
        look = f'class="taken" color="{CONTROL}" stroke-width="4"'
    drawing.raw(
        f'<g data-part="{escape(key)}" {look}>'
        f'<path d="{arrow["path"]}" fill="none" stroke="currentColor"/>'
        f'<path d="{arrowhead(*_points(arrow["path"])[-2:])}" fill="currentColor"/>'
    )
    drawing.text(
        arrow["x"], arrow["y"], arrow["label"], size=11.5, classes="s", anchor=arrow["anchor"]
    )
    drawing.raw("</g>")


def _points(path: str) -> list[Point]:
    """Return the corners and control points of a path with absolute coordinates."""
    points: list[Point] = []
    for command, arguments in re.findall(r"([A-Z])([^A-Z]+)", path):
        numbers = [float(number) for number in arguments.replace(",", " ").split()]
        if command == "H":
            points.append((numbers[0], points[-1][1]))
        elif command == "V":
            points.append((points[-1][0], numbers[0]))
        else:
            points += zip(numbers[::2], numbers[1::2], strict=True)
    return points


def _container_row(drawing: Drawing, container: Mapping[str, Any], top: int) -> int:
    """Draw a container's name, status and latest states, and return the height of its row."""
    name, status = container["name"], container["status"] or container["state"]
    is_wide = drawing.width >= 800
    name_width = 190 if is_wide else drawing.width / 2
    left, baseline = (430, top + 19) if is_wide else (_PAD + 4, top + 19 + _LINE)
    history = Shapes()
    x = float(left)
    if earlier := container["steps"][:-_STEPS_MAX]:
        history.text(x, baseline, f"{len(earlier)} earlier …", classes="s")
        x += 90
    for step in container["steps"][-_STEPS_MAX:]:
        duration = step["stayed"] or f"since {step['time']}"
        width = 14 + 6.7 * len(f"{step['state']} {duration}")
        if x + width > drawing.width - _PAD:
            x, baseline = left, baseline + _LINE
        history.raw(f"<g><title>{escape(step['time'])} {escape(step['action'])}</title>")
        history.rect(x, baseline - 9, 9, 9, fill=_COLOURS.get(step["state"], _GREY), radius=3)
        history.text(x + 14, baseline, f"{step['state']} {duration}")
        history.raw("</g>")
        x += width + 11
    height = baseline + 10 - top
    drawing.open_choice(container["id"], f"{name}: {status}")
    drawing.rect(
        4, top, drawing.width - 8, height, fill="var(--panel)", stroke="var(--line)", radius=8
    )
    drawing.text(_PAD + 4, top + 19, fit_name(name, name_width, 13), size=13, classes="b")
    drawing.text(name_width + 20, top + 19, fit(status, 215 if is_wide else 270), classes="s")
    drawing.raw(history.markup() + "</g>")
    return height


def _node(drawing: Drawing, node: Mapping[str, Any]) -> None:
    names = node["containers"]
    middle = node["x"] + node["w"] / 2
    title = f"{node['id']}: {node['meaning']}" + (f" — {', '.join(names)}" if names else "")
    drawing.raw(f'<g data-part="{escape(node["id"])}"><title>{escape(title)}</title>')
    if names:
        drawing.rect(node["x"], node["y"], node["w"], node["h"], fill=node["colour"], radius=10)
        more = f" +{len(names) - 1}" if len(names) > 1 else ""
        drawing.text(
            middle,
            node["y"] + 23,
            node["id"],
            size=14,
            classes="b",
            anchor="middle",
            fill=node["ink"],
        )
        drawing.text(
            middle,
            node["y"] + 42,
            fit(names[0], 116 - 7 * len(more), 11.5) + more,
            size=11.5,
            anchor="middle",
            fill=node["ink"],
        )
    else:
        drawing.rect(
            node["x"],
            node["y"],
            node["w"],
            node["h"],
            fill="var(--back)",
            stroke="var(--line)",
            radius=10,
            stroke_width=1.5,
        )
        drawing.text(middle, node["y"] + 33, node["id"], size=14, classes="s", anchor="middle")
    drawing.raw("</g>")


def picture(client: LabClient, _: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the current state."""
    state = lifecycle_state(client.json("GET", "/v1/views/lifecycle"))
    return draw_still(state), describe(state)
