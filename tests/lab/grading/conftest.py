"""One zygote and one factory of labs for all tests here; nothing of them may be left behind."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from labkit.client.selection import Selection
from labkit.grading.reports.result import Result
from labkit.grading.runner import Grader
from labkit.grading.sandbox.lab import LabFactory
from labkit.grading.sandbox.launcher import Zygote
from labkit.grading.submissions.attempts import Submission
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import parse_notebook

from . import tiny


def namespaces_missing() -> str:
    try:
        allowed = int(Path("/proc/sys/user/max_user_namespaces").read_text())
    except (OSError, ValueError):
        allowed = 0
    return "" if allowed else "user namespaces are not available here"


def processes_of(parent: int) -> set[int]:
    """Every process below `parent`."""
    pids: set[int] = set()
    queue = [parent]
    while queue:
        item = queue.pop()
        try:
            text = Path(f"/proc/{item}/task/{item}/children").read_text()
        except OSError:
            continue
        children = {int(word) for word in text.split()}
        pids |= children
        queue += children
    return pids


def groups_of(factory: LabFactory) -> list[Path]:
    groups = factory._groups
    return [top / groups.name for top in groups.tops.values() if (top / groups.name).exists()]


@pytest.fixture(scope="session")
def factory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabFactory]:
    if reason := namespaces_missing():
        pytest.skip(reason)
    # Not below pytest's own folder: that one is closed to the ids a submission runs under.
    with (
        tempfile.TemporaryDirectory(prefix="labkit-test-images-") as images,
        Zygote() as zygote,
    ):
        os.chmod(images, 0o711)
        actual_factory = LabFactory(zygote, Selection.from_environment(), images=Path(images))
        yield actual_factory
        folder = actual_factory._work.path
        actual_factory.close()
        assert not folder.exists()
        assert groups_of(actual_factory) == []


@pytest.fixture
def answers_exercise(tmp_path: Path) -> Exercise:
    return Exercise.load(tiny.write_exercise(tmp_path / "exercises"))


@pytest.fixture
def grade(factory: LabFactory, answers_exercise: Exercise) -> Iterator[Callable[..., Result]]:
    """Grade a notebook made of the given code cells; nothing of it may survive."""
    zygote = factory._zygote
    before = processes_of(zygote.pid)

    def run(*cells: str, exercise: Exercise | None = None, **options: Any) -> Result:
        selected = exercise or answers_exercise
        data = tiny.as_bytes(*cells)
        submission = Submission("sam", "sam.ipynb", "1 of 1", data, parse_notebook(data))
        grader = Grader(selected, factory, selected.limits, **options)
        return grader.grade(submission)

    yield run
    assert processes_of(zygote.pid) == before
    for group in groups_of(factory):
        assert [entry for entry in group.iterdir() if entry.is_dir()] == []
