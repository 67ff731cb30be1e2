"""Switching a kernel to another lab and back, for a drill, an exam or `%lab env`."""

from __future__ import annotations

import os
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.cli.subcommands import load_handler
from labkit.client import lab_selection
from labkit.client.lab_selection import current_name, find_lab, title_of
from labkit.client.lesson_labs import hold, release, select, use
from labkit.lessons.cells.lesson_entry import current_directory
from labkit.lessons.cells.lesson_targets import begin_lesson
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.cells.unattended import is_attended
from labkit.records.course.course_panel import DRILL_NOTEBOOK
from labkit.records.exam_journal import refuse_during_exam, running_exam
from labkit.records.labs.labs import PRACTICE, current_lab, is_enabled

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.jupyter.magics.line import NotebookKernel
    from labkit.jupyter.magics.surface import NotebookSurface


class KernelLab(Stage):
    """The stage that says which lab a shell's cells reach, while that is not the notebook's."""

    slot = Slot.VISIT

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell
        self._origin = ""
        self._origin_variables: dict[str, str] = {}
        self._visited = ""
        self.activity = "drill"
        """What the learner last worked on here: `drill` or `exam`."""

    def install(self) -> None:
        """Add the stage."""
        pipeline_of(self._shell).add(self)
        was_practicing = lab_selection.last_cell() == (PRACTICE, current_directory())
        if was_practicing and current_lab() is None and is_attended(self._shell):
            _show_note("This notebook uses your own lab. To resume practice: %lab env practice")

    @property
    def is_visiting(self) -> bool:
        """Whether another lab is selected. A lesson's own cell selects the lesson's again."""
        return self._visited == current_name()

    def visit(self, name: str) -> None:
        """Use a lab from now on. Raises LabkitError."""
        if name == current_name():
            return
        lab = find_lab(name)
        if not self.is_visiting:
            self._origin, self._origin_variables = current_name(), lab_selection.selection()
        if lab:
            use(lab)
        select(lab)
        self._visited = current_name()
        if self._visited == self._origin:
            self.end_visit()
        elif lab:
            begin_lesson(self._shell)

    def end_visit(self) -> None:
        """Return to the notebook's lab."""
        if self.is_visiting:
            lab_selection.restore(self._origin_variables)
        self._visited = ""

    def start_cell(self, _cell: CellRun) -> None:
        if self.is_visiting and is_attended(self._shell) and (lab := current_lab()):
            try:
                hold(lab)
            except LabkitError as error:
                _show_note(f"cannot resume {title_of(lab.name)}: {error.message}")

    def finish_cell(self, _cell: CellRun) -> None:
        release()
        if not is_attended(self._shell):
            return
        lab_selection.record_last_cell()
        notebook = Path(os.getenv("JPY_SESSION_NAME", "")).name
        if self.is_visiting and (notebook, self._visited) != (DRILL_NOTEBOOK, PRACTICE):
            _show_note(
                f"This notebook uses {title_of(self._visited)}. "
                f"Back to {title_of(self._origin)}: %lab env {self._origin}"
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
        notebook.pipeline.stage(KernelLab).visit(words[0])
    name = current_name()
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
    if command == "drill" and "--assigned" not in args and first != "incident":
        refuse_during_exam("%lab drill")
    is_supervised = command == "exam" and (running_exam() or is_exam(Path()))
    if is_supervised or first in ("list", "assign") or {"-h", "--help"} & {first, *args}:
        return run(args, LabClient(), surface, prog="%lab")
    visits, lab = notebook.pipeline.stage(KernelLab), current_lab()
    if (command, first) == ("drill", "incident"):  # it belongs to the exercise, and to its lab
        visits.end_visit()
        return run(args, notebook.session.lab(), surface, prog="%lab")
    is_starting = first in ("start", *TOPICS) or first.startswith("-")
    if not is_starting:
        visits.visit(stored_lab(command) or current_name())
    elif is_enabled() and "--assigned" not in args and not (lab and lab.is_temporary):
        visits.visit(PRACTICE)  # an assigned drill belongs to its exercise
    try:
        if is_starting or stored_lab(command):
            begin_lesson(notebook.shell)
        return run(args, notebook.session.lab(), surface, prog="%lab")
    finally:
        remaining = [
            name for name in (command, "exam", "drill") if stored_lab(name) == current_name()
        ]
        if remaining:
            visits.activity = remaining[0]
        elif visits.is_visiting:
            visits.end_visit()
            surface.out(f"This notebook is back in {title_of(current_name())}.\n")
