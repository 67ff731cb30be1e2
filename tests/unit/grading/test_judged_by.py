"""Work records its edition, its checks and labkit's version, and the grader reads that record."""

import copy
import json
import pickle
import zipfile
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.version import __version__
from labkit.client.selection import Selection
from labkit.grading.handin import instant, rehearsal
from labkit.grading.handin.hand_in import hand_in
from labkit.grading.handin.last_check import last_check, remember_check
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.original import original_exercise
from labkit.grading.submissions.receipt import RECEIPT_FILE, Receipt
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_location import exercise_files
from labkit.records.course.editions import Editions
from labkit.records.course.judged_by import JudgedBy, notebook_records, with_record
from labkit.records.course.notebook_file import parse_notebook
from tests.lab.grading import tiny
from tests.support.exercises import untouched
from tests.unit.grading.results import replayed
from tests.unit.instructor.authoring.test_own_course import change
from tests.unit.instructor.gradebook.records import save

NOTEBOOK = f"{tiny.NAME}.ipynb"


def identity(folder):
    return Exercise.load(folder).judged_by.checks


@pytest.mark.parametrize("folder", exercise_files(), ids=lambda folder: folder.name)
def test_a_students_copy_has_the_identity_of_the_authors_checks(folder, tmp_path):
    exercise = Exercise.load(folder)
    assert Exercise.load(release_exercise(exercise, tmp_path)).judged_by == exercise.judged_by


def test_only_the_code_of_a_visible_check_changes_the_identity(classroom):
    checks, before = classroom.exercise / "checks.py", identity(classroom.exercise)
    assert before == identity(release_exercise(Exercise.load(classroom.exercise), Path("out")))
    change(checks, "a secret thing", "a secret")
    change(checks, '"add"', '"count"')
    checks.write_text(f'"""About."""\n# A comment.\n{checks.read_text()}', newline="\r\n")
    assert identity(classroom.exercise) == before
    change(checks, '"dog"', '"hen"')
    assert identity(classroom.exercise) != before


def test_the_identity_does_not_depend_on_the_version_of_python(tmp_path):
    (tmp_path / f"{tmp_path.name}.ipynb").write_text('{"cells": []}')
    (tmp_path / "checks.py").write_text(
        "from labkit.checks import check, expect\n"
        "@check(title='t', points=1)\n"
        "def total(world):\n"
        "    return expect(True, expected=f'{world.seed:>{2}} points', found=u'')\n"
    )
    assert identity(tmp_path) == "51c355a1d1dd4ea2"


def test_check_and_hand_in_record_what_judged_the_work(classroom, monkeypatch):
    exercise = Exercise.load(classroom.exercise)
    expected = {"edition": 1, "checks": exercise.judged_by.checks, "labkit": __version__}
    folder = release_exercise(exercise, Path("out").absolute())
    classroom.write(folder / NOTEBOOK)
    monkeypatch.chdir(folder)
    monkeypatch.setattr(rehearsal, "open_grader", classroom.open_grader)
    assert instant.check(selection=Selection.from_environment()).to_json()["judged_by"] == expected
    with original_exercise(folder) as original:
        archive = hand_in(
            Selection.from_environment(), folder / NOTEBOOK, original, lambda _offer: False
        ).archive
    with zipfile.ZipFile(archive) as packed:
        receipt = json.loads(packed.read(f"{tiny.NAME}/{RECEIPT_FILE}"))
        notebook = parse_notebook(packed.read(f"{tiny.NAME}/{NOTEBOOK}"))
    assert expected.items() <= receipt.items()
    assert notebook_records(notebook) == [JudgedBy(**expected)]


def test_a_check_from_before_a_correction_does_not_go_into_the_receipt(classroom, monkeypatch):
    monkeypatch.chdir(classroom.exercise)
    Path("../home").mkdir(exist_ok=True)
    report = instant.check(selection=Selection.from_environment())
    remember_check(report, LabPaths.from_environment())
    assert last_check(LabPaths.from_environment(), tiny.NAME, report.judged_by)
    assert last_check(LabPaths.from_environment(), tiny.NAME, JudgedBy(checks="0" * 16)) == {}


@pytest.mark.parametrize(
    "fields", [None, [], {"edition": True, "checks": "<b>", "labkit": "1.x"}, {"labkit": "٣.0.0"}]
)
def test_a_damaged_record_is_no_record(fields):
    assert JudgedBy.parse(fields) == JudgedBy()


def test_a_released_receipt_names_only_its_version():
    receipt = Receipt.parse(b'{"score": 3, "max": 4, "labkit": "0.8.0"}')
    assert receipt.judged_by == JudgedBy(labkit="0.8.0")


@pytest.fixture
def editions(classroom):
    """Provide the notebooks of three editions that differ in nothing but their numbers."""
    notebooks = []
    for path in (classroom.exercise / NOTEBOOK, classroom.exercise / "solution.ipynb"):
        document = json.loads(path.read_text())
        document["cells"].append(tiny.cell(f"%lab begin {tiny.NAME}"))
        path.write_text(json.dumps(document))
    for name in ("spring", "autumn"):
        notebooks.append(untouched(classroom.exercise))
        assert classroom.labkit("exercise", "edition", classroom.exercise, name) == 0
    return [*notebooks, untouched(classroom.exercise)]


def test_an_edit_of_the_setup_cell_does_not_change_the_edition(classroom, editions):
    edited = [data.replace(b"%lab begin", b"import os\\n%lab begin") for data in editions]
    family = Editions(classroom.exercise)
    assert [family.of(parse_notebook(data)) for data in edited] == ["spring", "autumn", ""]


def test_the_record_outlasts_the_comment_and_the_texts(classroom, editions):
    family = Editions(classroom.exercise)
    for number, name in enumerate(("spring", "autumn", ""), 1):
        packed = with_record(b'{"cells": []}', JudgedBy(edition=number))
        assert family.of(parse_notebook(packed)) == name


def test_a_reason_keeps_its_kind_when_it_is_stored_copied_or_sent(tmp_path):
    reason = ReviewReason(ReasonKind.SEED, "the receipt shows nothing")
    assert copy.deepcopy(reason).kind == pickle.loads(pickle.dumps(reason)).kind == ReasonKind.SEED
    save(GradeDirectory(tmp_path), replayed(review=[reason]))
    [row] = GradeDirectory(tmp_path).grades()
    assert [(r, r.kind) for r in row.review] == [(reason, ReasonKind.SEED)]
