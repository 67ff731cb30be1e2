"""The hooks that record each cell during a supervised exam, and run it in its task's lab."""

from __future__ import annotations

import re
import sys
from contextlib import ExitStack
from typing import Any

from labkit.base.errors import LabkitError
from labkit.base.exam_journal import note, running_exam
from labkit.tutor.statuses import collect_statuses

_NO_WORK = re.compile(r"\s*(#.*|%load_ext labkit|(%lab|!labkit) exam\b.*)?\s*")


class ExamCells:
    """The hooks of one shell. They do nothing outside an exam."""

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self._cell = ExitStack()
        self._step = ""
        self._depth = 0
        self._statuses: list[tuple[str, int]] = []

    def begin_loading_cell(self) -> None:
        """Record the cell that loads labkit, which began before there were any hooks."""
        if running_exam():
            cell_id = self._request("metadata").get("cellId")
            self._begin(self._request("content").get("code", ""), cell_id)

    def before_cell(self, info: Any) -> None:
        if self._step:  # the cell runs this code itself, as `%%capture` does
            self._depth += 1
        elif self._request("content").get("store_history") is not False:
            self._begin(info.raw_cell or "", getattr(info, "cell_id", None))

    def after_cell(self, result: Any = None) -> None:
        if self._depth:
            self._depth -= 1
        elif self._step:
            step, self._step = self._step, ""
            self._cell.close()
            has_failed = any(status for _, status in self._statuses)
            has_failed |= result is None or not result.success
            note("end", step, status=int(has_failed))

    def _request(self, part: str) -> dict[str, Any]:
        return dict((getattr(self._shell, "parent_header", None) or {}).get(part) or {})

    def _begin(self, source: str, cell_id: str | None) -> None:
        directory = running_exam()
        if directory is None or all(map(_NO_WORK.fullmatch, source.splitlines())):
            return
        from labkit.grading.exam.recorder import Recorder

        try:
            recorder = Recorder(directory)
            task = recorder.task_at(directory / recorder.working_directory())
            task = task or recorder.attempt.open_task
            step = recorder.step("cell", task, source, source=source, cell_id=cell_id or "")
            self._step = self._cell.enter_context(step)
            self._statuses = self._cell.enter_context(collect_statuses())
        except LabkitError as error:
            hint = f" Next: {error.hint}" if error.hint else ""
            print(f"This cell does not count for the exam: {error.message}.{hint}", file=sys.stderr)
