"""The charts of the class report, as images inside the page."""

from __future__ import annotations

import base64
import io
import textwrap
import warnings
from collections.abc import Sequence
from html import escape
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.output.sanitize import for_terminal

if TYPE_CHECKING:
    from matplotlib.axes import Axes


BLUE, VERMILION = "#0072B2", "#D55E00"
_WIDTH_INCHES = 5.4


class Bar(NamedTuple):
    """One bar of a chart. `note` follows its value."""

    label: str
    value: int
    colour: str
    note: str = ""


def bar_chart(title: str, bars: Sequence[Bar], unit: str, *, is_wide: bool = False) -> str:
    """Return horizontal bars as an image that can stand alone on a slide."""
    scale = 2 if is_wide else 1
    heading = _wrapped(title, 52 * scale, 6)
    labels = [_wrapped(bar.label, 28 * scale, 3) for bar in bars]
    bar_inches = 0.36 + 0.14 * max(label.count("\n") for label in labels)
    height = 0.9 + 0.22 * heading.count("\n") + bar_inches * len(bars)
    axes = new_axes(heading, _WIDTH_INCHES * scale, height)
    positions = range(len(bars))
    drawn = axes.barh(positions, [bar.value for bar in bars], color=[bar.colour for bar in bars])
    axes.bar_label(drawn, [f"{bar.value}{bar.note}" for bar in bars], padding=3)
    axes.set_yticks(positions, labels, parse_math=False)
    axes.set(xlabel=unit, xticks=[])
    axes.spines["bottom"].set_visible(False)
    axes.margins(x=0.5 if bars[0].note else 0.15)
    axes.invert_yaxis()
    values = "; ".join(f"{bar.label}: {bar.value}{bar.note}" for bar in bars)
    return as_image(axes, f"{title} ({unit}). {values}")


def _wrapped(label: str, width: int, max_lines: int) -> str:
    # SVG cannot hold control characters.
    printable = "".join(c if c.isprintable() else " " for c in label.replace("`", ""))
    return textwrap.fill(printable, width, max_lines=max_lines, placeholder="…")


def new_axes(title: str, width_inches: float = _WIDTH_INCHES, height_inches: float = 3.1) -> Axes:
    """Return the axes of a new figure."""
    from matplotlib.figure import Figure

    axes = Figure(figsize=(width_inches, height_inches), layout="constrained").add_subplot()
    axes.figure.suptitle(title, parse_math=False)  # above the labels too, which may be long
    axes.spines[["top", "right"]].set_visible(False)
    return axes


def as_image(axes: Axes, description: str) -> str:
    """Return an HTML image of a chart."""
    from matplotlib import rc_context
    from matplotlib.figure import Figure

    assert isinstance(axes.figure, Figure)
    svg = io.BytesIO()
    # The browser draws the text, and has fonts for scripts that matplotlib lacks.
    with rc_context({"svg.fonttype": "none", "svg.hashsalt": "labkit"}), warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Glyph .* missing")
        axes.figure.savefig(svg, format="svg", metadata={"Date": None})
    data = base64.b64encode(svg.getvalue()).decode()
    return f'<img alt="{escape(for_terminal(description))}" src="data:image/svg+xml;base64,{data}">'
