"""The request view's widget: a request's path through Ingress and Services to a pod."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.views.common.frames import FramesStory
from labkit.views.request.picture import read

if TYPE_CHECKING:
    from labkit.client import LabClient


def make(client: LabClient, words: list[str]) -> FramesStory:
    """Return the view of the newest captured request, or of a Service without endpoints."""
    return FramesStory(state={**read(client, words), "start": 0})
