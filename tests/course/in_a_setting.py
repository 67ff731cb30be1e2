"""The model answers of each lesson hold in one setting of tests/tools/settings.py.

The part of that name in tests/tools/parts.py provides the machine, and names this file.
"""

import os
import re
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from labkit.base.kubeapi.programs import tools_directory
from labkit.base.packages.uml_installation import is_confined
from labkit.lessons.copy.learner_copy import copy_course
from tests.support.learners.learner import Learner
from tests.support.learners.terminal_learner import TerminalLearner
from tests.support.learners.terminal_student import TerminalStudent
from tests.support.online.control import is_behind_mock
from tests.support.plugins.skips import is_listed
from tests.support.seed import with_copy_seed
from tests.tools.rootless.course import SKIPPED_CELL, assert_no_stand_ins
from tests.tools.run_tests import PROGRAMS
from tests.tools.settings import SETTINGS, VARIABLE, lessons_in

from .conftest import ROOT, remove_everything, temporary_lab

SETTING = SETTINGS[os.environ[VARIABLE]]
pytestmark = [pytest.mark.timeout(1200)]
if SETTING.network == "direct":
    pytestmark.append(pytest.mark.clean_home)


def lessons(directory):
    paths = map(Path, lessons_in(os.environ[VARIABLE]))
    return [path.name for path in paths if path.parent.name == directory]


@pytest.fixture(scope="module")
def home():
    """One home for all lessons, which share its images."""
    assert (os.geteuid() == 0) == (SETTING.user == "root")
    assert is_confined() == (SETTING.kernel == "own")
    assert ("https_proxy" in os.environ) == (SETTING.network == "proxy")
    assert re.search(r"(?m)^search \w", Path("/etc/resolv.conf").read_text())
    assert is_behind_mock() == (SETTING.images == "hub")
    for client in ("docker", "kubectl"):
        assert bool(shutil.which(client)) == (SETTING.client == "real")
    with temporary_lab() as paths:
        yield paths


@pytest.fixture
def copy(home, tmp_path):
    yield copy_course(with_copy_seed(tmp_path / "course")).folder
    remove_everything(home)


@pytest.fixture(autouse=True)
def kustomize(name, tmp_path, monkeypatch):
    """The result of `labkit tools install kubectl`, for the lessons that ask for that step."""
    if SETTING.client == "labkit" and name.startswith(("23-", "26-", "27-")):
        monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
        tools_directory().mkdir(parents=True)
        (tools_directory() / "kubectl").symlink_to(PROGRAMS / "clients/bin/kubectl")


def assert_listed(item, skips):
    """Steps may say that the kernel lacks a feature, or that an ordinary user lacks cgroups."""
    if SETTING.user == "root":
        assert not [skip for skip in skips if "in the kernel" not in skip]
    assert not [skip for skip in skips if not is_listed(ROOT, item, skip)]


@pytest.mark.parametrize("name", lessons("notebooks"))
def test_a_chapter_accepts_the_model_answers(name, home, copy):
    kind, log = TerminalLearner if SETTING.typing == "terminal" else Learner, []
    learner = kind(home, copy / "notebooks", name[:2], plain=True, thorough=False, log=log.append)
    learner.only_model_answers = True
    if learner.walk():
        pytest.fail(learner.report(), pytrace=False)
    assert_listed(f"chapter:{name}", [why for _, why in SKIPPED_CELL.findall("\n".join(log))])
    if SETTING.images == "hub":
        assert_no_stand_ins(home)


@pytest.mark.parametrize("name", lessons("exercises"))
def test_an_exercise_gets_all_points_from_check_and_from_hand_in(name, home, copy):
    path = copy / "exercises" / name / f"{name}.ipynb"
    with closing(TerminalStudent(path, is_real=SETTING.client == "real")) as student:
        report = student.solve(in_cells=SETTING.typing == "cells")
        if SETTING.images == "hub":
            assert_no_stand_ins(home)
    ungraded = [check["problem"] for check in report["checks"] if check["state"] != "passed"]
    assert_listed(f"solution:{name}", ungraded)
    receipt = student.hand_in()
    if ungraded:
        assert receipt["score"] is None, str(receipt)
        assert_listed(f"rehearsal:{name}", [receipt["reason"]])
    else:
        assert receipt["score"] == report["max"], str(receipt)
