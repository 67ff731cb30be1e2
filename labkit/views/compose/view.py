"""The compose view's widget: services, their connections and live traffic."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import traitlets

from labkit.views.common.drawing import DrawingView
from labkit.views.common.sizes import size_text
from labkit.views.compose.details import details
from labkit.views.compose.picture import NARROW, describe, draw, rate_key
from labkit.views.compose.sources import ApplicationSource
from labkit.views.compose.state import Link, compose_state, links_of

if TYPE_CHECKING:
    from labkit.client import LabClient


_NARROW_PANE_PX = 640


class TrafficMeter:
    """A meter that derives each service's bytes per second on each network from its counters."""

    def __init__(self) -> None:
        self._before: dict[tuple[str, str], int] = {}
        self._at_ns = 0

    def rates(self, data: Mapping[str, Any]) -> dict[str, str]:
        """Return formatted rates by `rate_key`, for endpoints with traffic since the last call."""
        elapsed_s = (data["taken_at_ns"] - self._at_ns) / 1e9
        now: dict[tuple[str, str], int] = {}
        moved: dict[str, int] = {}
        for container in data["containers"]:
            for endpoint in container["networks"]:
                count = endpoint["received"] + endpoint["sent"]
                now[container["id"], endpoint["network"]] = count
                # A container that has started again counts from zero.
                delta = count - self._before.get((container["id"], endpoint["network"]), count)
                key = rate_key(container["project"], container["service"], endpoint["network"])
                moved[key] = moved.get(key, 0) + max(0, delta)
        self._before, self._at_ns = now, data["taken_at_ns"]
        return {key: f"{size_text(n / elapsed_s)}/s" for key, n in moved.items() if n}


class LastCompleteState:
    """The last complete state of an application, shown after it is taken down."""

    def __init__(self) -> None:
        self._last: dict[str, Any] | None = None
        self._containers = 0

    def follow(self, state: dict[str, Any], containers: int) -> tuple[dict[str, Any], str]:
        """Return the state to draw and, if it is not the current one, the reason."""
        if not state["projects"] and self._last is not None:
            return self._last, "it was taken down; this is how it last was"
        # During `down`, each poll returns fewer containers, and then only the networks.
        if state["projects"] and containers >= max(1, self._containers):
            self._last = state
        self._containers = containers
        return state, ""


class ComposeView(DrawingView):
    """The view of a Compose project's services, dependencies and networks."""

    live = traitlets.Dict().tag(sync=True)
    """The traffic rates, as text for each active endpoint in the drawing."""

    def __init__(self, client: LabClient, words: list[str], **kwargs: Any) -> None:
        source, meter = ApplicationSource(client, words), TrafficMeter()
        remembered_links: set[Link] = set()
        last_complete = LastCompleteState()
        self._displayed_state: dict[str, Any] = {}

        def fetch() -> dict[str, Any]:
            data = source()
            rates = meter.rates(data)
            if rates != self.live:
                self.live = rates
            # Keep an arrow even if there was no traffic in the last minute.
            remembered_links.update(links_of(data))
            state, why = last_complete.follow(
                compose_state(data, remembered_links), len(data["containers"])
            )
            self._displayed_state = state
            return {
                "svg": draw(state, totals=False),
                "narrower": [[_NARROW_PANE_PX, draw(state, NARROW, totals=False)]],
                "text": describe(state),
                "details": details(state),
                "name": "Compose",
                "error": why,
            }

        super().__init__(fetch, **kwargs)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return draw(self._displayed_state), describe(self._displayed_state)


def make(client: LabClient, words: list[str]) -> ComposeView:
    """Return the live widget of the named projects, or of all projects."""
    return ComposeView(client, words)
