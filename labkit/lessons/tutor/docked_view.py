"""The view that stays beside the lesson during a part, opened by `%lab view NAME --dock`."""

from __future__ import annotations

import re

from labkit.lessons.cells.execution import execute, record
from labkit.lessons.outline.lesson import Step
from labkit.lessons.tutor.chapter_state import ChapterState
from labkit.views.common.display import has_frontend
from labkit.views.common.dock import docked, undock

_DOCKS = re.compile(r"^%lab view .*--dock\b.*", re.MULTILINE)


class DockedView:
    """A part's docked view. It is closed when the learner leaves the part, and reopened later."""

    def __init__(self, state: ChapterState) -> None:
        self._state = state
        self._part = 0

    def reopen(self, step: Step) -> None:
        """Open the view that `step` assumes, if it was closed when the lab was replaced."""
        if not docked:
            self._part = 0
        self.follow(step.part, step)

    def follow(self, part: int, step: Step | None = None) -> None:
        """On a change of part, close the old part's view, and open the one that this part had.

        That is the view of the last finished step with `--dock`, above `step` if one is given.
        """
        if part == self._part:
            return
        if self._part:
            undock(f"part {self._part} was left")
        self._part = part
        state = self._state
        opens_its_own = step is not None and _DOCKS.search(step.source)
        if opens_its_own or part != state.journal.part or not has_frontend():
            return
        steps = state.lesson.steps
        line = ""
        for earlier in steps[: steps.index(step)] if step else steps:
            docks = _DOCKS.search(earlier.source)
            if docks and earlier.part == part and earlier.id in state.journal.done:
                line = docks[0]
        if line:
            with record(state.shell):  # its exit status is not that of the running cell
                execute(state.shell, line, state.shell.user_ns)
