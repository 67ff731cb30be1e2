"""Running a test's code as a kernel runs a cell of the course."""

from __future__ import annotations

from contextlib import AbstractContextManager

from labkit.client.selection import Selection
from labkit.lessons.cells import kernel_selection


def acting_for(owner: str | None, step: str = "") -> AbstractContextManager[Selection]:
    """Let the clients that the block makes act for an owner, or for the learner with None."""
    return kernel_selection.acting_for(Selection.from_environment(), owner or "", step)
