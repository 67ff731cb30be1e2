"""The rule that a button of the course panel acts on the lab that the panel lists.

The kernel may be elsewhere: a drill has ended, or a cell has selected another lab or engine. Each
of the panel's requests therefore names the listed lab in its metadata.
"""

from __future__ import annotations

from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client.lab_selection import current_name
from labkit.jupyter.magics.kernel_lab import KernelLab
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage
from labkit.records.course.course_panel import LISTED_LAB
from labkit.records.labs.labs import PRACTICE


class PanelLab(Stage):
    """The stage of one shell. It does nothing for the learner's cells."""

    slot = Slot.PANEL

    def __init__(self, visits: KernelLab) -> None:
        self._visits = visits

    def start_cell(self, cell: CellRun) -> None:
        if not (listed := cell.metadata.get(LISTED_LAB)):
            return
        paths, selection = LabPaths(Path(listed["home"]), Path(listed["run"])), cell.selection
        if listed["is_for_row"]:
            cell.other_lab = paths  # a look at one object leaves the notebook where it is
        elif current_name(paths) == PRACTICE:
            self._visits.visit(PRACTICE, selection)
        elif paths != selection.paths:  # as the lesson's own cells do
            self._visits.end_visit(selection)
