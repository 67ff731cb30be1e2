"""Recovering an exercise as it was handed out, from a directory in which a student has worked."""

from __future__ import annotations

import json
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from labkit.base.files.trees import copy_tree
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.given_files import HANDOUT


@contextmanager
def original_exercise(folder: Path) -> Iterator[Exercise]:
    """Provide the exercise in `folder` as it was handed out. Raises InvalidParameter."""
    if originals := sorted((folder / HANDOUT).glob("*/checks.py")):
        yield Exercise.load(originals[0].parent)
    elif (folder / "solution.ipynb").is_file():
        yield Exercise.load(folder)
    else:
        with tempfile.TemporaryDirectory(prefix="labkit-rehearsal-") as scratch:
            yield _without_answers(Exercise.load(folder), Path(scratch))


def _without_answers(exercise: Exercise, scratch: Path) -> Exercise:
    # Some platforms drop hidden directories, and the original with them.
    ignore = shutil.ignore_patterns("__pycache__", ".ipynb_checkpoints", ".git", ".venv")
    folder = scratch / exercise.name
    copy_tree(exercise.folder, folder, ignore)
    cells = [
        {
            "cell_type": cell.kind,
            "source": "" if cell.solution else cell.source,
            "metadata": {
                "nbgrader": {"grade_id": cell.grade_id, "solution": cell.solution},
                "tags": cell.tags,
            },
        }
        for cell in exercise.notebook.cells
        if cell.grade_id or cell.tags or not cell.is_code
    ]
    notebook = folder / exercise.notebook_name
    notebook.unlink(missing_ok=True)
    notebook.write_text(json.dumps({"cells": cells}), encoding="utf-8")
    return Exercise.load(folder)
