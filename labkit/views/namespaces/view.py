"""The namespaces view's live widget: which processes share which namespaces."""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING, Any

import traitlets

from labkit.base.errors import LabkitError
from labkit.client.seccomp import query_seccomp_verdict
from labkit.client.targets.selection import DEFAULT_NODE, selected_engine
from labkit.views.common.base import LiveView, Pane, view_module
from labkit.views.namespaces.changes import Changes
from labkit.views.namespaces.guest import GUEST, find_guest, guest_actions
from labkit.views.namespaces.picture import describe, draw, plans, scene
from labkit.views.namespaces.selection import ALL, fetch_host, locate, named_case
from labkit.views.namespaces.state import namespaces_state

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDE_PX = 780
# Shared by all views of a notebook, so that a container has the same colour in each.
_colours: dict[str, str] = {}
_colours_lock = threading.Lock()


class NamespacesView(LiveView):
    """A map of namespaces and their processes, with limits and privileges as details."""

    _esm = view_module("namespaces.js")

    verdict = traitlets.Dict().tag(sync=True)
    """The result of the last seccomp query: group, call, allowed, text."""

    def __init__(self, client: LabClient, wanted: str = "", **kwargs: Any) -> None:
        """Show the node, pod, task, container or box `wanted`, or what was started last."""
        self._client, self._wanted = client, wanted
        self._drawn_from: object = None
        self._node: str | None = None
        """The node that is shown, or "" for the lab host. None until something runs."""
        self._acts_on_lab_host = selected_engine(client.selection).node == DEFAULT_NODE
        pane, changes = Pane(), Changes()

        def fetch() -> dict[str, Any]:
            node = self._node
            response = locate(client, wanted) if node is None else fetch_host(client, node)
            with _colours_lock:
                state = namespaces_state(response, _colours)
            if self._node is None and (state["groups"] or wanted):
                self._node = state["host"]["name"] if state["host"]["is_node"] else ""
            neighbour = self._neighbour(state)
            has_guest = neighbour and find_guest(state["groups"])
            names = f"{wanted} {GUEST}" if has_guest else wanted
            # The gauges change all the time, and are not in the scene.
            sources = state | {
                "groups": [group | {"confinement": None} for group in state["groups"]]
            }
            actions = guest_actions(neighbour, state["groups"]) if neighbour else []
            if (sources, pane.width, pane.height) != self._drawn_from:
                self._drawn_from = sources, pane.width, pane.height
                drawn, has_slot = scene(state, names, pane.width), bool(actions) and not has_guest
                is_narrow = pane.width < _WIDE_PX or bool(pane.height)
                has_pods = any(group["pod"] for group in state["groups"])
                self._scene = drawn | {
                    "is_named": bool(named_case(state, names)),
                    "opens_on_walls": is_narrow and not (has_pods and drawn["opening"] == ALL),
                    "plans": plans(state, drawn, pane, has_guest_slot=has_slot),
                }
            groups = named_case(state, names) if names not in ("", ALL) else state["groups"]
            return {
                **state,
                "scene": self._scene,
                "change": changes.update(state, groups, time.monotonic()),
                "actions": actions,
            }

        super().__init__(fetch, pane=pane, **kwargs)
        self.on_msg(self._handle_verdict_request)
        self.on_msg(self._handle_host_request)

    def _neighbour(self, state: dict[str, Any]) -> str:
        """Return the named container of the lab host that a guest can join, or ""."""
        if state["host"]["is_node"] or not self._acts_on_lab_host:
            return ""
        for group in state["groups"]:
            is_plain = group["kind"] == "container" and not group["pod"]
            if is_plain and group["name"] in self._wanted.split() and group["name"] != GUEST:
                return str(group["name"])
        return ""

    def _handle_host_request(self, _: object, content: object, __: object) -> None:
        if isinstance(content, dict) and content.get("type") == "host":
            self._node = str(content.get("name", ""))
            self.refresh()

    def _handle_verdict_request(self, _: object, content: object, __: object) -> None:
        """Handle a browser's query of how a container's seccomp filter treats a system call."""
        if not isinstance(content, dict) or content.get("type") != "verdict":
            return
        group, call = str(content.get("group", "")), str(content.get("call", "")).strip()
        kind, _, identifier = group.partition(":")
        if kind != "container" or not call:
            return
        try:
            response = query_seccomp_verdict(self._client, identifier, call)
            self.verdict = {"group": group, "call": call, **response}
        except (LabkitError, OSError) as error:
            self.verdict = {"group": group, "call": call, "allowed": None, "text": str(error)}

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return draw(self.state, self._wanted), describe(self.state, self._wanted)


def make(client: LabClient, words: list[str]) -> NamespacesView:
    """Return the live widget. `words` selects what it shows."""
    return NamespacesView(client, " ".join(words))
