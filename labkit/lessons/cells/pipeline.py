"""The pipeline that runs a cell: labkit's hooks in IPython, and the stages that they call.

Several features act around each cell: the lab must be running, an exercise records the cell, and a
chapter judges it. Each is a `Stage`. They depend on each other's order, so only the pipeline
registers with IPython, and it calls the stages in the order of `Slot`.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, ClassVar, Literal, TypeVar

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import selecting
from labkit.records.course.upgrade_imports import upgrade_imports
from labkit.records.exam_journal import running_exam
from labkit.records.grader_mode import is_grading

if TYPE_CHECKING:
    from IPython.core.error import InputRejected
    from IPython.core.interactiveshell import ExecutionInfo, ExecutionResult, InteractiveShell

Mode = Literal["plain", "chapter", "exercise", "exam", "grader"]
_S = TypeVar("_S", bound="Stage")
_ATTRIBUTE = "_labkit_pipeline"


class Slot(Enum):
    """The order of the stages, both before and after a cell. A slot holds at most one stage."""

    PANEL = auto()  # it selects the lab that the course panel lists
    LESSON_LAB = auto()  # the others need a running lab
    NEW_KERNEL = auto()  # it may add any of the following
    EXAM = auto()  # it selects the task's lab
    BARE_LINES = auto()
    SHELL_ESCAPES = auto()
    ADVICE = auto()  # a lesson's stage may hold the advice back, until that stage finishes
    UPDATE = auto()
    VISIT = auto()
    DRILL_FILES = auto()
    EXERCISE = auto()
    TRANSCRIPT = auto()  # it records the lab and the directory that the exercise has entered
    CHAPTER = auto()
    EARLIER_CHAPTER = auto()
    INTERRUPTS = auto()  # a transcript's replay counts from the start of the cell's own code


def request_part(shell: InteractiveShell, part: str) -> dict[str, Any]:
    """Return the `header`, `metadata` or `content` of the message that the kernel is handling."""
    return dict((getattr(shell, "parent_header", None) or {}).get(part) or {})


@dataclass
class CellRun:
    """One execution of a cell, which the stages share."""

    source: str
    selection: Selection
    """The kernel's selection when a stage is called. An earlier stage may have switched labs."""
    id: str | None = None
    metadata: Mapping[str, Any] = field(default_factory=dict)
    """What the front end sent with the cell."""
    is_in_history: bool = True
    """False for a front end's own code, such as that of VS Code's variables view."""
    rejection: InputRejected | None = None
    """The error that IPython shows instead of running the cell."""
    is_skipped: bool = False
    """Whether a stage acts in place of the cell's code."""
    other_lab: LabPaths | None = None
    """The lab for the cell's code alone. No stage sees it, so none takes it for the learner's."""
    visit: ExitStack = field(default_factory=ExitStack)
    """The way back from `other_lab`."""
    result: ExecutionResult | None = None
    cleanup: ExitStack = field(default_factory=ExitStack)
    """What lasts until every stage has finished."""

    @classmethod
    def of(cls, shell: InteractiveShell, info: ExecutionInfo | None = None) -> CellRun:
        """Return the cell of an IPython event, or else that of the kernel's current request."""
        content, metadata = request_part(shell, "content"), request_part(shell, "metadata")
        source = info.raw_cell if info else content.get("code")
        cell_id = getattr(info, "cell_id", None) if info else metadata.get("cellId")
        is_in_history = content.get("store_history") is not False
        return cls(
            source=upgrade_imports(source or ""),
            selection=Selection.from_environment(),  # noqa: TID251 - an entrance
            id=cell_id,
            metadata=metadata,
            is_in_history=is_in_history,
        )

    @property
    def error(self) -> BaseException | None:
        """The exception that ended the cell, or kept it from running."""
        return (self.result.error_before_exec or self.result.error_in_exec) if self.result else None

    @property
    def has_succeeded(self) -> bool:
        """Whether the cell has run to its end. A command that fails does not end it."""
        return self.result is not None and self.error is None


