"""The picture of a load run that reads its writes back, or disturbs other workloads.

The disturbances, each workload's replicas, the rollouts and Jobs, the requests and the writes share
one time axis. So lost writes stand to the left of the failure that took them, and failed requests
below it. It is narrow enough for a cell beside a terminal.
"""

from __future__ import annotations

import math
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.client.diagnosis.load_results import title_of
from labkit.client.diagnosis.lost_writes import (
    count_of,
    explanation_of,
    times_of,
    totals_of,
    write_losses,
)
from labkit.load.results import Activity, DisturbanceResult, LoadTimeline, WriteLoss
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit, fit_name, text_on
from labkit.views.rollout.chart import FAILED, REQUEST_COLOURS, Scale, draw_bars, draw_seconds

_WIDTH, _MARGIN, _LEFT = 540, 14, 140
_LANE, _CHART, _LINE = 24, 56, 17
_COLUMNS = 78
_READY = OKABE_ITO["sky"]
_ACTIVITY_COLOURS = {"rollout": OKABE_ITO["blue"], "job": OKABE_ITO["purple"]}
_WRITE_COLOURS = {
    "present": OKABE_ITO["green"],
    "unread": OKABE_ITO["orange"],
    "inconsistent": OKABE_ITO["purple"],
    "unfinished": OKABE_ITO["sky"],
    "incompatible": OKABE_ITO["blue"],
    "lost": FAILED,
    "unknown": OKABE_ITO["yellow"],
}
_VERDICT_COLOURS = {"failed": FAILED, "inconclusive": OKABE_ITO["orange"]}


def draw_application(load: LoadTimeline, description: str) -> str:
    """Return the picture as an SVG document."""
    title = f"{load['service']} under load"
    drawing = Drawing(_WIDTH, title, description)
    facts = f"{load['method']} {load['path']} · {load['actual_rate']:g} per second"
    drawing.heading(_MARGIN, 32, title, facts + (" · running" if load["running"] else ""), 15)
    top = _headline(drawing, load, 38) + 16
    scale = Scale(load, _LEFT, _WIDTH - _MARGIN)
    results = [result for result in load.get("disturbances", ()) if not result["skipped"]]
    top += 26 if results else 0
    rows: dict[str, list[Activity]] = {}
    for activity in load.get("activities", ()):
        rows.setdefault(activity_title(activity), []).append(activity)
    lanes_end = top + _LANE * (len(load["ready"]) + len(rows))
    bottom = lanes_end + 18 + _CHART + (_CHART + 50 if "writes" in load else 0)
    _disturbance_bands(drawing, results, scale, top, bottom)
    _lanes(drawing, load, scale, top)
    _activities(drawing, rows, scale, top + _LANE * len(load["ready"]), bottom)
    counts = {"answered": load["answered"], "failed": load["failed"]}
    _chart_label(drawing, "requests/s", counts, REQUEST_COLOURS, lanes_end + 18)
    draw_bars(
        drawing, load["buckets"], REQUEST_COLOURS, scale, lanes_end + 18, lanes_end + 18 + _CHART
    )
    if "writes" in load:
        _writes(drawing, load, scale, bottom - _CHART - 26, bottom)
    draw_seconds(drawing, scale, bottom + 17)
    y = _disturbance_list(drawing, results, load, bottom + 30)
    return drawing.document(_causes(drawing, load, y) + 8)


def activity_title(activity: Activity) -> str:
    """Return `rollout of web` or `Job migrate`."""
    name = activity["name"].rpartition("/")[2]
    return f"Job {name}" if activity["kind"] == "job" else f"rollout of {name}"


def _headline(drawing: Drawing, load: LoadTimeline, y: int) -> int:
    """Write what became of the requests and of the writes. Return where that ends."""
    failed = load["failed"]
    unavoidable = sum(cause["failed"] for cause in load["causes"] if cause["unavoidable"])
    text = f"{failed or 'None'} of {load['answered'] + failed} requests failed"
    if unavoidable:
        text += f", {'all' if unavoidable == failed else unavoidable} of them unavoidably"
    lines = [(f"{text}.", failed > unavoidable and not load["running"])]
    if (writes := load.get("writes")) and writes["lost"]:
        text = f"{writes['lost']} of {writes['acknowledged']} acknowledged writes are gone."
        lines.append((text, True))
    elif writes and load["running"]:
        lines.append((f"{writes['acknowledged']} writes were acknowledged so far.", False))
    elif writes:
        text = totals_of(writes).partition(". ")[0].removesuffix(".")
        lines.append((f"{text}.", writes["verdict"] == "failed"))
    for text, is_bad in lines:
        for line in textwrap.wrap(text, _COLUMNS - 12):
            y += _LINE + 1
            drawing.text(_MARGIN, y, line, size=13, classes="b", fill=FAILED if is_bad else "")
    return y


