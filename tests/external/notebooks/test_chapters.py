"""Every part holds on the real tools, unless its chapter declares that it needs the lab."""

import subprocess
import sys

import pytest

from labkit.lessons.tutor.chapter_checks import load_lesson
from tests.support.online.internet import ROOT, mock_internet
from tests.support.real_tools.__main__ import NOT_RUN
from tests.support.real_tools.swarm import CHAPTERS
from tests.support.real_tools.targets import DOCKER, KUBERNETES, missing, parts_on


def walks():
    for path in sorted((ROOT / "notebooks").glob("*.ipynb")):
        lesson = load_lesson(path.name[:2])
        for target in (DOCKER, KUBERNETES):
            if parts_on(lesson, target):
                yield target, lesson.number


@pytest.mark.root
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("target", "number"), list(walks()))
def test_predictions_and_solutions_hold(target, number):
    if reason := missing(target):
        pytest.skip(reason)
    with mock_internet() as internet:
        output = internet.run(sys.executable, "-m", "tests.support.real_tools", target, number)
    skip_if_incomplete(output)


@pytest.mark.root
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("number", CHAPTERS)
def test_predictions_and_solutions_hold_on_a_real_swarm(number):
    if reason := missing(DOCKER):
        pytest.skip(reason)
    command = ["unshare", "--net", sys.executable, "-m", "tests.support.real_tools.swarm", number]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    skip_if_incomplete(result.stdout)


def skip_if_incomplete(output):
    print(output)
    if not_run := [line for line in output.splitlines() if line.startswith(NOT_RUN)]:
        pytest.skip(f"the other cells passed; {'; '.join(not_run)}")
