"""Where a route leads and how long it takes, with optional parts and exercises."""

import re

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook

from labkit.base.errors import InvalidParameter
from labkit.lessons.copy.start_page import entries, start_page
from labkit.lessons.outline.index import chapters, exercise_minutes, lesson_of
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress.store import complete_step, record_part, record_route, record_step
from labkit.lessons.tutor.banner import finish_text
from labkit.practice.drills.choice import finished_chapters
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.notebook_file import read_document

pytestmark = pytest.mark.long

SETTINGS = """id = "a"
title = "A"
weeks = [{ chapters = ["30-a", "31-b"] }]
routes.all = {}
"""
PARTS = {"30-a": ["A", "B (optional)", "C", "D (optional)"], "31-b": ["E (optional)"]}


@pytest.fixture
def course(tmp_path, monkeypatch):
    (tmp_path / "course.toml").write_text(SETTINGS)
    (tmp_path / "notebooks").mkdir()
    for name, titles in PARTS.items():
        cells = [new_markdown_cell(f"# {name}")]
        for number, title in enumerate(titles, 1):
            cells.append(new_markdown_cell(f"## {number}. {title}"))
            cells.append(new_code_cell(f'#| minutes: 10\nlabkit.part("{name[:2]}.{number}")'))
            cells += [new_code_cell("1"), new_code_cell(f"# Task {name[:2]}.{number}\n2")]
        nbformat.write(new_notebook(cells=cells), tmp_path / f"notebooks/{name}.ipynb")
    (tmp_path / "exercises/30-a").mkdir(parents=True)
    (tmp_path / "exercises/30-a/checks.py").touch()
    (tmp_path / "exercises/30-a/exercise.toml").write_text("minutes = 25")
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    return tmp_path


def solve(course, part):
    lesson = lesson_of(chapters(course)[0])
    complete_step(lesson, next(step for step in lesson.steps if step.part == part and step.task))
    return finish_text(lesson, part)


def upcoming(course):
    return [entry.title for entry in entries(course) if entry.next]


def test_optional_parts_are_offered_but_hold_nothing_up(course):
    text = solve(course, 1)
    assert "Next: [C]" in text
    assert "skips [B (optional)]" in text
    assert upcoming(course) == ["C"]
    assert "30" not in finished_chapters()
    text = solve(course, 3)
    assert "finished chapter 30" in text
    assert "[D (optional)]" in text
    assert finished_chapters() == {"00", "30"}
    assert upcoming(course) == ["E (optional)"]  # its chapter has no other part


def test_only_labkits_own_course_tells_someone_who_knows_docker_where_to_begin(course):
    assert "know Docker" not in start_page(course)
    [advice] = [line for line in start_page(builtin_course()).splitlines() if "know Docker" in line]
    targets = re.findall(r"\]\((.+?)\)", advice)
    exercise, *others = (builtin_course() / target for target in targets)
    assert exercise.stem == exercise.parent.name  # a copy has it, generated from the solution
    assert [path.is_file() for path in (exercise.with_stem("solution"), *others)] == [True] * 3
    assert f"*{load_course(builtin_course()).routes['short'].title}*" in advice


def test_a_route_counts_its_exercises_and_not_its_optional_parts(course):
    assert "about 55 minutes, including 25 minutes of exercises:" in start_page(course)


@pytest.mark.parametrize("text", ["", "minutes = ", 'minutes = "long"', "minutes = inf"])
def test_unreadable_minutes_count_as_the_default(tmp_path, text):
    (tmp_path / "exercise.toml").write_text(text)
    assert exercise_minutes(tmp_path) == 30


def test_a_part_is_finished_if_its_task_was_solved_before_it_was_split_off(course):
    record_step("30", lesson_of(chapters(course)[0]).steps[1].id)
    assert [entry.title for entry in entries(course) if entry.done] == ["A"]


@pytest.mark.parametrize(
    ("taken", "expected"),
    [
        ("09 10 25", "15"),
        ("09 25", "10"),
        ("25 18 26", "19"),
        ("23 25", "26"),
        ("00 15", "16"),
        ("15 16 17 18 19 20 21 23", "25"),  # someone who knew Docker
    ],
)
def test_a_chapter_that_was_taken_early_leads_back(tmp_path, monkeypatch, taken, expected):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    record_route("short")
    for chapter in chapters(builtin_course()):
        if chapter.number in taken.split():
            for part in lesson_of(chapter).parts:
                record_part(chapter.number, part.id)
    assert [entry.chapter.number for entry in entries(builtin_course()) if entry.next] == [expected]


@pytest.mark.parametrize("route", ["short", "full"])
def test_a_route_runs_in_order_and_ends_outside_the_lab(route):
    navigation = Navigation(load_course(builtin_course()), route)
    assert navigation.numbers == sorted(navigation.numbers)
    last = navigation.chapters[navigation.numbers[-1]]
    assert navigation.next_steps(last)[-1].endswith("(leaving-the-lab.md)")


def take_parts(course, places):
    (course / "course.toml").write_text(f"{SETTINGS}routes.few.chapters = {places.split()}")
    record_route("few")


def test_a_route_of_parts_leads_past_the_others_which_stay_open(course):
    take_parts(course, "30.3 31")
    assert upcoming(course) == ["C"]
    assert solve(course, 3) == "**✓ Part 3 is finished.**"  # the signpost below it has the link
    document = read_document(course / "notebooks/30-a.ipynb")
    cells = Navigation(load_course(course), "few").add_to("30", document)["cells"]
    (position,) = (n for n, cell in enumerate(cells) if cell["id"] == "labkit-skip-3")
    assert "".join(cells[position - 1]["source"]).startswith("# Task 30.3")
    assert cells[position]["source"].endswith("[Continue with 31-b](31-b.ipynb)")
    assert upcoming(course) == ["E (optional)"]
    assert "30" not in finished_chapters()


@pytest.mark.parametrize("places", ["30 30.1", "30.1 30", "30.2 30.1", "30.1 31 30.2", "32.1"])
def test_parts_that_cannot_be_followed_are_refused(course, places):
    take_parts(course, places)
    with pytest.raises(InvalidParameter, match=r"routes\.few\.chapters"):
        load_course(course)
