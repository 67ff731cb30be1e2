"""The workshop, as a route of labkit's course and as an instructor's own course."""

from pathlib import Path

import pytest

from labkit.client.selection import Selection
from labkit.instructor.authoring.course.check import check_course
from labkit.instructor.authoring.course.cli import main
from labkit.lessons.copy.learner_copy import choose_route, copy_course
from labkit.lessons.copy.start_page import entries, start_page
from labkit.lessons.outline.index import lesson_of
from labkit.lessons.outline.lesson import part_places
from labkit.lessons.progress.store import record_last_part, record_part
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.notebook_file import read_document

pytestmark = pytest.mark.slow

PARTS = "00.1 00.2 01.1 01.2 01.3 04.2 11.4 12.2 13.1 15.1 16.1"
RAFT = Path("notebooks/11-consensus.ipynb")
PRIMER = "But who replaces a manager?"


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)


def finish_next():
    (entry,) = (entry for entry in entries(builtin_course()) if entry.next)
    record_part(entry.chapter.number, lesson_of(entry.chapter).parts[entry.part - 1].id)
    record_last_part(entry.chapter.number, entry.part)
    return f"{entry.chapter.number}.{entry.part}"


def test_the_short_route_goes_on_with_what_the_workshop_has_skipped(tmp_path, monkeypatch):
    monkeypatch.chdir(copy_course(tmp_path / "copy").folder)
    assert PRIMER in RAFT.read_text()
    choose_route("short", Path.cwd())
    before = RAFT.read_text()
    assert PRIMER not in before
    choose_route("workshop", Path.cwd())
    assert PRIMER in RAFT.read_text()
    assert "Prerequisites" not in RAFT.read_text()
    assert "| **Workshop** | 3.5&nbsp;hours |" in Path("start.md").read_text()
    assert [finish_next() for _ in PARTS.split()] == PARTS.split()
    assert "Choose what comes next" in start_page(builtin_course())
    choose_route("short", Path.cwd())
    assert finish_next() == "02.1"
    assert RAFT.read_text() == before


def test_an_instructor_gets_slides_and_a_course_that_can_be_published(monkeypatch):
    assert main(["new", "afternoon", "--workshop"], selection=Selection.from_environment()) == 0
    monkeypatch.chdir("afternoon")
    course, places = load_course(Path.cwd()), []
    for path in course.chapters.values():
        places += part_places(read_document(Path("lectures", path.name))["cells"])
    assert places == PARTS.split()
    assert main(["publish", "../out"], selection=Selection.from_environment()) == 0
    assert PRIMER in ("../out" / RAFT).read_text()
    assert Path("../out/timetable.md").read_text().count(" min)") == len(places)
    settings = Path("course.toml")
    settings.write_text(settings.read_text().replace("11.4", "11.5"))
    (problem,) = check_course(load_course(Path.cwd()))
    assert "no part 11.5" in problem.text
