"""The hooks that recognize a lesson's cell before any cell has loaded labkit, as after a restart.

IPython installs them through magics/_ipython_startup.py. A lesson with its own lab is resumed
(resume_chapter.py, resume_exercise.py). For any other, they only change into its directory.
"""

from __future__ import annotations

import ast
import os
from contextlib import ExitStack, chdir, suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.client.ownership import files
from labkit.client.ownership.actor import CHAPTER_VARIABLE
from labkit.coursefiles.files import chapter_document
from labkit.coursefiles.notebook_file import read_document
from labkit.notebook.magics.completion import install_for_files
from labkit.notebook.magics.resume_chapter import ChapterResumer
from labkit.notebook.magics.resume_exercise import load_before_first_cell
from labkit.tutor.lesson import Lesson, read_lesson, source_of
from labkit.tutor.lesson_entry import LessonEntry, current_directory
from labkit.tutor.rejection import NotRunError

__all__ = ["watch_first_cells"]


def watch_first_cells(shell: Any) -> None:
    """Install the hooks in a kernel that starts in a course or in a copy of one."""
    if not os.environ.get("LABKIT_GRADING"):
        hooks = _FirstCells(shell, Path.cwd())
        shell.events.register("pre_run_cell", hooks.before_cell)
        shell.events.register("post_run_cell", hooks.after_cell)
        shell.ast_transformers.append(hooks)
        install_for_files(shell)
        if Path.cwd().name != "notebooks":
            load_before_first_cell(shell, Path.cwd())


class _FirstCells:
    """The hooks of one kernel. They do nothing once the lesson's own have taken over."""

    def __init__(self, shell: Any, directory: Path) -> None:
        self._shell = shell
        self._entry = LessonEntry(directory)
        self._entry.attach(shell)
        self._kind = "chapter" if directory.name == "notebooks" else "exercise"
        self._resumer = ChapterResumer(shell) if self._kind == "chapter" else None
        self._has_lesson_started = False
        self._failure = ""
        self._cell = ExitStack()

    def before_cell(self, info: Any) -> None:
        cell_id = getattr(info, "cell_id", None)
        if self._kind == "exercise":
            self._has_lesson_started = bool(getattr(self._shell, "_labkit_notebook", None))
        self._has_lesson_started |= bool(self._resumer and self._resumer.has_resumed)
        if self._has_lesson_started or not cell_id:  # papermill begins with the first cell
            return
        try:
            if match := self._find_cell(cell_id, info.raw_cell.strip()):
                self._enter(*match)
        except LabkitError as error:
            self._failure = error.message

    def visit(self, tree: ast.Module) -> ast.Module:
        """Hold back a cell that has no directory. An error in `pre_run_cell` would not stop it."""
        if self._failure:
            raise NotRunError(self._failure)
        return tree

    def after_cell(self, _result: Any = None) -> None:
        self._failure = ""
        self._cell.close()
        if self._kind == "chapter":
            self._has_lesson_started |= CHAPTER_VARIABLE in os.environ

    def _find_cell(self, sent_id: str, source: str) -> tuple[str, dict[str, Any]] | None:
        """Return the number of the lesson whose notebook has this cell, and the cell as saved."""
        sent = self._shell.kernel.get_parent().get("metadata") or {}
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
