"""The ownership graph Deployment → ReplicaSets → Pods → containers at each recorded moment.

It includes the Services that select the pods and the objects that the pods use.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.types import JsonDict
from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool, describe, still
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.objects.related import draw_related, links_of
from labkit.views.objects.state import Moment, kind_of, moments, pod_status_label

if TYPE_CHECKING:
    from labkit.client import LabClient

__all__ = ["objects_state", "parse_workload_args", "picture"]


_FRAMES_MAX = 600
_FEW_DEPLOYMENTS = 3
_EMPTY_MAX = 3
"""The most empty ReplicaSets to show; a Deployment keeps ten."""
_MIDDLE_X, _MIDDLE_W = 232, 196
_POD_X, _POD_W, _POD_H, _GAP = 470, 146, 62, 8
_SMALL_W, _SMALL_H = 70, 26
_MANY = 12
_COLOURS = {
    "ready": OKABE_ITO["green"],
    "running": OKABE_ITO["sky"],
    "starting": OKABE_ITO["sky"],
    "no node yet": OKABE_ITO["yellow"],
    "ending": "#8a8a8a",
    "succeeded": OKABE_ITO["blue"],
}
_STATES = {"running": OKABE_ITO["green"], "waiting": OKABE_ITO["yellow"], "terminated": "#8a8a8a"}


def parse_workload_args(words: Sequence[str]) -> tuple[str, str]:
    """Parse `[WORKLOAD] [-n NAMESPACE]` into the workload and the namespace."""
    rest, namespace = list(words), ""
    if "-n" in rest:
        at = rest.index("-n")
        namespace = rest[at + 1] if at + 1 < len(rest) else ""
        del rest[at : at + 2]
    if len(rest) > 1 or any(arg.startswith("-") for arg in rest):
        raise InvalidParameter(f"cannot read '{' '.join(words)}'", hint="%lab view objects web")
    return rest[0] if rest else "", namespace


def large_namespace(client: LabClient, words: Sequence[str]) -> str:
    """Return the namespace if no workload is named and it has too many to mean one, or else ""."""
    workload, namespace = parse_workload_args(words)
    if workload:
        return ""
    with contextlib.suppress(LabkitError):  # the request for the history reports it
        deployments = client.json("GET", "/v1/kube/objects/deployments.apps")
        homes = [deployment["metadata"]["namespace"] for deployment in deployments]
        if homes.count(namespace or "default") > _FEW_DEPLOYMENTS:
            return namespace or "default"
    return ""


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the workload's current state and latest changes."""
    if namespace := large_namespace(client, words):
        from labkit.views.compose.picture import picture as application_picture

        return application_picture(client, ["-n", namespace])
    workload, namespace = parse_workload_args(words)
    query = {"word": workload, "namespace": namespace}
    state = objects_state(client.json("GET", "/v1/kube/past", query=query))
    return still(state, lines=8), describe(state)


def objects_state(past: Mapping[str, Any]) -> JsonDict:
    """Build the view state from the response of GET /v1/kube/past."""
    _, namespace, name = past["key"].split("/")
    pool, slots = ShapePool(), _Slots()
    history = list(moments(past))
    for moment in history:
        slots.take(moment)
    frames = [_frame(past["key"], moment, pool, slots) for moment in history[-_FRAMES_MAX:]]
    kind = kind_of({"key": past["key"]})
    lost = [f"{link.kind} {link.key.rpartition('/')[2]}: {link.said}"
            for moment in history[-1:] for link in links_of(moment) if link.is_missing]  # fmt: skip
    return {
        "name": "objects",
        "title": f"{kind} {name} and its dependents",
        "facts": [f"namespace {namespace}", f"{len(frames)} changes", *lost],
        "parts": pool.parts,
        "frames": frames,
        "start": len(frames) - 1,
        "follows": True,
        "step_ms": 350,
        "error": "",
    }  # fmt: skip


class _Slots:
    """The drawing slots of pods. A pod keeps its slot under its owner for its lifetime."""

    def __init__(self) -> None:
        self.of: dict[str, int] = {}
        self.sizes: dict[int, tuple[float, float]] = {}
        """Width and height of the drawings that may be marked."""
        self.most: dict[str, int] = {}
        """The peak number of slots of each owner."""

    def take(self, moment: Moment) -> None:
        """Assign the first free slots to new pods."""
        pods = [obj for obj in moment.objects.values() if kind_of(obj) == "Pod"]
        taken = {(obj["owner"], self.of[obj["uid"]]) for obj in pods if obj["uid"] in self.of}
        for pod in pods:
            if pod["uid"] not in self.of:
                slot = next(n for n in range(len(pods)) if (pod["owner"], n) not in taken)
                taken.add((pod["owner"], slot))
                self.of[pod["uid"]] = slot
                self.most[pod["owner"]] = max(self.most.get(pod["owner"], 0), slot + 1)


