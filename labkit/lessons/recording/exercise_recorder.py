"""The stage that records each run of an exercise's cells in the transcript."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import history
from labkit.lessons.cells.kernel_selection import publish
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.cells.statuses import collect_statuses, noting_interrupts
from labkit.lessons.checks.state.inventory import Item, selected_inventory
from labkit.lessons.recording.exported_manifests import portable_file, portable_text
from labkit.lessons.recording.folder import read_file, work_files
from labkit.lessons.recording.lesson_transcript import LessonTranscript, warn_unrecorded
from labkit.lessons.recording.recorded_ids import describe_pasted, without_replaced
from labkit.records import exam_journal
from labkit.records.course.course_panel import PANEL_CELL
from labkit.records.course.editions import edition_folder
from labkit.records.course.markup import is_work
from labkit.records.course.notebook_file import Attachment, read_notebook
from labkit.views.common.output import VS_CODE_FILE

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def notebook_file(exercise: str, shell: InteractiveShell | None = None) -> str:
    """Return this kernel's notebook if VS Code or Jupyter names it, else the exercise's."""
    path = str(shell.user_ns.get(VS_CODE_FILE, "")) if shell else ""
    if path.endswith(".ipynb"):
        return path
    name = Path(os.getenv("JPY_SESSION_NAME", "")).name
    return name if name.endswith(".ipynb") and Path(name).is_file() else f"{exercise}.ipynb"


class ExerciseRecorder(Stage):
    """The stage of one kernel, whose notebook is `path` and whose cells run in `lab`."""

    slot = Slot.TRANSCRIPT

    def __init__(self, shell: InteractiveShell, exercise: str, *, lab: LabPaths) -> None:
        self.exercise, self.lab, self._shell = exercise, lab, shell
        self.path = Path(notebook_file(exercise, shell)).absolute()
        self.restored_variables: list[str] = []
        """The environment variables that this kernel has got back from an earlier one."""
        self._objects: dict[str, Item] = {}
        self._known: dict[str, Item] = {}
        """Every object that this kernel has seen: a cell may name one that it has removed."""
        self._step = ""
        self._is_running = self._has_run = self._cleans_exports = False
        self._cell = ExitStack()
        self._statuses: list[tuple[str, int]] = []
        self._interrupts: list[float] = []
        self._edition: Path | None = None

    @property
    def transcript(self) -> LessonTranscript:
        return LessonTranscript(self.exercise, self.path.parent, self.lab)

    def edition(self, folder: Path) -> Path:
        """Return the directory of the notebook's edition of the exercise in `folder`."""
        if self.path.exists():  # a kernel is not told when its notebook is renamed
            self._edition = edition_folder(folder, self.path)
        return self._edition or folder

    def install(self) -> None:
        """Add the stage to the pipeline, and record the running cell, which loads labkit."""
        pipeline_of(self._shell).add(self)
        self.start_cell(CellRun.of(self._shell))

    def uninstall(self) -> None:
        """Remove the stage."""
        pipeline_of(self._shell).remove(self.slot)
        self.finish_cell(CellRun.of(self._shell))
        self._stop_noting()

    def begin_in(self, lab: LabPaths, directory: Path) -> None:
        """Continue in a newly selected lab, with the notebook in `directory`."""
        self.lab, self.path = lab, directory / self.path.name

    def make_exports_portable(self) -> None:
        """Clean exported manifests as the grader does, in the copy that plain papermill runs."""
        for name in work_files(self.path.parent):
            file = Attachment(name, read_file(self.path.parent / name) or b"")
            if (portable := portable_file(file)) != file:
                replace_file(self.path.parent / name, portable.data)
        self._cleans_exports = True

    def transform(self, lines: list[str]) -> list[str]:
        if not self._cleans_exports:
            return lines
        return portable_text("".join(lines)).splitlines(keepends=True)

    def pasted_ids(self) -> list[dict[str, Any]]:
        """Return the records of the IDs in the notebook's code, which `recorded_ids` explains."""
        code, pasted = self.saved_text(), dict[str, dict[str, Any]]()
        with suppress(OSError, LabkitError):
            for entry in self.transcript.entries():
                pasted |= {record["text"]: record for record in entry.get("pasted", ())}
        return [record for text, record in pasted.items() if text in code]

    def saved_text(self) -> str:
        """Return the text of the saved notebook's cells, or "" if it cannot be read."""
        with suppress(LabkitError):
            return "\n".join(cell.source for cell in read_notebook(self.path).cells)
        return ""

    def start_cell(self, cell: CellRun) -> None:
        if self._is_running or not cell.is_in_history:  # `install` may have begun it
            return
        self.lab, self._is_running, self._step = cell.selection.paths, True, ""
        self._stop_noting()
        pasted = self._pasted(cell.source)
        is_button = cell.id == PANEL_CELL
        is_panels_own = is_button and not cell.source.startswith("%")
        if not is_panels_own and not exam_journal.running_exam(self.lab):  # an exam has its own
            self._statuses = self._cell.enter_context(collect_statuses())
            self._interrupts = self._cell.enter_context(noting_interrupts())
            # It stays after the cell, because the editor of `kubectl edit` may save later.
            exam_journal.command_recorders.append(self._note)
            with self._writing() as transcript:
                transcript.begin()
                if not (self._has_run or is_button):
                    transcript.add("kernel", **self._kernel_state(cell))
                    self._has_run = True
                self._step = transcript.begin_step(
                    "cell", source=cell.source, cell_id=cell.id or "", pasted=pasted
                )
        # A command that the cell starts is then not recorded as a typed one.
        publish(replace(cell.selection, cell_run=self._step or "unrecorded"))
        if pasted:
            metadata = {"labkit": {"pasted": pasted}}
            self._shell.display_pub.publish({"text/plain": ""}, metadata=metadata)

    def finish_cell(self, cell: CellRun) -> None:
        was_running, self._is_running = self._is_running, False
        self._cell.close()
        if was_running and self._step:
            has_failed = any(status for _, status in self._statuses) or not cell.has_succeeded
            # A check may change the lab, for example to see whether a repair lasts.
            before, is_judging = _versions(self._objects), not is_work(cell.source)
            is_idle = is_judging and _versions(self._take_inventory()) == before
            is_idle |= bool(cell.rejection or (cell.result and cell.result.error_before_exec))
            with self._writing() as transcript:
                transcript.begin()  # the cell may have been Start again
                for at in self._interrupts:
                    transcript.add("interrupt", id=self._step, at=at)
                outcome = {"status": int(has_failed), "is_idle": is_idle, **transcript.context()}
                transcript.add("end", id=self._step, **outcome)
                transcript.snapshot(by=self._step)
        self.lab = publish(replace(cell.selection, cell_run="")).paths
        if was_running:
            history.open_exercise(self.exercise, self.path.parent, paths=self.lab)

    def _kernel_state(self, cell: CellRun) -> dict[str, Any]:
        """Return what this kernel has before its first cell."""
        names = [name for name in self._shell.user_ns if not name.startswith("_")]
        # A context has the same name in every lab, but the user's DOCKER_HOST overrides it.
        context = "" if cell.selection.engine.host else cell.selection.engine.context
        engine = {"DOCKER_HOST": "", "DOCKER_CONTEXT": context} if context else {}
        return {"names": names, "variables": self.restored_variables, "engine": engine}

    def _note(self, kind: str, **fields: Any) -> None:
        if self._step and kind in ("reply", "edit"):
            with self._writing() as transcript:
                transcript.add(kind, id=self._step, **fields)

    def _stop_noting(self) -> None:
        with suppress(ValueError):
            exam_journal.command_recorders.remove(self._note)

    @contextmanager
    def _writing(self) -> Iterator[LessonTranscript]:
        try:
            yield self.transcript
        except (OSError, LabkitError) as error:  # a full disk must not fail the student's cell
            warn_unrecorded(error)

    def _take_inventory(self) -> dict[str, Item]:
        self._objects = selected_inventory(self.lab)
        self._known.update(self._objects)
        return self._objects

    def _pasted(self, source: str) -> list[dict[str, Any]]:
        live = self._take_inventory().values()
        return describe_pasted(source, without_replaced(self._known.values(), live))


def _versions(objects: dict[str, Item]) -> set[tuple[str, str]]:
    return {(item.id, item.version) for item in objects.values() if not item.is_managed}
