"""The board at one moment: the owners with their counts, the Pods that wait, and the nodes.

A Pod without a node waits above the nodes, so scheduling moves it down into one.
"""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.types import JsonDict
from labkit.views.common.buttons import icon_button
from labkit.views.common.frames import Frame, Placed, ShapePool
from labkit.views.common.svg import Shapes
from labkit.views.objects.busy_day import Day
from labkit.views.objects.cards import (
    NOTE_H,
    OWNER_H,
    node_card,
    owner_card,
    pod_card,
    scores_card,
    small_pod_card,
    verdict_card,
)
from labkit.views.objects.records import counted_pods, kind_of, name_of
from labkit.views.objects.related import links_of, place_related
from labkit.views.objects.state import Moment

_EDGE, _GAP = 5, 8
_HEAD_H, _TRAY_H, _NODE_H = 30, 74, 84
_POD_W, _SMALL_W, _NODE_W = 132, 56, 150
_MANY_PODS = 12
_EMPTY_MAX = 2
"""The most empty ReplicaSets to show; a Deployment keeps ten."""
_WAITING, _ANY_NODE = "", "On a node"
_COMPONENTS = {
    "Deployment": ("deployment-controller", "replicaset-controller"),
    "ReplicaSet": ("replicaset-controller",),
    "StatefulSet": ("statefulset-controller",),
    "DaemonSet": ("daemonset-controller",),
    "Job": ("job-controller",),
    "CronJob": ("cronjob-controller", "job-controller"),
}
_SWITCHABLE = ("replicaset-controller", "default-scheduler")


