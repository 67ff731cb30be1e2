"""The tiers divide the tests without losing any, and a run reports skips and retries."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests import tiers

MODULE = """
import pathlib, pytest
def test_plain(): pass
@pytest.mark.quick
def test_quick(): pass
@pytest.mark.long
def test_long(): pass
@pytest.mark.slow
def test_slow(): pass
"""
FLAKY = """
import pathlib
def test_flaky():
    marker = pathlib.Path("ran-before")
    ran_before = marker.exists()
    marker.touch()
    assert ran_before
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    for directory in ("unit", "wire"):
        (tmp_path / directory).mkdir()
        (tmp_path / directory / f"test_{directory}.py").write_text(MODULE)
    (tmp_path / "wire" / "test_flaky.py").write_text(FLAKY)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers =\n quick\n slow\n")
    shutil.copy(tiers.__file__, tmp_path / "conftest.py")
    return tmp_path


def run_pytest(project: Path, *args: str) -> list[str]:
    command = [sys.executable, "-m", "pytest", "-q", "-rp", *args]
    environment = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    process = subprocess.run(
        command, cwd=project, env=environment, capture_output=True, text=True, check=False
    )
    return process.stdout.splitlines()


def passed(lines: list[str]) -> set[str]:
    return {line.partition("/test_")[2] for line in lines if line.startswith("PASSED")}


def test_the_two_tiers_run_every_test_once_and_a_retry_names_the_flaky_one(project: Path) -> None:
    assert passed(run_pytest(project, "--tier", "quick")) == {
        "unit.py::test_plain",
        "unit.py::test_quick",
        "wire.py::test_quick",
    }
    assert passed(run_pytest(project, "--tier", "long")) == {
        "unit.py::test_long",
        "wire.py::test_long",
        "wire.py::test_plain",
    }
    assert run_pytest(project, "--retry", "--last-failed")[-2:] == [
        "FLAKY (a bug: passed only when retried): wire/test_flaky.py::test_flaky",
        "Skipped: nothing.",
    ]


def test_skips_are_summarized_by_reason() -> None:
    skips = [
        ("tests/unit/host/test_a.py::test_a", "Skipped: no node\nmore"),
        ("tests/wire/test_b.py::test_b[a/b]", "Skipped: needs root"),
        ("tests/escape/test_c.py", "Skipped: needs root"),
    ]
    assert tiers.summarize_skips(skips) == [
        "Skipped 3 (`pytest -rs` lists them):",
        "    2 in tests/escape, tests/wire: needs root",
        "    1 in tests/unit: no node",
    ]
