"""Switching a kernel to another lab and back, for a drill, an exam or `%lab env`."""

from __future__ import annotations

import os
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.working_directory import current_directory
from labkit.base.lab.paths import LabPaths
from labkit.cli.subcommands import load_handler
from labkit.client import lab_selection
from labkit.client.lab_selection import current_name, find_lab, in_lesson_lab, title_of
from labkit.client.lesson_labs import hold, release, use
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import publish, return_to
from labkit.lessons.cells.lesson_targets import begin_lesson
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.cells.unattended import is_attended
from labkit.records.course.course_panel import DRILL_NOTEBOOK
from labkit.records.exam_journal import refuse_during_exam, running_exam
from labkit.records.labs.labs import PRACTICE, is_enabled, lab_at

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.jupyter.magics.line import NotebookKernel
    from labkit.jupyter.magics.surface import NotebookSurface


class KernelLab(Stage):
    """The stage that says which lab a shell's cells reach, while that is not the notebook's."""

    slot = Slot.VISIT

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell
        self._origin: Selection | None = None
        """The notebook's selection before the last visit."""
        self._visited = ""
        self.activity = "drill"
        """What the learner last worked on here: `drill` or `exam`."""

    def install(self) -> None:
        """Add the stage."""
        pipeline_of(self._shell).add(self)
        paths = CellRun.of(self._shell).selection.paths
        was_practicing = lab_selection.last_cell(paths) == (PRACTICE, current_directory())
        if was_practicing and lab_at(paths) is None and is_attended(self._shell):
            _show_note("This notebook uses your own lab. To resume practice: %lab env practice")

    def is_visiting(self, paths: LabPaths) -> bool:
        """Return whether that lab is a visited one. A lesson's own cell selects its own again."""
        return self._visited == current_name(paths)

    def visit(self, name: str, selection: Selection) -> Selection:
        """Use a lab from now on, and return the new selection. Raises LabkitError."""
        if name == current_name(selection.paths):
            return selection
        lab = find_lab(name, selection.paths)
        if self._origin is None or not self.is_visiting(selection.paths):
            self._origin = selection
        if lab:
            use(lab)
        selection = publish(in_lesson_lab(selection, lab))
        self._visited = current_name(selection.paths)
        if self._visited == current_name(self._origin.paths):
            return self.end_visit(selection)
        return begin_lesson(self._shell, selection) if lab else selection

    def end_visit(self, selection: Selection) -> Selection:
        """Return to the notebook's lab, and return the new selection."""
        if self._origin and self.is_visiting(selection.paths):
            selection = return_to(self._origin, selection)
        self._visited = ""
        return selection

    def start_cell(self, cell: CellRun) -> None:
        paths = cell.selection.paths
        if self.is_visiting(paths) and is_attended(self._shell) and (lab := lab_at(paths)):
            try:
                hold(lab)
            except LabkitError as error:
                _show_note(f"cannot resume {title_of(lab.name)}: {error.message}")

    def finish_cell(self, cell: CellRun) -> None:
        release()
        if not is_attended(self._shell):
            return
        paths = cell.selection.paths
        lab_selection.record_last_cell(paths)
        notebook = Path(os.getenv("JPY_SESSION_NAME", "")).name
        is_at_home = (notebook, self._visited) == (DRILL_NOTEBOOK, PRACTICE)
        if self._origin and self.is_visiting(paths) and not is_at_home:
            origin = current_name(self._origin.paths)
            _show_note(
                f"This notebook uses {title_of(self._visited)}. "
                f"Back to {title_of(origin)}: %lab env {origin}"
            )


def _show_note(text: str) -> None:
    from labkit.views.common.output import show
    from labkit.views.common.style import with_style

    show(text, with_style(f"<span class='lk-note'>{escape(text)}</span>"))


def run_env(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Run `%lab env [LAB]`."""
    if len(words) > 1:
        raise InvalidParameter("%lab env takes at most the name of a lab", hint="%lab env own")
    if words:
        notebook.selection = notebook.pipeline.stage(KernelLab).visit(words[0], notebook.selection)
    name = current_name(notebook.selection.paths)
    surface.out(f'Commands reach {title_of(name)}. In a terminal: eval "$(labkit env {name})"\n')
    return 0


def run_practice(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Run `%lab drill` or `%lab exam`, and keep the notebook in its lab for as long as it lasts."""
    from labkit.client import LabClient
    from labkit.lessons.progress.store import TOPICS
    from labkit.practice.drills.current import stored_lab
    from labkit.practice.exam.definition import is_exam

    command, *args = words
    run, _ = load_handler(
        "labkit.practice.drills" if command == "drill" else "labkit.practice.exam", "cli:run"
    )
    first = args[0] if args else "start" if command == "drill" else "--help"
    paths, visits = notebook.selection.paths, notebook.pipeline.stage(KernelLab)
    if command == "drill" and "--assigned" not in args and first != "incident":
        refuse_during_exam("%lab drill", paths)
    is_supervised = command == "exam" and (running_exam(paths) or is_exam(Path()))
    if is_supervised or first in ("list", "assign") or {"-h", "--help"} & {first, *args}:
        return run(args, LabClient(notebook.selection), surface, prog="%lab")
    if (command, first) == ("drill", "incident"):  # it belongs to the exercise, and to its lab
        notebook.selection = visits.end_visit(notebook.selection)
        return run(args, notebook.lab(), surface, prog="%lab")
    is_starting = first in ("start", *TOPICS) or first.startswith("-")
    name = _lab_for_new(args, paths) if is_starting else stored_lab(command, paths)
    notebook.selection = visits.visit(name or current_name(paths), notebook.selection)
    try:
        if is_starting or stored_lab(command, paths):
            notebook.selection = begin_lesson(notebook.shell, notebook.selection)
        return run(args, notebook.lab(), surface, prog="%lab")
    finally:
        _leave_if_over(notebook, command, surface)


def _lab_for_new(args: list[str], paths: LabPaths) -> str:
    """Return the name of the lab in which a drill or an exam starts, or "" for the selected one."""
    lab = lab_at(paths)
    # An assigned drill belongs to its exercise.
    stays = not is_enabled() or "--assigned" in args or (lab and lab.is_temporary)
    return "" if stays else PRACTICE


def _leave_if_over(notebook: NotebookKernel, command: str, surface: NotebookSurface) -> None:
    """Return to the notebook's lab, unless the selected one still has a drill or an exam."""
    from labkit.practice.drills.current import stored_lab

    paths, visits = notebook.selection.paths, notebook.pipeline.stage(KernelLab)
    remaining = [
        name
        for name in (command, "exam", "drill")
        if stored_lab(name, paths) == current_name(paths)
    ]
    if remaining:
        visits.activity = remaining[0]
    elif visits.is_visiting(paths):
        notebook.selection = visits.end_visit(notebook.selection)
        name = current_name(notebook.selection.paths)
        surface.out(f"This notebook is back in {title_of(name)}.\n")
