"""A real kernel's interrupts, restarts and directories are repeated, also by papermill."""

import os
import subprocess
import sys
import zipfile
from contextlib import closing

import nbformat
import pytest

from labkit.grading.submissions.transcript import TRANSCRIPT_FILE
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from tests.support.learners.imperfect_learner import open_notebook
from tests.support.learners.terminal_student import TerminalStudent

from .test_terminal_work import lesson_labs, own_lab  # noqa: F401  # fixtures

pytestmark = [pytest.mark.namespaces, pytest.mark.slow]

NAME = "40-events"
CHECKS = """
from labkit.checks import check, expect_equal

@check(title="volumes")
def volumes(world):
    names = sorted(volume["Name"] for volume in world.volumes())
    return expect_equal(names, ["before-interrupt", "forgotten", "in-sub", "port-8080"])

@check(title="answer")
def earlier_answer(world):
    return expect_equal(world.answer("first"), 1)
"""
INTERRUPTED = """\
%docker volume create before-interrupt
import time; time.sleep(600)
%docker volume create after-interrupt"""


def test_the_transcript_earns_what_check_gave(own_lab, tmp_path):  # noqa: F811
    source = tmp_path / NAME
    source.mkdir()
    (source / "exercise.toml").write_text('files = ["app.conf"]\neditable = ["app.conf"]')
    (source / "app.conf").write_text("port-80")
    (source / "checks.py").write_text(CHECKS)
    cells = [
        notebook_cell(
            "code", "begin", f"%load_ext labkit\n%lab begin {NAME}\nfrom labkit import answer"
        ),
        notebook_cell("code", "task", "", is_solution=True),
        notebook_cell("code", "check", "%check"),
    ]
    (source / f"{NAME}.ipynb").write_text(notebook_text(cells))
    cells[1]["source"] = "answer('first', 1)"
    (source / "solution.ipynb").write_text(notebook_text(cells))
    path = release_exercise(Exercise.load(source), tmp_path / "ada") / f"{NAME}.ipynb"
    with closing(TerminalStudent(path, is_real=False)) as student:
        student.run("begin")
        student.run("task", "answer('first', 1)\n%docker volume create discarded")
        student.kernel.run("%lab again", "labkit-panel")
        student.run("begin")
        student.run("task", "stale = 1\n%env STALE=1\n!sed -i s/80/8080/ app.conf")
        student.run("task", "%docker volume create $(cat app.conf)")
        interrupt = "import os, threading; threading.Timer(5, os.kill, (os.getpid(), 2)).start()"
        student.kernel.client.execute(interrupt, silent=True, store_history=False, reply=True)
        assert "KeyboardInterrupt" in str(student.run("task", INTERRUPTED).outputs)
        student.type("mkdir sub; echo in-sub > sub/name")
        student.run("task", "%cd sub")
        student.run("task", "%docker volume create $(cat name)")
        student.run("task", "%lab down")
        student.kernel.close()
        student.kernel = open_notebook(path)
        student.run("begin")
        student.run("task", "stale\n%docker volume create stale")
        student.run("task", "import os; name = os.getenv('STALE', 'forgotten')")
        student.run("task", "%docker volume create {name}")
        report = student.check()
        assert report["score"] == 2, str(report)
    receipt = student.hand_in()
    assert (receipt["score"], receipt["replayed"]) == (2, "transcript"), str(receipt)

    with zipfile.ZipFile(path.with_suffix(".zip")) as archive:
        archive.extractall(tmp_path / "upload")
    argv = [
        sys.executable,
        "-m",
        "papermill",
        "--engine",
        "labkit",
        TRANSCRIPT_FILE,
        "../out.ipynb",
    ]
    environment = {**os.environ, "LABKIT_EXERCISE": str(source)}
    subprocess.run(argv, cwd=tmp_path / "upload" / NAME, env=environment, check=True)
    assert nbformat.read(tmp_path / "upload/out.ipynb", 4).metadata.labkit.grade.score == 2
