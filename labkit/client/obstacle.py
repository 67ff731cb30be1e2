"""What the machine lacks for the work in a lab. It explains a failure, so nobody is blamed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from labkit.base.errors import LabkitError


@dataclass(frozen=True, slots=True)
class Obstacle:
    """A missing feature that the lab's work has needed, with its cause and the next step."""

    message: str
    nothing_runs: bool
    """True if no container or Pod can start, so that waiting is pointless."""


def read_obstacle(get: Callable[[str], Any]) -> Obstacle | None:
    """Ask a lab with `get`. Another engine has none."""
    try:
        fields = get("/v1/obstacle")
    except LabkitError:
        return None
    return Obstacle(fields["message"], fields["nothing_runs"]) if fields else None
