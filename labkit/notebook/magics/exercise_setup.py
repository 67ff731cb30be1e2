"""The hooks that make an exercise's setup cells act for it, under the ownership rule."""

from __future__ import annotations

import json
import os
import tomllib
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.client import ownership
from labkit.notebook.common.course_location import exercise_files

if TYPE_CHECKING:
    from labkit.notebook.magics.exercise_history import ExerciseHistory

__all__ = ["ExerciseSetup"]


def _exercise_here() -> Path | None:
    """Return the directory with the checks of the exercise that this notebook belongs to."""
    try:
        here = Path.cwd()
        for folder in (Path(os.environ.get("LABKIT_EXERCISE", "")).absolute(), here):
            if (folder / "exercise.toml").is_file() or (
                (folder / "checks.py").is_file() and (folder / f"{folder.name}.ipynb").is_file()
            ):
                return folder
        is_numbered = here.name[:2].isdecimal()
        return (
            next((f for f in exercise_files() if f.name == here.name), None)
            if is_numbered
            else None
        )
    except (OSError, LabkitError):
        return None


class ExerciseSetup:
    """The hooks of one shell. The grader needs none: its lab holds nobody's work."""

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self._acting = ExitStack()
        self._owner = ""
        self._steps: dict[str, str] = {}
        """The grade ID of each setup cell, by its cell ID and by its text."""
        self.history: ExerciseHistory | None = None
        folder = None if os.environ.get("LABKIT_GRADING") else _exercise_here()
        if folder is None:
            return
        from labkit.notebook.magics import exercise_history

        self.history = exercise_history.ExerciseHistory(shell, folder.name)
        try:
            setup = tomllib.loads((folder / "exercise.toml").read_text("utf-8-sig")).get(
                "setup", ()
            )
            cells = json.loads((folder / f"{folder.name}.ipynb").read_bytes())["cells"]
        except (OSError, ValueError, KeyError):
            return  # `%check` explains a damaged exercise
        self._owner = f"exercise:{folder.name.partition('-')[0]}"
        for cell in cells:
            step = cell["metadata"].get("nbgrader", {}).get("grade_id")
            if step in setup:
                self._steps |= {cell.get("id", step): step, "".join(cell["source"]).strip(): step}

    def install(self) -> None:
        """Register the hooks. The cell that loads labkit may be a setup cell itself."""
        if self.history:
            self.history.install()
        if self._steps:
            self._shell.events.register("pre_run_cell", self._before_cell)
            self._shell.events.register("post_run_cell", self._after_cell)
            request = getattr(self._shell, "parent_header", None) or {}
            source = request.get("content", {}).get("code", "")
            self._begin(source, request.get("metadata", {}).get("cellId"))

    def uninstall(self) -> None:
        """Unregister the hooks."""
        if self.history:
            self.history.uninstall()
        if self._steps:
            self._shell.events.unregister("pre_run_cell", self._before_cell)
            self._shell.events.unregister("post_run_cell", self._after_cell)
            self._acting.close()

    def _begin(self, source: str, cell_id: str | None) -> None:
        if step := self._steps.get(cell_id or "") or self._steps.get(source.strip()):
            self._acting.enter_context(ownership.acting_for(self._owner, step))

    def _before_cell(self, info: Any) -> None:
        self._begin(info.raw_cell or "", getattr(info, "cell_id", None))

    def _after_cell(self, _result: Any = None) -> None:
        self._acting.close()
