"""The two notebooks of an exercise, as files that a student could have."""

from pathlib import Path

from labkit.records.course.exercise_source import read_exercise_notebook, solved
from labkit.records.course.notebook_file import read_notebook, serialize


def untouched(folder: Path) -> bytes:
    """Return the students' notebook."""
    return serialize(read_exercise_notebook(folder).document).encode()


def solution_text(folder: Path) -> str:
    """Return the solution without its marks."""
    return serialize(solved(read_notebook(folder / "solution.ipynb")).document)
