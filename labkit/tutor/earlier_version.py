"""Running a learner's notebook of an earlier version of a chapter.

Its cells have the IDs of today's steps but other code, so the tutor would misjudge them, and would
restore a state that they do not expect. They only act for the chapter, so that their
cleanup removes what they created and nothing of the learner's.
"""

from __future__ import annotations

import contextlib
import io
import os
import shlex
from html import escape
from pathlib import Path
from typing import Any

from labkit.client.ownership.actor import CHAPTER_VARIABLE, act_for
from labkit.coursefiles.files import chapter_document
from labkit.tutor.chapter_checks import load_lesson
from labkit.tutor.learner_copy import outdated_copy
from labkit.tutor.lesson_entry import entry_of
from labkit.tutor.released import earlier_steps
from labkit.views.common.display import has_frontend
from labkit.views.common.output import show
from labkit.views.common.style import note_html

__all__ = ["start_if_earlier"]

_hooks: list[tuple[Any, str, Any]] = []


def start_if_earlier(number: str, *, is_kept: bool) -> bool:
    """Return whether the notebook is of an earlier version. If so, load the magics and say so."""
    from IPython import get_ipython

    while _hooks:  # this kernel may go on to run the current version
        events, name, hook = _hooks.pop()
        events.unregister(name, hook)
    if is_kept:
        advice = "The start page links to the current version."
    elif folder := outdated_copy(Path.cwd(), number):
        command = f"labkit course copy {shlex.quote(str(folder))}"
        advice = f"To get the current version, close this notebook and run: {command}"
    else:
        return False
    if (shell := get_ipython()) is not None:
        with contextlib.redirect_stdout(io.StringIO()):
            shell.extension_manager.load_extension("labkit")
        _act_for_chapter(shell, number)
    text = (
        f"This notebook is an earlier version of chapter {number}. Its cells still run, in order "
        "from the first, but answers are not checked or explained. "
        f"{advice}"
    )
    show(text, note_html(escape(text)))
    return True


def _act_for_chapter(shell: Any, number: str) -> None:
    """Let the chapter's own cells act for it. Without a front end, all cells do."""
    document = chapter_document(number)
    known = {cell["id"] for cell in document["cells"]} | earlier_steps(number)
    known |= load_lesson(number).retired
    entry, is_chapters = entry_of(shell), True

    def before(info: Any) -> None:
        nonlocal is_chapters
        cell_id = getattr(info, "cell_id", None)
        is_chapters = cell_id in known if cell_id else not has_frontend()
        if is_chapters:
            entry.enter(f"chapter:{number}")
        act_for(f"chapter:{number}" if is_chapters else None)

    def after(_result: object) -> None:
        if is_chapters:
            entry.note_directory()
        act_for(None)

    os.environ[CHAPTER_VARIABLE] = number
    for name, hook in (("pre_run_cell", before), ("post_run_cell", after)):
        shell.events.register(name, hook)
        _hooks.append((shell.events, name, hook))
