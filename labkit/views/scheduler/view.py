"""The scheduler view: why a pod got its node, or why it waits."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.views.common.frames import FramesView
from labkit.views.scheduler.code import SCHEDULER_STEPS
from labkit.views.scheduler.picture import read, scheduler_state
from labkit.views.source.panel import panel_listings

if TYPE_CHECKING:
    from labkit.client import LabClient


def make(client: LabClient, words: list[str]) -> FramesView:
    """Return the live view of the named pod, or else of a pending one or the newest."""
    listings = panel_listings(SCHEDULER_STEPS, client.selection.help)
    return FramesView(lambda: scheduler_state(read(client, words)), listings=listings)
