"""The apply view: one request about a workload, step by step from the API to a ready pod."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.views.apply.picture import apply_state
from labkit.views.common.base import Pane
from labkit.views.common.frames import FramesView
from labkit.views.objects.view import WorkloadHistory

if TYPE_CHECKING:
    from labkit.client import LabClient


def make(client: LabClient, words: list[str]) -> FramesView:
    """Return the view of the latest request for the named workload, or for any workload."""
    past, pane = WorkloadHistory(client, words), Pane()
    return FramesView(lambda: apply_state(past(), pane.width), pane=pane)
