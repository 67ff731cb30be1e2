"""The rollout view as text and as a drawing: replicas by version, and the requests below them."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence
from shlex import quote
from typing import TYPE_CHECKING

from labkit.base.errors import NotFound
from labkit.client.diagnosis.load_results import as_shown, title_of
from labkit.client.diagnosis.lost_writes import explanation_of, heading_of, totals_of
from labkit.load.results import (
    DisturbanceResult,
    LoadTimeline,
    PhaseChange,
    ReplicaChange,
    RequestBucket,
    RequestLoss,
)
from labkit.load.steps import RELEASE_STEPS
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit
from labkit.views.rollout.application import activity_title, draw_application
from labkit.views.rollout.chart import (
    BUCKET_S,
    FAILED,
    REQUEST_COLOURS,
    Scale,
    draw_bars,
    draw_range,
    draw_seconds,
)

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDTH, _LEFT, _RIGHT = 600, 64, 18
_TOP, _REPLICAS, _GAP, _REQUESTS = 92, 150, 40, 84
_PERIOD_GAP_S = 2.0
_COLOURS = [OKABE_ITO[name] for name in ("sky", "orange", "green", "purple", "blue", "yellow")]


# -- text -----------------------------------------------------------------------------------------


def describe(load: LoadTimeline) -> str:
    """Return the view as text, for screen readers and terminals."""
    began = load["started_at"]
    lines = [f"{load['service']}: {_outcome(load)}."]
    events = []
    for sample in load["replicas"]:
        running = ", ".join(f"{count} × {name}" for name, count in sample["versions"].items())
        events.append((sample["at"], running or "no replica is ready"))
    events += [(sample["at"], sample["phase"] or "settled") for sample in load["phases"]]
    for result in _disturbances(load):
        title = title_of(result, load)
        events.append((result["started_at"], f"{title} begins: {result['action']}"))
        events.append((result["ended_at"], f"{title} ends: {result['verdict']}"))
    for activity in load.get("activities", ()) if _is_about_application(load) else ():
        title, outcome = activity_title(activity), "fails" if activity["has_failed"] else "ends"
        events.append((activity["started_at"], f"{title} begins"))
        events += [(activity["ended_at"], f"{title} {outcome}")] if activity["ended_at"] else []
    events += _failure_periods(load["buckets"])
    events.sort(key=lambda event: event[0])
    lines += [f"  {max(at - began, 0):6.1f} s  {text}" for at, text in events]
    lines += [f"  {count} × {reason}" for reason, count in load["failures"].items()]
    for cause in load.get("causes", ()):
        times = ", ".join(f"{start - began:.1f} s" for start, _ in cause["spans"])
        lost = f"{cause['failed']} lost, from {times}: " if times else ""
        lines.append(f"  {lost}{explanation_of(cause)}")
    if writes := load.get("writes"):
        lines += [f"  {heading_of(item, load)} {explanation_of(item)}" for item in writes["causes"]]
        lines.append(f"  {totals_of(writes)}")
    if left_alone := load.get("left_alone"):
        lines.append(f"  Not disturbed: {', '.join(left_alone)}")
    return "\n".join(lines)


def _is_about_application(load: LoadTimeline) -> bool:
    """Return whether a run has more to show than one workload's replicas and requests."""
    return (
        "writes" in load
        or any(aim != load["service"] for aim in load.get("aims", ()))
        or any(activity["kind"] == "job" for activity in load.get("activities", ()))
        or any(result["name"] in RELEASE_STEPS for result in load.get("disturbances", ()))
    )


def _disturbances(load: LoadTimeline) -> list[DisturbanceResult]:
    return [result for result in load.get("disturbances", ()) if not result["skipped"]]


def _failure_periods(buckets: Sequence[RequestBucket]) -> list[tuple[float, str]]:
    """Return the start and the description of each period in which requests kept failing."""
    periods: list[list[RequestBucket]] = []
    for bucket in buckets:
        if bucket["failed"]:
            if not periods or bucket["at"] - periods[-1][-1]["at"] > _PERIOD_GAP_S:
                periods.append([])
            periods[-1].append(bucket)
    events = []
    for period in periods:
        count = sum(bucket["failed"] for bucket in period)
        length_s = period[-1]["at"] - period[0]["at"] + BUCKET_S
        text = f"{count} requests failed within {length_s:g} s" if count > 1 else "1 request failed"
        events.append((period[0]["at"], text))
    return events


def _outcome(load: LoadTimeline) -> str:
    failed = load["failed"]
    summary = f"{load['answered'] + failed} requests, {failed or 'none'} of them failed"
    return f"{summary}; median latency {load['p50_ms']:.0f} ms" if load["answered"] else summary


