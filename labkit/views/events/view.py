"""The events view's widget: engine events, grouped by object."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.types import JsonDict
from labkit.views.common.base import Pane
from labkit.views.common.drawing import DrawingView
from labkit.views.events.picture import describe, draw, event_key, event_sentence
from labkit.views.events.state import EventFeed

if TYPE_CHECKING:
    from labkit.client import LabClient


_COLUMNS = {
    "TIME": "time",
    "TYPE": "kind",
    "OBJECT": "name",
    "ACTION": "action",
    "DETAILS": "details",
}
_NO_EVENTS = "Nothing has happened yet: run a container and watch."


def view_state(state: Mapping[str, Any], width: int) -> JsonDict:
    """Return the drawing of the events, a sentence for each, and their table, newest first."""
    rows = state["rows"]
    cells = [[row[field] for field in _COLUMNS.values()] for row in reversed(rows)]
    return {
        "name": "Events",
        "svg": draw(state, width),
        "text": describe(state),
        "say": event_sentence(rows[-1]) if rows else _NO_EVENTS,
        "choices": {event_key(row): {"say": event_sentence(row)} for row in rows},
        "table": {"head": list(_COLUMNS), "rows": cells},
        "error": "",
    }


def make(client: LabClient, _: list[str]) -> DrawingView:
    """Return the live widget."""
    feed, pane = EventFeed(client), Pane()
    return DrawingView(lambda: view_state(feed.fetch(), pane.width), pane=pane)
