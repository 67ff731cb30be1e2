"""A term plan is complete, even and within the prerequisites, and a new course follows it."""

import datetime

import pytest

from labkit.instructor.authoring.course.scaffold import create_course
from labkit.instructor.authoring.course.term_plan import SHORT_TERM_PLAN, TERM_PLAN, week_minutes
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
    page = (COURSE.root / "docs/teaching.md").read_text(encoding="utf-8")
    assert f"in about {rounded_hours(minutes_on('workshop')):g} hours plus breaks" in page


def test_a_new_course_has_the_weeks_of_the_plan(tmp_path):
    create_course(tmp_path, datetime.date(2027, 1, 11))
    weeks = load_course(tmp_path).sections
    for week, planned in zip(weeks, TERM_PLAN, strict=True):
        assert tuple(map(number_of, week.chapters)) == planned.chapters
        assert tuple(map(number_of, week.exercises)) == planned.exercises
    assert [weeks[0].date, weeks[-1].date] == [
        datetime.date(2027, 1, 11),
        datetime.date(2027, 4, 12),
    ]
