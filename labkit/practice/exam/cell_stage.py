"""The stage that records each cell during a supervised exam, and runs it in its task's lab."""

from __future__ import annotations

import sys
from contextlib import ExitStack

from labkit.base.errors import LabkitError
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage
from labkit.lessons.cells.statuses import collect_statuses, noting_interrupts
from labkit.records.course.markup import is_work
from labkit.records.exam_journal import note, running_exam


class ExamCells(Stage):
    """The stage of one shell. It does nothing outside an exam."""

    slot = Slot.EXAM

    def __init__(self) -> None:
        self._cell = ExitStack()
        self._step = ""
        self._statuses: list[tuple[str, int]] = []
        self._interrupts: list[float] = []

    def finish_cell(self, cell: CellRun) -> None:
        if self._step:
            step, self._step = self._step, ""
            for at in self._interrupts:
                note("interrupt", step, paths=cell.selection.paths, at=at)
            has_failed = any(status for _, status in self._statuses) or not cell.has_succeeded
            note("end", step, paths=cell.selection.paths, status=int(has_failed))
            self._cell.close()

    def start_cell(self, cell: CellRun) -> None:
        if self._step or not cell.is_in_history:  # loading labkit may have started it
            return
        directory, source = running_exam(cell.selection.paths), cell.source
        if directory is None or not is_work(source.replace("%load_ext labkit", "")):
            return
        from labkit.practice.exam.recorder import Recorder

        try:
            recorder = Recorder(directory, cell.selection)
            task = recorder.task_at(directory / recorder.working_directory())
            task = task or recorder.attempt.open_task
            step = recorder.step("cell", task, source, source=source, cell_id=cell.id or "")
            self._step = self._cell.enter_context(step)
            self._statuses = self._cell.enter_context(collect_statuses())
            self._interrupts = self._cell.enter_context(noting_interrupts())
        except LabkitError as error:
            hint = f" Next: {error.hint}" if error.hint else ""
            print(f"This cell does not count for the exam: {error.message}.{hint}", file=sys.stderr)
