"""From one key in course.toml to a model answer for each student, and their hints in the report."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.grading.handin.hint_counts import EXPLAIN, count_hint
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.pages.marking_page import answer_groups
from labkit.practice.drills.incident import drill_of
from labkit.records.course.incident_question import ANSWER_ID
from labkit.records.course.notebook_file import read_notebook
from tests.tools import incidents
from tests.unit.instructor.gradebook.review.instructor import opened

NAME = "07-volumes"


def labkit(line, directory):
    command = [sys.executable, "-m", "labkit.cli", *line.split()]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def solve(path):
    """Fill in a student's notebook with the commands for its seed, and return that seed."""
    seed, document = notebook_seed(read_notebook(path)), json.loads(path.read_text())
    written = [cell for cell in document["cells"] if cell["id"] == ANSWER_ID]
    for cell in written:
        cell["source"] = f"I followed the logs ({seed})."
    solution = incidents.concrete_solution(incidents.ROOT / "exercises" / NAME, seed)
    cells = [cell for cell in solution["cells"] if not cell["id"].endswith("-variants")]
    path.write_text(json.dumps({**document, "cells": cells + written}))
    return seed


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.clean_home  # outside a lesson, Hand in asks the selected engine for images
@pytest.mark.timeout(600)
@pytest.mark.usefixtures("private_lab")
def test_a_course_asks_for_an_explanation(tmp_path):
    term, seeds = tmp_path / "term", {}
    labkit("course new term", tmp_path)
    head = (term / "course.toml").read_text().partition("[[weeks]]")[0]
    week = f'[[weeks]]\ntitle = "Volumes"\nexercises = ["labkit:{NAME}"]\n'
    (term / "course.toml").write_text(head + week)
    (tmp_path / "in").mkdir()
    for student in ("early", "late"):
        labkit("course publish --until all ../students", term)
        labkit(f"course copy {student} --from students --trust", tmp_path)
        folder = tmp_path / student / "exercises" / NAME
        seeds[student] = solve(folder / f"{NAME}.ipynb")
        if student == "late":
            count_hint(NAME, "incident_repair", 1, folder, paths=LabPaths.from_environment())
            count_hint(NAME, EXPLAIN, directory=folder, paths=LabPaths.from_environment())
        assert "10 of 10" in labkit("handin", folder)
        Path(folder, f"{NAME}.zip").rename(tmp_path / "in" / f"{student}.zip")
        settings = (term / "course.toml").read_text()
        (term / "course.toml").write_text(settings.replace("# incident_q", "incident_q"))
    labkit(f"grade {NAME} --submissions ../in --out grades", term)
    directory = GradeDirectory(term / "grades")
    early, late = sorted(directory.grades(), key=lambda row: row.student)
    assert (early.score, early.max, early.written) == (10, 10, [])
    assert not [reason for reason in early.review if "own code" in reason or "seed" in reason]
    assert (late.score, late.max) == (10, 12)
    with opened(directory.path) as instructor:
        page = instructor.get(f"answers/{answer_groups([late])[ANSWER_ID][0].key}").text
    app = drill_of("volumes", seeds["late"]).values["app"]
    assert "What to look for" in page
    assert app in page
    assert "Cause:" not in (term / "grades/reports/late.html").read_text()
    report = (term / "grades/exercise-report.html").read_text()
    assert "Where hints were needed" in report
    assert "Explain, during an incident" in report
    assert "1 of 2" in report
