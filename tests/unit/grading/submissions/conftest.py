"""An exercise with several texts, beside a chapter and another exercise."""

import pytest

from labkit.lessons.checks import exercise as exercise_module
from tests.lab.grading.tiny import CHECKS
from tests.unit.grading.submissions.walls import (
    CHAPTER,
    NAME,
    OTHER_TEXTS,
    SOLUTION,
    notebook,
)
from tests.unit.grading.test_submissions import put


@pytest.fixture
def exercise(tmp_path, monkeypatch):
    monkeypatch.setattr(exercise_module, "course_files", lambda: tmp_path)
    folder, other = tmp_path / "exercises" / NAME, tmp_path / "exercises/04-ports"
    put(folder / f"{NAME}.ipynb", notebook("# write here"))
    put(folder / "solution.ipynb", notebook(SOLUTION))
    put(other / "04-ports.ipynb", notebook("# write here", OTHER_TEXTS))
    put(tmp_path / f"notebooks/{NAME}.ipynb", notebook("", CHAPTER, has_ids=False))
    for directory in (folder, other):
        put(directory / "checks.py", CHECKS.encode())
    return exercise_module.Exercise.load(folder)
