"""The rollout view as text and as a drawing: replicas by version, and the requests below them."""

from __future__ import annotations

import math
import textwrap
from collections.abc import Mapping, Sequence
from shlex import quote
from typing import TYPE_CHECKING, Any

from labkit.base.errors import NotFound
from labkit.client.diagnosis.load_results import as_shown
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDTH, _LEFT, _RIGHT = 600, 64, 18
_TOP, _REPLICAS, _GAP, _REQUESTS = 92, 150, 40, 84
_BARS_MAX = 160
_BUCKET_S, _PERIOD_GAP_S = 0.25, 2.0
_FAILED = OKABE_ITO["vermillion"]
_COLOURS = [OKABE_ITO[name] for name in ("sky", "orange", "green", "purple", "blue", "yellow")]


# -- text -----------------------------------------------------------------------------------------


def describe(load: Mapping[str, Any]) -> str:
    """Return the view as text, for screen readers and terminals."""
    began = load["started_at"]
    lines = [f"{load['service']}: {_outcome(load)}."]
    events = []
    for sample in load["replicas"]:
        running = ", ".join(f"{count} × {name}" for name, count in sample["versions"].items())
        events.append((sample["at"], running or "no replica is ready"))
    events += [(sample["at"], sample["phase"] or "settled") for sample in load["phases"]]
    for result in _disturbances(load):
        events.append((result["started_at"], f"{result['name']} begins: {result['action']}"))
        events.append((result["ended_at"], f"{result['name']} ends: {result['verdict']}"))
    events += _failure_periods(load["buckets"])
    events.sort(key=lambda event: event[0])
    lines += [f"  {max(at - began, 0):6.1f} s  {text}" for at, text in events]
    lines += [f"  {count} × {reason}" for reason, count in load["failures"].items()]
    for cause in load.get("causes", ()):
        times = ", ".join(f"{start - began:.1f} s" for start, _ in cause["spans"])
        lines.append(f"  {cause['failed']} lost, from {times}: {_explanation(cause)}")
    return "\n".join(lines)


