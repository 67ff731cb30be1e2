"""`%lab control off`: the controllers stay off while the learner is in this part of the lesson."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from labkit.client import LabClient
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.lessons.tutor.guide import guide_of
from labkit.practice import manual_control
from labkit.views.common.base import is_attended

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


ABSENCE_S = 120.0
"""The time without a cell or a visible view after which the notebook counts as closed. Closing it
does not end its kernel.
"""
_OTHER_USES = """
To run your own code as a controller:
  %lab control FUNCTION   Let a function of this notebook control the cluster's PodSets
  %lab control            Show its log
  %lab control stop       Stop it
  %lab control FILE       Run a file's controller and scheduler until they have nothing to do
"""


class Presence:
    """A test of whether the learner is still where they were when it was created."""

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell
        self._place = self._current_place()
        self._cells = shell.execution_count
        self._seen_at = time.monotonic()

    def __call__(self) -> bool:
        if is_attended() or self._shell.execution_count != self._cells:
            self._cells, self._seen_at = self._shell.execution_count, time.monotonic()
        is_recent = time.monotonic() - self._seen_at < ABSENCE_S
        return is_recent and self._current_place() == self._place

    def _current_place(self) -> tuple[str, int] | None:
        guide = guide_of(self._shell)
        return (guide.lesson.number, guide.state.current_part) if guide else None


def control_by_hand(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Run a command of manual control."""
    session = notebook.session
    if not {"-h", "--help"}.isdisjoint(words):
        status = manual_control.run(words, LabClient(notebook.selection), surface, "%lab control")
        surface.out("" if words[0] in manual_control.TABLE.index else _OTHER_USES)
        return status
    if words != ["off"]:
        return manual_control.run(words, notebook.lab(), surface, "%lab control")
    if session.hold is not None:
        session.hold.abandon()
    session.hold = manual_control.switch_off(notebook.lab(), Presence(notebook.shell))
    surface.out(f"{manual_control.OFF}\n")
    return 0
