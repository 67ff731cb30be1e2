"""Running a learner's notebook of an earlier version of a chapter.

Its cells have the IDs of today's steps but other code, so the tutor would misjudge them, and would
restore a state that they do not expect. They therefore run without the tutor. Their objects are
still recorded as the chapter's, so that the chapter's cleanup removes those and no others.
"""

from __future__ import annotations

import contextlib
import io
import shlex
from dataclasses import replace
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.lessons.cells.kernel_selection import publish, switch_owner
from labkit.lessons.cells.lesson_entry import entry_of
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.copy.learner_copy import outdated_copy
from labkit.lessons.progress.upgrade import earlier_steps
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.files import chapter_document
from labkit.views.common.display import has_frontend
from labkit.views.common.output import show
from labkit.views.common.style import note_html

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def start_if_earlier(number: str, *, is_kept: bool) -> bool:
    """Return whether the notebook is of an earlier version. If so, load the magics and say so."""
    from IPython import get_ipython

    if (shell := get_ipython()) is not None:  # this kernel may go on to run the current version
        pipeline_of(shell).remove(Slot.EARLIER_CHAPTER)
    if is_kept:
        advice = "The start page links to the current version."
    elif folder := outdated_copy(Path.cwd(), number):
        command = f"labkit course copy {shlex.quote(str(folder))}"
        advice = f"To get the current version, close this notebook and run: {command}"
    else:
        return False
    if shell is not None:
        with contextlib.redirect_stdout(io.StringIO()):
            shell.extension_manager.load_extension("labkit")
        pipeline_of(shell).add(_EarlierChapter(shell, number))
        publish(replace(entry_of(shell).read_selection(), chapter=number))
    text = (
        f"This notebook is an earlier version of chapter {number}. Its cells still run, in order "
        "from the first, but answers are not checked or explained. "
        f"{advice}"
    )
    show(text, note_html(escape(text)))
    return True


class _EarlierChapter(Stage):
    """The stage that records the objects of the chapter's cells as the chapter's.

    Without a front end there are no cell IDs, and every cell counts as the chapter's.
    """

    slot = Slot.EARLIER_CHAPTER

    def __init__(self, shell: InteractiveShell, number: str) -> None:
        self._known = {cell["id"] for cell in chapter_document(number)["cells"]}
        self._known |= earlier_steps(number) | load_lesson(number).retired
        self._owner, self._entry, self._is_chapters = f"chapter:{number}", entry_of(shell), True

    def start_cell(self, cell: CellRun) -> None:
        self._is_chapters = cell.id in self._known if cell.id else not has_frontend()
        if self._is_chapters:
            self._entry.enter(self._owner)
        selection = self._entry.read_selection()
        switch_owner(selection.acting_for(self._owner if self._is_chapters else None))

    def finish_cell(self, cell: CellRun) -> None:
        if self._is_chapters:
            self._entry.note_directory()
        switch_owner(cell.selection.acting_for(None))
