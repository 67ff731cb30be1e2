"""The rollout view's widget: a service under load during an update."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.views.common.base import LiveView, view_module
from labkit.views.rollout.picture import describe, draw, newest

if TYPE_CHECKING:
    from labkit.client import LabClient

__all__ = ["RolloutView", "make"]


class RolloutView(LiveView):
    """A widget that shows one load run."""

    _esm = view_module("drawing.js")

    def __init__(self, client: LabClient, identifier: str, **kwargs: Any) -> None:
        ended: dict[str, Any] = {}

        def fetch() -> dict[str, Any]:
            if ended:
                return ended
            load = client.json("GET", f"/v1/loads/{identifier}")
            state = {"svg": draw(load), "text": describe(load), "name": "Rollout", "error": ""}
            if not load["running"]:
                ended.update(state)
            return state

        super().__init__(fetch, **kwargs)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return str(self.state["svg"]), str(self.state["text"])


def make(client: LabClient, words: list[str]) -> RolloutView:
    """Return the live widget of the newest load run of a service, or of any service."""
    return RolloutView(client, newest(client, words[0] if words else ""))
