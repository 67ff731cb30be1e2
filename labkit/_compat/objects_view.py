"""The released form of the objects view's drawing of related objects, which had a fixed width."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.views.common.frames import WIDTH, Placed, ShapePool
from labkit.views.objects.related import RelatedObject, place_related


def draw_related(
    links: Sequence[RelatedObject],
    y: float,
    things: list[Placed],
    pool: ShapePool,
    sizes: dict[int, tuple[float, float]],  # noqa: ARG001  the browser now marks a changed object
) -> float:
    """Draw the related objects starting at `y` and return the next y position."""
    return place_related(links, y, things, pool, WIDTH)
