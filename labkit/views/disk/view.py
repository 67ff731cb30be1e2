"""The disk view's live widget."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from labkit.views.common.drawing import DrawingView
from labkit.views.disk.picture import picture

if TYPE_CHECKING:
    from labkit.client import LabClient


_PAUSE_S = 5.0
"""The refresh interval; computing usage visits every file of containers and volumes."""


class DiskView(DrawingView):
    """The view of the disk usage of images, containers, volumes and the build cache."""

    def __init__(self, client: LabClient, **kwargs: Any) -> None:
        cached: dict[str, Any] = {}
        fetched_at = 0.0

        def fetch() -> dict[str, Any]:
            nonlocal fetched_at
            if not cached or time.monotonic() - fetched_at > _PAUSE_S:
                svg, text = picture(client, [])
                cached.update(svg=svg, text=text, name="Disk", error="")
                fetched_at = time.monotonic()
            return cached

        super().__init__(fetch, **kwargs)


def make(client: LabClient, _: list[str]) -> DiskView:
    """Return the live widget."""
    return DiskView(client)
