"""The lifecycle view's widget: the engine's state machine and each container's state."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.views.common.base import LiveView, view_module
from labkit.views.lifecycle.picture import describe, draw, lifecycle_state

if TYPE_CHECKING:
    from labkit.client import LabClient


class LifecycleView(LiveView):
    """A widget with the states, the transitions and each container's history."""

    _esm = view_module("lifecycle.js")

    def __init__(self, client: LabClient, **kwargs: Any) -> None:
        def fetch() -> dict[str, Any]:
            return lifecycle_state(client.json("GET", "/v1/views/lifecycle"))

        super().__init__(fetch, **kwargs)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return draw(self.state), describe(self.state)


def make(client: LabClient, _words: list[str]) -> LifecycleView:
    """Return the live widget."""
    return LifecycleView(client)
