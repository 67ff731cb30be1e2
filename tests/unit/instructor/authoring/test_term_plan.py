"""A term plan is complete, even and within the prerequisites, and a new course follows it."""

import datetime

import pytest

from labkit.base.errors import InvalidParameter
from labkit.client.selection import Selection
from labkit.instructor.authoring.course.cli import main
from labkit.instructor.authoring.course.scaffold import create_course
from labkit.instructor.authoring.course.term_plan import (
    SHORT_TERM_PLAN,
    TERM_PLAN,
    plan_term,
    week_minutes,
)
from labkit.lessons.copy.start_page import entries, rounded_hours, route_minutes
from labkit.lessons.outline.navigation import Navigation
from labkit.records.course.course_config import load_course, number_of
from labkit.records.course.course_directory import builtin_course

COURSE = load_course(builtin_course())
each_plan = pytest.mark.parametrize(
    ("route", "plan"), [("full", TERM_PLAN), ("short", SHORT_TERM_PLAN)], ids=["full", "short"]
)


def minutes_on(route):
    return route_minutes(Navigation(COURSE), entries(COURSE.root), COURSE.routes[route])


@each_plan
def test_every_chapter_comes_once_and_after_its_prerequisites(route, plan):
    order = [number for week in plan for number in week.chapters]
    assert sorted(order) == sorted(COURSE.routes[route].chapters)
    for position, number in enumerate(order):
        assert set(COURSE.prerequisites.get(number, ())) <= set(order[:position]), number


@each_plan
def test_every_exercise_comes_once_with_its_chapter_or_a_week_later(route, plan):
    planned = [path.name for week in plan for path in week.exercise_folders(COURSE)]
    numbers = COURSE.routes[route].chapters
    assert sorted(planned) == sorted(name for name in COURSE.exercises if name[:2] in numbers)
    previous = ()
    for week in plan:
        assert set(week.exercises) <= {*previous, *week.chapters}
        previous = week.chapters


@each_plan
def test_the_weeks_add_up_to_the_route_and_none_is_far_from_the_average(route, plan):
    minutes = [week_minutes(Navigation(COURSE, route), week) for week in plan]
    assert sum(minutes) == minutes_on(route)
    average = sum(minutes) / len(minutes)
    assert min(minutes) > 0.7 * average, minutes
    assert max(minutes) < 1.3 * average, minutes


def test_the_manual_gives_the_workshop_the_hours_of_the_table_of_routes():
    page = (COURSE.root / "docs/courses.md").read_text(encoding="utf-8")
    assert f"in about {rounded_hours(minutes_on('workshop')):g} hours plus breaks" in page


def course(line):
    return main(line.split(), selection=Selection.from_environment())


@each_plan
def test_a_new_course_has_the_weeks_of_the_plan(route, plan, tmp_path):
    course(f"new {tmp_path} --start 2027-01-11 --route {route}")
    weeks = load_course(tmp_path).sections
    for week, planned in zip(weeks, plan, strict=True):
        assert tuple(map(number_of, week.chapters)) == planned.chapters
        assert tuple(map(number_of, week.exercises)) == planned.exercises
    assert [weeks[0].date, weeks[-1].date] == [
        datetime.date(2027, 1, 11),
        datetime.date(2027, 4, 12) if route == "full" else datetime.date(2027, 3, 15),
    ]
    assert [week.about for week in weeks if week.about] == ["Skip part 20.2."] * (route == "short")


@pytest.mark.parametrize(("route", "count"), [("full", 12), ("short", 7), ("short", 1)])
def test_a_route_is_divided_into_even_weeks(route, count):
    navigation = Navigation(COURSE, route)
    plan = plan_term(navigation, count)
    test_every_chapter_comes_once_and_after_its_prerequisites(route, plan)
    minutes = [week_minutes(navigation, week) for week in plan]
    assert (len(minutes), sum(minutes)) == (count, minutes_on(route))
    assert max(minutes) < 1.4 * sum(minutes) / count, minutes


@pytest.mark.parametrize(
    "flags",
    ["--route long", "--weeks 0", "--weeks 99", "--workshop --weeks 2", "--from . --route short"],
)
def test_a_plan_that_cannot_be_made_writes_nothing(flags, tmp_path):
    with pytest.raises(InvalidParameter):
        course(f"new {tmp_path}/new {flags}")
    assert not (tmp_path / "new").exists()


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_a_week_is_added_where_it_is_asked_for(newline, tmp_path, monkeypatch):
    create_course(tmp_path, datetime.date(2027, 1, 11), "short", 3)
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "course.toml"
    before = file.read_text().replace("\n[[weeks]]", "\n# Mine\n[[weeks]]")
    file.write_text(before, newline=newline)
    with pytest.raises(InvalidParameter, match="cannot add week 5: the course has 3"):
        course("add chapter 30-first --week 5")
    course("add chapter 30-first --week 2")
    course("add exercise 30-first")
    week = load_course(tmp_path).sections[1]
    assert [path.stem for path in (*week.chapters, *week.exercises)] == ["30-first"] * 2
    draft = (
        "[[weeks]]\ndraft = true  # delete this line to publish the week, or replace it with a "
        'date from 2027-01-11 to 2027-01-18\nchapters = ["30-first"]\n\n'
    )
    assert f"\n\n{draft}# Mine" in file.read_text()
    assert file.read_text().replace(draft, "") == before
    assert file.read_bytes().count(newline.encode()) == file.read_bytes().count(b"\n")
