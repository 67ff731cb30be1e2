"""nbgrader reads points from a cell's result, and takes anything else for full marks."""

from __future__ import annotations

import os
import runpy
import shutil
import subprocess
import sys
import time
from fnmatch import fnmatch
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labkit.base.errors import CommandError
from labkit.client.disposable_lab import wait_for_abandoned_labs
from labkit.client.selection import Selection
from labkit.grading.handin import instant
from labkit.jupyter.magics.exercise import run_check
from labkit.lessons.checks.checks import Check, CheckResult
from labkit.lessons.checks.report import Report
from labkit.records.course.course_directory import course_files
from tests.support.exercises import untouched


class Notebook:
    """As much of a notebook as `%check` uses; `guard` swallows what went wrong, as the real one."""

    shell = None
    exit_code = 0
    stage = SimpleNamespace(recorder=None, is_visiting=lambda _: False)
    pipeline = SimpleNamespace(mode=None, stage=lambda _: Notebook.stage)

    def __init__(self) -> None:
        self.selection = Selection.from_environment()

    def ensure_lab(self) -> None:
        pass

    def parse(self, text: str) -> Any:
        return SimpleNamespace(words=text.split())

    def guard(self, work: Any, *, keep: bool) -> None:
        try:
            work(None)
        except CommandError:
            assert not keep
            self.exit_code = 1


def report(score: float) -> Report:
    definition = Check("a", lambda world: True, "a", 4.0)
    return Report("01-x", (CheckResult(definition, "partial", score),))


@pytest.mark.parametrize("score", [0.0, 2.5, 4.0])
def test_a_check_is_worth_its_points(monkeypatch: pytest.MonkeyPatch, score: float) -> None:
    monkeypatch.setattr(instant, "check", lambda *_, **__: report(score))
    assert run_check(Notebook(), "01", keep=False) is None
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    assert repr(run_check(Notebook(), "01", keep=False)) == repr(score)


def test_checks_that_cannot_run_are_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object, **__: object) -> Report:
        raise CommandError("no lab")

    monkeypatch.setattr(instant, "check", fail)
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    with pytest.raises(CommandError, match="no points"):
        run_check(Notebook(), "01", keep=False)


def test_each_notebook_has_a_lab_that_goes_with_it() -> None:
    code = (
        "import os; from labkit.grading.nbgrader import own_lab; place = own_lab();"
        "assert os.environ['LABKIT_HOME'].startswith(str(place)); print(place, flush=True);"
        "os.kill(os.getpid(), 9)"
    )
    result = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=False
    )
    path = Path(result.stdout.strip())
    assert path.name.startswith("labkit-nb-"), result.stderr
    deadline = time.monotonic() + 60
    while path.exists() and time.monotonic() < deadline:
        time.sleep(0.1)
    assert not path.exists()


def test_a_lab_waits_until_the_one_before_is_gone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tempfile.gettempdir", lambda: str(tmp_path))
    ended = subprocess.Popen(["true"])
    ended.wait()
    before = tmp_path / f"labkit-nb-{ended.pid}-x"
    before.mkdir()
    (tmp_path / f"labkit-nb-{os.getpid()}-y").mkdir()  # of a notebook that still runs
    monkeypatch.setattr("labkit.base.polling.time.sleep", lambda _: before.rmdir())
    wait_for_abandoned_labs()
    assert not before.exists()


def test_an_assignment_has_one_notebook(tmp_path, monkeypatch) -> None:
    config = SimpleNamespace(
        CourseDirectory=SimpleNamespace(),
        ClearSolutions=SimpleNamespace(),
        Execute=SimpleNamespace(),
    )
    ignored = shutil.ignore_patterns("earlier-editions*")
    exercises = shutil.copytree(course_files() / "exercises", tmp_path / "source", ignore=ignored)
    monkeypatch.chdir(tmp_path)
    runpy.run_path(str(exercises / "nbgrader_config.py"), {"get_config": lambda: config})
    pattern = f"{config.CourseDirectory.notebook_id}.ipynb"
    for folder in exercises.iterdir():
        if (folder / "checks.py").is_file():
            names = [path.name for path in folder.glob("*.ipynb") if fnmatch(path.name, pattern)]
            assert names == [f"{folder.name}.ipynb"]
            assert (folder / names[0]).read_bytes() == untouched(
                course_files() / "exercises" / folder.name
            )
