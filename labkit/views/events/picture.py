"""The events view's text and drawing: one lane per object, along a time axis.

It uses only the data of `docker events`, so a student can find the same events in a terminal.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.views.common.svg import Drawing, fit_name, text_on
from labkit.views.events.state import EventFeed

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDTH, _LEFT, _RIGHT = 960, 190, 30
_LANE_PX, _TOP = 40, 64


def describe(state: Mapping[str, Any]) -> str:
    """Return the events as text, oldest first."""
    if not state["rows"]:
        return "Events: nothing is recorded yet"
    lines = [
        f"  {row['time']}  {row['kind']:<9} {row['name']:<20} {row['action']}"
        + (f" ({row['details']})" if row["details"] else "")
        for row in state["rows"]
    ]
    return "\n".join([f"Events: {len(lines)}", *lines])


def _spread(positions: list[float], distance: float, end: float) -> list[float]:
    """Spread out overlapping positions, keeping all of them before `end`."""
    distance = min(distance, (end - _LEFT) / max(1, len(positions) - 1))
    moved: list[float] = []
    for position in positions:
        moved.append(max(position, moved[-1] + distance) if moved else position)
    behind = range(len(moved) - 1, -1, -1)
    return [
        min(position, end - left * distance) for position, left in zip(moved, behind, strict=True)
    ]


def draw(state: Mapping[str, Any]) -> str:
    """Return the events as an SVG document."""
    drawing = Drawing(_WIDTH, "Events of the engine", describe(state))
    drawing.text(16, 28, "Events", size=16, classes="b")
    x = 96.0
    for entry in state["legend"]:
        drawing.raw(f'<circle cx="{x:g}" cy="23" r="6" fill="{entry["colour"]}"/>')
        drawing.text(x + 11, 27, entry["name"], size=11.5, classes="s")
        x += 26 + 6.4 * len(entry["name"])
    if not state["rows"]:
        drawing.text(16, 62, "nothing is recorded yet", classes="s")
        return drawing.document(84)
    width = _WIDTH - _LEFT - _RIGHT
    span = max(1.0, state["until"] - state["since"])
    for number, lane in enumerate(state["lanes"]):
        y = _TOP + number * _LANE_PX
        drawing.text(16, y + 3, fit_name(lane["name"], 160, 12.5), size=12.5, classes="b")
        drawing.text(16, y + 16, lane["kind"], size=10.5, classes="s")
        drawing.raw(
            f'<line x1="{_LEFT}" x2="{_WIDTH - _RIGHT}" y1="{y}" y2="{y}" stroke="var(--line)"/>'
        )
        rows = [row for row in state["rows"] if row["lane"] == lane["key"]]
        positions = [_LEFT + (row["at"] - state["since"]) / span * width for row in rows]
        for row, position in zip(rows, _spread(positions, 15, _WIDTH - _RIGHT), strict=True):
            _mark(drawing, row, position, y)
    bottom = _TOP + len(state["lanes"]) * _LANE_PX
    for share in (0.0, 0.5, 1.0):
        moment = time.localtime(state["since"] + share * span)
        anchor = ("start", "middle", "end")[int(share * 2)]
        at = _LEFT + share * width
        drawing.text(at, bottom, time.strftime("%H:%M:%S", moment), size=11, classes="s",
                     anchor=anchor)  # fmt: skip
    return drawing.document(bottom + 16)


def _mark(drawing: Drawing, row: Mapping[str, Any], x: float, y: float) -> None:
    """Draw a dot with the action's first letter, so that colour is not the only cue."""
    drawing.raw(f'<circle cx="{x:.1f}" cy="{y}" r="7" fill="{row["colour"]}"/>')
    letter = row["action"][:1]
    drawing.text(x, y + 3.5, letter, size=10, fill=text_on(row["colour"]), anchor="middle",
                 classes="b")  # fmt: skip


def picture(client: LabClient, _words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the recent events."""
    state = EventFeed(client).fetch()
    return draw(state), describe(state)
