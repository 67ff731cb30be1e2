"""Entering a lesson: what a kernel does before it runs a cell of a chapter or of an exercise.

The stages of a chapter and of an exercise each recognize such cells, and then call
`LessonEntry.enter`.
"""

from __future__ import annotations

import os
import sys
import weakref
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.files.working_directory import current_directory
from labkit.base.output.sanitize import for_terminal
from labkit.client import lesson_labs, ownership
from labkit.client.lab_selection import in_lesson_lab
from labkit.client.ownership import files
from labkit.client.selection import Selection
from labkit.client.trash import notice
from labkit.lessons.cells import unattended, upgrade
from labkit.lessons.cells.kernel_selection import publish
from labkit.lessons.cells.lesson_targets import begin_lesson
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.records.labs.labs import LessonLab, is_enabled, lab_at, lab_of

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_ATTRIBUTE = "_labkit_lesson_entry"


class LessonEntry:
    """The lab and the directory of a notebook's lesson, to which its kernel returns for each cell.

    A learner's own cell may have changed either. The lesson may also change directory itself, so
    its cell runs where its previous cell ended.
    """

    def __init__(self, notebook_directory: Path) -> None:
        self._path = notebook_directory
        self._descriptor = os.open(notebook_directory, os.O_RDONLY)  # stays valid after a rename
        weakref.finalize(self, os.close, self._descriptor)
        self._last = Path()
        """Where the lesson's last cell ended, relative to the notebook if it is below it."""
        self._is_in_workdir = False
        self._is_past_workdir_call = False
        self.selection = Selection.from_environment()  # noqa: TID251 - an entrance
        """The selection of the lesson's cell. `read_selection` renews it after code has run."""
        self.lab: LessonLab | None = None
        """The lesson's own lab, or None while it shares the learner's."""
        self._owner = ""
        """The lesson for which `lab` was chosen."""
        self.notebook: Path | None = None
        """An exercise's notebook. Its directory may hold several."""
        self.needs_copy = False
        """Whether to use temporary files and a temporary lab even if a person runs the cells."""

    def read_selection(self) -> Selection:
        """Take in what the notebook's code has selected, and return it."""
        self.selection = Selection.from_environment()  # noqa: TID251 - an entrance
        return self.selection

    def attach(self, shell: InteractiveShell) -> None:
        """Use this entry for every lesson that `shell` runs."""
        setattr(shell, _ATTRIBUTE, self)

    def notebook_directory(self) -> Path:
        """Return the notebook's directory, also after it was renamed. Raises OSError."""
        if not self._path.is_dir():
            previous = current_directory()
            os.fchdir(self._descriptor)
            try:
                self._path = Path.cwd()
            finally:
                if previous:
                    os.chdir(previous)
        return self._path

    def enter(self, owner: str, *, needs_workdir: bool = False, own_lab: bool = False) -> None:
        """Prepare the kernel for a cell of `owner`, such as `chapter:05`. Raises LabkitError.

        After one call with `own_lab`, all of the kernel's cells use the lesson's own lab.
        """
        from IPython import get_ipython

        previous, start = current_directory(), self._path
        self.read_selection()
        try:
            if own_lab or owner == self._owner:
                self._select_lab(owner)
                if (shell := get_ipython()) is not None:
                    self.selection = begin_lesson(shell, self.selection)
            directory = self._directory_for(owner, needs_workdir)
            os.chdir(directory)
        except OSError as error:
            raise SystemFailure(
                f"cannot change into the lesson's directory in {self._path}: {error.strerror}",
                hint="open the notebook from where it is now",
            ) from error
        if previous not in (None, directory, start, self._path):
            print(for_terminal(f"back in the lesson's directory: {directory}"))

    def _select_lab(self, owner: str) -> None:
        from IPython import get_ipython

        if not is_enabled():
            return
        if not self._owner and (self.needs_copy or unattended.is_unattended(get_ipython())):
            self._path = unattended.isolate(owner, self.notebook_directory(), self.selection)
            self.read_selection()
            os.chdir(self._path)
        if owner != self._owner or self.lab is not None:  # the copy may have been renamed
            lab = lab_of(owner, self.notebook_directory(), self.selection.paths)
            is_elsewhere = self.notebook and upgrade.is_begun_in_personal_lab(lab, self.notebook)
            self.lab = None if is_elsewhere else lab
        is_new = owner != self._owner or self.lab != lab_at(self.selection.paths)
        self._owner = owner
        if is_new:
            self.selection = publish(in_lesson_lab(self.selection, self.lab))
            if (shell := get_ipython()) is not None:
                self.attach(shell)
                pipeline_of(shell).add(_LabHolder())
            _use_selected_lab(self.selection)

    def start_again(self, owner: str) -> None:
        """Move the lesson's lab and its work directory's files to the trash. Raises LabkitError.

        From an engine that the lesson shares, only what it recorded is removed.
        """
        self.enter(owner)
        if self.lab is not None:
            _remove_from_other_engines(owner, self.selection)
            lesson_labs.discard(self.lab)
            for directory in files.directories(owner, self.selection.paths):
                files.clear_directory(directory, remove=False, paths=self.selection.paths)
            _use_selected_lab(self.selection)
        elif owner == self._owner:  # it was begun in the personal lab
            _remove_from_other_engines(owner, self.selection)
            upgrade.leave_personal_lab(
                lab_of(owner, self.notebook_directory(), self.selection.paths)
            )
            print("What you have built so far stays in your own lab.")
            self._owner = ""
            self._select_lab(owner)
        else:
            _report(ownership.remove(owner, restoring=True, selection=self.selection))
        notice.flush()
        self._last, self._is_in_workdir, self._is_past_workdir_call = Path(), False, False
        os.chdir(self.notebook_directory())

    def _directory_for(self, owner: str, needs_workdir: bool) -> Path:
        parent = self.notebook_directory()
        files.follow_move(owner, parent, self.selection.paths)
        last = parent / self._last
        is_gone = not last.is_dir() or (self._is_in_workdir and not files.is_in_workdir(last))
        if needs_workdir and (is_gone or self._is_in_workdir or not self._is_past_workdir_call):
            workdir = files.create_directory(
                owner, parent, files.workdir_name(owner), self.selection.paths
            )
            return last if last.is_relative_to(workdir) and not is_gone else workdir
        return parent if is_gone else last

    def is_inside(self) -> bool:
        """Return whether the kernel is in the lesson's directory or below it."""
        current = current_directory()
        if current is None or not current.is_relative_to(self._path):
            return False
        return files.is_in_workdir(current) or not self._is_in_workdir

    def note_directory(self, *, is_past_workdir_call: bool | None = None) -> None:
        """Let the lesson's next cell run in the current directory."""
        if current := current_directory():
            self._last, self._is_in_workdir = current, files.is_in_workdir(current)
            with suppress(ValueError):
                self._last = current.relative_to(self._path)
            if is_past_workdir_call is not None:
                self._is_past_workdir_call = is_past_workdir_call


