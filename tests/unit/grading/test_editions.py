"""After an exercise has got new tasks, work on the old ones is judged by the old checks."""

import json
import shutil
import zipfile
from pathlib import Path

import pytest

from labkit.client.selection import Selection
from labkit.grading.handin import instant, rehearsal
from labkit.grading.handin.hand_in import hand_in
from labkit.grading.runner import Grader
from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.original import original_exercise
from labkit.instructor.authoring.course.publish import publish
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.learner_copy import copy_course, given_cells
from labkit.lessons.copy.origin import install_source
from labkit.records.course.course_config import load_course
from labkit.records.course.course_location import exercise_files
from labkit.records.course.editions import EDITIONS_DIRECTORY, Editions, read_handouts
from labkit.records.course.exercise_source import read_exercise_notebook
from labkit.records.course.notebook_file import Cell, Notebook, read_notebook
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import FakeLabs
from tests.unit.grading.test_dask_grading import cluster, scheduler  # noqa: F401 - fixtures
from tests.unit.instructor.authoring.test_own_course import change, everything

pytestmark = pytest.mark.long

NOTEBOOK = f"{tiny.NAME}.ipynb"
IN_COPY = f"exercises/{tiny.NAME}/{NOTEBOOK}"


def rewrite(path):
    """Turn a file of the tiny exercise into that of an edition that asks for other words."""
    text = Path(path).read_text().replace("An exercise that", "Farm animals, which")
    Path(path).write_text(text.replace("cat", "cow").replace("dog", "hen"))


def new_edition(folder):
    earlier = shutil.copytree(folder, folder.parent / EDITIONS_DIRECTORY / "1" / folder.name)
    for name in (NOTEBOOK, "solution.ipynb", "checks.py"):
        rewrite(folder / name)
    change(folder / "checks.py", '"add"', '"count"')
    return earlier


@pytest.fixture
def earlier(classroom):
    """Provide the earlier edition. Ada has solved that one, and Bo the current one."""
    classroom.hand_in("ada")
    classroom.hand_in("bo")
    rewrite(f"handed-in/bo/{NOTEBOOK}")
    return new_edition(classroom.exercise)


def test_a_class_can_mix_editions_and_the_instructor_sees_it(classroom, earlier):
    classroom.grade()
    assert classroom.scores == {"ada": "5", "bo": "5"}
    assert classroom.review == {
        "ada": "handed in the earlier edition 1, and others the current one"
    }
    assert "1 handed in an earlier edition, graded by its own checks: ada" in classroom.out
    assert "earlier edition 1" in Path("grades/reports/ada.html").read_text()
    with zipfile.ZipFile("grades/grades.xlsx") as sheet:
        texts = sheet.read("xl/sharedStrings.xml").decode()
    assert ">the sum is right<" in texts
    assert ">the sum is right (edition 1)<" in texts
    classroom.grade()
    assert classroom.graded == []
    change(earlier / "checks.py", "a secret thing", "a secret")
    classroom.grade()
    assert classroom.graded == ["ada"]


def test_a_class_that_was_graded_before_keeps_its_marks_and_needs_no_review(classroom):
    classroom.hand_in("ada")
    classroom.hand_in("bo", words='record("words", ["cat"])')
    classroom.grade()
    classroom.labkit("gradebook", "mark", "grades", "ada", "4.5")
    new_edition(classroom.exercise)
    classroom.grade()
    assert (classroom.scores, classroom.review) == ({"ada": "4.5", "bo": "4"}, {})


@pytest.mark.parametrize("student", ["ada", "bo"])
def test_each_edition_has_its_own_needs(classroom, earlier, student):
    folder = earlier if student == "ada" else classroom.exercise
    change(folder / "exercise.toml", "lab =", 'needs = ["memory"]\nlab =')
    classroom.grade()
    assert classroom.scores == {"ada": "5", "bo": "5", student: ""}


@pytest.mark.parametrize(("options", "seconds"), [((), 99), (("--timeout=50",), 50)])
def test_each_edition_has_its_own_limits_unless_overridden(classroom, earlier, options, seconds):
    change(earlier / "exercise.toml", "total_s = 6", "total_s = 99")
    classroom.hand_in("ada", f"assert grader.limits.total_s == {seconds}\n{tiny.SUM}")
    classroom.grade(*options)
    assert classroom.scores["ada"] == "5"


def test_a_newly_given_file_does_not_replace_one_of_earlier_work(classroom, earlier):
    for folder in (classroom.exercise, Path("handed-in/ada"), Path("handed-in/bo")):
        (folder / "Dockerfile").write_text(folder.name)
    ada, bo = find_submissions(Path("handed-in"), Exercise.load(classroom.exercise))
    assert ([file.data for file in ada.attachments], bo.attachments) == ([b"ada"], ())


