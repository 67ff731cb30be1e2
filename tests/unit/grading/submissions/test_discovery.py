"""Whose files are whose: "Submissions" in docs/gradebook.md, and docs/grading.md."""

import gc
import io
import os
import zipfile
from dataclasses import replace

import pytest

from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.receipt import RECEIPT_FILE, Receipt
from labkit.grading.submissions.uploads import open_archive
from tests.unit.grading.submissions.walls import NAME, OTHER_TEXTS, notebook
from tests.unit.grading.test_submissions import by_student, put

NAMED = f"{NAME}.ipynb"
WORK = notebook()
BRIGHTSPACE = "31001-9001 - Ada Quill - Nov 3, 2026 1000 AM"


def zipped(files):
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


@pytest.fixture
def find(tmp_path, exercise):
    def write_and_find(files):
        for path, data in files.items():
            put(tmp_path / "in" / path, data)
        return by_student(tmp_path / "in", exercise)

    return write_and_find


@pytest.mark.parametrize(
    ("paths", "students"),
    [
        ([f"ada_{NAME}_final.ipynb", "bo-walls.ipynb", "cy v2.ipynb"], ["ada", "bo", "cy v2"]),
        (["ada.ipynb", "bo.pdf", "notes.txt"], ["ada", "bo"]),
        ([f"ada/{NAMED}", "bo/notes.txt"], ["ada", "bo"]),
        ([f"class/ada/{NAMED}", f"class/bo/{NAMED}"], ["ada", "bo"]),
        ([f"ada/exercises/{NAMED}", f"ada/backup/{NAMED}"], ["ada"]),
        ([f"ada/{NAME}/{NAMED}", f"ada/{NAME} old/{NAMED}"], ["ada"]),
        ([f"quillada_4101_880011_{NAMED}"], ["quillada_4101"]),
        ([f"ada/notes_2026_11_{NAMED}"], ["ada"]),
        ([f"zip/a_1_81_{NAMED}", f"zip/b_2_82_{NAMED}"], ["a_1", "b_2"]),
        ([f"{BRIGHTSPACE}/{NAMED}", "index.html"], ["Ada Quill_31001"]),
        ([f"zip/{BRIGHTSPACE}/{NAMED}", "zip/index.html"], ["Ada Quill_31001"]),
        ([f"a_1_81_{NAMED}", f"b_2_82_{NAMED}", "by mail.ipynb"], ["a_1", "b_2", "by mail"]),
        ([f"Lab_1_a_quill_attempt_2026-11-03-10-00-00_{NAMED}",
          f"Lab_1_breed_attempt_2026-11-03-10-00-00_{NAMED}"], ["a_quill", "breed"]),
    ],
    ids=[
        "names of files",
        "only a PDF",
        "a directory without a notebook",
        "the directory of the class",
        "a copy of the course",
        "copies of the exercise",
        "one student on Canvas",
        "a student's file that looks like Canvas'",
        "Canvas in a directory",
        "Brightspace's index",
        "Brightspace in a directory",
        "a latecomer beside a download",
        "Blackboard's title",
    ],
)  # fmt: skip
def test_each_student_is_found_once(find, paths, students):
    files = {path: WORK if path.endswith(".ipynb") else b"text" for path in paths}
    assert list(find(files)) == students


def test_an_ambiguous_layout_says_how_it_was_read(find):
    students = find({f"x/ada/{NAMED}": WORK, "x/bo/other.ipynb": notebook(texts=OTHER_TEXTS)})
    assert students["x"].doubts == ("x was read as one student, with the directories ada, bo",)


def test_each_zip_file_is_its_own_students(find):
    students = find(
        {
            "ada.zip": zipped({f"work/{NAMED}": notebook("ada()")}),
            "bo.zip": zipped({f"work/{NAMED}": notebook("bo()")}),
            "cy.zip": zipped({"answers.txt": "no notebook"}),
        }
    )
    assert [students[name].data for name in ("ada", "bo")] == [notebook("ada()"), notebook("bo()")]
    assert students["cy"].is_missing


def test_the_zip_file_of_a_class_is_opened_even_if_it_has_only_zip_files(find):
    students = find({"all.zip": zipped({f"{name}.zip": zipped({NAMED: WORK}) for name in "ab"})})
    assert list(students) == ["a", "b"]


def test_a_zip_file_in_a_reference_cycle_is_closed_before_any_finalizer_runs(tmp_path):
    was_closed = []

    class Cycle:
        def __del__(self):
            was_closed.append(self.file.closed)

    put(tmp_path / "all.zip", zipped({NAMED: WORK}))
    cycle = Cycle()
    cycle.itself, cycle.archive = cycle, open_archive(tmp_path / "all.zip", "all.zip")
    cycle.file = cycle.archive.fp
    del cycle
    gc.collect()
    assert was_closed == [True]


def test_only_the_files_in_and_below_the_notebooks_directory_come_with_it(find):
    files = {"work/Dockerfile": b"", "work/app/a.py": b"", "private/diary.txt": b""}
    students = find(
        {f"ada/{path}": data for path, data in {f"work/{NAMED}": WORK, **files}.items()}
    )
    assert sorted(file.path for file in students["ada"].attachments) == ["Dockerfile", "app/a.py"]


def test_a_notebook_in_the_exercises_directory_needs_only_its_subject_in_the_name(find):
    code = notebook(texts=[], has_ids=False)
    students = find({f"ada/{NAME}/walls.ipynb": code, "bo/art/walls.ipynb": code})
    assert [student.notebook is not None for student in students.values()] == [True, False]


def test_an_identical_short_answer_is_no_copy(find):
    students = find({"ada.ipynb": WORK, "bo.ipynb": WORK, "cy.ipynb": notebook("own_work()")})
    assert [student.twins for student in students.values()] == [(), (), ()]


def test_a_name_in_latin_1_or_with_separate_accents_is_the_same_student(find):
    names = (os.fsdecode(b"Jos\xe9"), "Jose\u0301", "José")
    assert list(find({f"{name}/{NAMED}": WORK for name in names})) == ["José"]


def test_a_lost_executable_bit_comes_from_the_receipt_or_else_the_shebang(find):
    files = {NAMED: WORK, "run.sh": b"#!/bin/sh", "plain": b"true"}
    receipt = {RECEIPT_FILE: Receipt(executables=("plain",)).encode()}
    students = find({"ada.zip": zipped(files | receipt), "bo.zip": zipped(files)})
    executables = [[f.path for f in s.attachments if f.is_executable] for s in students.values()]
    assert executables == [["plain"], ["run.sh"]]


@pytest.mark.parametrize(("text", "is_blank"), [(b"pass\r\n", True), (b"work()\n", False)])
def test_work_in_an_editable_file_alone_is_not_blank(exercise, tmp_path, text, is_blank):
    put(exercise.folder / "mine.py", b"pass\n")
    exercise = replace(exercise, editable=("mine.py",))
    put(tmp_path / f"class/ann/{NAME}.ipynb", notebook("# write here"))
    put(tmp_path / "class/ann/mine.py", text)
    [submission] = find_submissions(tmp_path / "class", exercise)
    assert submission.is_blank(exercise) == is_blank
