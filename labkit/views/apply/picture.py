"""The drawing of a request's trace: a sequence diagram with each step's action and duration."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from textwrap import wrap
from typing import TYPE_CHECKING, Any

from labkit.base.types import JsonDict
from labkit.views.apply.state import ComponentAction, lanes_of, outcome, steps_of
from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool, describe, still
from labkit.views.common.svg import Shapes
from labkit.views.objects.picture import parse_workload_args
from labkit.views.objects.records import kind_of

if TYPE_CHECKING:
    from labkit.client import LabClient


_STORE_W, _TIME_W, _HEAD_H, _BOX_H = 72, 96, 48, 22
_LANE_W_MIN = 72

Bounds = tuple[float, float, float]
"""The left edge, the vertical middle and the width of a step's box."""


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the latest request for a workload."""
    workload, namespace = parse_workload_args(words)
    query = {"word": workload, "namespace": namespace}
    state = apply_state(client.json("GET", "/v1/kube/past", query=query))
    state["start"] = len(state["frames"]) - 1
    return still(state, lines=len(state["frames"])), describe(state)


def apply_state(past: Mapping[str, Any], width: int = WIDTH) -> JsonDict:
    """Build the view state from the response of GET /v1/kube/past."""
    steps = steps_of(past)
    name = past["key"].rpartition("/")[2]
    pool = ShapePool()
    width = max(width, _STORE_W + _TIME_W + _LANE_W_MIN * (len(lanes_of(steps)) - 1))
    frames = _frames(steps, pool, width - _TIME_W) if steps else [_empty_frame()]
    return {
        "name": "apply",
        "title": f"The last request for {kind_of(past)} {name}, step by step",
        "facts": outcome(past, steps),
        "width": width,
        "parts": pool.parts,
        "frames": frames,
        "start": 0,
        "follows": False,
        "step_ms": 2500,
        "error": "",
    }


def _empty_frame() -> Frame:
    say = "No change to it has been requested since the cluster started."
    return Frame("nothing", "", say, 20, ())


def _frames(steps: Sequence[ComponentAction], pool: ShapePool, time_x: float) -> list[Frame]:
    lanes = [lane for lane in lanes_of(steps) if lane != "store"]
    pitch = (time_x - _STORE_W) / len(lanes)
    columns = {
        lane: (_STORE_W + number * pitch + 3, pitch - 6) for number, lane in enumerate(lanes)
    }
    columns["store"] = 2, _STORE_W - 14
    rows = sum(step.lane != "store" for step in steps)
    row_h = max(25.0, min(34.0, 400 / rows))
    boxes, y = [], _HEAD_H - row_h / 2
    for step in steps:
        y += 0 if step.lane == "store" else row_h  # a write shares the row of its cause
        x, lane_w = columns[step.lane]
        width = lane_w if step.lane == "store" else max(lane_w, 6.8 * len(step.action) + 8)
        if step.lane != "store":  # alone in its row, so it may be wider than its lane
            x = min(max(_STORE_W + 3, x + (lane_w - width) / 2), time_x - width)
        boxes.append((x, y, width))
    bottom = y + row_h / 2
    shapes = Shapes()
    _draw_lanes(shapes, columns, bottom)
    shapes.text(time_x + 6, 26, "Duration", size=12.5, classes="b")
    _draw_arrows(shapes, steps, boxes, columns)
    _draw_steps(shapes, steps, boxes, time_x)
    background, frames = Placed("diagram", pool.add(shapes), 0, 0), []
    for number, (step, (x, y, width)) in enumerate(zip(steps, boxes, strict=True)):
        ring = Shapes()
        ring.rect(-2, -_BOX_H / 2 - 2, width + 4, _BOX_H + 4, stroke="var(--fg)", stroke_width=2.5)
        placements = [background, Placed("ring", pool.add(ring), x, y)]
        time = f"{number + 1:>2} · {_ms(step.took_s)}" if step.took_s else f"{number + 1:>2}"
        frames.append(Frame(f"{step.began}:{number}", time, step.say, bottom + 28, placements))
    return frames


def _ms(seconds: float) -> str:
    milliseconds = seconds * 1000
    if milliseconds >= 1000:
        return f"{seconds:.1f} s"
    return f"{milliseconds:.1f} ms" if milliseconds < 9.95 else f"{milliseconds:.0f} ms"


def _colour(lane: str) -> str:
    if lane == "store":
        return diagram.DATA
    return diagram.WORK if lane.startswith(("kubelet ", "runtime ")) else diagram.CONTROL


def _draw_lanes(shapes: Shapes, columns: Mapping[str, tuple[float, float]], bottom: float) -> None:
    for lane, (x, width) in columns.items():
        diagram.box(shapes, x, 2, width, 38, _colour(lane), tint=0.3)
        lines = wrap(
            lane, max(10, int(width / 7.5)), max_lines=2, placeholder="…", break_on_hyphens=False
        )
        for number, line in enumerate(lines):
            y = 33 - 7.5 * len(lines) + 15 * number
            shapes.text(x + width / 2, y, line, classes="b", anchor="middle")
        shapes.rect(x + width / 2 - 0.75, 41, 1.5, bottom - 41, fill="var(--line)", radius=0)
    y = bottom + 16
    diagram.arrow(shapes, (44, y), (8, y), weight=1.4)
    shapes.text(52, y + 4, "write through the API server", classes="s")
    diagram.arrow(shapes, (232, y), (262, y), weight=1.2, dashed=True)
    shapes.text(268, y + 4, "watch event", classes="s")
    diagram.arrow(shapes, (358, y), (388, y), weight=1.4, colour=diagram.WORK)
    shapes.text(394, y + 4, "call to the runtime", classes="s")


def _draw_arrows(
    shapes: Shapes,
    steps: Sequence[ComponentAction],
    boxes: Sequence[Bounds],
    columns: Mapping[str, tuple[float, float]],
) -> None:
    """Draw the writes and watch events. Only a kubelet calls anything but the API server."""
    middles = {lane: x + width / 2 for lane, (x, width) in columns.items()}
    api, actor = middles["API server"], "API server"
    for number, (step, (x, y, width)) in enumerate(zip(steps, boxes, strict=True)):
        if step.lane == "store":
            y += 5 * bool(number > 1)
            diagram.arrow(shapes, (boxes[number - 1][0], y), (x + width, y), weight=1.4)
            if number > 1:
                shapes.raw(f'<circle cx="{api:g}" cy="{y:g}" r="4" fill="{diagram.CONTROL}"/>')
        elif step.lane.startswith("runtime "):
            if kubelet := middles.get(step.lane.replace("runtime on", "kubelet of")):
                diagram.arrow(shapes, (kubelet, y), (x, y), weight=1.4, colour=diagram.WORK)
        else:
            if step.lane != actor or steps[number - 1].is_wait:
                diagram.arrow(shapes, (api, y - 5), (x, y - 5), weight=1.2, dashed=True)
            actor = step.lane


def _draw_steps(
    shapes: Shapes, steps: Sequence[ComponentAction], boxes: Sequence[Bounds], time_x: float
) -> None:
    """Draw each step's box, and each row's duration as a bar. Waiting has no bar."""
    rows: dict[float, list[ComponentAction]] = {}
    for step, (x, y, width) in zip(steps, boxes, strict=True):
        rows.setdefault(y, []).append(step)
        colour = diagram.PLAIN if step.is_wait else _colour(step.lane)
        shapes.rect(x, y - _BOX_H / 2, width, _BOX_H, fill="var(--back)")
        diagram.box(shapes, x, y - _BOX_H / 2, width, _BOX_H, colour, dashed=step.is_wait)
        shapes.text(x + width / 2, y + 4, step.action, anchor="middle")
    working = [sum(step.took_s for step in row if not step.is_wait) for row in rows.values()]
    scale = (_TIME_W - 64) / max(0.001, *working)
    for y, row in rows.items():
        x = time_x + 6
        for step in row:
            if not step.is_wait:
                length = max(1.0, step.took_s * scale)
                shapes.rect(x, y - 5, length, 10, fill=_colour(step.lane), radius=1)
                x += length
        total = _ms(sum(step.took_s for step in row))
        shapes.text(x + 5, y + 4, f"{total} idle" if row[0].is_wait else total, size=12)
