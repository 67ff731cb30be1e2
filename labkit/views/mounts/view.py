"""The mounts view's live widget: where containers' files are stored."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.views.common.drawing import DrawingView
from labkit.views.mounts.picture import describe, draw, mounts_state

if TYPE_CHECKING:
    from labkit.client import LabClient


class MountsView(DrawingView):
    """A widget that links volumes, host directories and tmpfs mounts to containers."""

    def __init__(self, client: LabClient, words: list[str], **kwargs: Any) -> None:
        def fetch() -> dict[str, Any]:
            state = mounts_state(client.json("GET", "/v1/views/mounts", query={"container": words}))
            return {"svg": draw(state), "text": describe(state), "name": "Mounts", "error": ""}

        super().__init__(fetch, **kwargs)


def make(client: LabClient, words: list[str]) -> MountsView:
    """Return the live widget of the named containers, or of all containers."""
    return MountsView(client, words)