def _disturbances(load: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [result for result in load.get("disturbances", ()) if not result["skipped"]]


def _explanation(cause: Mapping[str, Any]) -> str:
    return f"{cause['sentence']} {cause['remedy']}".strip()


def _failure_periods(buckets: Sequence[Mapping[str, Any]]) -> list[tuple[float, str]]:
    """Return the start and the description of each period in which requests kept failing."""
    periods: list[list[Mapping[str, Any]]] = []
    for bucket in buckets:
        if bucket["failed"]:
            if not periods or bucket["at"] - periods[-1][-1]["at"] > _PERIOD_GAP_S:
                periods.append([])
            periods[-1].append(bucket)
    events = []
    for period in periods:
        count = sum(bucket["failed"] for bucket in period)
        length_s = period[-1]["at"] - period[0]["at"] + _BUCKET_S
        text = f"{count} requests failed within {length_s:g} s" if count > 1 else "1 request failed"
        events.append((period[0]["at"], text))
    return events


def _outcome(load: Mapping[str, Any]) -> str:
    failed = load["failed"]
    summary = f"{load['answered'] + failed} requests, {failed or 'none'} of them failed"
    return f"{summary}; median latency {load['p50_ms']:.0f} ms" if load["answered"] else summary


# -- the picture ----------------------------------------------------------------------------------


class _Scale:
    """A mapping from times to x positions."""

    def __init__(self, load: Mapping[str, Any]) -> None:
        self.began = load["started_at"]
        self.span = max(1.0, (load["ended_at"] or load["now"]) - self.began)

    def x(self, at: float) -> float:
        share = min(1.0, max(0.0, (at - self.began) / self.span))
        return round(_LEFT + share * (_WIDTH - _LEFT - _RIGHT), 1)


def draw(load: Mapping[str, Any]) -> str:
    """Return the view as an SVG document."""
    title = f"{load['service']} under load"
    drawing = Drawing(_WIDTH, title, describe(load))
    state = "running" if load["running"] else "ended"
    rate = load.get("actual_rate", load["rate"])
    drawing.heading(18, 32, title, f"{rate:g} requests per second · {state}", 15)
    drawing.text(18, 54, fit(_outcome(load), _WIDTH - 36, 13), size=13,
                 fill=_FAILED if load["failed"] else "")  # fmt: skip
    scale = _Scale(load)
    colours = _colours(load["replicas"])
    x = float(_LEFT)
    for name, colour in colours.items():
        drawing.rect(x, _TOP - 23, 12, 12, fill=colour, radius=3)
        drawing.text(x + 17, _TOP - 13, fit(name, 200), size=12)
        x += 40 + 6.8 * min(len(name), 30)
    _replicas(drawing, load["replicas"], scale, colours)
    starts = [{"at": item["started_at"], "phase": item["name"]} for item in _disturbances(load)]
    _phases(drawing, starts or load["phases"], scale)
    bottom = _TOP + _REPLICAS + _GAP + _REQUESTS
    _requests(drawing, load["buckets"], scale, bottom)
    step = next(s for s in (1, 2, 5, 10, 20, 30, 60, 120, 300, 600) if scale.span / s <= 12)
    for second in range(0, int(scale.span) + 1, step):
        drawing.text(scale.x(scale.began + second), bottom + 16, f"{second} s", size=12,
                     classes="s", anchor="middle")  # fmt: skip
    y = bottom + 28
    for cause in load.get("causes", ()):
        y = _cause(drawing, cause, scale, y)
    return drawing.document(y)


def _cause(drawing: Drawing, cause: Mapping[str, Any], scale: _Scale, top: int) -> int:
    """Draw when one cause lost requests, with its explanation. Return where the next one begins."""
    drawing.rect(_LEFT, top + 7, _WIDTH - _LEFT - _RIGHT, 1, fill="var(--line)", radius=0)
    colour = "var(--soft)" if cause["unavoidable"] else _FAILED
    for start, end in cause["spans"]:
        width = max(3.0, scale.x(end) - scale.x(start))
        drawing.rect(scale.x(start), top + 2, width, 11, fill=colour, radius=0)
    y = top + 28
    drawing.text(_LEFT, y, f"{cause['failed']} lost: {cause['label']}", size=12, classes="b")
    for line in textwrap.wrap(_explanation(cause).replace("`", ""), 78, break_on_hyphens=False):
        y += 16
        drawing.text(_LEFT, y, line, size=12)
    return y + 14


def _colours(replicas: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    """Return each version's colour, in order of appearance."""
    names = dict.fromkeys(name for sample in replicas for name in sample["versions"])
    return {name: _COLOURS[index % len(_COLOURS)] for index, name in enumerate(names)}


def _axis(drawing: Drawing, top: float, bottom: float, maximum: float, title: str) -> None:
    drawing.text(18, top - 9, title, size=12, classes="s")
    for value, y in ((f"{maximum:g}", top), ("0", bottom)):
        drawing.raw(
            f'<path d="M{_LEFT} {y:g}H{_WIDTH - _RIGHT}" stroke="var(--line)" fill="none"/>'
        )
        drawing.text(_LEFT - 8, y + 5, value, size=12, classes="s", anchor="end")


def _replicas(
    drawing: Drawing, replicas: Sequence[Mapping[str, Any]], scale: _Scale,
    colours: Mapping[str, str],
) -> None:  # fmt: skip
    """Draw the ready replicas as areas stacked by version."""
    peak = max((sum(sample["versions"].values()) for sample in replicas), default=0) or 1
    bottom = _TOP + _REPLICAS
    _axis(drawing, _TOP, bottom, peak, "replicas")
    ends = [scale.x(sample["at"]) for sample in replicas[1:]] + [scale.x(scale.began + scale.span)]
    for number, (sample, end) in enumerate(zip(replicas, ends, strict=False)):
        start, y = scale.x(sample["at"] if number else scale.began), float(bottom)
        for name, colour in colours.items():
            height = _REPLICAS * sample["versions"].get(name, 0) / peak
            y -= height
            if height and end > start:
                drawing.rect(start, y, end - start + 0.3, height, fill=colour, radius=0)


def _phases(drawing: Drawing, phases: Sequence[Mapping[str, Any]], scale: _Scale) -> None:
    """Mark the start of each update phase that the orchestrator reported."""
    free = [0.0, 0.0]
    """The first free x position on each of the two label lines."""
    for phase in phases:
        x, label = scale.x(phase["at"]), str(phase["phase"] or "settled").replace("_", " ")
        drawing.raw(  # with a gap for the labels
            f'<path d="M{x:g} {_TOP}v{_REPLICAS}m0 {_GAP}v{_REQUESTS}" '
            'stroke="var(--fg)" stroke-width="1.2" stroke-dasharray="4 3" fill="none"/>'
        )
        width = 7 * len(label)
        start = x - 5 - width if x + width > _WIDTH - _RIGHT else x + 5
        line = 0 if start >= free[0] else 1
        if start >= free[line]:
            drawing.text(start, _TOP + _REPLICAS + 13 + 13 * line, label, size=12)
            free[line] = start + width + 7


def _requests(
    drawing: Drawing, buckets: Sequence[Mapping[str, Any]], scale: _Scale, bottom: float
) -> None:
    """Draw answered requests in grey, with failures on top, tall enough to show just one."""
    width_s = _BUCKET_S * math.ceil(scale.span / _BARS_MAX / _BUCKET_S)
    bars: dict[int, list[int]] = {}
    for bucket in buckets:
        bar = bars.setdefault(int((bucket["at"] - scale.began) / width_s), [0, 0])
        bar[0] += bucket["answered"]
        bar[1] += bucket["failed"]
    peak = max((sum(bar) for bar in bars.values()), default=0) or 1
    _axis(drawing, bottom - _REQUESTS, bottom, round(peak / width_s), "requests/s")
    for number, (answered, failed) in sorted(bars.items()):
        x = scale.x(scale.began + number * width_s)
        width = max(1.0, scale.x(scale.began + (number + 1) * width_s) - x - 0.6)
        height = _REQUESTS * answered / peak
        drawing.rect(x, bottom - height, width, height, fill="var(--soft)", radius=0)
        if failed:
            more = max(5.0, _REQUESTS * failed / peak)
            drawing.rect(x, bottom - height - more, width, more, fill=_FAILED, radius=0)


# -- which one ------------------------------------------------------------------------------------


def newest(client: LabClient, word: str) -> str:
    """Return the ID of the newest load run of a service, or of any. Raises NotFound."""
    load_ids = [
        load["id"]
        for load in client.json("GET", "/v1/loads")
        if not word or word in (load["id"], load["service"], load["service"].rpartition("/")[2])
    ]
    if not load_ids:
        name = quote(word or "web")
        hint = f"%lab load {name} -- docker service update --force {name}"
        if word.startswith(("deploy/", "deployment/")):
            hint = f"%lab load {name}"
        raise NotFound(f"no requests were sent to {word or 'a service'} yet", hint=hint)
    return str(load_ids[-1])


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the requested load run, or of the newest."""
    identifier = newest(client, words[0] if words else "")
    load = as_shown(client.json("GET", f"/v1/loads/{identifier}"))
    return draw(load), describe(load)