def _activities(
    drawing: Drawing, rows: Mapping[str, Sequence[Activity]], scale: Scale, top: int, bottom: int
) -> None:
    """Draw a bar for each rollout and Job, and a line from its start through the charts."""
    for index, (title, activities) in enumerate(rows.items()):
        y = top + _LANE * index + 6
        drawing.text(_MARGIN, y + 9, fit_name(title, _LEFT), size=12)
        for activity in activities:
            colour = FAILED if activity["has_failed"] else _ACTIVITY_COLOURS[activity["kind"]]
            start = scale.x(activity["started_at"])
            end = scale.x(activity["ended_at"] or scale.began + scale.span)
            drawing.rect(start, y, round(max(end - start, 3), 1), 10, fill=colour, radius=2)
            drawing.raw(
                f'<path d="M{start:g} {y}V{bottom}" stroke="{colour}" stroke-dasharray="3 3"/>'
            )


def _badge(drawing: Drawing, x: float, y: float, number: int, verdict: str) -> None:
    colour = _VERDICT_COLOURS.get(verdict, OKABE_ITO["green"])
    drawing.rect(x - 9, y - 9, 18, 18, fill=colour, radius=3 if verdict == "failed" else 9)
    drawing.text(x, y + 4, str(number), size=11, classes="b", fill=text_on(colour), anchor="middle")


def _disturbance_bands(
    drawing: Drawing, results: Sequence[DisturbanceResult], scale: Scale, top: int, bottom: int
) -> None:
    if results:
        drawing.text(_MARGIN, top - 14, "disturbances", size=12, classes="b")
    free = 0.0
    for number, result in enumerate(results, 1):
        start, end = scale.x(result["started_at"]), scale.x(result["ended_at"])
        drawing.raw('<g opacity="0.14">')
        drawing.rect(start, top - 8, end - start, bottom - top + 8, fill="var(--soft)", radius=0)
        drawing.raw("</g>")
        drawing.rect(start - 0.5, top - 10, 1, bottom - top + 10, fill="var(--soft)", radius=0)
        x = max(start, free)
        _badge(drawing, x, top - 18, number, result["verdict"])
        free = x + 19


def _lanes(drawing: Drawing, load: LoadTimeline, scale: Scale, top: int) -> None:
    """Draw how many replicas of each workload were ready, and a cross where writes were lost."""
    causes = write_losses(load)
    for index, (name, counts) in enumerate(load["ready"].items()):
        bottom = top + _LANE * (index + 1) - 6
        classes = "s" if name in load.get("left_alone", ()) else ""
        drawing.text(_MARGIN, bottom - 3, fit_name(name, _LEFT), size=12, classes=classes)
        peak = max(count for _, count in counts)
        starts = [scale.left, *(scale.x(at) for at, _ in counts[1:])]
        for (_, count), start, end in zip(counts, starts, [*starts[1:], scale.right], strict=True):
            height = round(14 * count / peak, 1) if count else 3
            width = round(max(end - start, 1.5), 1)
            drawing.rect(
                start, bottom - height, width, height, fill=_READY if count else FAILED, radius=0
            )
        if len(starts) == 1 or starts[1] - starts[0] > 50:
            ready = counts[0][1]
            fill = text_on(_READY) if ready == peak > 0 else ""
            drawing.text(_LEFT + 4, bottom - 3, f"{ready} ready", size=11, fill=fill)
        for cause in causes:
            if cause["workload"] == name and cause["event_at"] is not None:
                cross = f"M{scale.x(cause['event_at']) - 5:g} {bottom - 13}l10 10m0 -10l-10 10"
                for colour, width in (("var(--back)", 5), (FAILED, 2.5)):
                    drawing.raw(f'<path d="{cross}" stroke="{colour}" stroke-width="{width}"/>')


