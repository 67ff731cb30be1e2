"""Charts of `docker stats` in a cell, with the client's table.

They are inline SVG, so they update wherever HTML is shown. Each line is identified by its dash
pattern and label as well as its colour.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Mapping
from html import escape

from labkit.base.dockerapi.quantities import format_binary_size
from labkit.commands.surface import Table
from labkit.jupyter.magics.tables import table_html
from labkit.views.common.style import OKABE_ITO, with_style

SAMPLES = 60
_WIDTH, _HEIGHT, _PLOT, _LEFT = 440, 150, 250, 68
_TOP, _BOTTOM = 26, 128
_LINES_MAX = 8
_COLOURS = [OKABE_ITO[name] for name in ("blue", "orange", "green", "vermillion", "purple", "sky")]
_DASHES = ("", "7 3", "2 3", "9 3 2 3", "5 5", "1 4")
_UNITS = {"B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40}
_SIZE = re.compile(r"([\d.]+)([KMGT]?i?B)")


def _percent(text: str) -> float | None:
    try:
        return float(text.rstrip("%"))
    except ValueError:
        return None  # "--": the container is not running


def _bytes(text: str) -> float | None:
    match = _SIZE.match(text)
    return float(match.group(1)) * _UNITS[match.group(2)] if match else None


class StatsChart:
    """A chart of `docker stats` samples, one per second, as text and HTML."""

    def __init__(self) -> None:
        self._series: dict[str, deque[tuple[float | None, float | None]]] = {}
        self._table = Table((), [], "")

    @property
    def text(self) -> str:
        """Return the text that Docker's client prints."""
        return self._table.text

    def feed(self, table: Table) -> None:
        """Add one sample for every container."""
        self._table = table
        seen = set()
        for record in table.records:
            name = str(record.get("Name") or record.get("Container"))
            seen.add(name)
            values = self._series.setdefault(name, deque(maxlen=SAMPLES))
            values.append((_percent(str(record["CPUPerc"])), _bytes(str(record["MemUsage"]))))
        for name in list(self._series):
            if name not in seen:
                self._series[name].append((None, None))
                if all(sample == (None, None) for sample in self._series[name]):
                    del self._series[name]

    def html(self) -> str:
        """Return the HTML of the charts above the table."""
        names = list(self._series)[:_LINES_MAX]
        cpu = {name: [sample[0] for sample in self._series[name]] for name in names}
        memory = {name: [sample[1] for sample in self._series[name]] for name in names}
        charts = _chart("CPU %", cpu, lambda value: f"{value:.4g}%", 5.0)
        charts += _chart("memory", memory, lambda value: format_binary_size(int(value)), 1 << 20)
        table = table_html(self._table)
        return with_style(f"<div class='lk-charts'>{charts}</div>") + table


def _chart(
    title: str,
    series: Mapping[str, list[float | None]],
    label: Callable[[float], str],
    least: float,
) -> str:
    highest = max([least, *(v for values in series.values() for v in values if v is not None)])
    summary = "; ".join(
        f"{name} {label(values[-1]) if values and values[-1] is not None else 'ended'}"
        for name, values in series.items()
    )
    current = {name: values[-1] for name, values in series.items() if values and values[-1]}
    finding = title
    if current:
        busiest = max(current, key=lambda name: current[name] or 0)
        finding = f"{_short(busiest)} uses {label(current[busiest] or 0)} {title.rstrip(' %')}"
        finding += ", the most" if len(series) > 1 else ""
    top = escape(label(highest))
    parts = [
        f"<text x='{_LEFT}' y='14' class='t'>{escape(finding)}</text>",
        f"<text x='{_LEFT - 5}' y='{_TOP + 4}' class='s' text-anchor='end'>{top}</text>",
        f"<text x='{_LEFT - 5}' y='{_BOTTOM}' class='s' text-anchor='end'>0</text>",
        f"<path d='M{_LEFT},{_TOP}V{_BOTTOM}H{_LEFT + _PLOT}' class='a'/>",
        f"<text x='{_LEFT}' y='{_HEIGHT - 6}' class='s'>{SAMPLES} samples ago</text>",
        f"<text x='{_LEFT + _PLOT}' y='{_HEIGHT - 6}' class='s' text-anchor='end'>now</text>",
    ]
    ends: list[float] = []
    for number, (name, values) in enumerate(series.items()):
        path, end = _path(values, highest)
        colour, dash = _COLOURS[number % len(_COLOURS)], _DASHES[number % len(_DASHES)]
        parts.append(f"<path d='{path}' fill='none' stroke='{colour}' stroke-width='2' "
                     f"stroke-dasharray='{dash}'/>")  # fmt: skip
        y = end if end is not None else _BOTTOM
        while any(abs(y - other) < 12 for other in ends):
            y -= 12
        ends.append(y)
        parts.append(
            f"<line x1='{_LEFT + _PLOT + 4}' x2='{_LEFT + _PLOT + 18}' y1='{y:.1f}' y2='{y:.1f}' "
            f"stroke='{colour}' stroke-width='2.5' stroke-dasharray='{dash}'/>"
            f"<text x='{_LEFT + _PLOT + 22}' y='{y + 4:.1f}' class='n'>"
            f"{escape(_short(name))}</text>"
        )
    return (
        f"<svg viewBox='0 0 {_WIDTH} {_HEIGHT}' role='img' aria-label="
        f"'{escape(f'{title}: {summary}', quote=True)}'>{''.join(parts)}</svg>"
    )


def _short(name: str) -> str:
    return name if len(name) <= 14 else f"{name[:13]}…"


def _path(values: list[float | None], highest: float) -> tuple[str, float | None]:
    """Return the path of a series, with its newest sample at the right, and that sample's
    height.
    """
    path, pen, end = "", "M", None
    step = _PLOT / (SAMPLES - 1)
    for number, value in enumerate(values):
        if value is None:
            pen, end = "M", None
            continue
        x = _LEFT + _PLOT - (len(values) - 1 - number) * step
        end = _BOTTOM - value / highest * (_BOTTOM - _TOP)
        path += f"{pen}{x:.1f},{end:.1f}"
        pen = "L"
    return path or f"M{_LEFT},{_BOTTOM}", end
