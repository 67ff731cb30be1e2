"""The animation frames of the cluster view, one for each snapshot of a swarm."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from labkit.base.types import JsonDict
from labkit.views.cluster.drawing import Piece, describe, draw, piece_key
from labkit.views.cluster.rows import of_kind, tasks_of
from labkit.views.cluster.state import ClusterHistory, Moment
from labkit.views.common import faults
from labkit.views.common.actions import Effect, action
from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool, still

if TYPE_CHECKING:
    from labkit.client import LabClient


_PLACES_MAX = 6000
"""The most pieces sent to a browser over all moments; the oldest moments are dropped."""
_STEP_MS = 2000


class ClusterFrames:
    """The animation frames of a swarm's snapshots. Each snapshot is drawn once."""

    def __init__(self, client: LabClient, words: list[str]) -> None:
        self.record = ClusterHistory()
        self._client = client
        self._query = {"node": words[0]} if words else {}
        self._drawn: dict[int, tuple[Moment, list[Piece], float]] = {}
        self._state: dict[str, Any] = {}
        self._width = WIDTH
        self._has_lab_nodes = False

    def fetch(self, width: int = WIDTH) -> dict[str, Any]:
        """Fetch the changes since the last call and return the view state for a width."""
        query = {**self._query, "after": self.record.revision, "cluster": self.record.cluster}
        response = self._client.json("GET", "/v1/views/cluster", query=query)
        self.record.apply_response(response)
        self._has_lab_nodes = "faults" in response
        previous = self._drawn if width == self._width else {}
        self._drawn, self._width = {}, width
        for moment in self.record.moments:
            rendered = previous.get(moment.number)
            if rendered is None or rendered[0] is not moment:
                rendered = moment, *draw(moment, width)
            self._drawn[moment.number] = rendered
        if not self._state or previous != self._drawn:
            self._state = self._build_state()
        return self._state

    def text(self) -> str:
        """Return the latest moment as text."""
        return describe(self.record.moments[-1])

    def _build_state(self) -> dict[str, Any]:
        pool, frames, count = ShapePool(), list[Frame](), 0
        for moment, pieces, height in reversed(self._drawn.values()):
            count += len(pieces)
            if frames and count > _PLACES_MAX:
                break
            placements = [
                Placed(piece.key, pool.add(piece.shapes), round(piece.x, 1), round(piece.y, 1))
                for piece in pieces
            ]
            at = time.strftime("%H:%M:%S", time.localtime(moment.began)) if moment.began else ""
            caption = moment.sentence or "the initial state"
            changed = sorted(map(piece_key, moment.changed))
            frames.append(
                Frame(str(moment.number), at, caption, round(height), placements, changed)
            )
        rows = self.record.moments[-1].rows
        nodes = len(of_kind(rows, "nodes"))
        running = sum(task["state"] == "running" for task in tasks_of(rows).values())
        return {
            "name": "Cluster",
            "title": "Cluster",
            "facts": [f"nodes: {nodes}", f"tasks running now: {running}"],
            "parts": pool.parts,
            "frames": frames[::-1],
            "start": len(frames) - 1,
            "follows": True,
            "width": self._width,
            "actions": _actions(self.record.moments[-1]) if self._has_lab_nodes else [],
            "step_ms": _STEP_MS,
            "error": "",
        }


def _actions(moment: Moment) -> list[JsonDict]:
    """Return the faults and the repairs that apply to each node now."""
    keys = {node["name"]: key for key, node in of_kind(moment.rows, "nodes").items()}
    offered = []
    for name in sorted(keys):
        fault = moment.faults.get(name, "")
        choices: dict[str, tuple[str, Effect | None]] = {
            "Switch off": ("kill", faults.switched_off(name))
        }
        if fault.startswith("cut off"):
            choices["Repair its links"] = ("heal", faults.reconnected(name))
        elif fault == "paused":
            choices = {"Resume": ("resume", faults.resumed(name))}
        elif fault:
            choices = {"Switch on": ("restart", faults.switched_on(name))}
        else:
            choices["Cut off"] = ("partition", faults.isolated(name))
        on = piece_key(f"nodes/{keys[name]}")
        for label, (verb, effect) in choices.items():
            command = ["labkit", "chaos", verb, name]
            offered.append(action(label, command, effect, on=on, group=name))
    return offered


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the swarm's current state."""
    film = ClusterFrames(client, words)
    return still(film.fetch()), film.text()
