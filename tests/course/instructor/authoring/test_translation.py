"""A chapter and an exercise in another language pass with the checks of the English ones."""

import subprocess
import sys

import pytest

from labkit.records.course.notebook_file import read_document
from labkit.records.course.recorded_base import checks_file
from tests.course.conftest import ROOT
from tests.support.german import translate

pytestmark = [pytest.mark.release, pytest.mark.namespaces, pytest.mark.timeout(900)]

NAME = "02-running-containers"


def course(directory, line):
    command = [sys.executable, "-m", "labkit.cli", "course", *line.split()]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_a_german_chapter_and_exercise_pass_with_unchanged_checks(tmp_path):
    root = tmp_path / "kurs"
    course(tmp_path, "new kurs")
    course(root, f"edit chapter {NAME}")
    course(root, f"edit exercise {NAME}")
    notebooks = [root / f"notebooks/{NAME}.ipynb", *root.glob(f"exercises/{NAME}/*.ipynb")]
    for notebook in notebooks:
        translate(notebook)
        text = str(read_document(notebook)["cells"])
        assert "Zelle" in text
        assert not any(word in text for word in ("# Task", "Diagnose:", "(optional)", "## Level"))

    report = course(root, "check --run 02")

    assert f"chapter {NAME}: " in report
    assert f"exercise {NAME}: " in report
    used = {
        f"notebooks/{NAME}.checks.py": checks_file(notebooks[0]),
        f"exercises/{NAME}/checks.py": root / f"exercises/{NAME}/checks.py",
    }
    for original, path in used.items():
        assert path.read_bytes() == (ROOT / original).read_bytes()