def _chart_label(
    drawing: Drawing, title: str, counts: Mapping[str, Any], colours: Mapping[str, str], top: float
) -> None:
    """Write a chart's title, and below it the legend with the totals."""
    y = top + 5
    drawing.text(_MARGIN, y, title, size=12, classes="b")
    for key, colour in colours.items():
        if counts.get(key):
            y += 15
            drawing.rect(_MARGIN, y - 9, 10, 10, fill=colour, radius=2)
            drawing.text(_MARGIN + 15, y, f"{counts[key]} {key}", size=12)


def _writes(drawing: Drawing, load: LoadTimeline, scale: Scale, top: int, bottom: int) -> None:
    writes = load["writes"]
    _chart_label(drawing, "writes/s", writes, _WRITE_COLOURS, top)
    draw_bars(drawing, load["write_buckets"], _WRITE_COLOURS, scale, top, top + _CHART)
    drawing.text(_LEFT - 8, bottom - 3, "read-backs", size=12, classes="s", anchor="end")
    for read_back in writes["read_backs"]:
        start, end = scale.x(read_back["started_at"]), scale.x(read_back["ended_at"])
        drawing.rect(start, bottom - 11, max(end - start, 2.0), 8, fill=OKABE_ITO["blue"], radius=2)
        if end - start > 150:
            middle, text = (start + end) / 2, f"paused to read {read_back['checked']} writes"
            drawing.text(middle, top + _CHART / 2 + 4, text, classes="s", anchor="middle")


def _disturbance_list(
    drawing: Drawing, results: Sequence[DisturbanceResult], load: LoadTimeline, top: int
) -> int:
    """Name the numbered disturbances, in two columns if they fit. Return where they end."""
    texts = []
    for result in results:
        lost = result["writes"]["lost"] if "writes" in result else 0
        text = f"{title_of(result, load)}: {result['verdict']}"
        if failed := sum(item["failed"] for item in result["causes"] if not item["unavoidable"]):
            text += f", {failed} request{'s' * (failed > 1)} lost"
        texts.append(text + (f", {count_of(lost, 'lost')}" if lost else ""))
    columns = 2 if max(map(len, texts), default=0) < _COLUMNS // 2 - 1 else 1
    rows, column_width = math.ceil(len(results) / columns), (_WIDTH - 2 * _MARGIN) // columns
    for index, (result, text) in enumerate(zip(results, texts, strict=True)):
        x, y = _MARGIN + column_width * (index // rows), top + 12 + 22 * (index % rows)
        _badge(drawing, x + 9, y, index + 1, result["verdict"])
        drawing.text(x + 24, y + 4, fit(text, column_width - 10), size=12)
    y = top + 22 * rows + 2
    if left_alone := load.get("left_alone"):
        y = _wrapped(drawing, f"Not disturbed: {', '.join(left_alone)}", _MARGIN, y, "s") + 2
    return y


def _causes(drawing: Drawing, load: LoadTimeline, y: int) -> int:
    """Explain each cause once, the lost writes first. Return where the last explanation ends."""
    groups: dict[str, list[WriteLoss]] = {}
    for cause in write_losses(load):
        groups.setdefault(explanation_of(cause), []).append(cause)
    for explanation, causes in groups.items():
        first = causes[0]
        total = count_of(sum(cause["count"] for cause in causes), first["state"])
        times = [times_of(cause, load) for cause in causes]
        colour = _WRITE_COLOURS[first["state"]]
        y = _card(drawing, f"{total}: {first['label']}", [*times, explanation], colour, y)
    for loss in load["causes"]:
        count = loss["failed"]
        heading = f"{count or 'No'} request{'s' * (count > 1)} failed: {loss['label']}"
        colour = "var(--soft)" if loss["unavoidable"] else FAILED
        y = _card(drawing, heading, [explanation_of(loss)], colour, y)
    return y


def _card(drawing: Drawing, heading: str, paragraphs: Sequence[str], colour: str, top: int) -> int:
    y = _wrapped(drawing, heading, _MARGIN + 12, top + 8, "b")
    for paragraph in paragraphs:
        y = _wrapped(drawing, paragraph, _MARGIN + 12, y)
    drawing.rect(_MARGIN, top + 12, 3, y - top - 8, fill=colour, radius=1.5)
    return y + 6


def _wrapped(drawing: Drawing, text: str, x: int, y: int, classes: str = "") -> int:
    for line in textwrap.wrap(text.replace("`", ""), _COLUMNS, break_on_hyphens=False):
        y += _LINE
        drawing.text(x, y, line, size=12, classes=classes)
    return y
