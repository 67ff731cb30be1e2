"""In User-Mode Linux, a sandbox confines as on the machine's kernel, and a crash is no mark."""

import os
import signal
from contextlib import closing
from dataclasses import replace

import pytest

from labkit.base.lab.shared_packages import shared_package_directory
from labkit.base.packages.uml_installation import installed_kernel
from labkit.client.selection import Selection
from labkit.grading.runner import Grader
from labkit.grading.sandbox.factory import open_factory
from labkit.grading.submissions.attempts import Submission
from labkit.records.course.notebook_file import parse_notebook

from . import tiny
from .test_sandbox_properties import PRELUDE, PROPERTIES, Attachment, exercise, run  # noqa: F401

pytestmark = pytest.mark.skipif(not installed_kernel(), reason="User-Mode Linux is not installed")


@pytest.fixture(scope="module")
def labs(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("GRADERS_TOKEN", "secret")
        patch.setenv("LABKIT_HOME", str(tmp_path_factory.mktemp("home")))
        with open_factory(Selection.from_environment(), "own") as factory:
            yield factory


def grade(grader, *cells):
    data = tiny.as_bytes(*cells)
    return grader.grade(Submission("sam", "sam.ipynb", "1 of 1", data, parse_notebook(data)))


def test_a_notebook_is_confined(labs, exercise):  # noqa: F811
    conditions = {
        **PROPERTIES,
        "it is in another kernel": "'User Mode Linux' in Path('/proc/cpuinfo').read_text()",
        "it has no exercise directory": f"not os.path.exists({str(exercise.folder)!r})",
    }
    with closing(labs.open(exercise, attachments=[Attachment("app/main.py", b"edited")])) as lab:
        lab.wait_ready()
        run(lab, PRELUDE)
        broken = [name for name, code in conditions.items() if run(lab, f"print({code})") != "True"]
        assert broken == []
        assert lab.world().containers() == []


def test_another_submission_cannot_be_read(labs, answers_exercise, tmp_path):
    (other := tmp_path / "other.ipynb").write_text("work")
    result = grade(Grader(answers_exercise, labs, answers_exercise.limits), f"open('{other}')")
    assert (result.status, result.score) == ("forbidden", None)
    assert "FileNotFoundError" in result.troubles[0]["error"]


def test_a_sandbox_has_the_stores_packages_and_may_have_the_index(labs, answers_exercise):
    (shared_package_directory(labs.taken.parent) / "late").write_text("shared")
    with closing(labs.open(replace(answers_exercise, needs=("packages",)))) as lab:
        assert run(lab, "print(open('/var/lib/labkit-images/packages/late').read())") == "shared"
        run(lab, "import socket; index = socket.socket(socket.AF_UNIX)")
        run(lab, "index.connect('/opt/packages.sock'); index.send(b'GET / HTTP/1.0\\r\\n\\r\\n')")
        assert run(lab, "print(index.recv(5).decode())") == "HTTP/"


@pytest.mark.slow
def test_a_crash_is_listed_for_review_and_the_next_submission_is_graded(
    labs, answers_exercise, monkeypatch
):
    grader = Grader(answers_exercise, labs, answers_exercise.limits)
    judge = grader._judge

    def crash_before_the_cells(lab, *args):
        result = judge(lab, *args)
        os.kill(lab.daemon_pid(), signal.SIGKILL)
        return result

    with monkeypatch.context() as patch:
        patch.setattr(Grader, "_judge", staticmethod(crash_before_the_cells))
        crashed = grade(grader, tiny.IMPORT, tiny.SUM, tiny.WORDS)
    assert (crashed.status, crashed.score) == ("not-gradable-here", None)
    assert "own kernel ended" in crashed.review[0]
    assert grade(grader, tiny.IMPORT, tiny.SUM, tiny.WORDS).status == "ok"
