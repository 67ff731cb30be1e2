"""The events view's widget: engine events, grouped by object."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.views.common.base import LiveView, view_module
from labkit.views.events.picture import describe, draw
from labkit.views.events.state import EventFeed

if TYPE_CHECKING:
    from labkit.client import LabClient


class EventsView(LiveView):
    """The view of live engine events, arranged in lanes."""

    _esm = view_module("events.js")

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return draw(self.state), describe(self.state)


def make(client: LabClient, _words: list[str]) -> EventsView:
    """Return the live widget."""
    return EventsView(EventFeed(client).fetch)
