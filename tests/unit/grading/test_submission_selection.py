"""Students hand in whole folders: their work is chosen by what it is, not by its age."""

from __future__ import annotations

import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from labkit.grading.reports.result import submission_digest
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.discovery import find_submissions
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.course_directory import course_files
from tests.support.exercises import untouched

pytestmark = pytest.mark.long

FOLDERS = sorted(path.parent for path in course_files().glob("exercises/*/checks.py"))
NAME = "01-what-is-a-container"
each_exercise = pytest.mark.parametrize(
    "folder",
    [pytest.param(path, marks=[] if path.name == NAME else [pytest.mark.slow]) for path in FOLDERS],
    ids=lambda folder: folder.name,
)


@pytest.fixture(scope="module")
def exercise() -> Exercise:
    return Exercise.load(course_files() / "exercises" / NAME)


def solved(folder: Path, code: str = "mine = 1") -> bytes:
    """The exercise of this folder with `code` in its solution cells."""
    document = json.loads(untouched(folder))
    for cell in document["cells"]:
        if cell["metadata"]["nbgrader"]["solution"]:
            cell["source"] = code
    return json.dumps(document).encode()


def put(path: Path, data: bytes, *, day: int) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)
    os.utime(path, (day * 86400,) * 2)


def only(top: Path, exercise: Exercise) -> Submission:
    (submission,) = find_submissions(top, exercise)
    return submission


@each_exercise
def test_a_newer_notebook_of_another_exercise_is_not_taken(tmp_path: Path, folder: Path) -> None:
    put(tmp_path / "ann" / folder.name / f"{folder.name}.ipynb", solved(folder), day=1)
    for other in FOLDERS:
        if other != folder:
            put(tmp_path / "ann" / other.name / f"{other.name}.ipynb", solved(other), day=2)
    ann = only(tmp_path, Exercise.load(folder))
    assert (ann.attempt, ann.doubts) == (f"1 of 1 ({folder.name}.ipynb)", ())


@pytest.mark.parametrize("name", ["solution.ipynb", "solution (1).ipynb", "Solution-Copy.ipynb"])
def test_the_shipped_solution_is_not_taken_as_a_submission(
    tmp_path: Path, exercise: Exercise, name: str
) -> None:
    clone = tmp_path / "ann" / NAME
    put(clone / f"{NAME}.ipynb", solved(exercise.folder), day=1)
    put(clone / name, exercise.solution_path.read_bytes(), day=2)
    put(tmp_path / "ben" / NAME / name, exercise.solution_path.read_bytes(), day=2)
    ann, ben = find_submissions(tmp_path, exercise)
    assert ann.attempt == f"1 of 1 ({NAME}.ipynb)"
    assert ben.notebook is None
    assert "the exercise's own solution" in ben.unreadable


def test_a_reclassified_file_is_regraded(tmp_path: Path, exercise: Exercise) -> None:
    put(tmp_path / "ann" / "solution.ipynb", exercise.solution_path.read_bytes(), day=1)
    ann = only(tmp_path, exercise)
    assert submission_digest(ann, "") != submission_digest(replace(ann, unreadable=""), "")


def test_a_renamed_solution_does_not_replace_work(tmp_path: Path, exercise: Exercise) -> None:
    put(tmp_path / "ann" / f"{NAME}.ipynb", solved(exercise.folder), day=1)
    put(tmp_path / "ann" / "final.ipynb", exercise.solution_path.read_bytes(), day=2)
    put(tmp_path / "ben" / "final.ipynb", exercise.solution_path.read_bytes(), day=2)
    ann, ben = find_submissions(tmp_path, exercise)
    assert ann.label == f"ann/{NAME}.ipynb"
    assert ben.doubts == ("final.ipynb has the code of the exercise's own solution",)


def test_a_submitted_copy_of_the_solution_is_flagged_for_review(
    tmp_path: Path, exercise: Exercise
) -> None:
    put(tmp_path / "ann" / f"{NAME}.ipynb", exercise.solution_path.read_bytes(), day=1)
    assert only(tmp_path, exercise).doubts == (
        f"{NAME}.ipynb has the code of the exercise's own solution",
    )


def test_a_chapter_of_the_same_name_is_not_the_exercise(tmp_path: Path, exercise: Exercise) -> None:
    chapter = (course_files() / "notebooks" / f"{NAME}.ipynb").read_bytes()
    put(tmp_path / "ann" / "exercises" / f"{NAME}.ipynb", solved(exercise.folder), day=1)
    put(tmp_path / "ann" / "notebooks" / f"{NAME}.ipynb", chapter, day=2)
    put(tmp_path / "ben" / "notebooks" / f"{NAME}.ipynb", chapter, day=2)
    ann, ben = find_submissions(tmp_path, exercise)
    assert ann.label == f"ann/exercises/{NAME}.ipynb"
    assert ben.notebook is None


