"""`%check` as a checkpoint, the second run, and the rehearsal, in real sandboxes."""

from __future__ import annotations

import csv
import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from labkit.grading.runner import Grader
from labkit.grading.sandbox.lab import LabFactory
from labkit.grading.submissions.attempts import Submission
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.assignment import exercise_files
from labkit.records.course.notebook_file import parse_notebook

from . import tiny

pytestmark = pytest.mark.namespaces

CHECK = """\
from labkit.client.selection import Selection
from labkit.grading.handin.instant import check
check(selection=Selection.from_environment())"""


def test_undoing_the_work_after_a_check_in_the_same_cell_keeps_the_mark(grade: Any) -> None:
    result = grade(f'{tiny.RIGHT}\n{CHECK}\nrecord("sum", 0)')
    assert (result.status, result.score, result.troubles) == ("ok", 5, [])


def test_cd_can_write_its_history_to_the_kernels_profile(grade: Any) -> None:
    result = grade(f"{tiny.RIGHT}\nimport os\nos.mkdir('k8s')\n%cd k8s")
    assert (result.score, result.troubles) == (5, [])


def test_a_cell_keeps_its_time_limit_after_a_check(grade: Any) -> None:
    result = grade(f"{tiny.RIGHT}\n{CHECK}\nwhile True: pass")
    assert (result.status, result.score) == ("timeout", 5)
    assert "interrupted" in result.reason


def test_a_mark_below_the_saved_check_is_run_again_and_reviewed(
    factory: LabFactory, answers_exercise: Exercise, tmp_path: Path
) -> None:
    document = tiny.notebook(tiny.SUM, "pass")
    report = {"exercise": tiny.NAME, "score": 4}
    document["cells"][-1]["outputs"] = [{"data": {"application/vnd.labkit.check+json": report}}]
    data = json.dumps(document).encode()
    grader = Grader(answers_exercise, factory, answers_exercise.limits, executed=tmp_path)
    result = grader.grade(Submission("sam", "", "", data, parse_notebook(data)))
    assert result.score == 3
    assert "shows 4 points, but the same checks give 2" in result.review[0]
    assert (tmp_path / "second-runs" / "sam.ipynb").is_file()


def test_a_saved_notebook_is_rehearsed_and_does_not_rehearse_itself(
    answers_exercise: Exercise, short_tmp: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    magic = "from labkit.jupyter.magics.exercise import run_rehearse\nrun_rehearse(None, '')"
    path = answers_exercise.folder / "mine.ipynb"
    path.write_text(json.dumps(tiny.notebook(f"{tiny.SUM}\n{magic}", tiny.WORDS)))
    command = [sys.executable, "-m", "labkit.cli", "rehearse", path.name]
    output = subprocess.run(
        command, cwd=path.parent, capture_output=True, text=True, check=True
    ).stdout
    assert f"rehearsal of {tiny.NAME}: 5 of 5" in output
    assert "≠ the sum is right: 2 of 2, but 0 of 2 in your lab" in output


def test_an_installation_behind_a_symbolic_link_gives_the_mark(
    answers_exercise: Exercise, short_tmp: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    (short_tmp / "current").symlink_to(sys.prefix)
    words = """words = !python -c 'import orjson; print("cat\\ndog")'\nrecord("words", [*words])"""
    folder = answers_exercise.folder
    (folder / "mine.ipynb").write_text(json.dumps(tiny.notebook(tiny.SUM, words)))
    labkit = [short_tmp / "current/bin/python", "-m", "labkit.cli"]
    assert b"5 of 5" in subprocess.check_output([*labkit, "rehearse", "mine.ipynb"], cwd=folder)
    (short_tmp / "in").mkdir()
    shutil.move(folder / "mine.ipynb", short_tmp / "in/ann.ipynb")
    subprocess.check_call(
        [*labkit, "grade", folder, "--submissions=in", "--out=out"], cwd=short_tmp
    )
    (row,) = csv.DictReader((short_tmp / "out/grades.csv").read_text().splitlines())
    assert row["score"] == "5"


@pytest.mark.parametrize("has_original", [True, False])
def test_a_release_is_rehearsed_with_the_work_in_its_own_notebook(
    answers_exercise: Exercise, short_tmp: Path, monkeypatch: pytest.MonkeyPatch, has_original: bool
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    source = answers_exercise.folder
    (source / "exercise.toml").write_text('files = [".pets"]\neditable = [".pets"]' + tiny.SETTINGS)
    (source / ".pets").write_text("cat")
    handout = release_exercise(Exercise.load(source), short_tmp / "release")
    if not has_original:
        shutil.rmtree(handout / ".handout")
    (handout / ".pets").write_text("cat dog")
    work = tiny.notebook(tiny.SUM, 'record("words", open(".pets").read().split())')
    (handout / f"{tiny.NAME}.ipynb").write_text(json.dumps(work))
    command = [sys.executable, "-m", "labkit.cli", "rehearse"]
    output = subprocess.run(command, cwd=handout, capture_output=True, text=True, check=True).stdout
    assert f"rehearsal of {tiny.NAME}: 4 of 4" in output


@pytest.mark.root
def test_an_assigned_drill_is_rehearsed_in_its_release(
    short_tmp: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    source = short_tmp / "30-drill"
    source.mkdir()
    for name, text in exercise_files(source.name, "containers", 1).items():
        (source / name).write_text(text)
    handout = release_exercise(Exercise.load(source), short_tmp / "release")
    shutil.copy(source / "solution.ipynb", handout / "30-drill.ipynb")
    command = [sys.executable, "-m", "labkit.cli", "rehearse"]
    output = subprocess.run(command, cwd=handout, capture_output=True, text=True, check=True).stdout
    assert "rehearsal of 30-drill: 10 of 10" in output
