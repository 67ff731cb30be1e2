"""The charts of the class report, which `templates/charts.html` draws in the page's colours."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

_BINS = 10


class Bar(NamedTuple):
    """One bar of a chart. `note` follows its value."""

    label: str
    value: int
    is_wrong: bool = False
    note: str = ""


@dataclass(frozen=True)
class BarChart:
    """Horizontal bars, of which there is at least one."""

    title: str
    bars: Sequence[Bar]
    unit: str


def histogram(scores: Sequence[float], maximum: float) -> list[Bar]:
    """Return the number of scores in each range, which is labelled with its lowest."""
    width = 1.0 if 2 * _BINS >= maximum >= 3 else (maximum or 1) / _BINS
    last = int(maximum / width + 1e-6)
    counts = Counter(min(int(score / width + 1e-6), last) for score in scores)
    return [Bar(f"{index * width:.3g}", counts[index]) for index in range(last + 1)]