def _use_selected_lab(selection: Selection) -> None:
    """Resume the lab for a cell. The cell runs even if that fails: it may be `%lab repair`."""
    from labkit.client.targets.selection import selected_engine

    try:
        if lab := lab_at(selection.paths):
            lesson_labs.hold(lab)
    except LabkitError as error:
        with suppress(LabkitError):  # the cell's command explains a missing context
            if selected_engine(selection).node:
                hint = error.hint or "%lab doctor"
                print(f"{error.message}\ntry next: {hint}", file=sys.stderr)


class _LabHolder(Stage):
    """The stage that keeps a lesson's lab running for a cell, and for the checks after it."""

    slot = Slot.LESSON_LAB

    def start_cell(self, cell: CellRun) -> None:
        _use_selected_lab(cell.selection)

    def finish_cell(self, cell: CellRun) -> None:
        cell.cleanup.callback(lesson_labs.release)


def _remove_from_other_engines(owner: str, selection: Selection) -> None:
    _report(ownership.remove(owner, only=lambda entry: "://" in entry.place, selection=selection))


def _report(removal: ownership.Removal) -> None:
    for sentence in (*removal.kept, *removal.failed):
        print(for_terminal(sentence))


def entry_of(shell: InteractiveShell) -> LessonEntry:
    """Return the entry of a kernel that started in a course, or one for the current directory."""
    return getattr(shell, _ATTRIBUTE, None) or LessonEntry(files.outside_work_directories())
