"""The hooks that keep an exercise's given cells away from the learner's own work.

Its setup cells act for it, under the ownership rule. The other given cells act on the learner's
answers, so that rule cannot apply to them: they run only while the exercise's `names` are its own.
"""

from __future__ import annotations

import ast
import os
import tomllib
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.client import ownership
from labkit.coursefiles.course_location import exercise_files
from labkit.tutor.rejection import CellRejectedError

if TYPE_CHECKING:
    from labkit.grading.exercise_history import ExerciseHistory

__all__ = ["ExerciseSetup"]

_JUDGING = ("%check", "%handin", "%rehearse")


def _exercise_here() -> Path | None:
    """Return the directory with the checks of the exercise that this notebook belongs to."""
    try:
        here = Path.cwd()
        for folder in (Path(os.environ.get("LABKIT_EXERCISE", "")).absolute(), here):
            if (folder / "exercise.toml").is_file() or (
                (folder / "checks.py").is_file() and (folder / f"{folder.name}.ipynb").is_file()
            ):
                return folder
        may_be_exercise = here.name[:2].isdecimal() or here.parent.name == "exercises"
        return (
            next((f for f in exercise_files() if f.name == here.name), None)
            if may_be_exercise
            else None
        )
    except (OSError, LabkitError):
        return None


class ExerciseSetup:
    """The hooks of one shell. The grader needs none: its lab holds nobody's work."""

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self._acting = ExitStack()
        self._number = ""
        self._settings: dict[str, Any] = {}
        self._steps: dict[str, str] = {}
        """The grade ID of each given cell, by its cell ID and by its text."""
        self._answer_ids: set[str] = set()
        self._refusal = ""
        self._has_images = False
        self.history: ExerciseHistory | None = None
        folder = None if os.environ.get("LABKIT_GRADING") else _exercise_here()
        if folder is None:
            return
        from labkit.coursefiles.notebook_file import read_notebook
        from labkit.grading import exercise_history
        from labkit.tutor.lesson_entry import entry_of

        self.history = exercise_history.ExerciseHistory(shell, folder.name)
        try:
            self._settings = tomllib.loads((folder / "exercise.toml").read_text("utf-8-sig"))
            cells = read_notebook(folder / f"{folder.name}.ipynb").cells
        except (OSError, ValueError, LabkitError):
            return  # `%check` explains a damaged exercise
        self._number = folder.name.partition("-")[0]
        self._entry = entry_of(shell)
        for cell in cells:
            step, source = cell.grade_id, cell.source.strip()
            if step and not cell.solution and source not in _JUDGING:
                self._steps |= {cell.id or step: step, source: step}
            elif step:
                self._answer_ids.add(cell.id or step)

    def install(self) -> None:
        """Register the hooks. The cell that loads labkit is a given one, and may end here."""
        if self.history:
            self.history.install()
        if self._steps:
            self._shell.events.register("pre_run_cell", self._before_cell)
            self._shell.events.register("post_run_cell", self._after_cell)
            self._shell.ast_transformers.append(self)
            request = getattr(self._shell, "parent_header", None) or {}
            source = request.get("content", {}).get("code", "")
            self._begin(source, request.get("metadata", {}).get("cellId"))
            self._raise_refusal()

    def uninstall(self) -> None:
        """Unregister the hooks."""
        if self.history:
            self.history.uninstall()
        if self._steps:
            self._shell.events.unregister("pre_run_cell", self._before_cell)
            self._shell.events.unregister("post_run_cell", self._after_cell)
            self._shell.ast_transformers.remove(self)
            self._acting.close()

    def visit(self, tree: ast.Module) -> ast.Module:
        """Hold back a refused cell. An error in `pre_run_cell` would not stop it."""
        self._raise_refusal()
        return tree

    def _raise_refusal(self) -> None:
        refusal, self._refusal = self._refusal, ""
        if refusal:
            raise CellRejectedError(refusal)

    def _begin(self, source: str, cell_id: str | None) -> None:
        step = self._steps.get(cell_id or "") or self._steps.get(source.strip())
        try:
            self._enter(cell_id, is_given=bool(step))
        except LabkitError as error:
            self._refusal = f"{error.message}\ntry next: {error.hint}"
            return
        if step:
            from labkit.notebook.magics.chapter import require_names
            from labkit.notebook.magics.course_images import fetch_images

            try:
                if names := self._settings.get("names"):
                    require_names(self._number, names, "exercise")
                if not self._has_images:
                    fetch_images(self._settings.get("images", ()))
                    self._has_images = True
            except LabkitError as error:
                self._refusal = error.message + (f"\ntry next: {error.hint}" if error.hint else "")
        if step in self._settings.get("setup", ()):
            self._acting.enter_context(ownership.acting_for(f"exercise:{self._number}", step))

    def _enter(self, cell_id: str | None, *, is_given: bool) -> None:
        """Enter the exercise for one of its cells. Answers may use a subdirectory, as if graded."""
        is_answer = cell_id in self._answer_ids or self._is_answer_in_vs_code()
        if is_answer:
            self._note_subdirectory()
        if is_given or is_answer:
            self._entry.enter(f"exercise:{self._number}")
        if is_given:
            self._acting.callback(self._entry.note_directory)
        elif is_answer or not cell_id:
            self._acting.callback(self._note_subdirectory)

    def _is_answer_in_vs_code(self) -> bool:
        """VS Code sends the cell's metadata instead of its ID."""
        match getattr(self._shell, "parent_header", None):
            case {"metadata": {"nbgrader": {"solution": True}}}:
                return True
        return False

    def _note_subdirectory(self) -> None:
        if self._entry.is_inside():
            self._entry.note_directory()

    def _before_cell(self, info: Any) -> None:
        self._begin(info.raw_cell or "", getattr(info, "cell_id", None))

    def _after_cell(self, _result: Any = None) -> None:
        self._refusal = ""
        self._acting.close()
