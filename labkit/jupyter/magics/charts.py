"""matplotlib charts of the rows that magics return, imported on the first `Rows.plot`."""

from __future__ import annotations

import re
import signal
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import pairwise
from statistics import fmean, median
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.base.types import Json
from labkit.views.common.style import OKABE_ITO

if TYPE_CHECKING:
    from matplotlib.axes import Axes


_BLUE, _GREEN, _ORANGE, _RED = (OKABE_ITO[c] for c in ("blue", "green", "orange", "vermillion"))
_QUANTITY = re.compile(r"(\d+(?:\.\d+)?) ?(%|ms|m|[kKMGT]i?B?|B|)(?:$| / | \()")
_LABEL_COLUMNS = ("CREATED BY", "NAME", "NAMES", "REPOSITORY", "IMAGE")
_LABEL_MAX = 40
_BARS_MAX = 20
"""As many as are readable in a chart that fits a laptop's screen."""
_SHELL_PREFIX = re.compile(r"^(?:RUN )?/bin/sh -c (#\(nop\) +)?")
_ROOT_FILESYSTEM = re.compile(r"^ADD (?:file:\w+(?:…| in / ?)|\S*rootfs\S* /)$")
_MIB = 1 << 20
_FORECAST_MAX_S = 600


def plot_rows(
    rows: Sequence[Json], columns: Sequence[str], column: str | None, ax: Axes | None
) -> Axes:
    """Draw `rows` on `ax` or a new figure: a measurement over time, or else one bar per row."""
    if not rows:
        raise InvalidParameter("cannot plot: there are no rows")
    if "throttled_percent" in rows[0]:
        if (column or "cpu").lower() not in ("cpu", "memory"):
            raise InvalidParameter(f"cannot plot {column!r}", hint='use "cpu" or "memory"')
        draw = _memory if (column or "").lower() == "memory" else _cpu
        return draw(rows, ax or _new_axes(3))
    if "buckets" in rows[0] and column is None:
        return _load(rows[0], ax or _new_axes(3))
    if "durations_ms" in rows[0] and column is None:
        return _elections(rows, ax or _new_axes(3.2))
    return _bars(rows, columns, column, ax)


