"""The IDs of an exercise's images in a lab, which `%check` and the grader both record."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from labkit.base.errors import LabkitError
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.world import World


def image_ids(world: World, names: Iterable[str]) -> dict[str, str]:
    """Return the ID, which is the digest of its configuration, of each image that the lab has."""
    ids = {}
    for name in names:
        with suppress(Missing, LabkitError):
            ids[name] = str(world.image(name)["Id"])
    return ids
