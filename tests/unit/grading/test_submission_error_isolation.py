"""Whatever one student hands in: it is told of that student, and everybody else is found."""

from __future__ import annotations

import csv
import io
import os
import stat
import zipfile

import pytest

from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import (
    private_folder,
    slug,
    submission_digest,
)
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.attempts import Submission
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.pages.html_report import render
from labkit.instructor.gradebook.tables import Gradebook
from labkit.records.course.notebook_file import parse_notebook
from tests.unit.grading.test_submissions import NAME, by_student, exercise, notebook, put
from tests.unit.instructor.gradebook.records import save
from tests.unit.instructor.gradebook.test_gradebook import result

pytestmark = pytest.mark.long

__all__ = ["exercise"]  # the fixture

_ODD = [
    b'{"worksheets":[{"cells":null}]}',
    b'{"worksheets":null}',
    b'{"worksheets":[null,{"cells":{"a":1}}]}',
    b'{"cells":[null,1,{"cell_type":["code"],"source":{"a":1},"metadata":[]}]}',
    b'{"cells":[{"cell_type":"code","source":[1,null,"x = 1"],"metadata":{"tags":{"a":1}}}]}',
    b'{"cells":[{"cell_type":"code","source":"x = \'\\ud800\'","metadata":{"nbgrader":[]}}]}',
    b'{"cells":[{"metadata":{"nbgrader":{"grade_id":{"a":[]}}}}]}',
    b'{"cells":' + b"9" * 5000 + b"}",
    b'{"cells":[' + b'{"a":' * 900 + b"1" + b"}" * 900 + b"]}",
]


@pytest.mark.parametrize("data", _ODD)
def test_a_malformed_notebook_affects_only_its_own_student(tmp_path, exercise, data):
    put(tmp_path / "s" / "ann" / NAME / f"{NAME}.ipynb", data)
    put(tmp_path / "s" / "ben" / NAME / f"{NAME}.ipynb", notebook("x = 1"))
    students = by_student(tmp_path / "s", exercise)
    assert list(students) == ["ann", "ben"]
    assert students["ben"].notebook is not None
    assert students["ann"].notebook is not None or students["ann"].unreadable


def damaged(data: bytes, entry: str) -> bytes:
    """The archive with one byte of an entry's packed content turned."""
    with zipfile.ZipFile(io.BytesIO(data)) as archive:
        info = archive.getinfo(entry)
    at = info.header_offset + 30 + len(entry.encode()) + info.compress_size // 2
    return data[:at] + bytes([data[at] ^ 0xFF]) + data[at + 1 :]


@pytest.mark.parametrize(
    "packing", [zipfile.ZIP_DEFLATED, zipfile.ZIP_BZIP2, zipfile.ZIP_LZMA, zipfile.ZIP_STORED]
)
def test_a_damaged_byte_in_a_platforms_archive_costs_one_student(tmp_path, exercise, packing):
    names = [
        f"{student}_{n}_assignsubmission_file_/x.ipynb" for n, student in enumerate(("Ann", "Ben"))
    ]
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", packing) as archive:
        for name in names:
            archive.writestr(name, notebook("y = 2\n" * 50))
    (tmp_path / "moodle.zip").write_bytes(damaged(buffer.getvalue(), names[0]))
    students = by_student(tmp_path / "moodle.zip", exercise)
    assert students["Ann_0"].notebook is None
    assert students["Ann_0"].unreadable
    assert students["Ben_1"].notebook is not None


def test_a_broken_archive_hides_no_other_submission(tmp_path, exercise):
    put(tmp_path / "s" / "ben.ipynb", notebook("x = 1"))
    put(tmp_path / "s" / "ann.zip", b"PK\x03\x04 and no more")
    students = by_student(tmp_path / "s", exercise)
    assert students["ben"].notebook is not None
    assert "cannot read ann.zip" in students["ann"].unreadable


def test_several_unreadable_files_are_reported(tmp_path, exercise):
    for name in ("ann.ipynb", "ann (1).ipynb", "ann (2).ipynb"):
        put(tmp_path / "s" / name, b"{broken")
    put(tmp_path / "s" / "ben.ipynb", notebook("x = 1"))
    students = by_student(tmp_path / "s", exercise)
    assert list(students) == ["ann", "ben"]
    assert "not JSON" in students["ann"].unreadable


def test_files_of_other_exercises_only_are_reported(tmp_path, exercise):
    for name in ("04-other", "05-third"):
        put(tmp_path / "s" / "ann" / name / f"{name}.ipynb", notebook("a", task="z", grade_id="z"))
    assert by_student(tmp_path / "s", exercise)["ann"].unreadable == (
        "none of these notebooks belongs to 03-walls: 04-other.ipynb, 05-third.ipynb"
    )


