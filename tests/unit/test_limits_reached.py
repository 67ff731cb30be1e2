"""Files that are as large as the manual's table allows are read whole.

The limits of commands and clusters are in tests/lab/commands/test_inputs_at_limits.py.
"""

import base64
import json
import os
import zipfile

import pytest

from labkit.grading.submissions.archives import expand_archives
from labkit.grading.submissions.uploads import (
    EXERCISE_LIMITS,
    PROJECT_LIMITS,
    list_folder,
    read_attachments,
)
from labkit.instructor.gradebook.lms.sheet import parse_sheets
from labkit.lessons.copy.origin import files_in
from labkit.records.course.answers import read_answers, record
from labkit.records.course.notebook_file import notebook_text, read_notebook

pytestmark = pytest.mark.release

MIB = 1 << 20


def test_a_notebook_of_64_mib_with_a_picture_of_8(tmp_path):
    picture = base64.b64encode(bytes(8 * MIB)).decode()
    answer = {"cell_type": "markdown", "id": "a", "metadata": {}, "source": "![](attachment:a.png)"}
    cells = [{**answer, "attachments": {"a.png": {"image/png": picture}}}]
    cells += [{**answer, "id": f"c{n}", "source": "words " * 1000} for n in range(9000)]
    text = notebook_text(cells)
    assert 60 * MIB < len(text) <= 64 * MIB
    (tmp_path / "large.ipynb").write_text(text.ljust(64 * MIB))
    notebook = read_notebook(tmp_path / "large.ipynb")
    assert len(notebook.cells) == 9001
    assert notebook.cells[0].pictures["a.png"].endswith(picture)


def test_answers_of_1_mib(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_ANSWERS", str(tmp_path / "answers.json"))
    record("log", "x" * (MIB - 100))
    assert len(read_answers(tmp_path / "answers.json")["log"]) == MIB - 100


@pytest.mark.parametrize(
    "limits", [EXERCISE_LIMITS, pytest.param(PROJECT_LIMITS, marks=pytest.mark.slow)], ids=str
)
def test_the_most_files_and_bytes_of_a_hand_in(tmp_path, limits):
    with zipfile.ZipFile(tmp_path / "work.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for number in range(limits.files):
            archive.writestr(f"{number % 100}/{number}.txt", bytes(limits.size // limits.files))
    uploads = expand_archives(list_folder(tmp_path), is_project=limits is PROJECT_LIMITS)
    attached = read_attachments({"/".join(u.parts[1:]): u for u in uploads[1:]}, limits)
    assert (len(attached.files), attached.left_out) == (limits.files, {})


def test_an_archive_of_200_000_files_in_three_levels(tmp_path):
    with zipfile.ZipFile(tmp_path / "3.zip", "w") as archive:
        for number in range(200_000 - 2):
            archive.writestr(f"{number}/work.ipynb", json.dumps({"cells": []}))
    for level in (2, 1):
        inner = tmp_path / f"{level + 1}.zip"
        with zipfile.ZipFile(tmp_path / f"{level}.zip", "w", zipfile.ZIP_DEFLATED) as archive:
            archive.write(inner, inner.name)
        inner.unlink()
    notebooks = [upload for upload in expand_archives(list_folder(tmp_path)) if upload.is_notebook]
    assert len(notebooks) == 200_000 - 2
    assert json.loads(notebooks[-1].read()) == {"cells": []}


def test_a_sheet_of_16_mib():
    row = "{0:07},student{0:07}@example.org," + "a comment " * 9 + "\n"
    count = 16 * MIB // len(row.format(0)) - 1
    text = "id,email,comment\n" + "".join(map(row.format, range(count)))
    sheet = next(parse_sheets(text.ljust(16 * MIB, "\n").encode(), "roster.csv"))
    assert len(sheet.rows) == count + 1


def test_a_published_course_of_500_mib(tmp_path):
    (tmp_path / "lecture.mp4").touch()
    os.truncate(tmp_path / "lecture.mp4", 500 * MIB)
    assert list(files_in(tmp_path)) == ["lecture.mp4"]
