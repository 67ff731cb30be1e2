"""The timeline of a container's start: measured steps of client, daemon, shim and child."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.views.common.base import View, view_module
from labkit.views.source.panel import panel_listings
from labkit.views.timeline.picture import describe, draw, prepare


class TimelineView(View):
    """A static widget that shows a finished measurement."""

    _esm = view_module("timeline.js")

    def __init__(self, state: Mapping[str, Any], **kwargs: Any) -> None:
        groups = [group for step in state["steps"] for group in step.get("code", ())]
        listings = panel_listings(name for _, names in groups for name in names)
        super().__init__(state=prepare(state), listings=listings, **kwargs)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the measurement."""
        return draw(self.state), describe(self.state)
