"""An instructor's commands in sequence: validate, grade a download, mark, regrade and fill."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from labkit.cli import main
from tests.lab.grading.test_grade_command import (
    exercise,
    hand_in,
    pytestmark,
    run,
    table,
)

from . import tiny

__all__ = ["exercise", "pytestmark"]

SHEET = """Identifier,Full name,Email address,Status,Grade,Maximum grade,Last modified (grade)
Participant 1,Ann,ann@example.edu,Submitted for grading,{},100.00,-
Participant 2,Ben,ben@example.edu,Submitted for grading - 1 hour late,{},100.00,-
Participant 3,Cat,cat@example.edu,No submission,,100.00,-
"""


def download(path: Path, *students: str) -> Path:
    with zipfile.ZipFile(path, "w") as archive:
        for student in students:
            work = tiny.notebook(tiny.SUM, f"record('words', ['cat', '{student[-1]}'])")
            work["cells"].append(tiny.cell("%load_ext labkit\n%check\n%hint"))
            archive.writestr(f"{student}_assignsubmission_file/a.ipynb", json.dumps(work))
    return path


def test_a_mark_by_hand_survives_a_regrade_and_a_new_name(exercise: Path, tmp_path: Path) -> None:
    sheet, out = tmp_path / "sheet.csv", tmp_path / "out"
    sheet.write_text(SHEET.format("", ""))
    first = download(tmp_path / "a.zip", "Ann_1", "Ben_2")
    assert run(exercise, first, out, "--roster", str(sheet)) == 0
    assert list(table(out / "needs-review.csv")) == ["Ben_2"]
    assert json.loads((out / "reports" / "Ann_1.json").read_text())["cells"] == []
    assert main(["gradebook", "mark", str(out), "Ben", "2"]) == 0
    assert run(exercise, download(tmp_path / "b.zip", "Ann_1", "Bennet_2"), out, "--no-resume") == 0
    scores = {name: row["score"] for name, row in table(out / "grades.csv").items()}
    assert scores == {"Ann_1": "4", "Ben_2": "2", "Cat_3": ""}
    assert main(["gradebook", "fill", str(out), str(sheet)]) == 0
    assert (out / "sheet.filled.csv").read_text() == SHEET.format("80.00", "40.00")


def test_validation_shows_the_failing_cell_of_a_planted_solution(
    exercise: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (exercise / "planted").mkdir()
    for name, source in (("half", "record('words', ['cat'])"), ("broken", "print('trace'); 1 / 0")):
        document = json.dumps(tiny.notebook(tiny.SUM, source))
        (exercise / "planted" / f"{name}.ipynb").write_text(document)
    (exercise / "planted" / "points.toml").write_text("half = 4\nbroken = 5\n")
    assert main(["exercise", "validate", str(exercise)]) == 1
    output = capsys.readouterr().out
    assert output.count("✔") == 4
    assert "✘ planted/broken.ipynb: 3 of 5, expected 5\n    cell 5: ZeroDivisionError" in output
    assert "    trace\n" in output


@pytest.mark.slow
def test_the_template_validates_and_its_release_checks_in_a_real_kernel(
    exercise: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    for command in ("new", "validate", "release"):
        assert main(["exercise", command, "21-ticket"]) == 0
    script = (
        "import nbclient, nbformat\n"
        "book = nbformat.read('../../21-ticket/solution.ipynb', 4)\n"
        "print(nbclient.execute(book).cells[-2].outputs[0].data['text/plain'])"
    )
    try:
        output = subprocess.check_output([sys.executable, "-c", script], cwd="release/21-ticket")
    finally:
        main(["down"])
    assert b"21-ticket: 4 of 4" in output


@pytest.mark.slow
@pytest.mark.root
def test_a_full_disk_loses_no_submission(
    exercise: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for number in range(20):
        hand_in(tmp_path / "in", f"s{number}", tiny.as_bytes(tiny.RIGHT, str(number)))
    (out := tmp_path / "out").mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1152k", "tmpfs", out]).returncode:
        pytest.skip("cannot mount a tmpfs here")
    try:
        assert run(exercise, tmp_path / "in", out) == 2
        assert "no space left on device" in capsys.readouterr().err.lower()
        subprocess.run(["mount", "-o", "remount,size=16m", out], check=True)
        assert run(exercise, tmp_path / "in", out) == 0
        assert [row["score"] for row in table(out / "grades.csv").values()] == ["5"] * 20
        assert not [name for _, _, names in os.walk(out) for name in names if ".new." in name]
    finally:
        subprocess.run(["umount", "--lazy", out], check=True)
