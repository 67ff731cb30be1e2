"""The board at one moment: the owners with their counts, the Pods that wait, and the nodes.

A Pod without a node waits above the nodes, so scheduling moves it down into one. Each card
names the program that acts on it.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from labkit.base.types import JsonDict
from labkit.views.common.buttons import icon_button
from labkit.views.common.frames import Frame, Placed, ShapePool
from labkit.views.common.svg import Shapes
from labkit.views.objects.busy_day import Scoreboard
from labkit.views.objects.cards import (
    CHIP_H,
    CONTAINER_H,
    NOTE_H,
    OWNER_H,
    SMALL_POD_H,
    component_chip,
    node_card,
    owner_card,
    pod_card,
    small_pod_card,
    tray_card,
    verdict_card,
)
from labkit.views.objects.records import counted_pods, kind_of, name_of
from labkit.views.objects.related import links_of, place_related
from labkit.views.objects.score_cards import SCORES_H, countdown_card, scores_card
from labkit.views.objects.state import Moment

_EDGE, _GAP, _CHIP_GAP = 5, 6, 14
_HEAD_H, _TRAY_LABEL_W, _TRAY_PAD = 27, 164, 12
_POD_W, _SMALL_W, _NODE_W = 132, 56, 150
_POD_H, _POD_H_MIN, _POD_H_MAX = 42, 35, 72
_MANY_PODS = 12
_EMPTY_MAX = 2
"""The most empty ReplicaSets to show; a Deployment keeps ten."""
_WAITING = ""
_CONTROLLED = ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob")
_SWITCHABLE = ("replicaset-controller", "default-scheduler")


class Layout:
    """The frames of one workload's moments, drawn in order: a node's Pods keep their order."""

    def __init__(
        self, root_key: str, history: Sequence[Moment], size: tuple[int, int], node_count: int
    ) -> None:
        """Lay out for a pane of `size`. The history has no nodes if the cluster has very many."""
        self.pool = ShapePool()
        self._root_key, self._width, self._height = root_key, size[0] - 2 * _EDGE, size[1]
        nodes: set[str] = set()
        most_pods = 0
        for moment in history:
            nodes |= moment.nodes.keys()
            most_pods = max(most_pods, len(_pods_of(moment)))
        self._is_small = most_pods > _MANY_PODS
        self._any_node = ""
        """The title of the one card that stands for all nodes, if they have none of their own."""
        if nodes or not node_count:
            nodes |= {pod["facts"]["node"] for each in history for pod in _pods_of(each)} - {""}
        if not nodes:
            self._any_node = f"On any of {node_count} nodes" if node_count else "On a node"
        self._nodes = sorted(nodes) or [self._any_node]
        rows = math.ceil(len(self._nodes) / max(1, size[0] // _NODE_W))
        self._columns = math.ceil(len(self._nodes) / rows)
        self._node_width = (self._width + _GAP) / self._columns - _GAP
        self._across, self._pod_width = self._pod_grid(self._node_width - _GAP)
        self._arrivals: dict[tuple[str, str], int] = {}
        """The order in which Pods came to each node."""
        self._things: list[Placed] = []

    def frame(self, moment: Moment, scoreboard: Scoreboard) -> Frame:
        """Draw the next moment."""
        self._things, y = [], float(_EDGE)
        links = list(links_of(moment))
        note_height = SCORES_H if scoreboard.is_shown else NOTE_H if moment.is_manual else 0
        if moment.objects:
            below = place_related(links, 0, [], ShapePool(), self._width + 2 * _EDGE)
            below += note_height + _GAP if note_height else 0
            y = self._owners(moment, y)
            y = self._tray(moment, y, scoreboard.countdown)
            y = self._node_rows(moment, y, self._height - below - _EDGE)
        else:
            gone, root = Shapes(), {"key": self._root_key}
            gone.text(0, 13, f"{kind_of(root)} {name_of(root)} was deleted.", size=13, classes="b")
            self._place("gone", gone, 0, y)
            y += _HEAD_H
        # A Pod is in front of the nodes, also while it moves from above into one.
        pods = {pod["uid"] for pod in _pods_of(moment)}
        self._things.sort(key=lambda placed: (placed.key.startswith("delete "), placed.key in pods))
        y = place_related(links, y, self._things, self.pool, self._width + 2 * _EDGE)
        if scoreboard.is_shown:
            scores = scores_card(scoreboard, self._width, is_manual=moment.is_manual)
            self._place("scores", scores, 0, y)
        elif moment.is_manual:
            self._place("verdict", verdict_card(moment.verdict, self._width), 0, y)
        y += note_height + _EDGE if note_height else 0
        changed = [moment.changed, f"by {moment.actor}", f"by {moment.actor.partition(' ')[0]}"]
        name = f"{moment.revision}:{moment.say}"
        return Frame(name, moment.clock, moment.say, y, self._things, changed)

    def _place(self, key: str, shapes: Shapes, x: float, y: float) -> None:
        self._things.append(Placed(key, self.pool.add(shapes), _EDGE + x, y))

    def _chip(self, moment: Moment, actor: str, label: str, right: float, y: float) -> None:
        """Name the program that acts on a card, across the card's upper edge."""
        chip = component_chip(label, is_off=moment.is_manual and actor in _SWITCHABLE)
        self._place(f"by {actor}", chip, right - 10, y - CHIP_H / 2)

    def _owners(self, moment: Moment, y: float) -> float:
        """Draw the workload, and below it the ReplicaSets or Jobs that it owns."""
        owners = [obj for obj in moment.objects.values() if kind_of(obj) != "Pod"]
        owners.sort(key=lambda obj: (obj["key"] == self._root_key, _age(obj)), reverse=True)
        empty, previous_kind = 0, ""
        for owner in owners:
            is_root, pods = owner["key"] == self._root_key, counted_pods(owner, moment.objects)
            if not (is_root or pods or owner["facts"]["wanted"]):
                empty += 1
                if empty > _EMPTY_MAX:
                    continue
            inset, has_slots = 0 if is_root else 16, not (is_root and owners[1:])
            card = owner_card(
                owner, pods, self._width - inset, has_slots=has_slots, is_manual=moment.is_manual
            )
            kind = kind_of(owner)
            has_chip = kind != previous_kind and kind in _CONTROLLED
            y += _CHIP_GAP - _GAP if has_chip else 0
            self._place(owner["uid"], card, inset, y)
            if has_chip:
                actor = f"{kind.lower()}-controller"
                self._chip(moment, actor, f"{kind} controller", self._width, y)
            y, previous_kind = y + OWNER_H + _GAP, kind
        if empty > _EMPTY_MAX:
            note, resource = Shapes(), owners[-1]["key"].partition(".")[0]
            note.text(16, 10, f"and {empty - _EMPTY_MAX} more without Pods: kubectl get {resource}")
            self._place("empty owners", note, 0, y)
            y += 12
        return y

    def _tray(self, moment: Moment, y: float, countdown: int) -> float:
        """Draw the Pods that have no node yet. Before a busy day, its countdown has their place."""
        y += _CHIP_GAP - _GAP
        pods, room = self._pods_on(moment, _WAITING), self._width - _TRAY_LABEL_W
        (across, width), height = self._pod_grid(room), self._pod_height(moment)
        rows = max(1, math.ceil(len(pods) / across))
        tray_height = max(_POD_H + _GAP, rows * (height + _GAP)) + _TRAY_PAD
        if countdown and not pods:
            card = countdown_card(countdown, self._width, tray_height, is_manual=moment.is_manual)
            self._place("waiting", card, 0, y)
            return y + tray_height + _GAP
        note = f"{len(pods)} Pod{'s' * (len(pods) > 1)}" if pods else "no Pod"
        if pods and moment.is_manual:
            note = "drag a Pod to one"
        self._place("waiting", tray_card(self._width, tray_height, note, is_empty=not pods), 0, y)
        self._chip(moment, "default-scheduler", "scheduler", self._width, y)
        corner = _TRAY_LABEL_W, y + _TRAY_PAD
        self._pod_cells(moment, _WAITING, corner, (width, height), (across, rows))
        return y + tray_height + _GAP

    def _node_rows(self, moment: Moment, y: float, floor: float) -> float:
        """Draw the nodes with their Pods. In a dock, they share the room down to `floor`."""
        begins = range(0, len(self._nodes), self._columns)
        share = (floor - y + _GAP) / len(begins) - _CHIP_GAP - _HEAD_H
        for begin in begins:
            names = self._nodes[begin : begin + self._columns]
            most = max(len(self._pods_on(moment, name)) for name in names)
            rows, height = max(1, math.ceil(most / self._across)), self._pod_height(moment)
            if self._height and not self._is_single_pod:
                rows = max(rows, min(2 if not self._is_small else 4, int(share // (height + _GAP))))
                if not self._is_small:
                    height = max(_POD_H_MIN, min(_POD_H_MAX, share / rows - _GAP))
            y += _CHIP_GAP - _GAP
            node_height = _HEAD_H + rows * (height + _GAP)
            for number, name in enumerate(names):
                x, node = number * (self._node_width + _GAP), moment.nodes.get(name)
                card = node_card(name, node, self._node_width, node_height)
                self._place(node["uid"] if node else f"node {name}", card, x, y)
                actor = "kubelet" if self._any_node else f"kubelet {name}"
                self._chip(moment, actor, "kubelet", x + self._node_width, y)
                corner, size = (x + _GAP, y + _HEAD_H), (self._pod_width, height)
                self._pod_cells(moment, name, corner, size, (self._across, rows))
            y += node_height + _GAP
        return y

    def _pod_cells(
        self,
        moment: Moment,
        node: str,
        corner: tuple[float, float],
        size: tuple[float, float],
        grid: tuple[int, int],
    ) -> None:
        """Draw a node's Pods without gaps in a grid of columns and rows, and the free cells."""
        pods, free, (width, height) = self._pods_on(moment, node), Shapes(), size
        for number in range(grid[0] * grid[1]):
            row, column = divmod(number, grid[0])
            x, y = column * (width + _GAP), row * (height + _GAP)
            if number >= len(pods):
                free.raw(
                    f'<rect x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}" rx="8" '
                    'fill="var(--back)" fill-opacity=".45" pointer-events="none"/>'
                )
                continue
            pod, x, y = pods[number], corner[0] + x, corner[1] + y
            self._place(pod["uid"], self._pod(pod, size), x, y)
            if moment.is_manual and not self._is_small:
                button, key = Shapes(), f"delete {pod['uid']}"
                icon_button(button, 0, 0, key, "bin", "Delete this Pod")
                self._place(key, button, x + width - 15, y + min(height / 2 - 10, 16))
        self._place(f"free {node}", free, *corner)

    @property
    def _is_single_pod(self) -> bool:
        return self._root_key.startswith("pods/")

    def _pod_grid(self, room: float) -> tuple[int, float]:
        """Return how many Pods fit side by side in `room` pixels, and their width."""
        across = max(1, int(room // ((_SMALL_W if self._is_small else _POD_W) + _GAP)))
        across = 1 if self._is_single_pod else across
        return across, room / across - _GAP

    def _pod_height(self, moment: Moment) -> float:
        if self._is_small:
            return SMALL_POD_H
        listed = [pod["facts"]["containers"] for pod in _pods_of(moment) if self._is_single_pod]
        return _POD_H + CONTAINER_H * max(map(len, listed), default=0)

    def _pods_on(self, moment: Moment, node: str) -> list[JsonDict]:
        """Return a node's Pods in the order of their arrival."""
        pods = [pod for pod in _pods_of(moment) if self._node_of(pod) == node]
        for pod in pods:
            self._arrivals.setdefault((node, pod["uid"]), len(self._arrivals))
        return sorted(pods, key=lambda pod: self._arrivals[node, pod["uid"]])

    def _node_of(self, pod: JsonDict) -> str:
        node = str(pod["facts"]["node"])
        return node and (self._any_node or node)

    def _pod(self, pod: JsonDict, size: tuple[float, float]) -> Shapes:
        if self._is_small:
            return small_pod_card(pod, size[0])
        facts, is_root = pod["facts"], pod["key"] == self._root_key
        is_released = not pod["owner"] and not is_root
        labels = facts.get("labels", {}) if is_released else facts.get("stray_labels")
        if labels is not None:
            note = ",".join(map("=".join, labels.items())) or "no labels"
            note = f"orphan, {note}" if is_released else note
        elif self._any_node and facts["node"]:
            note = facts["node"]
        else:
            note = facts["address"] if is_root else facts["containers"][0]["image"]
        is_counted = not pod["is_ending"] and labels is None
        return pod_card(pod, size, note, is_counted=is_counted, lists_containers=is_root)


def _pods_of(moment: Moment) -> list[JsonDict]:
    return [obj for obj in moment.objects.values() if kind_of(obj) == "Pod"]


def _age(group: JsonDict) -> tuple[int, str]:
    rollout = str(group["facts"]["rollout"])
    return int(rollout) if rollout.isdigit() else 0, group["key"]
