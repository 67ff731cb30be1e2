"""An instructor writes a course with the course panel, and holds a supervised exam."""

import csv
import json
import shutil
from pathlib import Path

import pytest

from labkit.practice.exam.definition import Exam
from labkit.practice.exam.supervised import variant
from tests.browser.conftest import running_lab
from tests.support.browser.panel import Learner

CHAPTER = "notebooks/30-variables.ipynb"
SHOP = "%docker run -d --init --name shop -e COLOR=blue -p 80 busybox"
SERVER = "sh -c 'echo welcome > index.html; exec httpd -f'"


@pytest.fixture
def lab():
    with running_lab() as started:
        yield started


def test_an_instructor_tries_a_new_course_and_its_preview(lab, browser):
    lab.labkit("course new .")
    settings = lab.folder / "course.toml"
    settings.write_text("[[weeks]]".join(settings.read_text().split("[[weeks]]")[:2]))  # one week
    lab.labkit("course add chapter 30-variables")
    with Learner(browser, lab, "course.toml") as instructor:
        open_an_inherited_chapter(instructor)
        solve_the_new_chapter_in_the_preview(instructor)

        instructor.page.get_by_role("tab", name="course.toml").click()
        instructor.button("Start 00").wait_for()  # the preview's progress is its own
        instructor.click("done 30")
        instructor.wait_for_notebook(CHAPTER)
        instructor.run("labkit.part")
        instructor.run("# Task 30.1")
        instructor.button("Log of shop").wait_for()
        instructor.click("Check")
        instructor.see_result("Correct")
        instructor.picture("instructor-original")


def open_an_inherited_chapter(instructor):
    notes = instructor.lab.folder / "preview/notes.txt"
    notes.parent.mkdir()
    notes.write_text("mine")
    instructor.click("Start 00")
    instructor.see("holds other files")
    instructor.picture("instructor-refused")
    instructor.page.locator(".jp-Dialog-button").click()
    notes.unlink()
    instructor.click("Start 00")
    instructor.wait_for_notebook("preview/notebooks/00-why-containers.ipynb")
    instructor.see("Preview: edits here are not published")
    instructor.picture("instructor-inherited")
    instructor.see("No containers")


def solve_the_new_chapter_in_the_preview(instructor):
    instructor.click("done 30")
    instructor.wait_for_notebook(f"preview/{CHAPTER}")
    instructor.run("labkit.learn")
    instructor.page.get_by_label("the last").check()
    instructor.see("Saved. Now try it")
    instructor.run("printenv A")
    instructor.run("# Task 30.1", "# Task 30.1\n%docker ps")
    instructor.click("Hint")
    instructor.see_result("--name")
    instructor.run("# Task 30.1", f"# Task 30.1\n{SHOP} {SERVER}")
    instructor.click("Check")
    instructor.see_result("Correct")
    instructor.see("You finished this chapter")
    with instructor.page.context.expect_page() as opened:
        instructor.click("Page of shop")
    assert opened.value.inner_text("body") == "welcome"
    opened.value.close()

    # A click counts although the list changes while the button is down.
    page = instructor.page
    instructor.button("View of shop").hover()
    page.mouse.down()
    instructor.execute("%docker create --name other busybox")
    for _ in range(2):  # the second poll begins after the first was handled
        page.wait_for_event("request", lambda request: "/course/lab" in request.url)
    page.mouse.up()
    instructor.button("Log of other").wait_for()
    instructor.see_result("Container shop")
    instructor.picture("instructor-preview")


@pytest.mark.id_range
def test_an_exam_is_assigned_taken_in_its_notebook_and_graded(lab, browser):
    lab.labkit("exam assign midterm share-read-only")
    path = lab.folder / "midterm/exam.json"
    path.write_text(json.dumps({**json.loads(path.read_text()), "id": "seeded"}))
    lab.labkit("exercise release midterm")
    shutil.copytree(lab.folder / "release/midterm", lab.folder / "ada")
    exam = Exam.load(path.parent)
    (task,) = exam.tasks
    drill = variant(exam.seed("ada", task.name), task.kinds, Path(task.name))

    with Learner(browser, lab, "ada/midterm.ipynb") as student:
        student.wait_for_notebook("ada/midterm.ipynb")
        student.run("^%load_ext")
        student.run("^%lab exam start", "%lab exam start --student ada")
        student.run("^%lab exam task 1")
        student.see("an auditor can read")
        student.run("^$", "%hint")
        student.see("not available during a supervised exam")
        student.run("^$", "%" + drill.fill(drill.faults[0].repair))
        student.run("^$", "%lab exam finish")
        student.see("midterm-ada.zip")
        student.picture("exam")

    (lab.folder / "in").mkdir()
    shutil.copy(lab.folder / "ada/midterm-ada.zip", lab.folder / "in")
    lab.labkit("grade midterm --submissions in --out grades")
    rows = csv.DictReader((lab.folder / "grades/grades.csv").read_text("utf-8-sig").splitlines())
    assert {row["student"]: row["score"] for row in rows} == {"ada": "10"}
    assert "ada" not in (lab.folder / "grades/needs-review.csv").read_text()
