"""The layers view's live widget, for an image or a container."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.base.errors import NotFound
from labkit.client.targets.selection import selected_engine
from labkit.views.common.base import LiveView, Pane, view_module
from labkit.views.common.frames import WIDTH
from labkit.views.layers.experiment import Experiment
from labkit.views.layers.picture import describe, draw, query_of
from labkit.views.layers.state import directories_to_expand, layers_facts
from labkit.views.layers.story import layers_story

if TYPE_CHECKING:
    from labkit.client import LabClient


_OPEN_MAX = 60


class LayersView(LiveView):
    """A widget that steps through the layer stack, with the merged file tree as a detail.

    Directories are fetched when opened, and open automatically when the container writes to them.
    One file's lookup is traced through the layers. In a running container, the reader can
    write to a file or delete it.
    """

    _esm = view_module("layers.js")

    def __init__(self, client: LabClient, words: list[str], **kwargs: Any) -> None:
        self._open: set[str] = {"/"}
        self._closed: set[str] = set()
        self._written_paths: set[str] | None = None
        self._traced_path = ""
        self._filter = query_of(words).get("filter", "")
        self._drawn_from: object = None
        self._experiment, pane = Experiment(selected_engine(client.selection).node), Pane()

        def ask() -> dict[str, Any]:
            query = query_of(words, sorted(self._open)) | {"filter": self._filter}
            try:
                return dict(client.json("GET", "/v1/views/layers", query=query))
            except NotFound:
                if self._drawn_from is None:
                    raise
                # The daemon would miss an image of the removed container's name.
                names = [query[key] for key in ("of", "other") if key in query]
                raise NotFound(f"{' or '.join(names)} has been removed") from None

        def fetch() -> dict[str, Any]:
            data = ask()
            if self._drawn_from == (data, self._traced_path, pane.width, pane.height):
                return {**self.state, "lit": [], "error": ""}
            written = {
                change["path"]
                for layer in data["layers"]
                if layer["kind"] == "writable"
                for change in layer["deeds"]
            }
            fresh = written if self._written_paths is None else written - self._written_paths
            if self._unfold(data, fresh):
                data = ask()
            previous = self._written_paths if self._written_paths is not None else written
            actions = self._experiment.update(data, self._traced_path)
            state = layers_facts(data, previous, self._traced_path)
            snapshots = self._experiment.snapshots(data, state["layers"])
            state |= layers_story(data, state, snapshots, pane.width, pane.height)
            self._written_paths, self._data = written, data
            self._drawn_from = data, self._traced_path, pane.width, pane.height
            return {**state, "actions": actions, "text": describe(state)}

        super().__init__(fetch, pane=pane, **kwargs)
        self.on_msg(self._handle_message)

    def _unfold(self, data: dict[str, Any], fresh: set[str]) -> bool:
        """Open the directories with new changes and return whether any was opened."""
        if self._written_paths is None:
            to_open = set(directories_to_expand(data))
        else:
            to_open = set()
            for path in fresh:
                parts = path.strip("/").split("/")[:-1]
                to_open.update("/" + "/".join(parts[:depth]) for depth in range(1, len(parts) + 1))
        to_open -= self._open | self._closed
        if len(self._open) + len(to_open) > _OPEN_MAX:
            return False
        self._open |= to_open
        return bool(to_open)

    def _handle_message(self, _: object, content: object, __: object) -> None:
        """Handle a browser request to toggle a directory, trace a file or filter the files."""
        if isinstance(content, dict) and content.get("type") == "filter":
            self._filter = str(content.get("text", "")).strip()
            self.refresh()
        if not isinstance(content, dict) or content.get("type") not in ("toggle", "follow"):
            return
        path = str(content.get("path", ""))
        if not path.startswith("/"):
            return
        if content["type"] == "follow":
            self._traced_path = path
        elif path in self._open:
            below = path.rstrip("/") + "/"
            self._open = {
                directory
                for directory in self._open
                if directory != path and not directory.startswith(below)
            }
            self._closed.add(path)
        elif len(self._open) < _OPEN_MAX:
            self._open.add(path)
            self._closed.discard(path)
        self.refresh()

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        state = self.state
        if state["width"] != WIDTH:
            state = {**state, **layers_story(self._data, state)}
        return draw(state), describe(state)


def make(client: LabClient, words: list[str]) -> LayersView:
    """Return the live widget of an image or container; a second name is compared with it."""
    return LayersView(client, words)
