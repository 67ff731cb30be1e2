"""Running a learner's notebook of an earlier version of a chapter.

Its cells have the IDs of today's steps but other code, so the tutor would misjudge them, and would
restore a state that they do not expect. They run as in any other notebook.
"""

from __future__ import annotations

import contextlib
import io
import shlex
from html import escape
from pathlib import Path

from labkit.notebook.common.output import show
from labkit.notebook.common.style import note_html
from labkit.notebook.course.learner_copy import outdated_copy

__all__ = ["start_if_earlier"]


def start_if_earlier(number: str, *, is_kept: bool) -> bool:
    """Return whether the notebook is of an earlier version. If so, load the magics and say so."""
    from IPython import get_ipython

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
    text = (
        f"This notebook is an earlier version of chapter {number}. Its cells still run, in order "
        "from the first, but answers are not checked, and its cleanup commands may also remove "
        f"objects of your own. {advice}"
    )
    show(text, note_html(escape(text)))
    return True