@contextmanager
def _postponing_interrupts() -> Iterator[None]:
    """If its import is interrupted, matplotlib stays broken until the kernel restarts."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    pending: list[int] = []
    handler = signal.signal(signal.SIGINT, lambda number, _: pending.append(number))
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, handler)
        if pending:
            signal.raise_signal(signal.SIGINT)


@_postponing_interrupts()
def _new_axes(height_in: float) -> Axes:
    try:
        from matplotlib import pyplot
    except ImportError:
        raise Unsupported(
            "cannot plot: matplotlib is not installed", hint="pip install matplotlib"
        ) from None
    # An opaque background keeps the labels readable in a dark theme.
    _, axes = pyplot.subplots(figsize=(8, height_in), layout="constrained", facecolor="white")
    axes.spines[["top", "right"]].set_visible(False)
    return axes


def _plain(text: object) -> str:
    """Escape `$`, which matplotlib would read as the start of a formula."""
    return str(text).replace("$", r"\$")


def _finish(axes: Axes, title: str, unit: str, *others: Axes) -> Axes:
    axes.set(title=_plain(title), xlabel="seconds", ylabel=unit, ylim=(0, axes.get_ylim()[1] * 1.3))
    handles = [handle for each in (axes, *others) for handle in each.get_legend_handles_labels()[0]]
    axes.legend(handles=handles, loc="upper left", ncols=3, frameon=False)
    return axes


def _cpu(rows: Sequence[Json], axes: Axes) -> Axes:
    seconds = [row["seconds"] for row in rows]
    axes.plot(seconds, [row["cpu_percent"] for row in rows], "o-", color=_BLUE, label="CPU use")
    average = fmean(row["cpu_percent"] for row in rows)
    title = f"{rows[0]['Name']} used {average:.0f} % of a CPU on average"
    if limit := rows[0]["cpu_limit_percent"]:
        axes.axhline(limit, color=_RED, linestyle="--", label="limit")
        throttled = [row["throttled_percent"] for row in rows]
        axes.plot(seconds, throttled, "s:", color=_ORANGE, label="periods throttled")
        title += (
            f", and was {'throttled at' if any(throttled) else 'below'} its limit of {limit:g} %"
        )
    return _finish(axes, title, "% of a CPU; % of periods" if limit else "% of a CPU")


def _memory(rows: Sequence[Json], axes: Axes) -> Axes:
    seconds, used = [row["seconds"] for row in rows], [row["memory_bytes"] / _MIB for row in rows]
    axes.plot(seconds, used, "o-", color=_BLUE, label="memory use")
    first, peak = f"{used[0]:.1f}", f"{max(used):.1f}"
    finding = f"used up to {peak} MiB" if first == peak else f"grew from {first} to {peak} MiB"
    if limit := rows[0]["memory_limit_bytes"]:
        axes.axhline(limit / _MIB, color=_RED, linestyle="--", label="limit")
        finding += f", {max(used) * _MIB / limit:.0%} of its limit".replace("%", " %")
        if len(used) > 2 and all(a < b for a, b in pairwise(used)) and used[-1] * _MIB < limit:
            rate = (used[-1] - used[0]) / (seconds[-1] - seconds[0])
            if (remaining_s := (limit / _MIB - used[-1]) / rate) < _FORECAST_MAX_S:
                finding += f"\nAt this rate, it reaches the limit in {remaining_s:.0f} s"
    return _finish(axes, f"{rows[0]['Name']} {finding}", "memory (MiB)")


def _load(load: Json, axes: Axes) -> Axes:
    buckets = load["buckets"]
    seconds = [bucket["at"] - load["started_at"] for bucket in buckets]
    answered = [bucket["answered"] for bucket in buckets]
    failed = [bucket["failed"] for bucket in buckets]
    width = 0.9 * min((b - a for a, b in pairwise(seconds)), default=0.25)
    axes.bar(seconds, answered, width, color=_GREEN, alpha=0.35, label="answered")
    # The hatching tells the failures apart without their colour.
    axes.bar(
        seconds,
        failed,
        width,
        answered,
        color=f"{_RED}80",
        hatch="//",
        edgecolor=_RED,
        lw=0,
        label="failed",
    )
    axes.locator_params(axis="y", integer=True)
    latency: Any = axes.twinx()
    slowest = [bucket.get("slowest_ms") or float("nan") for bucket in buckets]
    latency.plot(seconds, slowest, "o-", color="black", lw=1, ms=3, label="highest latency")
    latency.set(ylabel="latency (ms)", ylim=(0, latency.get_ylim()[1] * 1.3))
    latency.spines["top"].set_visible(False)
    total = load["answered"] + load["failed"]
    title = f"{load['service']}: {load['failed'] or 'none'} of {total} requests failed"
    return _finish(axes, title, "requests per interval", latency)


def _elections(rows: Sequence[Json], axes: Axes) -> Axes:
    longest_ms = max(max(row["durations_ms"]) for row in rows)
    for row, colour in zip(rows, (_BLUE, _ORANGE, _GREEN, OKABE_ITO["purple"]), strict=False):
        label = f"timeout {row['TIMEOUT']}, {row['SPLIT VOTES']} split votes"
        axes.hist(
            row["durations_ms"],
            bins=50,
            range=(0, longest_ms),
            color=colour,
            alpha=0.7,
            label=label,
        )
    best = min(rows, key=lambda row: median(row["durations_ms"]))
    finding = "elects a leader fastest" if len(rows) > 1 else "elects a leader"
    axes.set(
        title=f"Timeout {best['TIMEOUT']} {finding}: median {median(best['durations_ms']):.0f} ms\n"
        f"({rows[0]['servers']} servers, {rows[0]['latency_ms']} ms latency)",
        xlabel="time from the leader's crash to a new leader (ms)",
        ylabel="elections",
        ylim=(0, axes.get_ylim()[1] * (1 + 0.12 * len(rows))),
    )
    axes.legend(loc="upper right", frameon=False)
    return axes


def _quantity(text: object) -> tuple[float, str] | None:
    """Return the value and unit of a table cell such as `4.4MB`, `12%` or `250m`."""
    match = _QUANTITY.match(str(text))
    if match is None:
        return None
    value, unit = float(match[1]), match[2]
    if unit in ("", "%", "ms", "m"):
        return value, unit
    power = "BKMGT".index(unit[0].upper())
    return value * (1024 if "i" in unit else 1000) ** power / 1e6, "MB"


class _Bar(NamedTuple):
    label: str
    text: str
    """The table's cell, such as `4.4MB`."""
    value: float
    unit: str


