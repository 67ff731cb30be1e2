"""The stage that resumes a lesson before any cell has loaded labkit, as after a restart.

IPython adds it through magics/_ipython_startup.py.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.jupyter.magics import load_ipython_extension
from labkit.jupyter.magics.completion import install_for_files
from labkit.lessons.cells.lesson_entry import LessonEntry
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.cells.rejection import CellRejectedError
from labkit.lessons.cells.unattended import is_attended
from labkit.lessons.outline.lesson import chapter_number
from labkit.lessons.tutor.parts import resume
from labkit.records.course.exercise_mark import is_exercise_notebook
from labkit.records.course.notebook_file import read_document

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def watch_first_cells(shell: InteractiveShell) -> None:
    """Add the stage to a kernel that starts in a course or in a copy of one."""
    if (pipeline := pipeline_of(shell)).mode != "grader":
        pipeline.add(_FirstCells(shell, Path.cwd()))
        install_for_files(shell)


class _FirstCells(Stage):
    """The stage of one kernel. It does nothing once the lesson's own has taken over."""

    slot = Slot.NEW_KERNEL

    def __init__(self, shell: InteractiveShell, directory: Path) -> None:
        self._shell = shell
        self._entry = LessonEntry(directory)
        self._entry.attach(shell)
        self._name = directory.name
        self._may_resume = True
        self._rejection: CellRejectedError | None = None

    def transform(self, lines: list[str]) -> list[str]:
        """Resume the lesson. By `start_cell`, IPython has translated the cell without labkit."""
        self._rejection = None
        if self._may_resume and self._name == "notebooks":
            self._resume_chapter(CellRun.of(self._shell))
        elif self._may_resume and is_attended(self._shell):
            from labkit.lessons.recording.exercise_recorder import notebook_file

            self._may_resume = False
            if is_exercise_notebook(Path(notebook_file(self._name, self._shell))):
                load_ipython_extension(self._shell)
        return lines

    def start_cell(self, cell: CellRun) -> None:
        cell.rejection = self._rejection

    def _resume_chapter(self, cell: CellRun) -> None:
        ours = cell.metadata.get("labkit")  # VS Code sends the cell's metadata, and a URI as its ID
        cell_id = ours.get("id") if isinstance(ours, dict) else cell.id
        if cell.id and (number := self._chapter_of_cell(str(cell_id))):
            try:
                resume(self._shell, number)
                self._may_resume = False
            except LabkitError as error:  # the cell would run in the learner's own lab
                self._rejection = CellRejectedError.of(error, "labkit doctor")

    def _chapter_of_cell(self, cell_id: str) -> str:
        """Return the number of the chapter in whose notebook a cell is, or ""."""
        name = self._shell.user_ns.get("__vsc_ipynb_file__") or os.getenv("JPY_SESSION_NAME")
        numbers = set()
        with suppress(OSError):
            directory = self._entry.notebook_directory()
            if (named := directory / Path(name or "").name).is_file():
                return _read_chapter(named)[0]
            chapters = map(_read_chapter, directory.glob("[0-9][0-9]-*.ipynb"))
            numbers = {number for number, cell_ids in chapters if cell_id in cell_ids}
        return numbers.pop() if len(numbers) == 1 else ""


def _read_chapter(path: Path) -> tuple[str, set[str]]:
    """Return the number of the chapter in a notebook or "", and the IDs of its cells."""
    try:
        document = read_document(path)
    except LabkitError:  # a damaged notebook is not the one that is open
        return "", set()
    return chapter_number(document), {str(cell.get("id")) for cell in document["cells"]}
