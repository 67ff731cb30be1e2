"""The stage that recognizes a lesson's cell before any cell has loaded labkit, as after a restart.

IPython adds it through magics/_ipython_startup.py. A lesson with its own lab is resumed. For any
other, the stage only changes into its directory.
"""

from __future__ import annotations

import os
from contextlib import ExitStack, chdir, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.cells.execution import has_extension
from labkit.cells.lesson_entry import LessonEntry, current_directory
from labkit.cells.pipeline import CellRun, Slot, Stage, pipeline_of, request_part
from labkit.cells.rejection import CellRejectedError, NotRunError
from labkit.cells.unattended import is_attended
from labkit.client.ownership import files
from labkit.client.ownership.actor import CHAPTER_VARIABLE
from labkit.coursefiles.exercise_mark import has_begin_line
from labkit.coursefiles.files import chapter_document
from labkit.coursefiles.markup import source_of
from labkit.coursefiles.notebook_file import read_document
from labkit.notebook.magics import load_ipython_extension
from labkit.notebook.magics.completion import install_for_files
from labkit.outline.lesson import Lesson, read_lesson
from labkit.tutor.own_lab_mark import chapter_of_cell
from labkit.tutor.parts import resume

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
        self._kind = "chapter" if directory.name == "notebooks" else "exercise"
        self._name = directory.name
        self._may_resume = True
        self._has_lesson_started = False
        self._rejection: CellRejectedError | None = None
        self._cell = ExitStack()

    def transform(self, lines: list[str]) -> list[str]:
        """Resume the lesson. By `start_cell`, IPython has translated the cell without labkit."""
        self._rejection = None
        if self._may_resume and self._kind == "chapter":
            self._resume_chapter(CellRun.of(self._shell))
        elif self._may_resume and is_attended(self._shell):
            from labkit.recording.exercise_history import notebook_file

            self._may_resume = False
            if has_begin_line(Path(notebook_file(self._name, self._shell))):
                load_ipython_extension(self._shell)
        return lines

    def _resume_chapter(self, cell: CellRun) -> None:
        ours = cell.metadata.get("labkit")  # VS Code sends the cell's metadata, and a URI as its ID
        cell_id = ours.get("id") if isinstance(ours, dict) else cell.id
        if cell.id and (number := chapter_of_cell(self._shell, str(cell_id))):
            try:
                resume(self._shell, number)
                self._may_resume, self._has_lesson_started = False, True
            except LabkitError as error:  # the cell would run in the learner's own lab
                self._rejection = CellRejectedError.of(error, "labkit doctor")

    def start_cell(self, cell: CellRun) -> None:
        cell.rejection = self._rejection
        if self._kind == "exercise":
            self._has_lesson_started = has_extension(self._shell)
        if self._has_lesson_started or not cell.id:  # papermill begins with the first cell
            return
        try:
            if match := self._find_cell(cell.id, cell.source.strip()):
                self._enter(*match)
        except LabkitError as error:
            cell.rejection = cell.rejection or NotRunError(error.message)

    def finish_cell(self, _cell: CellRun) -> None:
        self._cell.close()
        if self._kind == "chapter":
            self._has_lesson_started |= CHAPTER_VARIABLE in os.environ

    def _find_cell(self, sent_id: str, source: str) -> tuple[str, dict[str, Any]] | None:
        """Return the number of the lesson whose notebook has this cell, and the cell as saved."""
        sent = request_part(self._shell, "metadata")
        is_uri = sent_id.startswith("vscode-notebook-cell:")
        if is_uri and isinstance(sent.get("labkit"), dict) and "id" in sent["labkit"]:
            sent_id, is_uri = sent["labkit"]["id"], False
        match = None
        for path in self._notebooks():
            with suppress(LabkitError):  # a damaged notebook is not the one that is open
                for cell in read_document(path)["cells"]:
                    has_id = cell.get("id") == sent_id
                    if (has_id or is_uri) and source_of(cell).strip() == source:
                        return path.name[:2], cell
                    if has_id:  # edited since it was saved, unless another notebook has the ID too
                        match = path.name[:2], cell
        return match

    def _notebooks(self) -> list[Path]:
        """Return the lessons' notebooks that this kernel may belong to."""
        try:
            directory = self._entry.notebook_directory()
        except OSError:
            return []
        notebooks = sorted(directory.glob("[0-9][0-9]-*.ipynb"))
        named = self._shell.user_ns.get("__vsc_ipynb_file__") or os.environ.get("JPY_SESSION_NAME")
        own = directory / Path(named or "").name
        return [path for path in notebooks if path == own] if own.is_file() else notebooks

    def _enter(self, number: str, cell: dict[str, Any]) -> None:
        owner = f"{self._kind}:{number}"
        if self._kind == "exercise":
            if "nbgrader" in cell.get("metadata", {}):  # else the learner has added it
                self._entry.enter(owner)
        elif lesson := self._read_chapter(number):
            for step in lesson.steps:
                if step.id == cell.get("id"):
                    self._entry.enter(owner, needs_workdir=lesson.needs_workdir(step))
                    files.watch(owner, step.id)
                    self._cell.callback(files.record_written)

    def _read_chapter(self, number: str) -> Lesson | None:
        directory = self._entry.notebook_directory()
        if current_directory() is None:
            os.chdir(directory)
        with chdir(directory), suppress(LabkitError):  # a learner's notebook may have any number
            return read_lesson(number, chapter_document(number))
        return None
