"""The events view's text and drawing: one lane per object, along a time axis.

It uses only the data of `docker events`, so a student can find the same events in a terminal.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.views.common.diagram import Point, legend
from labkit.views.common.svg import Drawing, fit, fit_name, text_on
from labkit.views.events.state import EventFeed

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDTH, _PAD = 940, 10
_LANE_PX, _TOP = 34, 56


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


def event_key(row: Mapping[str, Any]) -> str:
    """Return the key of an event's dot, which it keeps while other events come and go."""
    return f"{row['at']} {row['lane']} {row['action']}"


def event_sentence(row: Mapping[str, Any]) -> str:
    """Return an event as one line."""
    details = f" ({row['details']})" if row["details"] else ""
    return f"{row['time']}  {row['kind']} {row['name']}: {row['action']}{details}"


def _spread(positions: list[float], distance: float, start: float, end: float) -> list[float]:
    """Spread out overlapping positions, keeping all of them between `start` and `end`."""
    distance = min(distance, (end - start) / max(1, len(positions) - 1))
    moved: list[float] = []
    for position in positions:
        moved.append(max(position, moved[-1] + distance) if moved else position)
    behind = range(len(moved) - 1, -1, -1)
    return [
        min(position, end - left * distance) for position, left in zip(moved, behind, strict=True)
    ]


def draw(state: Mapping[str, Any], width: int = _WIDTH) -> str:
    """Return the events as an SVG document."""
    drawing = Drawing(width, "Events of the engine", describe(state))
    count = len(state["rows"])
    drawing.heading(_PAD, 26, "Events", f"{count} event{'s' * (count != 1)}", 16)
    if not count:
        drawing.text(_PAD, _TOP, "nothing is recorded yet", classes="s")
        return drawing.document(_TOP + 16)
    left, right = min(190, width // 3), width - 20
    span = max(1.0, state["until"] - state["since"])
    centres: dict[str, Point] = {}
    for number, lane in enumerate(state["lanes"]):
        y = _TOP + number * _LANE_PX
        drawing.text(_PAD, y + 2, fit_name(lane["name"], left - 20, 13), size=13, classes="b")
        drawing.text(_PAD, y + 16, lane["kind"], size=11, classes="s")
        drawing.raw(f'<line x1="{left}" x2="{right}" y1="{y}" y2="{y}" stroke="var(--line)"/>')
        rows = [row for row in state["rows"] if row["lane"] == lane["key"]]
        positions = [left + (row["at"] - state["since"]) / span * (right - left) for row in rows]
        for row, x in zip(rows, _spread(positions, 17, left, right), strict=True):
            centres[event_key(row)] = x, y
    # In order of time, which the arrow keys then follow.
    drawing.open_choices("Events in order of time")
    for row in state["rows"]:
        if centre := centres.get(event_key(row)):
            _mark(drawing, row, *centre)
    drawing.raw("</g>")
    bottom = _TOP + len(state["lanes"]) * _LANE_PX - 4
    for share, anchor in ((0, "start"), (0.5, "middle"), (1, "end")):
        clock = time.strftime("%H:%M:%S", time.localtime(state["since"] + share * span))
        x = left + share * (right - left)
        drawing.text(x, bottom, clock, size=11, classes="s", anchor=anchor)
    end = legend(drawing, _PAD, bottom + 6, right, state["legend"])
    if omitted := len({row["lane"] for row in state["rows"]}) - len(state["lanes"]):
        end += 18
        note = (
            f"Not drawn: the earlier events of {omitted} more objects (docker events --since 10m)"
        )
        drawing.text(_PAD, end - 4, fit(note, right), classes="s")
    return drawing.document(end + 6)


def _mark(drawing: Drawing, row: Mapping[str, Any], x: float, y: float) -> None:
    """Draw a dot with the action's first letter, so that colour is not the only cue."""
    drawing.open_choice(event_key(row), event_sentence(row))
    drawing.raw(f'<circle cx="{x:.1f}" cy="{y}" r="8" fill="{row["colour"]}"/>')
    letter, ink = row["action"][:1], text_on(row["colour"])
    drawing.text(x, y + 3.5, letter, size=10.5, fill=ink, anchor="middle", classes="b")
    drawing.raw("</g>")


def picture(client: LabClient, _: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the recent events."""
    state = EventFeed(client).fetch()
    return draw(state), describe(state)
