"""The cluster view's widget: nodes, tasks and services, with their history."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.views.cluster.picture import ClusterFrames
from labkit.views.common.base import Pane
from labkit.views.common.frames import FramesView, still

if TYPE_CHECKING:
    from labkit.client import LabClient


class ClusterView(FramesView):
    """A widget that shows the latest state of a swarm until the user steps back."""

    def __init__(self, client: LabClient, words: list[str], **kwargs: Any) -> None:
        self._film = ClusterFrames(client, words)
        pane = Pane()
        super().__init__(lambda: self._film.fetch(pane.width), pane=pane, **kwargs)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the swarm's latest state."""
        return still(self.state), self._film.text()


def make(client: LabClient, words: list[str]) -> ClusterView:
    """Return the live widget."""
    return ClusterView(client, words)
