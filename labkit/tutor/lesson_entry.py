"""Entering a lesson: what a kernel does before it runs a cell of a chapter or of an exercise.

The guide, an exercise's hooks and the hooks of a new kernel each recognize such cells. All of them
then call `LessonEntry.enter`.
"""

from __future__ import annotations

import os
import weakref
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure
from labkit.base.sanitize import for_terminal
from labkit.client.ownership import files

__all__ = ["LessonEntry", "current_directory", "entry_of"]

_ATTRIBUTE = "_labkit_lesson_entry"


def current_directory() -> Path | None:
    """Return the current directory, or None if it was removed."""
    try:
        return Path.cwd()
    except FileNotFoundError:
        return None


class LessonEntry:
    """The way back into the lesson of one notebook, from wherever its kernel is.

    A lesson may change directory itself, so a cell runs where the lesson's last cell ended.
    """

    def __init__(self, notebook_directory: Path) -> None:
        self._path = notebook_directory
        self._descriptor = os.open(notebook_directory, os.O_RDONLY)  # it follows a rename
        weakref.finalize(self, os.close, self._descriptor)
        self._last = Path()
        """Where the lesson's last cell ended, relative to the notebook if it is below it."""
        self._is_in_workdir = False
        self._is_past_workdir_call = False

    def attach(self, shell: Any) -> None:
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

    def enter(self, owner: str, *, needs_workdir: bool = False) -> None:
        """Prepare the kernel for a cell of `owner`, such as `chapter:05`. Raises SystemFailure."""
        previous = current_directory()
        try:
            directory = self._directory_for(owner, needs_workdir)
            os.chdir(directory)
        except OSError as error:
            raise SystemFailure(
                f"cannot change into the lesson's directory in {self._path}: {error.strerror}",
                hint="open the notebook from where it is now",
            ) from error
        if previous not in (None, directory, self._path):
            print(for_terminal(f"back in the lesson's directory: {directory}"))

    def _directory_for(self, owner: str, needs_workdir: bool) -> Path:
        parent = self.notebook_directory()
        files.follow_move(owner, parent)
        last = parent / self._last
        is_gone = not last.is_dir() or (self._is_in_workdir and not files.is_in_workdir(last))
        if needs_workdir and (is_gone or self._is_in_workdir or not self._is_past_workdir_call):
            workdir = files.create_directory(owner, "", parent, files.workdir_name(owner))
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


def entry_of(shell: Any) -> LessonEntry:
    """Return the entry of a kernel that started in a course, or one for the current directory."""
    return getattr(shell, _ATTRIBUTE, None) or LessonEntry(files.outside_work_directories())
