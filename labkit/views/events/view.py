"""The events view's widget: engine events, grouped by object."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.views.events.picture import describe, draw
from labkit.views.events.state import EventFeed

if TYPE_CHECKING:
    from labkit.client import LabClient

__all__ = ["EventFeed", "make"]


def make(client: LabClient, _words: list[str]) -> Any:
    """Return the live widget. anywidget is imported lazily, here."""
    from labkit.views.common.base import LiveView, view_module

    class EventsView(LiveView):
        """The view of live engine events, arranged in lanes."""

        _esm = view_module("events.js")

        def static(self) -> tuple[str, str]:
            """Return the SVG and text of the current state."""
            return draw(self.state), describe(self.state)

    return EventsView(EventFeed(client).fetch)