def test_a_dask_worker_gets_each_edition(classroom, earlier, cluster):  # noqa: F811
    exercise = Exercise.load(classroom.exercise)
    grade = cluster.start(Grader(exercise, FakeLabs(), exercise.limits))
    results = map(grade, find_submissions(Path("handed-in"), exercise))
    assert [(result.score, result.edition) for result in results] == [(5, "1"), (5, "")]


@pytest.fixture
def published(classroom):
    """Provide a course that has published the tiny exercise to `out`, and a student's `copy`."""
    folder = tiny.write_exercise(Path("cs/exercises").absolute())
    document = json.loads((folder / NOTEBOOK).read_text())
    for number, cell in enumerate(document["cells"]):
        cell["id"] = f"cell-{number}"
    (folder / NOTEBOOK).write_text(json.dumps({**document, "nbformat_minor": 5}))
    week = f'[[weeks]]\ndate = 2020-01-06\nchapters = []\nexercises = ["{tiny.NAME}"]'
    Path("cs/course.toml").write_text(f'id = "cs"\ntitle = "CS"\n{week}')
    publish_and_update()
    return folder


def publish_and_update():
    publish(load_course(Path("cs").absolute()), Path("out"))
    install_source(Path("out/.course"), Path("copy").absolute())
    return copy_course(Path("copy").absolute())


def test_a_learner_goes_on_with_the_edition_that_they_began(classroom, published, monkeypatch):
    copy = Path("copy").absolute()
    path, source = copy / IN_COPY, copy / ".course/exercises" / tiny.NAME
    change(path, "# record a list of two pets", "record('words', ['cat', 'dog'])")
    work = path.read_bytes()
    new_edition(published)
    beside = publish_and_update().kept[IN_COPY]
    assert path.read_bytes() == work
    assert "Farm" not in str(given_cells(copy, IN_COPY))
    assert "HIDDEN-EXPECTATION" not in everything("out")
    assert "solution.ipynb" not in everything("out")
    monkeypatch.chdir(path.parent)
    monkeypatch.setattr(rehearsal, "open_grader", classroom.open_grader)
    with original_exercise(source) as exercise:
        outcome = hand_in(Selection.from_environment(), path, exercise, lambda _offer: False)
    assert (outcome.score, outcome.hidden_points) == (2, 1)
    assert "earlier edition 1" in outcome.notes[0]
    assert instant.next_hint(check="sum", selection=Selection.from_environment()).text == "add"
    assert Path(beside).name in repr(instant.check(selection=Selection.from_environment()))
    monkeypatch.setenv("JPY_SESSION_NAME", beside)
    assert instant.next_hint(check="sum", selection=Selection.from_environment()).text == "count"


def test_an_untouched_exercise_becomes_the_new_edition(published):
    new_edition(published)
    assert publish_and_update().updated == [IN_COPY]
    assert read_notebook(Path("copy", IN_COPY)).cells == Exercise.load(published).notebook.cells


def test_an_edition_that_was_never_handed_out_is_not_published(published):
    new_edition(published)
    Path("cs/exercises/earlier-editions.json").unlink()
    publish_and_update()
    assert not Path("out/.course/exercises", EDITIONS_DIRECTORY).exists()


def damaged(notebook):
    """Return the notebook as it is, without its IDs, and without its first cell."""
    without_ids = tuple(Cell(cell.kind, cell.source) for cell in notebook.cells)
    return [notebook, Notebook(without_ids, {}), Notebook(notebook.cells[1:], {})]


@pytest.mark.parametrize("folder", exercise_files(), ids=lambda folder: folder.name)
def test_the_courses_editions_are_told_apart(folder):
    editions, current = Editions(folder), read_exercise_notebook(folder)
    solution = read_notebook(folder / "solution.ipynb")
    for notebook in (*damaged(current), *damaged(solution), Notebook(solution.code, {})):
        assert editions.of(notebook) == ""
    for handout in read_handouts(folder.parent, folder.name):
        assert set(map(editions.of, damaged(handout.notebook))) == {handout.edition}


def test_old_cells_that_were_pasted_into_the_current_edition_do_not_change_it(classroom, earlier):
    change(classroom.exercise / NOTEBOOK, "two pets", "two animals")
    exercise = Exercise.load(classroom.exercise)
    cells = exercise.notebook.cells + read_notebook(earlier / NOTEBOOK).cells
    assert exercise.for_notebook(Notebook(cells, {})) is exercise


@pytest.mark.parametrize("folder", exercise_files(), ids=lambda folder: folder.name)
def test_the_courses_editions_agree_on_their_points_and_given_files(folder):
    """They share a gradebook, and a directory in a learner's copy."""
    exercise = Exercise.load(folder)
    for edition in exercise.earlier_editions.values():
        assert edition.max_score == exercise.max_score
        for path in edition.given_files:
            successor = folder / path.relative_to(edition.folder)
            assert not successor.exists() or successor.read_bytes() == path.read_bytes()
