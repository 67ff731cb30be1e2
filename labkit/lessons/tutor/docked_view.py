"""The view that stays beside the lesson during a part, opened by `%lab view NAME --dock`."""

from __future__ import annotations

import re

from labkit.lessons.cells.execution import execute, record
from labkit.lessons.outline.lesson import Step
from labkit.lessons.tutor.cell_effects import only_looks
from labkit.lessons.tutor.chapter_state import ChapterState
from labkit.lessons.tutor.journal import is_between_parts
from labkit.views.common.display import has_frontend
from labkit.views.common.dock import docked, undock

_DOCKS = re.compile(r"^%lab view .*--dock\b.*", re.MULTILINE)


class DockedView:
    """A part's docked view. It is closed when the learner leaves the part, and reopened later."""

    def __init__(self, state: ChapterState) -> None:
        self._state = state
        self._part = 0
        self._opened = -1
        """The index of the last step whose view was opened, among the lesson's steps."""

    def resume(self) -> None:
        """Open the view that an earlier kernel had, unless this one has entered a part."""
        state = self._state
        if not (self._part or is_between_parts(state.lesson, state.journal)):
            state.resume()  # the view may show a box
            self.follow(state.journal.part)

    def reopen(self, step: Step) -> None:
        """Open the view that `step` assumes, if it was closed when the lab was replaced."""
        if not docked:
            self._opened = -1
        self.follow(step.part, step)

    def follow(self, part: int, step: Step | None = None) -> None:
        """Close the view of a part that was left, and open the one that the text refers to.

        That is the view of the last finished step with `--dock`. With a `step`, it is the last one
        above it, also if the learner has skipped a cell that does nothing but open it.
        """
        if part != self._part:
            if self._part:
                undock(f"part {self._part} was left")
            self._part, self._opened = part, -1
        state, steps = self._state, self._state.lesson.steps
        if part != state.journal.part or not has_frontend():
            return
        if step is not None and _DOCKS.search(step.source):
            return
        index, line = -1, ""
        for position, earlier in enumerate(steps[: steps.index(step)] if step else steps):
            docks = _DOCKS.search(earlier.source) if earlier.part == part else None
            if docks and (earlier.id in state.journal.done or (step and only_looks(earlier))):
                index, line = position, docks[0]
        if index > self._opened:
            self._opened = index
            with record(state.shell):  # its exit status is not that of the running cell
                execute(state.shell, line, state.shell.user_ns)

    def note_run(self, step: Step) -> None:
        """Note that a step's cell runs, and give it its view unless it opens one itself."""
        self.follow(step.part, step)
        if _DOCKS.search(step.source):
            self._opened = self._state.lesson.steps.index(step)