class Stage:
    """One job around each cell. A stage that a cell adds finishes that cell without starting it."""

    slot: ClassVar[Slot]
    sees_nested_cells: ClassVar[bool] = False
    """Whether it also handles the cells that a cell runs itself, as `%%capture` does."""

    def transform(self, lines: list[str]) -> list[str]:
        """Rewrite source before IPython translates it. That precedes `start_cell`, and repeats."""
        return lines

    def start_cell(self, cell: CellRun, /) -> None:
        """Act before the cell runs. To stop it, set `cell.rejection`: an exception does not."""

    def finish_cell(self, cell: CellRun, /) -> None:
        """Act after the cell has run, failed or been rejected."""


class Pipeline:
    """The stages of one shell."""

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell
        self._stages: dict[Slot, Stage] = {}
        self._running: list[CellRun] = []
        self._is_grader = is_grading()
        self._paths = CellRun.of(shell).selection.paths
        shell.input_transformers_cleanup.append(self._transform)
        shell.events.register("pre_run_cell", self._before)
        shell.ast_transformers.append(self)  # type: ignore[arg-type]
        shell.events.register("post_run_cell", self._after)

    @property
    def mode(self) -> Mode:
        """What the shell is used for. A lesson or an exam may begin in any cell."""
        if self._is_grader:
            return "grader"
        if running_exam(self._paths):
            return "exam"
        if Slot.CHAPTER in self._stages:
            return "chapter"
        return "exercise" if Slot.TRANSCRIPT in self._stages else "plain"

    def add(self, stage: Stage) -> None:
        """Put a stage into its slot, in place of any other."""
        self._stages[stage.slot] = stage

    def remove(self, *slots: Slot) -> None:
        """Empty the slots."""
        for slot in slots:
            self._stages.pop(slot, None)

    def has(self, slot: Slot) -> bool:
        """Return whether a slot has a stage."""
        return slot in self._stages

    def stage(self, kind: type[_S]) -> _S:
        """Return the stage of a class. Raises KeyError."""
        stage = self._stages[kind.slot]
        assert isinstance(stage, kind)
        return stage

    def _transform(self, lines: list[str]) -> list[str]:
        lines = [upgrade_imports(line) for line in lines]
        for slot in Slot:
            if stage := self._stages.get(slot):
                lines = stage.transform(lines)
        return lines

    def _before(self, info: ExecutionInfo) -> None:
        stages, cell = self._active_stages(), CellRun.of(self._shell, info)
        self._running.append(cell)
        for stage in stages:
            self._call(stage.start_cell, cell)
        if cell.other_lab:
            cell.visit.enter_context(selecting(cell.selection.in_lab(cell.other_lab).confined()))

    def visit(self, tree: ast.Module) -> ast.Module:
        """Reject or empty the cell if a stage has asked for that.

        This is an AST transformer, because IPython's event callbacks cannot stop a cell.
        """
        cell = self._running[-1] if self._running else None
        if cell and cell.rejection:
            raise cell.rejection
        return ast.Module([], []) if cell and cell.is_skipped else tree

    def _after(self, result: ExecutionResult | None) -> None:
        # `_before` has not seen an empty cell, nor the cell that created the pipeline.
        cell = CellRun.of(self._shell, result.info if result else None)
        for depth, started in reversed(list(enumerate(self._running))):
            if started.source == cell.source or (result is None and depth == 0):
                cell, self._running = started, self._running[:depth]
                break
        cell.result = result
        cell.visit.close()
        with cell.cleanup:
            for stage in self._active_stages():
                self._call(stage.finish_cell, cell)

    def _active_stages(self) -> list[Stage]:
        stages = [self._stages[slot] for slot in Slot if slot in self._stages]
        return [stage for stage in stages if stage.sees_nested_cells or not self._running]

    def _call(self, method: Callable[[CellRun], None], cell: CellRun) -> None:
        try:
            cell.selection = Selection.from_environment()  # noqa: TID251 - an entrance
            self._paths = cell.selection.paths
            method(cell)
        except (Exception, KeyboardInterrupt):  # noqa: BLE001 - the other stages must still run
            print(f"Error in callback {method.__qualname__}:")
            self._shell.showtraceback()


def pipeline_of(shell: InteractiveShell) -> Pipeline:
    """Return a shell's pipeline. The first call registers its hooks."""
    pipeline = getattr(shell, _ATTRIBUTE, None) or Pipeline(shell)
    setattr(shell, _ATTRIBUTE, pipeline)
    return pipeline
