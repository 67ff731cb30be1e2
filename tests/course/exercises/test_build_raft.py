"""The checks of the exercise build-raft, with the learner's file running in a lab."""

from __future__ import annotations

from pathlib import Path

import pytest

from labkit.client.selection import Selection
from labkit.grading.handin.instant import local_world, run_checks
from labkit.lessons.checks.report import Report
from tests.unit.practice.raft.answers import EXERCISE, MISTAKES, SOLUTIONS, edited, model

pytestmark = [
    pytest.mark.slow,
    pytest.mark.namespaces,
    pytest.mark.clean_home,
    pytest.mark.usefixtures("private_lab"),
]


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def check(source: str, stage: int | None = None, encoding: str = "utf-8") -> Report:
    Path("myraft.py").write_text(source, encoding)
    return run_checks(
        EXERCISE, local_world(EXERCISE.name, selection=Selection.from_environment()), stage=stage
    )


@pytest.mark.parametrize("path", SOLUTIONS, ids=lambda path: path.stem)
def test_another_correct_raft_earns_all_points(path: Path) -> None:
    report = check(path.read_text())
    assert report.score == 10, repr(report)


@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_fails_its_stage_with_its_hint_and_a_view(name: str) -> None:
    mistake = MISTAKES[name]
    (result,) = check(mistake.source, mistake.stage).results
    assert result.state == "failed"
    assert mistake.hint in result.hints[0]
    assert result.losses[0].show


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("while True: print('again')", "in on_election_timeout: the call does not return"),
        ("import time; time.sleep(0.2)", "time.sleep would stop the simulation"),
        ("import threading; threading.Event().wait()", "What does it wait for?"),
        ("sum(iter(int, 1))", "The call used up its time"),
        ("input()", "EOFError"),
        ("import os; os._exit(0)", "a response from on_election_timeout"),
    ],
)
def test_a_call_that_does_not_return_fails(code: str, message: str) -> None:
    report = check(edited("server.currentTerm += 1", code), 1)
    assert report.results[0].state == "failed"
    assert message in repr(report)


def test_a_file_from_notepad_is_read() -> None:
    assert check(model().replace("\n", "\r\n"), 2, "utf-16").passed
