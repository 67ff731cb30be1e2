"""The lifecycle view's widget: the engine's state machine and each container's state."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from labkit.base.types import JsonDict
from labkit.views.common.base import Pane
from labkit.views.common.drawing import DrawingView
from labkit.views.lifecycle.picture import (
    arrow_key,
    describe,
    draw,
    draw_still,
    lifecycle_state,
    visited_parts,
)

if TYPE_CHECKING:
    from labkit.client import LabClient


_HIGHLIGHT_S = 2.4


class RecentTransitions:
    """The transitions that containers have just made, found by comparing successive states."""

    def __init__(self) -> None:
        self.sentence = "Choose a container to see the states that it has passed."
        self._states: dict[str, str] | None = None
        self._taken_at: dict[str, float] = {}

    def follow(self, containers: list[JsonDict], now: float) -> set[str]:
        """Update `sentence`, and return the keys of the arrows to highlight."""
        states = {container["id"]: container["state"] for container in containers}
        before = states if self._states is None else self._states
        self._states = states
        sentences = []
        for container in containers:
            old, new = before.get(container["id"], ""), container["state"]
            if old != new:
                self._taken_at[arrow_key(old, new)] = now
                if old:
                    sentences.append(f"{container['name']} has gone from {old} to {new}.")
        self.sentence = " ".join(sentences) or self.sentence
        return {key for key, at in self._taken_at.items() if now - at < _HIGHLIGHT_S}


class LifecycleView(DrawingView):
    """A widget with the states, the transitions and each container's history."""

    def __init__(self, client: LabClient, **kwargs: Any) -> None:
        pane, transitions = Pane(), RecentTransitions()

        def fetch() -> JsonDict:
            state = self._displayed_state = lifecycle_state(
                client.json("GET", "/v1/views/lifecycle")
            )
            containers = state["containers"]
            taken = transitions.follow(containers, time.monotonic())
            return {
                "name": "Lifecycle",
                "svg": draw(state, pane.width, taken),
                "text": describe(state),
                "say": transitions.sentence,
                "choices": {entry["id"]: {"parts": visited_parts(entry)} for entry in containers},
                "error": "",
            }

        super().__init__(fetch, pane=pane, **kwargs)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        state = {**self._displayed_state, "error": self.state["error"]}
        return draw_still(state), describe(state)


def make(client: LabClient, _: list[str]) -> LifecycleView:
    """Return the live widget."""
    return LifecycleView(client)
