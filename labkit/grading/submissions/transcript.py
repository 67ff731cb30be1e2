"""A handed-in transcript: the notebook that is replayed if the student's own earns less.

A student can edit it, just like their notebook, and it gains them as little. Its seed is the
notebook's, its given cells are restored, and the checks stay outside the sandbox.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from labkit.grading.submissions.given_cells import restore_given_cells
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.recording.cell_source import HEADING_LINE, IMPORT
from labkit.records.course.markup import is_work
from labkit.records.course.notebook_file import Attachment, Notebook

TRANSCRIPT_FILE = "labkit-transcript.ipynb"
METADATA_KEY = "labkit_transcript"
"""In a transcript's metadata: its `exercise`, and the `unrecorded` files that it needs too."""
RESTORE_TAG = "labkit-restore"
"""The tag of the cells that restore files and the kernel between the steps."""
TRANSCRIPT_TIME_FACTOR = 3
"""A transcript has every attempt that the student made, and so takes longer than a notebook."""


def _mark(notebook: Notebook) -> dict[str, Any]:
    match notebook.document:
        case {"metadata": {**metadata}} if isinstance(mark := metadata.get(METADATA_KEY), dict):
            return mark
    return {}


def is_transcript_of(notebook: Notebook, exercise: str) -> bool:
    return _mark(notebook).get("exercise") == exercise


def protected(
    transcript: Notebook, notebook: Notebook, exercise: Exercise
) -> tuple[Notebook, list[str]]:
    """Return a transcript with the given cells and `notebook`'s seed, and the undone edits."""
    seeds = [cell for cell in notebook.code if "parameters" in cell.tags]
    steps = [cell for cell in transcript.cells if "parameters" not in cell.tags]
    seeded = replace(transcript, cells=(*seeds, *steps))
    return restore_given_cells(seeded, exercise.editions(notebook))


def own_steps(transcript: Notebook) -> list[str]:
    """Return the code that the student ran or typed, without the lines that labkit wrote."""
    steps = [cell for cell in transcript.code if not cell.grade_id and is_work(cell.source)]
    steps = [cell for cell in steps if RESTORE_TAG not in cell.tags]
    codes = (HEADING_LINE.sub("", cell.normal).replace(IMPORT, "") for cell in steps)
    return [code.strip() for code in codes]


def first_files(transcript: Notebook, files: Sequence[Attachment]) -> tuple[Attachment, ...]:
    """Return the handed-in files that a transcript's replay begins with. It writes the others."""
    names = _mark(transcript).get("unrecorded")
    return tuple(file for file in files if isinstance(names, list) and file.path in names)
