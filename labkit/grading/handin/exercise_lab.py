"""Selecting an exercise's own lab for a terminal command, whichever lab the terminal uses."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.client import inherited
from labkit.client.lab_selection import selected
from labkit.client.lesson_labs import use
from labkit.records.labs.labs import LessonLab, all_labs, current_lab, is_enabled


@contextmanager
def exercise_lab(directory: Path, *, resumes: bool = True) -> Iterator[None]:
    """Select and resume the lab of the exercise in `directory`, if it has one, for the block."""
    labs = [
        lab
        for lab in all_labs()
        if lab.owner.startswith("exercise:") and lab.directory == directory.resolve()
    ]
    used = [lab for lab in labs if lab.used_at() and not lab.is_temporary]
    lab = max(used, key=LessonLab.used_at) if used and is_enabled() else current_lab()
    with selected(lab):
        if lab and resumes:
            with suppress(LabkitError):  # the checks then say that they cannot judge
                if not inherited.is_in_lesson():
                    inherited.set_aside()
                use(lab)
        yield
