"""Which exercise a download is for, going by the texts in its notebooks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache
from itertools import islice
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.grading.submissions.archives import expand_archives
from labkit.grading.submissions.uploads import list_archive
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Notebook, parse_notebook

_SAMPLE = 12
"""The number of notebooks that are read. A few students always upload the wrong one."""
_MAJORITY = 2 / 3


def recognize_exercise(download: Path, folders: Sequence[Path]) -> Path | None:
    """Return the exercise that most notebooks are from, if any. Raises InvalidParameter."""

    @cache
    def load(folder: Path) -> Exercise | None:
        with suppress(LabkitError):  # one that its author is editing must not stop the others
            return Exercise.load(folder)
        return None

    votes: Counter[Path] = Counter()
    for stem, notebook in islice(_notebooks(download), _SAMPLE):
        # Loading an exercise runs its checks.py, so the likely ones are tried first.
        for folder in sorted(folders, key=lambda folder: (folder.name != stem, -votes[folder])):
            if (exercise := load(folder)) and exercise.shares_text(notebook):
                votes[folder] += 1
                break
    return next((f for f, count in votes.items() if count >= _MAJORITY * votes.total()), None)


def _notebooks(download: Path) -> Iterator[tuple[str, Notebook]]:
    """Yield the readable notebooks with their names, and open no more archives than it takes."""
    for entry in list_archive(download):
        for upload in expand_archives([entry]):
            if upload.is_notebook:
                with suppress(LabkitError):
                    yield Path(upload.parts[-1]).stem, parse_notebook(upload.read())
