"""Selecting an exercise's own lab for a terminal command, whichever lab the terminal uses."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.client import inherited
from labkit.client.lab_selection import in_lesson_lab
from labkit.client.lesson_labs import use
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import selecting
from labkit.records.labs.labs import LessonLab, all_labs, is_enabled, lab_at


@contextmanager
def exercise_lab(
    terminal: Selection, directory: Path, *, resumes: bool = True
) -> Iterator[Selection]:
    """Select and resume the lab of the exercise in `directory`, if it has one, for the block.

    The selection is also published, because the checks are a course's own code.
    """
    labs = [
        lab
        for lab in all_labs(terminal.paths)
        if lab.owner.startswith("exercise:") and lab.directory == directory.resolve()
    ]
    used = [lab for lab in labs if lab.used_at() and not lab.is_temporary]
    lab = max(used, key=LessonLab.used_at) if used and is_enabled() else lab_at(terminal.paths)
    selection = in_lesson_lab(terminal, lab)
    if lab and resumes:
        with suppress(LabkitError):  # the checks then say that they cannot judge
            if not selection.is_in_lesson:
                selection, _ = inherited.for_lesson(selection)
            use(lab)
    with selecting(selection):
        yield selection
