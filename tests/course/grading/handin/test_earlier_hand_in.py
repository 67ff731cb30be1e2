"""One lazy repair of exercise 05, handed in with a record of its variant, and as 0.8.0 did."""

import json
import zipfile
from contextlib import closing

import pytest

from labkit.client.selection import Selection
from labkit.grading.submissions.receipt import RECEIPT_FILE
from labkit.instructor.gradebook import grade_cli
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.lessons.copy.copy_seed import SEED_FILE
from labkit.lessons.copy.learner_copy import copy_course
from labkit.practice.drills.incident import drill_of
from tests.course.conftest import ROOT, need_images
from tests.support.learners.terminal_student import TerminalStudent
from tests.support.seed import with_copy_seed

from .test_terminal_work import lesson_labs, own_lab  # noqa: F401  # fixtures

pytestmark = [pytest.mark.namespaces, pytest.mark.slow]

NAME, SEED = "05-building-images", 2051352219
ECHO = """\
%%writefile <directory>/Dockerfile
FROM busybox
ENTRYPOINT ["sh", "-c", "echo '<item> <price> (seal <seal>)'"]"""
DEPLOY = """\
%docker rm -f <app>
%docker build -q -t <app>:1 <directory>
%docker run --name <app> <app>:1 <item>"""


@pytest.mark.timeout(600)
def test_only_work_without_a_record_is_listed_for_a_newer_goal(own_lab, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    need_images(own_lab, ROOT / "exercises" / NAME)
    drill = drill_of("builds", SEED)
    (with_copy_seed(tmp_path / "course") / SEED_FILE).write_text(f"{SEED}\n")
    path = copy_course(tmp_path / "course").folder / "exercises" / NAME / f"{NAME}.ipynb"
    with closing(TerminalStudent(path, is_real=False)) as student:
        for cell in [cell for cell in student.notebook.cells if cell.cell_type == "code"][:2]:
            student.run(cell.id)
        student.run("incident")
        student.run("incident-evidence", drill.fill(ECHO))
        student.run("incident-repair", drill.fill(DEPLOY))
    assert student.hand_in()["score"] == 0
    with zipfile.ZipFile(path.with_suffix(".zip")) as archive:
        receipt = json.loads(archive.read(f"{NAME}/{RECEIPT_FILE}"))
    assert receipt["variants"]["builds"]["name"] == drill.names[0]
    assert receipt["drawn_seed"] == SEED

    handed_in = tmp_path / "in"
    handed_in.mkdir()
    (handed_in / "recorded.ipynb").write_text(path.read_text())
    unrecorded = path.read_text().replace('"variants"', '"other"').replace('"judged_by"', '"more"')
    (handed_in / "released.ipynb").write_text(unrecorded)
    paths = ["--submissions", str(handed_in), "--out", str(tmp_path / "grades")]
    assert (
        grade_cli.main([str(ROOT / "exercises" / NAME), *paths], Selection.from_environment()) == 0
    )
    recorded, released = sorted(
        GradeDirectory(tmp_path / "grades").grades(), key=lambda row: row.student
    )
    assert (recorded.score, recorded.saved_score) == (0, None)
    assert (released.score, released.saved_score) == (0, 3.5)
    [reason] = [reason for reason in released.review if "0.8.0" in reason]
    assert "prints the label of whichever product it is asked for" in reason