# -- the picture ----------------------------------------------------------------------------------


def draw(load: LoadTimeline) -> str:
    """Return the view as an SVG document."""
    if _is_about_application(load):
        return draw_application(load, describe(load))
    title = f"{load['service']} under load"
    drawing = Drawing(_WIDTH, title, describe(load))
    state = "running" if load["running"] else "ended"
    rate = load.get("actual_rate", load["rate"])
    drawing.heading(18, 32, title, f"{rate:g} requests per second · {state}", 15)
    drawing.text(18, 54, fit(_outcome(load), _WIDTH - 36, 13), size=13,
                 fill=FAILED if load["failed"] else "")  # fmt: skip
    scale = Scale(load, _LEFT, _WIDTH - _RIGHT)
    colours = _colours(load["replicas"])
    x = float(_LEFT)
    for name, colour in colours.items():
        drawing.rect(x, _TOP - 23, 12, 12, fill=colour, radius=3)
        drawing.text(x + 17, _TOP - 13, fit(name, 200), size=12)
        x += 40 + 6.8 * min(len(name), 30)
    _replicas(drawing, load["replicas"], scale, colours)
    starts = [
        PhaseChange(at=item["started_at"], phase=item["name"]) for item in _disturbances(load)
    ]
    _phases(drawing, starts or load["phases"], scale)
    bottom = _TOP + _REPLICAS + _GAP + _REQUESTS
    drawing.text(18, bottom - _REQUESTS - 9, "requests/s", size=12, classes="s")
    draw_bars(drawing, load["buckets"], REQUEST_COLOURS, scale, bottom - _REQUESTS, bottom)
    draw_seconds(drawing, scale, bottom + 16)
    y = bottom + 28
    for cause in load.get("causes", ()):
        y = _cause(drawing, cause, scale, y)
    return drawing.document(y)


def _cause(drawing: Drawing, cause: RequestLoss, scale: Scale, top: int) -> int:
    """Draw when one cause lost requests, with its explanation. Return where the next one begins."""
    drawing.rect(_LEFT, top + 7, _WIDTH - _LEFT - _RIGHT, 1, fill="var(--line)", radius=0)
    colour = "var(--soft)" if cause["unavoidable"] else FAILED
    for start, end in cause["spans"]:
        width = max(3.0, scale.x(end) - scale.x(start))
        drawing.rect(scale.x(start), top + 2, width, 11, fill=colour, radius=0)
    y = top + 28
    drawing.text(_LEFT, y, f"{cause['failed']} lost: {cause['label']}", size=12, classes="b")
    for line in textwrap.wrap(explanation_of(cause).replace("`", ""), 78, break_on_hyphens=False):
        y += 16
        drawing.text(_LEFT, y, line, size=12)
    return y + 14


def _colours(replicas: Sequence[ReplicaChange]) -> dict[str, str]:
    """Return each version's colour, in order of appearance."""
    names = dict.fromkeys(name for sample in replicas for name in sample["versions"])
    return {name: _COLOURS[index % len(_COLOURS)] for index, name in enumerate(names)}


def _replicas(
    drawing: Drawing, replicas: Sequence[ReplicaChange], scale: Scale,
    colours: Mapping[str, str],
) -> None:  # fmt: skip
    """Draw the ready replicas as areas stacked by version."""
    peak = max((sum(sample["versions"].values()) for sample in replicas), default=0) or 1
    bottom = _TOP + _REPLICAS
    drawing.text(18, _TOP - 9, "replicas", size=12, classes="s")
    draw_range(drawing, scale, _TOP, bottom, peak)
    ends = [scale.x(sample["at"]) for sample in replicas[1:]] + [scale.x(scale.began + scale.span)]
    for number, (sample, end) in enumerate(zip(replicas, ends, strict=False)):
        start, y = scale.x(sample["at"] if number else scale.began), float(bottom)
        for name, colour in colours.items():
            height = _REPLICAS * sample["versions"].get(name, 0) / peak
            y -= height
            if height and end > start:
                drawing.rect(start, y, end - start + 0.3, height, fill=colour, radius=0)


def _phases(drawing: Drawing, phases: Sequence[PhaseChange], scale: Scale) -> None:
    """Mark the start of each update phase that the orchestrator reported."""
    free = [0.0, 0.0]
    """The first free x position on each of the two label lines."""
    for phase in phases:
        x, label = scale.x(phase["at"]), (phase["phase"] or "settled").replace("_", " ")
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
    return picture_of(
        as_shown(client.json("GET", f"/v1/loads/{identifier}"), client.selection.help)
    )


def picture_of(load: LoadTimeline) -> tuple[str, str]:
    """Return the SVG and text of a load run."""
    return draw(load), describe(load)
