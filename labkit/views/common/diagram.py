"""Boxes, regions and arrows in the visual language of the chapters' diagrams.

A colour always means the same: green for what runs, blue for what controls, orange for data, pink
for networking and red for a failure. Fills are translucent, so text is legible in both themes.
"""

from __future__ import annotations

import math
from collections.abc import Mapping

from labkit.views.common.svg import Shapes

WORK, CONTROL, DATA = "#009E73", "#2b8fd0", "#E69F00"
NET, BAD, PLAIN = "#CC79A7", "#D55E00", "#888888"

Point = tuple[float, float]


def box(
    shapes: Shapes,
    x: float,
    y: float,
    width: float,
    height: float,
    colour: str,
    *,
    dashed: bool = False,
    tint: float = 0.16,
    radius: float = 6,
) -> None:
    """Draw a tinted box with an outline of the same colour."""
    dash = ' stroke-dasharray="5 4"' if dashed else ""
    shapes.raw(
        f'<rect x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}" rx="{radius:g}" '
        f'fill="{colour}" fill-opacity="{tint:g}" stroke="{colour}" stroke-width="1.5"{dash}/>'
    )


def region(shapes: Shapes, x: float, y: float, width: float, height: float) -> None:
    """Draw a dashed boundary around things that belong together."""
    box(shapes, x, y, width, height, PLAIN, dashed=True, tint=0.06, radius=10)


def pill_width(text: str) -> float:
    """Return the width that `pill` takes for `text`."""
    return 6.7 * len(text) + 14


def pill(shapes: Shapes, x: float, y: float, text: str, colour: str) -> float:
    """Draw a rounded label, 18 pixels high, and return its width."""
    width = pill_width(text)
    box(shapes, x, y, width, 18, colour, tint=0.24, radius=9)
    shapes.text(x + width / 2, y + 13, text, size=11, classes="m", anchor="middle")
    return width


def legend(
    shapes: Shapes, left: float, top: float, right: float, colours: Mapping[str, str]
) -> float:
    """Draw each name beside its colour, in as many lines as they need. Return the bottom."""
    x = left
    for name, colour in colours.items():
        width = 17 + 6.6 * len(name)
        if x > left and x + width > right:
            x, top = left, top + 20
        shapes.rect(x, top + 4, 12, 12, fill=colour, radius=3)
        shapes.text(x + 17, top + 14, name, classes="s")
        x += width + 18
    return top + 20


def arrowhead(start: Point, tip: Point) -> str:
    """Return the path data of an arrowhead at `tip` that points away from `start`."""
    angle = math.atan2(tip[1] - start[1], tip[0] - start[0])
    corners = [
        f"{tip[0] - 10 * math.cos(angle + side):.1f},{tip[1] - 10 * math.sin(angle + side):.1f}"
        for side in (-0.45, 0.45)
    ]
    return f"M{tip[0]:g},{tip[1]:g} L{corners[0]} L{corners[1]}z"


def arrow(
    shapes: Shapes,
    *points: Point,
    colour: str = "var(--soft)",
    weight: float = 1.8,
    dashed: bool = False,
) -> None:
    """Draw a line through `points` with an arrowhead at the last."""
    before, tip = points[-2:]
    inset = min(1.0, 7 / max(1.0, math.dist(before, tip)))  # a thick line would blunt the tip
    end = tip[0] + (before[0] - tip[0]) * inset, tip[1] + (before[1] - tip[1]) * inset
    line = " L".join(f"{x:g},{y:g}" for x, y in (*points[:-1], end))
    dash = ' stroke-dasharray="5 4"' if dashed else ""
    shapes.raw(
        f'<path d="M{line}" fill="none" stroke="{colour}" stroke-width="{weight:g}" '
        f'stroke-linejoin="round"{dash}/><path d="{arrowhead(before, tip)}" fill="{colour}"/>'
    )