def test_a_newer_untouched_copy_does_not_replace_work(tmp_path: Path, exercise: Exercise) -> None:
    put(tmp_path / "ann" / NAME / f"{NAME}.ipynb", solved(exercise.folder), day=1)
    put(tmp_path / "ann" / NAME / f"{NAME} (1).ipynb", untouched(exercise.folder), day=2)
    assert only(tmp_path, exercise).attempt == f"1 of 2 ({NAME}.ipynb)"


def test_of_equally_good_notebooks_the_newer_is_chosen(tmp_path: Path, exercise: Exercise) -> None:
    put(tmp_path / "ann" / f"{NAME} (1).ipynb", solved(exercise.folder, "new = 1"), day=2)
    put(tmp_path / "ann" / f"{NAME}.ipynb", solved(exercise.folder, "old = 1"), day=1)
    assert b"new = 1" in only(tmp_path, exercise).data


@each_exercise
def test_a_learners_copy_of_the_course_can_be_handed_in(tmp_path: Path, folder: Path) -> None:
    copy_course(tmp_path / "ann")
    path = f"exercises/{folder.name}/{folder.name}.ipynb"
    exercise = Exercise.load(folder)
    blank = only(tmp_path, exercise)
    assert blank.label == f"ann/{path}"
    assert blank.notebook is not None
    assert blank.doubts == ()
    assert exercise.is_blank(blank.notebook)
    put(tmp_path / "ann" / path, solved(folder), day=1)  # older than all the rest
    assert b"mine = 1" in only(tmp_path, exercise).data


@pytest.mark.release
def test_a_clone_of_everything_can_be_handed_in(tmp_path: Path, exercise: Exercise) -> None:
    for part in ("notebooks", "exercises"):
        shutil.copytree(course_files() / part, tmp_path / "ann" / "labkit" / part)
    notebook = tmp_path / "ann" / "labkit" / "exercises" / NAME / f"{NAME}.ipynb"
    assert exercise.is_blank(only(tmp_path, exercise).notebook)
    put(notebook, solved(exercise.folder), day=1)
    assert b"mine = 1" in only(tmp_path, exercise).data


def test_an_ambiguous_submission_is_graded_and_flagged(tmp_path: Path, exercise: Exercise) -> None:
    bare = {"cells": [{"cell_type": "code", "metadata": {}, "source": "x = 1"}]}
    put(tmp_path / "ann" / f"{NAME}.ipynb", json.dumps(bare).encode(), day=1)
    put(tmp_path / "ben" / f"{NAME}.ipynb", untouched(exercise.folder), day=1)
    put(tmp_path / "ben" / f"{NAME} (1).ipynb", b"", day=2)
    put(tmp_path / "cat" / f"{NAME}.ipynb", untouched(exercise.folder), day=1)
    put(tmp_path / "cat" / "solution.ipynb", solved(exercise.folder), day=1)
    put(tmp_path / "dan" / f"{NAME}.ipynb", solved(exercise.folder), day=1)
    put(tmp_path / "dan" / "other.ipynb", solved(exercise.folder, "x = 2"), day=2)
    submissions = find_submissions(tmp_path, exercise)
    assert all(item.notebook is not None for item in submissions)
    reasons = [item.doubts[0] for item in submissions]
    for reason, expected_text in zip(
        reasons,
        ("none of its cells", "cannot be read", "not the solution's", "is newer"),
        strict=True,
    ):
        assert expected_text in reason


def test_a_perfect_notebook_beats_newer_files_that_only_resemble_the_exercise(
    tmp_path: Path, exercise: Exercise
) -> None:
    same_ids = json.loads(solved(exercise.folder))
    same_ids["cells"] = [c for c in same_ids["cells"] if c["metadata"]["nbgrader"]["solution"]]
    chapter = {"cells": [{"cell_type": "code", "source": "an_edition_that_is_unknown = 1"}]}
    put(tmp_path / "ann" / f"{NAME}.ipynb", exercise.solution_path.read_bytes(), day=1)
    put(tmp_path / "ann" / "next-week.ipynb", json.dumps(same_ids).encode(), day=2)
    put(tmp_path / "ann" / "notebooks" / f"{NAME}.ipynb", json.dumps(chapter).encode(), day=2)
    assert only(tmp_path, exercise).label == f"ann/{NAME}.ipynb"