class Layout:
    """The frames of one workload's moments, drawn in order: a Pod keeps its place on its node."""

    def __init__(
        self, root_key: str, history: Sequence[Moment], width: int, height: int = 0
    ) -> None:
        self.pool = ShapePool()
        self._root_key, self._width, self._height = root_key, width - 2 * _EDGE, height
        nodes, most_pods = set(), 0
        for moment in history:
            pods = _pods_of(moment)
            nodes |= {*moment.nodes, *(pod["facts"]["node"] for pod in pods)} - {""}
            most_pods = max(most_pods, len(pods))
        self._is_small = most_pods > _MANY_PODS
        self._nodes = sorted(nodes) if 0 < len(nodes) <= width // _NODE_W else [_ANY_NODE]
        self._slots: dict[str, dict[str, int]] = {}
        self._things: list[Placed] = []

    def frame(self, moment: Moment, days: Sequence[Day] = ()) -> Frame:
        """Draw the next moment, with the scores of the busy `days` if there are any."""
        self._things = []
        y = self._components(moment)
        if moment.objects:
            y = self._owners(moment, y)
            y = self._tray(moment, y)
        links = list(links_of(moment))
        has_note = bool(days) or moment.is_manual
        below = place_related(links, 0, [], ShapePool(), self._width)
        below += NOTE_H + _GAP if has_note else 0
        if moment.objects:
            y = self._node_row(moment, y, self._height - below - _EDGE)
        else:
            gone, root = Shapes(), {"key": self._root_key}
            gone.text(0, 13, f"{kind_of(root)} {name_of(root)} was deleted.", size=13, classes="b")
            self._place("gone", gone, 0, y)
            y += _HEAD_H
        y = place_related(links, y, self._things, self.pool, self._width + 2 * _EDGE)
        if days:
            self._place("scores", scores_card(days, self._width), 0, y)
        elif moment.is_manual:
            self._place("verdict", verdict_card(moment.verdict, self._width), 0, y)
        y += NOTE_H + _EDGE if has_note else 0
        changed = [moment.changed, f"by {moment.actor.partition(' ')[0]}"]
        name = f"{moment.revision}:{moment.say}"
        return Frame(name, moment.clock, moment.say, y, self._things, changed)

    def _place(self, key: str, shapes: Shapes, x: float, y: float) -> None:
        self._things.append(Placed(key, self.pool.add(shapes), _EDGE + x, y))

    def _components(self, moment: Moment) -> float:
        """Draw who acts on these objects, in the order in which they do."""
        kinds = {f"{kind.lower()}-controller": f"{kind} controller" for kind in _COMPONENTS}
        labels = {
            name: kinds[name] for name in _COMPONENTS.get(kind_of({"key": self._root_key}), ())
        }
        labels |= {"default-scheduler": "scheduler", "kubelet": "kubelet"}
        x, y = 0.0, float(_EDGE)
        for name, label in labels.items():
            is_off = moment.is_manual and name in _SWITCHABLE
            text = f"{label}: off" if is_off else label
            width, chip = 6.6 * len(text) + 18, Shapes()
            if x + width > self._width:
                x, y = 0, y + 26
            chip.rect(0, 0, width, 20, stroke="var(--line)", dash="4 3" * is_off, radius=10)
            chip.text(width / 2, 14, text, classes="s" if is_off else "", anchor="middle")
            self._place(f"by {name}", chip, x, y)
            x += width + 10
        return y + 20 + _GAP

    def _owners(self, moment: Moment, y: float) -> float:
        """Draw the workload, and below it the ReplicaSets or Jobs that it owns."""
        owners = [obj for obj in moment.objects.values() if kind_of(obj) != "Pod"]
        owners.sort(key=lambda obj: (obj["key"] == self._root_key, _age(obj)), reverse=True)
        empty = 0
        for owner in owners:
            is_root, pods = owner["key"] == self._root_key, counted_pods(owner, moment.objects)
            if not (is_root or pods or owner["facts"]["wanted"]):
                empty += 1
                if empty > _EMPTY_MAX:
                    continue
            inset, has_slots = 0 if is_root else 2 * _GAP, not (is_root and owners[1:])
            card = owner_card(
                owner, pods, self._width - inset, has_slots=has_slots, is_manual=moment.is_manual
            )
            self._place(owner["uid"], card, inset, y)
            y += OWNER_H + _EDGE
        return y + 2

    def _tray(self, moment: Moment, y: float) -> float:
        """Draw the Pods that have no node yet."""
        behind, shapes = len(self._things), Shapes()
        height = max(_TRAY_H, self._pods(moment, _WAITING, (0, y + 24, self._width)) - y)
        shapes.rect(0, 0, self._width, height, stroke="var(--line)", dash="5 4", radius=10)
        has_move = moment.is_manual and len(self._things) > behind
        label = "Waiting for a node" + (": drag a Pod to one, or click it" if has_move else "")
        shapes.text(10, 17, label, classes="s")
        self._things.insert(behind, Placed("waiting", self.pool.add(shapes), _EDGE, y))
        return y + height + _GAP

    def _node_row(self, moment: Moment, y: float, floor: float) -> float:
        """Draw the nodes with their Pods. They reach down to `floor` at least."""
        pitch, behind = (self._width + _GAP) / len(self._nodes), len(self._things)
        bottom = max(floor, y + _NODE_H)
        for number, name in enumerate(self._nodes):
            place = (number * pitch, y + _HEAD_H, pitch - _GAP)
            bottom = max(bottom, self._pods(moment, name, place))
        for number, name in enumerate(self._nodes):
            node = moment.nodes.get(name)
            part = self.pool.add(node_card(name, node, pitch - _GAP, bottom - y))
            key = node["uid"] if node else f"node {name}"
            self._things.insert(behind, Placed(key, part, _EDGE + number * pitch, y))
        # A Pod is in front of the nodes, also while it moves from above into one.
        pods = {pod["uid"] for pod in _pods_of(moment)}
        self._things.sort(key=lambda placed: (placed.key.startswith("delete "), placed.key in pods))
        return bottom + _GAP

    def _pods(self, moment: Moment, node: str, place: tuple[float, float, float]) -> float:
        """Draw the Pods of a node from a corner, within a width. Return the y below them."""
        (left, top, room), bottom = place, 0.0
        pods = [pod for pod in _pods_of(moment) if self._node_of(pod) == node]
        slots = self._take_slots(node, pods)
        width = self._pod_width()
        across = max(1, int((room - _GAP + 1) // (width + _GAP)))
        for pod in pods:
            shapes, height = self._pod(pod, width)
            row, position = divmod(slots[pod["uid"]], across)
            x, y = left + _GAP + position * (width + _GAP), top + row * (height + _GAP)
            self._place(pod["uid"], shapes, x, y)
            if moment.is_manual and not self._is_small:
                button = Shapes()
                icon_button(button, 0, 0, f"delete {pod['uid']}", "bin", "Delete this Pod")
                self._place(f"delete {pod['uid']}", button, x + width - 11, y + 10)
            bottom = max(bottom, y + height + _GAP - 2)
        return bottom

    def _pod_width(self) -> float:
        """Return the width of every Pod, so that a Pod keeps it when it moves to a node."""
        room = (self._width + _GAP) / len(self._nodes) - 2 * _GAP
        across = max(1, int(room // ((_SMALL_W if self._is_small else _POD_W) + _GAP)))
        return room / (1 if self._root_key.startswith("pods/") else across) - _GAP

    def _node_of(self, pod: JsonDict) -> str:
        node = str(pod["facts"]["node"])
        return node if node in (_WAITING, *self._nodes) else _ANY_NODE

    def _take_slots(self, node: str, pods: Sequence[JsonDict]) -> dict[str, int]:
        """Return each pod's slot: the one that it had before, or else the first free one."""
        previous = self._slots.get(node, {})
        slots = {pod["uid"]: previous[pod["uid"]] for pod in pods if pod["uid"] in previous}
        free = iter(sorted(set(range(len(pods))) - set(slots.values())))
        for pod in pods:
            if pod["uid"] not in slots:
                slots[pod["uid"]] = next(free)
        self._slots[node] = slots
        return slots

    def _pod(self, pod: JsonDict, width: float) -> tuple[Shapes, float]:
        if self._is_small:
            return small_pod_card(pod, width)
        facts, is_root = pod["facts"], pod["key"] == self._root_key
        is_released = not pod["owner"] and not is_root
        labels = facts.get("labels", {}) if is_released else facts.get("stray_labels")
        if labels is not None:
            note = ",".join(map("=".join, labels.items())) or "no labels"
            note = f"orphan, {note}" if is_released else note
        elif self._node_of(pod) == _ANY_NODE:
            note = facts["node"]
        else:
            note = facts["address"] if is_root else facts["containers"][0]["image"]
        is_counted = not pod["is_ending"] and labels is None
        return pod_card(pod, width, note, is_counted=is_counted, lists_containers=is_root)


def _pods_of(moment: Moment) -> list[JsonDict]:
    return [obj for obj in moment.objects.values() if kind_of(obj) == "Pod"]


def _age(group: JsonDict) -> tuple[int, str]:
    rollout = str(group["facts"]["rollout"])
    return int(rollout) if rollout.isdigit() else 0, group["key"]
