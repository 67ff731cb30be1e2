"""The time axis of a load run, and the bar charts on it."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.load.results import LoadTimeline
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing

BUCKET_S = 0.25
FAILED = OKABE_ITO["vermillion"]
REQUEST_COLOURS = {"answered": "var(--soft)", "failed": FAILED}
_BARS_MAX, _REQUESTS_MIN = 160, 10
_VISIBLE = 5.0
"""The least height of a bar's upper parts, so that a single failure shows."""


class Scale:
    """A mapping from times to the x positions between `left` and `right`."""

    def __init__(self, load: LoadTimeline, left: int, right: int) -> None:
        self.left, self.right = left, right
        self.began = load["started_at"]
        self.rate = load.get("actual_rate", load["rate"])
        self.span = max(1.0, (load["ended_at"] or load["now"]) - self.began)

    def x(self, at: float) -> float:
        share = min(1.0, max(0.0, (at - self.began) / self.span))
        return round(self.left + share * (self.right - self.left), 1)


def draw_seconds(drawing: Drawing, scale: Scale, y: float) -> None:
    """Label the time axis."""
    steps = (1, 2, 5, 10, 20, 30, 60, 120, 300, 600)
    labels_max = (scale.right - scale.left) // 43
    step = next((step for step in steps if scale.span / step <= labels_max), 1800)
    for second in range(0, int(scale.span) + 1, step):
        x = scale.x(scale.began + second)
        drawing.text(x, y, f"{second} s", size=12, classes="s", anchor="middle")


def draw_range(drawing: Drawing, scale: Scale, top: float, bottom: float, maximum: float) -> None:
    """Draw the lines of a chart's maximum and of its zero."""
    for value, y in ((f"{maximum:g}", top), ("0", bottom)):
        path = f"M{scale.left} {y:g}H{scale.right}"
        drawing.raw(f'<path d="{path}" stroke="var(--line)" fill="none"/>')
        drawing.text(scale.left - 8, y + 5, value, size=12, classes="s", anchor="end")


def draw_bars(
    drawing: Drawing,
    buckets: Sequence[Mapping[str, Any]],
    colours: Mapping[str, str],
    scale: Scale,
    top: float,
    bottom: float,
) -> None:
    """Draw the buckets' counts per second, stacked in the order of `colours`."""
    width_s = BUCKET_S * math.ceil(scale.span / _BARS_MAX / BUCKET_S)
    if scale.rate * width_s < _REQUESTS_MIN:  # bars of two or three requests would zigzag
        width_s = 2 * BUCKET_S * math.ceil(width_s / (2 * BUCKET_S))
    first = math.floor(scale.began / BUCKET_S) * BUCKET_S
    bars: dict[int, Counter[str]] = {}
    for bucket in buckets:
        bar = bars.setdefault(int((bucket["at"] - first) / width_s), Counter())
        bar.update({key: bucket.get(key, 0) for key in colours})
    peak = max((bar.total() for bar in bars.values()), default=0) or 1
    draw_range(drawing, scale, top, bottom, round(peak / width_s))
    for number, bar in sorted(bars.items()):
        x, y = scale.x(first + number * width_s), bottom
        width = max(1.0, scale.x(first + (number + 1) * width_s) - x - 0.6)
        for index, (key, colour) in enumerate(colours.items()):
            if bar[key]:
                height = max((bottom - top) * bar[key] / peak, _VISIBLE if index else 0)
                y -= height
                drawing.rect(
                    x, round(y, 1), round(width, 1), round(height, 1), fill=colour, radius=0
                )