def _frame(root_key: str, moment: Moment, pool: ShapePool, slots: _Slots) -> Frame:
    objects = moment.objects.values()
    root = next((obj for obj in objects if obj["key"] == root_key), None)
    placements: list[Placed] = []
    y = 6.0
    groups = [obj for obj in objects if obj is not root and kind_of(obj) != "Pod"]
    pods: dict[str, list[JsonDict]] = {}
    for obj in objects:
        if kind_of(obj) == "Pod":
            pods.setdefault(obj["owner"], []).append(obj)
    direct_pods = pods.pop(root["uid"], []) if root is not None else []
    if root is not None and kind_of(root) == "Pod":
        direct_pods = [root]
    ordered = sorted(groups, key=lambda obj: _age(obj), reverse=True)
    empty = [obj for obj in ordered if not pods.get(obj["uid"]) and not obj["facts"]["wanted"]]
    middles: list[float] = []
    for group in ordered:
        if group in empty[_EMPTY_MAX:]:
            continue
        height = _group(group, pods.get(group["uid"], []), y, placements, pool, slots)
        middles.append(y + min(height, 66) / 2)
        y += height + 14
    if direct_pods:
        y += _pods(direct_pods, _POD_X, y, placements, pool, slots) + 14
    links = list(links_of(moment))
    if links:
        y = draw_related(links, max(y, 98.0), placements, pool, slots.sizes)
    height = max(y, 92.0)
    if root is not None and kind_of(root) != "Pod":
        shape_index = pool.add(_owner(root, 180, 76))
        slots.sizes[shape_index] = 180, 76
        placements.append(Placed("root", shape_index, 8, 6))
        lines = Shapes()
        for middle in middles:
            lines.raw(_curve(188, 44, _MIDDLE_X, middle))
        if direct_pods:
            lines.raw(_curve(188, 44, _POD_X, 6 + _POD_H / 2))
        placements.insert(0, Placed("links", pool.add(lines), 0, 0))
    if not placements:
        _, _, name = root_key.split("/")
        gone = Shapes()
        gone.text(
            8, 48, f"{kind_of({'key': root_key})} {name} was deleted, with its dependents.", size=14
        )
        placements.append(Placed("gone", pool.add(gone), 0, 0))
    placements += _ring(moment.changed, root, placements, pool, slots)
    name = f"{moment.revision}:{moment.say}"
    return Frame(name, moment.clock, moment.say, height, placements)


def _ring(
    uid: str, root: JsonDict | None, placements: list[Placed], pool: ShapePool, slots: _Slots
) -> list[Placed]:
    """Return a ring around the object that has just changed."""
    key = "root" if root is not None and uid == root["uid"] and kind_of(root) != "Pod" else uid
    target = next((placement for placement in placements if placement.key == key), None)
    if target is None:
        return []
    width, height = slots.sizes[target.part]
    ring = Shapes()
    colour = OKABE_ITO["orange"]
    ring.rect(0, 0, width + 8, height + 8, stroke=colour, stroke_width=2.5, radius=12)
    return [Placed("changed", pool.add(ring), target.x - 4, target.y - 4)]


def _age(group: Mapping[str, Any]) -> tuple[int, str]:
    rollout = str(group["facts"]["rollout"])
    return int(rollout) if rollout.isdigit() else 0, group["key"]


def _curve(x: float, y: float, to_x: float, to_y: float) -> str:
    half = (x + to_x) / 2
    return (
        f'<path d="M{x:g},{y:g} C{half:g},{y:g} {half:g},{to_y:g} {to_x:g},{to_y:g}" fill="none" '
        'stroke="var(--soft)" stroke-width="1.4"/>'
    )


def _group(
    group: JsonDict,
    pods: list[JsonDict],
    y: float,
    placements: list[Placed],
    pool: ShapePool,
    slots: _Slots,
) -> float:
    """Draw a ReplicaSet or Job with its pods and return the height used."""
    is_empty = not pods and not group["facts"]["wanted"]
    box = _owner(group, _MIDDLE_W, 30 if is_empty else 66)
    if pods:
        box.raw(_curve(_MIDDLE_W, 33, _POD_X - _MIDDLE_X, 33))
    shape_index = pool.add(box)
    slots.sizes[shape_index] = _MIDDLE_W, 30 if is_empty else 66
    placements.append(Placed(group["uid"], shape_index, _MIDDLE_X, y))
    height = _pods(pods, _POD_X, y, placements, pool, slots) if pods else 0.0
    return max(height, 30 if is_empty else 66)


