"""A learner's copy of the course, and an update that keeps what the learner wrote."""

import json
import re

import pytest

from labkit.lessons.copy.cheat_sheet import cheat_sheet
from labkit.lessons.copy.learner_copy import copy_course, refresh_start_page
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.progress.store import chosen_route, record_route, record_step
from labkit.records.course.course_copy import MARK
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import source_of

pytestmark = pytest.mark.release


@pytest.fixture(autouse=True)
def own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))


def cell(ident, source, **more):
    return {"id": ident, "cell_type": "code", "source": source, "metadata": {}, **more}


def test_the_copy_has_no_solutions_and_an_update_changes_nothing_of_itself(tmp_path):
    first = copy_course(tmp_path / "course")
    files = course_files()
    chapters = list((files / "notebooks").glob("*.ipynb"))
    exercises = list((files / "exercises").glob("*/checks.py"))
    assert len(first.new) == len(chapters) + len(exercises)
    names = {path.name for path in first.folder.rglob("*") if path.is_file()}
    assert not names & {"solution.ipynb", "checks.py", "exercise.toml"}
    assert {"start.md", "election-day.sh", MARK} <= names
    repeated = copy_course(tmp_path / "course")
    assert (repeated.new, repeated.updated, repeated.unreadable) == ([], [], [])


def test_a_learners_edits_and_added_cells_survive_an_update(tmp_path):
    folder = copy_course(tmp_path).folder
    path = folder / "notebooks" / "01-what-is-a-container.ipynb"
    document = json.loads(path.read_text())
    document["cells"][3]["source"] = "mine"
    document["cells"].insert(5, cell("note", "# my own note"))
    path.write_text(json.dumps(document))
    mark = json.loads((folder / MARK).read_text())
    # As if the course had said something else in this cell when the copy was made.
    other = document["cells"][0]["id"]
    mark["notebooks"]["notebooks/01-what-is-a-container.ipynb"][other] = "0"
    (folder / MARK).write_text(json.dumps(mark))
    copy_course(tmp_path)
    sources = [source_of(cell) for cell in json.loads(path.read_text())["cells"]]
    assert sources[3] == "mine"
    assert "# my own note" in sources


def test_checks_are_found_from_the_copy(tmp_path, monkeypatch):
    from labkit.grading.exercise_lookup import find_exercise
    from labkit.records.course.answers import answers_file

    folder = copy_course(tmp_path).folder / "exercises" / "01-what-is-a-container"
    monkeypatch.chdir(folder)
    assert (find_exercise() / "checks.py").is_file()
    assert answers_file().stem == folder.name


def test_the_pages_of_a_copy_link_only_to_its_files(tmp_path):
    folder = copy_course(tmp_path).folder
    for page in (*folder.glob("*.md"), *folder.glob("*.ipynb"), *folder.glob("notebooks/*.ipynb")):
        for target in re.findall(r"\]\(([\w./-]+\.(?:md|svg|ipynb))[)#]", page.read_text()):
            assert (page.parent / target).is_file(), f"{page.name} links to {target}"
    sheet = (folder / "cheat-sheet.md").read_text()
    assert all(f"| `{command}` |" in sheet for command in ("run", "service create", "apply"))
    assert "| `up` |" not in sheet  # a new copy follows the workshop, which has no Compose
    assert "| `up` |" in cheat_sheet(course_files())


def test_the_start_page_follows_progress(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    page = copy_course(tmp_path / "course").folder / "start.md"
    assert "Start here" in page.read_text()
    assert "**Workshop** (yours)" in page.read_text()
    for step in read_lesson("00", chapter_document("00")).steps:
        record_step("00", step.id)
    refresh_start_page(page.parent)
    assert re.search(r"Continue here:\*\* \[01 ", page.read_text())


@pytest.mark.parametrize(
    ("route", "has_progress"), [("short", False), ("full", True), ("", True)], ids=str
)
def test_a_first_copy_keeps_the_route_of_the_answers_that_it_inherits(
    tmp_path, monkeypatch, route, has_progress
):
    monkeypatch.chdir(tmp_path)
    if route:
        record_route(route)
    if has_progress:
        record_step("05", read_lesson("05", chapter_document("05")).steps[0].id)
    folder = copy_course(tmp_path / "course").folder
    assert chosen_route() == route
    assert "Workshop:" not in (folder / "notebooks/00-why-containers.ipynb").read_text()


def test_a_file_that_only_gained_crlf_is_still_the_courses(tmp_path):
    path = copy_course(tmp_path).folder / "notebooks/project.md"
    original = path.read_bytes()
    path.write_bytes(original.replace(b"\n", b"\r\n"))
    copy_course(tmp_path)
    assert path.read_bytes() == original
