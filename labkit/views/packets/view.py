"""The packets view's widget: a packet's path, and the rules that rewrote or dropped it."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.views.common.base import LiveView, view_module
from labkit.views.packets.picture import describe, draw, path_svg, station_positions
from labkit.views.packets.selection import is_request_target, send_request
from labkit.views.packets.state import newest, packets_state

if TYPE_CHECKING:
    from labkit.client import LabClient


_SECONDS = 600


class PacketsView(LiveView):
    """A widget for one capture, which can start another of the same target."""

    _esm = view_module("packets.js")
    wishes: ClassVar[JsonDict] = {}
    """Extra parameters for a new capture."""

    def __init__(self, client: LabClient, identifier: str, target: str, **kwargs: Any) -> None:
        self._client, self._target = client, target
        self._identifier = identifier
        self._chosen: int | None = None
        self._data: dict[str, Any] | None = None
        self._drawn_from: object = None
        self._drawn: JsonDict = {}
        self._capture_lock = threading.Lock()
        super().__init__(self._fetch_state, **kwargs)
        self.on_msg(self._handle_message)

    def _fetch_state(self) -> Mapping[str, Any]:
        """Return the view state, fetching the flows only when the capture has changed."""
        with self._capture_lock:
            data = self._data
            path = f"/v1/captures/{self._identifier}"
            if data is None or data["running"]:
                now = self._client.json("GET", path, query={"after": 1 << 40})
                if data is None or (now["packets"], now["running"]) != (data["packets"], True):
                    data = self._data = self._client.json("GET", f"{path}/flows")
            chosen = self._chosen
            if self._drawn_from != (data, chosen):
                self._drawn = self._prepared(data, chosen)
                self._drawn_from = data, chosen
            return self._drawn

    def _prepared(self, data: Mapping[str, Any], chosen: int | None) -> JsonDict:
        """Return the state with the path's drawing, over which the browser moves the packet."""
        state = packets_state(data, chosen)
        journey = state["journey"]
        if journey is not None:
            journey |= {"svg": path_svg(journey), "places": station_positions(journey)}
        return state

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return draw(self.state), describe(self.state)

    def _handle_message(self, _: object, content: object, __: object) -> None:
        if not isinstance(content, dict):
            return
        if content.get("type") == "choose":
            self._chosen = int(content["id"])
            self.refresh()
        elif content.get("type") in ("record", "stop"):
            # Starting a capture takes time; the kernel must stay free for the next message.
            work = self._record if content["type"] == "record" else self._stop
            threading.Thread(target=self._guarded, args=(work,), daemon=True).start()

    def _guarded(self, work: Any) -> None:
        try:
            work()
        except (LabkitError, OSError) as error:
            self.state = {**self.state, "error": str(error)}
            return
        self.refresh()

    def _begin_again(self) -> str:
        if self.state["is_sent"]:
            return send_request(self._client, self._target)
        return self.begin(self._client, self._target)

    def _record(self) -> None:
        begun = self._begin_again()
        with self._capture_lock:
            self._identifier, self._chosen, self._data = begun, None, None

    @classmethod
    def begin(cls, client: LabClient, target: str) -> str:
        """Start a capture and return its ID."""
        body = {"target": target, "seconds": _SECONDS, **cls.wishes}
        return str(client.json("POST", "/v1/captures", body)["id"])

    def _stop(self) -> None:
        self._client.json("POST", f"/v1/captures/{self._identifier}/stop")


def make(client: LabClient, words: list[str]) -> PacketsView:
    """Return the widget of the newest matching capture, or start a new capture."""
    selector = words[0] if words else ""
    if is_request_target(selector):
        return PacketsView(client, send_request(client, selector), selector)
    captures = client.json("GET", "/v1/captures")
    identifier = newest(captures, selector) or PacketsView.begin(client, selector or "host")
    target = next(
        (capture["target"] for capture in captures if capture["id"] == identifier),
        selector or "host",
    )
    return PacketsView(client, identifier, target)