def _bars(
    rows: Sequence[Json], columns: Sequence[str], column: str | None, ax: Axes | None
) -> Axes:
    column = _numeric_column(rows, columns, column)
    label_column = next((name for name in _LABEL_COLUMNS if name in columns), columns[0])
    bars = [
        _Bar(_plain(_label(row, label_column)), _plain(row[column]), *quantity)
        for row in rows
        if (quantity := _quantity(row[column]))
    ]
    total = sum(bar.value for bar in bars)
    is_history = label_column == "CREATED BY" and total > 0
    if is_history:  # most steps of an image's history change only its configuration
        bars = [bar for bar in bars if bar.value]
    shown = _largest_bars(bars)
    axes = _draw_bars(shown, ax or _new_axes(min(1.2 + 0.32 * len(shown), 5.8)))
    unit = shown[0].unit
    quantity_label = f"{column} ({unit})" if unit and unit not in column else column
    omitted = f", the largest {len(shown)} of {len(bars)} rows" if len(bars) > len(shown) else ""
    axes.set_xlabel(quantity_label + omitted)
    largest = max(shown, key=lambda bar: bar.value)
    title = f"Largest {column.lower()}: {largest.label} ({largest.text})"
    if is_history:
        share = 100 * largest.value / total
        title = f"{share:.0f} % of the image's {total:.3g} {unit} is one layer: {largest.label}"
    axes.set_title(title, loc="right", fontsize=11)  # long labels leave little room above the bars
    return axes


def _numeric_column(rows: Sequence[Json], columns: Sequence[str], requested: str | None) -> str:
    """Return the requested column of numbers, or else the first. Raises InvalidParameter."""
    # An ID can consist of digits only.
    candidates = [name for name in columns if not name.endswith("ID")]
    numeric = [name for name in candidates if all(_quantity(row[name]) for row in rows)]
    for name in numeric:
        if not requested or name.upper() == requested.upper():
            return name
    raise InvalidParameter(
        f"cannot plot {requested or 'these rows'}: no such column of numbers",
        hint=f"columns of numbers: {', '.join(numeric) or 'none'}",
    )


def _largest_bars(bars: Sequence[_Bar]) -> list[_Bar]:
    """Return as many of the largest bars as fit, in the table's order."""
    by_size = sorted(range(len(bars)), key=lambda index: -bars[index].value)
    return [bars[index] for index in sorted(by_size[:_BARS_MAX])]


def _draw_bars(bars: Sequence[_Bar], axes: Axes) -> Axes:
    drawn = axes.barh(range(len(bars)), [bar.value for bar in bars], color=_BLUE)
    axes.bar_label(drawn, [bar.text for bar in bars], padding=3)
    axes.set_yticks(range(len(bars)), [bar.label for bar in bars])
    axes.invert_yaxis()  # the same order as the table
    axes.margins(x=0.15)
    return axes


def _label(row: Json, column: str) -> str:
    """Return a bar's label. A step of an image's history is written as in a Dockerfile."""
    text = str(row[column])
    if column == "CREATED BY":
        text = _SHELL_PREFIX.sub(lambda match: "" if match[1] else "RUN ", text)
        text = _ROOT_FILESYSTEM.sub("base image", text.removesuffix(" # buildkit"))
    return text if len(text) <= _LABEL_MAX else f"{text[: _LABEL_MAX - 1]}…"
