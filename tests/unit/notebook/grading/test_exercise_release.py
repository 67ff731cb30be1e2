"""`labkit exercise new` and `release`: students get everything they need, and nothing else."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.notebook.course.files import exercise_files
from labkit.notebook.grading.authoring.cli import main
from labkit.notebook.grading.authoring.hidden_checks import without_checks
from labkit.notebook.grading.authoring.release import release_exercise
from labkit.notebook.grading.checks import load_checks
from labkit.notebook.grading.runner import Grader
from labkit.notebook.grading.submissions.discovery import find_submissions
from labkit.notebook.grading.submissions.exercise import Exercise
from tests.unit.notebook.grading.test_gradebook import rows


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    main(["new", "21-ticket"])
    return Path("21-ticket")


def test_a_release_has_no_solution_hidden_check_or_output(folder):
    document = json.loads((folder / "21-ticket.ipynb").read_text())
    document["cells"][1]["outputs"] = [{"output_type": "stream", "text": "LEAK"}]
    (folder / "21-ticket.ipynb").write_text(json.dumps(document))
    (folder / "data.txt").write_text("given")
    main(["release", str(folder)])
    files = {path.name: path.read_text() for path in Path("release/21-ticket").iterdir()}
    assert sorted(files) == ["21-ticket.ipynb", "checks.py", "data.txt", "exercise.toml"]
    for secret in ("LEAK", "uses_busybox", "hidden", "sleep 600"):
        assert secret not in "".join(files.values())
    for command in ("new", "release"):
        with pytest.raises(Conflict):
            main([command, str(folder)])


def test_definitions_that_only_hidden_checks_use_are_removed():
    source = b'''"""SECRET"""
import os
SHARED = 1
ANSWERS = {"a": "SECRET"}
ANSWERS["b"] = "SECRET"
ANSWERS.update(c="SECRET")
def helper(): return ANSWERS, SHARED
def visible(world): return SHARED  # SECRET
def covert(world): return helper(), visible(world)
'''
    released = without_checks(source, ["covert"], ["visible"])
    assert released == "import os\nSHARED = 1\n\ndef visible(world):\n    return SHARED\n"


def test_every_exercise_of_the_course_can_be_released(tmp_path):
    for folder in exercise_files():
        exercise = Exercise.load(folder)
        released = load_checks(release_exercise(exercise, tmp_path))
        assert [c.title for c in released] == [c.title for c in exercise.checks if not c.hidden]


def test_each_student_or_group_is_graded_with_the_released_seed(folder):
    Path("class.csv").write_text("name;group\nAda;\n=Bo;\nCy;Team 1\nDi;Team 1\n")
    main(["release", "--roster", "class.csv", str(folder)])
    seeds = {
        row["directory"]: int(row["seed"]) for row in rows(Path("release/21-ticket/seeds.csv"))
    }
    assert len(set(seeds.values())) == 3
    exercise = Exercise.load(folder)
    grader = Grader(exercise, None, exercise.limits, seeds_differ=True)
    submissions = find_submissions(Path("release/21-ticket"), exercise)
    assert {s.student: grader.seed_for(s.notebook) for s in submissions} == seeds
    assert [grader.grade(s).review for s in submissions] == [[]] * 3


def test_a_handout_that_is_the_solution_is_not_released(folder):
    (folder / "21-ticket.ipynb").write_bytes((folder / "solution.ipynb").read_bytes())
    with pytest.raises(InvalidParameter, match="all the code of solution"):
        main(["release", str(folder)])
