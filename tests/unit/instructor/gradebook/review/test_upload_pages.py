"""From dropped files to a graded class, in a course's term ("Each week" in docs/teaching.md)."""

import io
import json
import zipfile
from pathlib import Path

import pytest

from labkit.base.polling import wait_until
from labkit.instructor.gradebook.last_options import load_options
from labkit.instructor.gradebook.review import inbox, runs
from labkit.instructor.gradebook.review.recognition import recognize_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_directory import builtin_course
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.pages.pages import table, text
from tests.unit.instructor.gradebook.review.instructor import opened
from tests.unit.instructor.gradebook.review.test_case_pages import SHEET

pytestmark = pytest.mark.long

COURSE = f"""\
id = "cs"
title = "Containers"
[[weeks]]
date = 2020-01-06
due = 2020-01-12
chapters = ["labkit:00-why-containers"]
exercises = ["{tiny.NAME}", "labkit:02-running-containers"]
"""
WORKSHEET = ("sheet.csv", SHEET.encode())


def download(*notebooks):
    """Return Moodle's zip file with a notebook of Ada's, one of Bo's, and so on."""
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        for number, notebook in enumerate(notebooks, 1):
            name = ("Ada", "Bo", "Cy")[number - 1]
            archive.writestr(f"{name}_{number}_assignsubmission_file/work.ipynb", notebook)
    return "all.zip", data.getvalue()


ANSWERS = download(*(json.dumps(tiny.notebook(tiny.SUM, f"x = {n}")) for n in range(2)))


@pytest.fixture
def course(classroom):
    Path("exercises").mkdir()
    classroom.exercise.rename(f"exercises/{tiny.NAME}")
    Path("course.toml").write_text(COURSE)
    return classroom


@pytest.fixture
def worker(monkeypatch):
    """Replace the worker by a shell script, which gets the arguments of `labkit grade`."""
    return lambda script: monkeypatch.setattr(runs, "_WORKER", ("sh", "-c", script, "sh"))


def wait_for(instructor, words):
    assert wait_until(lambda: words in text(instructor.get("").page), 60, every_s=0.05)


def test_the_exercise_is_that_of_most_notebooks_whatever_their_names(tmp_path):
    folders = [builtin_course() / "exercises" / n for n in ("02-running-containers", "07-volumes")]
    running, volumes = (json.dumps(Exercise.load(each).notebook.document) for each in folders)

    def recognized(*notebooks):
        (tmp_path / "all.zip").write_bytes(download(*notebooks)[1])
        return recognize_exercise(tmp_path / "all.zip", folders)

    assert recognized(running, volumes, volumes) == recognized("{", volumes) == folders[1]
    assert recognized(running, volumes) is recognized(tiny.as_bytes("1")) is None


def test_dropped_files_are_graded_by_the_command_and_go_on_after_a_restart(course, worker):
    worker("""printf '%s\\n' "$@" >arguments; echo '1 of 2 graded' >&2; cat; exit 130""")
    with opened(None) as instructor:
        assert "to grade" in instructor.text
        assert "Add the sheet" in instructor.drop(ANSWERS).text
        assert "Go on with all.zip" in instructor.get("").text
        instructor.follow("all.zip").drop(WORKSHEET)
        wait_for(instructor, "1 of 2 graded")
        assert instructor.page.find(".//progress").get("max") == "2"
    assert course.labkit("grade", "--jobs=1", *Path("arguments").read_text().splitlines()) == 0
    worker("touch resumed")
    with opened(None) as instructor:
        assert wait_until(lambda: not instructor.server.workspace.inbox.batches(), 60)
        assert Path("resumed").exists()
        students = instructor.get("").page.find(".//table[@class='sortable']")
        assert [row[1] for row in table(students)] == ["3", "3", "–"]
        assert "Ada,ada@example.edu,3,3" in instructor.follow("Export CSV").html
        assert "Took in sheet.csv" in instructor.get("").drop(WORKSHEET).notice


def test_the_page_asks_for_an_unknown_exercise_and_shows_why_a_run_failed(course, worker):
    worker("echo 'labkit grade: the solution fails' >&2; exit 2")
    with opened(None) as instructor:
        instructor.drop(download(tiny.as_bytes("1")), WORKSHEET)
        assert "Which exercise is this?" in instructor.text
        assert "Choose the exercise" in instructor.press("Grade").notice
        instructor.press("Grade", exercise=tiny.NAME)
        wait_for(instructor, "has stopped. What it had finished is kept.")
        assert "the solution fails" in instructor.html
        worker("echo going on >&2; cat; exit 130")
        wait_for(instructor.press("Continue"), "going on")
        wait_for(instructor.press("Stop"), "has stopped")
        instructor.press("Discard")
        assert not instructor.server.workspace.inbox.batches()


@pytest.mark.parametrize(
    ("files", "refusal"),
    [
        ([("marks.xlsx", b"")], "neither a zip or tar file nor a CSV file"),
        ([("../../all.zip", b"damaged")], "all.zip"),
        ([ANSWERS, ANSWERS], "another download came with it"),
        ([("big.csv", b"x" * 1001)], "too large"),
        ([("empty.csv", b"")], "empty.csv"),
        ([], "No file was chosen"),
    ],
)
def test_unusable_files_are_refused_and_not_kept(course, monkeypatch, files, refusal):
    monkeypatch.setitem(inbox.MAX_BYTES, inbox.SHEET, 1000)
    with opened(None) as instructor:
        assert refusal in instructor.drop(*files).notice
    assert [path.name for path in Path("grades").rglob("*")] == [".incoming", ".gitignore"]


def test_a_later_download_is_graded_with_the_options_of_the_last_run(classroom):
    classroom.hand_in("ada")
    classroom.grade("--seed", 3, "--timeout", 5)
    assert load_options(Path("grades")).flags == ["--seed=3", "--timeout=5.0"]
    with opened() as instructor:
        [assignment] = instructor.server.workspace.assignments()
    assert classroom.labkit("grade", "--submissions=handed-in", *assignment.order().arguments) == 0
    assert classroom.graded == []
