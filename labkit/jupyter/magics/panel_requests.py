"""The functions that JupyterLab's course panel calls in a kernel, other than the magics."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.client import inherited
from labkit.client.lab_selection import find_lab
from labkit.client.selection import Selection
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.lessons.cells.kernel_selection import publish
from labkit.lessons.checks.card import Card
from labkit.lessons.tutor.guide import guide_of, read_along
from labkit.records.course.course_panel import TOUR_LAB
from labkit.records.course.notebook_file import read_notebook

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def detour_card(shell: InteractiveShell) -> Card | None:
    """Return the card to show after an action in a view, if the lesson cannot go on from there."""
    guide = guide_of(shell)
    return guide.detour_card() if guide else None


def reopen_view(shell: InteractiveShell) -> None:
    """Dock the view of a part that this kernel has resumed."""
    if guide := guide_of(shell):
        guide.docked_view.resume()


def stand_in(shell: InteractiveShell, lab_name: str, notebook_name: str) -> None:
    """Let a spare kernel answer for a lesson's busy one. Raises LabkitError.

    It does not resume the lesson, so it changes nothing that the other kernel has recorded.
    """
    if lab_name == TOUR_LAB:
        shell.run_line_magic("lab", "separate")
        return
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    lab = find_lab(lab_name, selection.paths)
    if lab is None:
        return
    publish(inherited.for_lesson(selection.in_lab(lab.paths))[0])
    kind, _, number = lab.owner.partition(":")
    if kind == "chapter":
        os.chdir(lab.directory)
        read_along(shell, number)
    elif kind == "exercise":
        os.chdir(lab.directory)
        shell.user_ns["seed"] = notebook_seed(read_notebook(Path(notebook_name))) or 0