def _owner(owner: JsonDict, width: float, height: float) -> Shapes:
    """Draw the box of an owner object."""
    facts, box = owner["facts"], Shapes()
    dash = "4 3" if owner["is_ending"] else ""
    box.rect(0, 0, width, height, fill="var(--panel)", stroke="var(--soft)", radius=9, dash=dash)
    name = owner["key"].rpartition("/")[2]
    if height < 40:
        mark = f"revision {facts['rollout']} · " if facts["rollout"] else ""
        box.text(10, 20, fit(f"{mark}no pods · {name}", width - 18, 11), size=11, classes="s")
        return box
    revision = f" · revision {facts['rollout']}" if facts["rollout"] else ""
    box.text(10, 17, f"{kind_of(owner)}{revision}", size=11, classes="s")
    box.text(10, 34, fit_name(name, width - 18, 12.5), size=12.5, classes="m b")
    counted = f"{facts['wanted']} wanted, {facts['ready'] or 0} ready"
    box.text(10, 52, counted + (" · paused" if facts["is_paused"] else ""), size=12)
    if height > 70 and facts["images"]:
        box.text(10, 68, fit(", ".join(facts["images"]), width - 18, 11), size=11, classes="s")
    return box


def _pods(
    pods: list[JsonDict],
    x: float,
    y: float,
    placements: list[Placed],
    pool: ShapePool,
    slots: _Slots,
) -> float:
    """Draw pods in their slots and return the height used."""
    slot_count = max(slots.most.get(pods[0]["owner"], 1), 1)
    small = slot_count > _MANY
    width, height = (_SMALL_W, _SMALL_H) if small else (_POD_W, _POD_H)
    across = int((WIDTH - x) // (width + _GAP)) or 1
    highest = 0
    for pod in pods:
        slot = slots.of[pod["uid"]]
        highest = max(highest, slot)
        at_x = x + slot % across * (width + _GAP)
        at_y = y + slot // across * (height + _GAP)
        shapes = _small(pod) if small else _pod(pod)
        shape_index = pool.add(shapes)
        slots.sizes[shape_index] = width, height
        placements.append(Placed(pod["uid"], shape_index, at_x, at_y))
    return (highest // across + 1) * (height + _GAP) - _GAP


def _colour(pod: Mapping[str, Any]) -> str:
    return _COLOURS.get(pod_status_label(pod), OKABE_ITO["vermillion"])


def _small(pod: JsonDict) -> Shapes:
    box = Shapes()
    dash = "4 3" if pod["is_ending"] else ""
    box.rect(
        0, 0, _SMALL_W, _SMALL_H, fill="var(--back)", stroke=_colour(pod), stroke_width=2, dash=dash
    )
    box.text(_SMALL_W / 2, 17, pod["key"][-5:], size=11, classes="m", anchor="middle")
    return box


def _pod(pod: JsonDict) -> Shapes:
    """Draw a pod with its containers."""
    facts, box = pod["facts"], Shapes()
    dash = "4 3" if pod["is_ending"] else ""
    box.rect(0, 0, _POD_W, _POD_H, fill="var(--back)", stroke=_colour(pod), stroke_width=2,
             dash=dash, radius=9)  # fmt: skip
    name = pod["key"].rpartition("/")[2]
    short = name if len(name) <= 10 else f"…{name[-5:]}"
    box.text(9, 17, short, size=12, classes="m b")
    box.text(_POD_W - 8, 17, fit(facts["node"], 70, 11), size=11, classes="s", anchor="end")
    box.text(9, 33, fit(pod_status_label(pod), _POD_W - 16, 12), size=12)
    x = 9.0
    for container in facts["containers"]:
        label = fit(container["name"], _POD_W - 30 - x, 10.5)
        width = 17 + 6.0 * len(label)
        if x + width > _POD_W - 4:
            break
        box.rect(x, 40, width, 16, fill="var(--panel)", radius=5)
        colour = _STATES.get(container["state"], OKABE_ITO["yellow"])
        box.raw(f'<circle cx="{x + 8:g}" cy="48" r="3.5" fill="{colour}"/>')
        box.text(x + 14, 52, label, size=10.5)
        x += width + 4
    return box
