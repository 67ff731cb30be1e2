"""The overlay view's widget: one packet's path between two nodes, step by step."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from labkit.base.types import JsonDict
from labkit.views.common.base import Pane
from labkit.views.overlay.code import OVERLAY_STEPS
from labkit.views.overlay.pane_scene import pane_scene
from labkit.views.overlay.picture import describe, draw, ladder_svg
from labkit.views.overlay.scene import overlay_scene
from labkit.views.overlay.selection import (
    choose_capture,
    find_unbuilt,
    later_captures,
    send_request,
)
from labkit.views.overlay.state import (
    UNBUILT,
    overlay_state,
    tunnel_journey,
    tunnel_title,
    unbuilt_state,
)
from labkit.views.overlay.tunnel import TunnelPath, path_between
from labkit.views.overlay.tunnel_actions import tunnel_actions, tunnel_change
from labkit.views.overlay.tunnel_scene import tunnel_scene
from labkit.views.packets.view import PacketsView
from labkit.views.source.panel import panel_listings

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDE_PX = 780
_MIN_SCENE_PX = 460  # below it, labels would overlap, so the picture is scaled down
_TUNNEL_PX = (600, 760)
_NO_VTEP: JsonDict = {"device": "", "is_up": False, "is_attached": False, "entries": []}


class OverlayView(PacketsView):
    """A widget for a multi-node capture, which can start another of the same container.

    For a packet in a user's tunnel, it also follows that tunnel's state and its later captures.
    """

    wishes: ClassVar[dict[str, Any]] = {"nodes": True}

    def __init__(
        self,
        client: LabClient,
        identifier: str,
        target: str,
        path: TunnelPath | None = None,
        **kwargs: Any,
    ) -> None:
        """Show the capture `identifier`, or without one the `path` of a tunnel to be built."""
        self._room = Pane()
        self._path = path
        """The tunnel as it was last seen."""
        self._change: JsonDict | None = None
        """Its latest change, if that is newer than the capture."""
        self._examined = (
            {capture["id"] for capture in later_captures(client, "")} if path else set()
        )
        self._examined.add(identifier)
        self._seen_intact: set[tuple[str, int]] = set()
        self._scene_source: object = None
        self._scene: JsonDict | None = None
        listings = panel_listings(OVERLAY_STEPS, client.selection.help)
        super().__init__(client, identifier, target, listings=listings, pane=self._room, **kwargs)

    def _fetch_state(self) -> Mapping[str, Any]:
        if self._path is not None:
            self._follow_captures(self._path)
        if self._path is not None and not self._identifier:
            state = unbuilt_state(self._path) | self._tunnel_state(self._path, None)
        else:
            state = dict(super()._fetch_state())
            journey = state["journey"]
            if journey and "tunnel" in journey and self._data:
                recorded = path_between(self._data["tunnel_ends"], *journey["tunnel"])
                assert recorded is not None
                state |= self._tunnel_state(recorded, journey)
        journey, room = state["journey"], self._room
        source = journey, self._path, room.width, room.height
        if journey and self._scene_source != source:
            self._scene_source, self._scene = source, self._draw_scene(journey)
        return state | {"scene": self._scene if journey else None}

    def _draw_scene(self, journey: JsonDict) -> JsonDict:
        width, height = self._room.width, self._room.height
        if self._path is not None and "tunnel" in journey:
            narrowest, widest = _TUNNEL_PX
            return tunnel_scene(self._path, journey, max(narrowest, min(widest, width)), height)
        if width >= _WIDE_PX:
            return overlay_scene(journey)
        return pane_scene(journey, max(width, _MIN_SCENE_PX))

    def _follow_captures(self, path: TunnelPath) -> None:
        """Go on to a capture that has ended since, if it has a packet in the same tunnel."""
        for capture in later_captures(self._client, self._identifier):
            if capture["id"] in self._examined:
                continue
            self._examined.add(capture["id"])
            data = self._client.json("GET", f"/v1/captures/{capture['id']}/flows")
            journey = overlay_state(data)["journey"] or {}
            if journey.get("tunnel") and path_between([path.near, path.far], *journey["tunnel"]):
                with self._capture_lock:
                    self._identifier, self._chosen, self._data = capture["id"], None, data
                self._path = self._change = None

    def _tunnel_state(self, recorded: TunnelPath, journey: JsonDict | None) -> JsonDict:
        """Return the actions and the change. A changed tunnel is drawn without the old packet."""
        previous = self._path or recorded
        ends = self._client.json("GET", "/v1/tunnels/ends")
        path = self._path = previous._replace(
            near=_current_end(ends, previous.near), far=_current_end(ends, previous.far)
        )
        change = tunnel_change([previous.near, previous.far], [path.near, path.far])
        self._change = change or self._change
        state: JsonDict = {
            "actions": tunnel_actions(path, self._seen_intact),
            "facts": [],
            "note": "",
        }
        if journey and self._change is None:
            return state | {"change": {"keys": [], "say": journey["outcome"]}}
        change = self._change or {"keys": [], "say": UNBUILT}
        say = f"{change['say']} Send a ping to see how far it gets."
        return state | {
            "title": tunnel_title(path),
            "journey": tunnel_journey(path, say),
            "change": change | {"say": say},
        }

    def _prepared(self, data: Mapping[str, Any], chosen: int | None) -> dict[str, Any]:
        state = overlay_state(data, chosen)
        if state["journey"] is not None:
            state["journey"]["ladder"] = ladder_svg(state)
        return {**state, "is_overlay": True}

    def _begin_again(self) -> str:
        if self.state["is_sent"]:
            return send_request(self._client, self._target, is_live=True)
        return super()._begin_again()

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return draw(self.state), describe(self.state)


def _current_end(ends: list[JsonDict], last: JsonDict) -> JsonDict:
    """Return an end as it is now, with the containers that it had. Without VTEPs none is listed."""
    for end in ends:
        if (end["node"], end["network"]) == (last["node"], last["network"]):
            return end | {"containers": last["containers"] | end["containers"]}
    return last | _NO_VTEP


def make(client: LabClient, words: list[str]) -> OverlayView:
    """Return the widget of a capture, of a new request, or of a tunnel that is to be built."""
    if path := find_unbuilt(client, "".join(words)):
        return OverlayView(client, "", path.sender, path)
    return OverlayView(client, *choose_capture(client, "".join(words), is_live=True))
