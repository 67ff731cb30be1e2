"""The drawing of a controller's failing history: its cache beside the actual state."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Shapes, fit

if TYPE_CHECKING:
    from labkit.controller import Object, Turn, Verdict


_PANEL = 462
_TOP = 74
_POD_W, _POD_H, _GAP = 103, 46, 8
_ACROSS = 4


def judge_state(verdict: Verdict, name: str) -> dict[str, Any]:
    """Build the view state of a verdict that has a fault."""
    pool = ShapePool()
    fault = verdict.fault
    assert fault is not None
    turns = verdict.history
    rows = max(
        ((len(_pods(objects)) + _ACROSS - 1) // _ACROSS for turn in turns
         for objects in (turn.there, turn.heard)), default=1,
    )  # fmt: skip
    height = _TOP + max(rows, 1) * (_POD_H + _GAP) + 8
    frames = [
        Frame(str(number), f"{number + 1}", turn.say, height, _place_panels(turn, pool, height))
        for number, turn in enumerate(turns)
    ]
    say = fault.say + (f" Think of this: {fault.hint}." if fault.hint else "")
    placements = frames[-1].things if frames else ()
    frames.append(Frame("wrong", "✗", say, height, placements))
    return {
        "name": "judge",
        "title": f"The shortest history in which {name} goes wrong",
        "facts": [f"{verdict.tried} histories tried"],
        "parts": pool.parts,
        "frames": frames,
        "start": len(frames) - 1,
        "follows": False,
        "step_ms": 2500,
        "error": "",
    }


def _pods(objects: Mapping[str, Object]) -> list[Object]:
    return [obj for key, obj in sorted(objects.items()) if key.startswith("pods/")]


def _place_panels(turn: Turn, pool: ShapePool, height: float) -> list[Placed]:
    placements = []
    sides = (("heard", "The controller's cached state", turn.heard, 2.0),
             ("there", "The actual state", turn.there, WIDTH - _PANEL - 2.0))  # fmt: skip
    for side, title, objects, left in sides:
        panel = Shapes()
        panel.rect(0, 2, _PANEL, height - 4, fill="var(--panel)", radius=10)
        panel.text(12, 22, title, size=12, classes="s")
        pod_set = next((obj for key, obj in objects.items() if key.startswith("podsets.")), None)
        heading = "PodSet web is gone"
        if pod_set is not None:
            heading = f"PodSet web: {pod_set.value['spec']['replicas']} wanted"
        panel.text(12, 46, heading, size=14, classes="b")
        placements.append(Placed(f"{side}-panel", pool.add(panel), left, 0))
        for number, pod in enumerate(_pods(objects)):
            x = left + 12 + number % _ACROSS * (_POD_W + _GAP)
            y = _TOP - 10 + number // _ACROSS * (_POD_H + _GAP)
            cached = turn.heard.get(pod.key)
            is_changed = side == "there" and (cached is None or cached.revision != pod.revision)
            shape_index = pool.add(_pod(pod, is_changed))
            placements.append(Placed(f"{side}-{pod.key}", shape_index, x, y))
    return placements


def _pod(pod: Object, is_changed: bool) -> Shapes:
    metadata, status = pod.value["metadata"], pod.value.get("status") or {}
    name, node = metadata["name"], (pod.value.get("spec") or {}).get("nodeName", "")
    phase = str(status.get("phase", "Pending")).lower()
    colour = {"running": OKABE_ITO["green"], "pending": OKABE_ITO["sky"]}.get(
        phase, OKABE_ITO["vermillion"]
    )
    if "deletionTimestamp" in metadata:
        phase, colour = "ending", "#8a8a8a"
    if name == "db-0":
        phase, node, colour = "a stranger’s", "", "var(--line)"
    box = Shapes()
    box.rect(0, 0, _POD_W, _POD_H, fill="var(--back)", stroke=colour, stroke_width=2,
             dash="4 3" if phase == "ending" else "")  # fmt: skip
    box.text(8, 18, fit(name, _POD_W - 34, 12, mono=True), size=12, classes="m b")
    box.text(8, 36, fit(f"{phase} {node}".strip(), _POD_W - 12, 10.5), size=10.5, classes="s")
    if is_changed:
        box.text(_POD_W - 7, 17, "new", size=10, anchor="end", classes="b")
    return box