def test_a_folder_without_a_notebook_is_reported(tmp_path, exercise):
    put(tmp_path / "s" / "ann" / NAME / "answers.pdf", b"%PDF")
    put(tmp_path / "s" / "ben" / NAME / f"{NAME}.ipynb", notebook("x = 1"))
    ann = by_student(tmp_path / "s", exercise)["ann"]
    assert (ann.is_missing, ann.unreadable) == (True, "no notebook was handed in, only answers.pdf")


def test_a_platforms_student_without_a_notebook_is_reported(tmp_path, exercise):
    with zipfile.ZipFile(tmp_path / "m.zip", "w") as archive:
        archive.writestr("Ann_1_assignsubmission_file_/answers.pdf", b"%PDF")
        archive.writestr("Ben_2_assignsubmission_file_/x.ipynb", notebook("x = 1"))
        archive.writestr("feedback/readme.txt", "not a student")
    students = by_student(tmp_path / "m.zip", exercise)
    assert {name: student.is_missing for name, student in students.items()} == {
        "Ann_1": True,
        "Ben_2": False,
    }


def test_folders_beside_a_flat_class_are_no_students(tmp_path, exercise):
    put(tmp_path / "s" / "ann.ipynb", notebook("x = 1"))
    put(tmp_path / "s" / "lists" / "class.csv", b"ann")
    assert list(by_student(tmp_path / "s", exercise)) == ["ann"]


def test_names_saved_as_latin_1_stay_apart_and_can_be_read(tmp_path, exercise):
    for name in (b"M\xe1laga", b"M\xe9laga", "Málaga".encode()[:2] + b"x"):
        folder = os.fsencode(tmp_path) + b"/s/" + name
        os.makedirs(folder)
        with open(folder + b"/x.ipynb", "wb") as file:
            file.write(notebook("x = 1"))
    names = list(by_student(tmp_path / "s", exercise))
    assert {"Málaga", "Mélaga"} < set(names)
    assert len({slug(name) for name in names}) == 3


def test_a_name_or_an_error_that_is_no_text_can_be_reported(tmp_path, exercise):
    graded = result(
        student="a\udce1\ud800",
        reason="\ud800 \x1b[31m",
        notes=["\ud800"],
        troubles=[{"cell": 1, "error": "Exception: \ud800"}],
    )
    book, directory = Gradebook(tmp_path, "Walls"), GradeDirectory(tmp_path)
    book.write_report(graded)
    book.write_tables([graded, result()])
    save(directory, graded)
    assert vars(GradeDirectory(tmp_path).record.facts[-1].result).items() <= vars(graded).items()
    assert render({**vars(graded), "title": "t", "checks": [], "cells": graded.troubles})
    data = notebook("x = 1")
    assert submission_digest(Submission(graded.student, "", "", data, parse_notebook(data)), "")


# -- what spreadsheets run -------------------------------------------------------------------------


@pytest.mark.parametrize(
    "name",
    [
        "a;=1;",
        "=1",
        " =1",
        "a\t=1",
        "a;\t+1",
        "a\n=1",
        "a| @x",
        "a;-1;b;+2",
        "＝1",
        "a;＠x",
        "\r=1",
    ],
)
def test_no_spreadsheet_finds_a_formula_in_a_name(tmp_path, name):
    Gradebook(tmp_path, "Walls").write_tables(
        [result(student=name, review=[ReviewReason(ReasonKind.OTHER, name)])]
    )
    for table in ("grades.csv", "needs-review.csv"):
        text = (tmp_path / table).read_text()
        for separator in ",;\t|":
            cells = [
                cell for row in csv.reader(io.StringIO(text), delimiter=separator) for cell in row
            ]
            assert not [cell for cell in cells if cell.strip('"\t ')[:1] in tuple("=+-@＝＋－＠")]


def test_ordinary_names_stay_as_they_are(tmp_path):
    for name in ("Ann-Marie O'Neil", "a;b", "x=1", "Málaga", "ben (2)"):
        Gradebook(tmp_path, "Walls").write_tables([result(student=name)])
        with (tmp_path / "grades.csv").open(newline="") as file:
            assert next(csv.DictReader(file))["student"] == name


# -- what classmates may read ----------------------------------------------------------------------


def test_output_files_are_readable_only_by_the_instructor(tmp_path):
    before = os.umask(0)
    try:
        book, directory = Gradebook(tmp_path / "out", "Walls"), GradeDirectory(tmp_path / "out")
        book.write_report(result())
        book.write_tables([result()])
        save(directory, result())
        target = private_folder(tmp_path / "out" / "notebooks") / "ann.ipynb"
        OutputFiles(tmp_path / "out").write(target, "executed")
    finally:
        os.umask(before)
    for path in (tmp_path / "out").rglob("*"):
        assert stat.S_IMODE(path.stat().st_mode) & 0o077 == 0, path
