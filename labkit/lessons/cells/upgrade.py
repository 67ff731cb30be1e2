"""The upgrade of an exercise that was begun in the learner's personal lab.

Up to 0.4.0 every exercise ran there, and up to 0.10.0 one without `%lab begin`. Its objects and its
history earn marks, and cannot be moved. So it stays there until the learner starts it again.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from labkit.client import inherited
from labkit.client.ownership import history, record
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import publish
from labkit.records.course.exercise_mark import has_begin_line
from labkit.records.labs.labs import LessonLab

_SEED_OF_0_1 = "# a number for those who grade or test this notebook"
_SEED_OF_0_4 = "# Change this only if your instructor asks you to, and before you start."


def is_begun_in_personal_lab(lab: LessonLab, notebook: Path) -> bool:
    """Return whether the work of an exercise's notebook is in the personal lab, not in `lab`."""
    if lab.is_temporary or not lab.owner.startswith("exercise:"):
        return False
    has_new_edition = (lab.directory / f"{lab.directory.name}.new.ipynb").exists()
    owners = [lab.owner]
    if not has_begin_line(notebook):
        owners.append(history.owner_of(lab.directory.name))
    elif has_new_edition:
        return False  # that work belongs to the notebook without the line
    if not has_new_edition and any(record.entries(owner, lab.paths) for owner in owners):
        return False
    recorded = [entry for owner in owners for entry in record.entries(owner, lab.own)]
    # A cell that has run, or has written a file, has not changed the lab.
    changes = [entry for entry in recorded if entry.kind not in ("run", "effect")]
    return any(not entry.detail.get("is_cache") for entry in changes)


def leave_personal_lab(lab: LessonLab) -> None:
    """Make the exercise's objects in the personal lab the learner's. None is removed."""
    for owner in (lab.owner, history.owner_of(lab.directory.name)):
        record.forget(owner, record.entries(owner, lab.own), lab.own)


def has_exercise_seed(sources: Iterable[str]) -> bool:
    """Return whether these cells are of an exercise that has no other mark outside its folder."""
    return any(_SEED_OF_0_4 in source for source in sources)


def set_aside_cluster(sources: Iterable[str], selection: Selection) -> None:
    """Keep the first exercises off the shell's cluster. Chapters had their seed too."""
    if any(_SEED_OF_0_1 in source for source in sources):
        selection, settings = inherited.with_lab_cluster(selection)
        publish(selection)
        if settings:
            print(inherited.notice(settings))
