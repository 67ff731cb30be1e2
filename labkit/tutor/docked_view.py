"""The view that a part keeps beside the lesson, from its cell `%lab view NAME --dock` on."""

from __future__ import annotations

import re

from labkit.cells.execution import execute, record
from labkit.outline.lesson import Step
from labkit.tutor.chapter_state import ChapterState
from labkit.views.common.display import has_frontend
from labkit.views.common.dock import docked, undock

_DOCKS = re.compile(r"^%lab view .*--dock\b.*", re.MULTILINE)


class DockedView:
    """The keeper of a part's view: it goes when the part is left, and returns with the learner."""

    def __init__(self, state: ChapterState) -> None:
        self._state = state
        self._part = 0

    def reopen(self, step: Step) -> None:
        """Show the view again that belongs above `step`, if the lab's replacement has closed it."""
        if not docked:
            self._part = 0
        self.follow(step.part, step)

    def follow(self, part: int, step: Step | None = None) -> None:
        """Show the view that belongs to `part` before `step`, or where the learner has left it."""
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
