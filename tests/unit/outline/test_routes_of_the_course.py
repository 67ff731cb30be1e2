"""What a learner meets on each route of labkit's own course."""

import re

import pytest

from labkit.coursefiles.course_config import load_course
from labkit.coursefiles.course_directory import builtin_course
from labkit.coursefiles.files import chapter_document
from labkit.coursefiles.markup import source_of
from labkit.outline.index import lesson_of
from labkit.outline.navigation import Navigation

COURSE = load_course(builtin_course())
WORKSHOP_MINUTES_MAX = 220


def parts_on(route):
    """Yield each part that a learner takes, with its steps."""
    navigation = Navigation(COURSE, route)
    for number in navigation.numbers:
        lesson = lesson_of(navigation.chapters[number])
        for part in navigation.required_parts(lesson):
            yield part, [step for step in lesson.steps if step.part == part.number]


@pytest.mark.parametrize(
    ("route", "views"),
    [
        ("workshop", "namespaces layers raft overlay objects"),
        ("short", "namespaces layers"),
    ],
)
def test_a_route_shows_its_views(route, views):
    code = "\n".join(step.source for _, steps in parts_on(route) for step in steps)
    assert set(views.split()) <= set(re.findall(r"(?m)^%lab view (\w+)", code))


def test_the_workshop_fits_an_afternoon():
    assert sum(part.minutes for part, _ in parts_on("workshop")) <= WORKSHOP_MINUTES_MAX


def test_in_the_workshop_the_learner_is_the_control_plane():
    assert any("%lab control off" in s.source for _, steps in parts_on("workshop") for s in steps)


@pytest.mark.parametrize("route", COURSE.routes)
def test_a_route_takes_its_chapters_in_the_order_of_their_numbers(route):
    numbers = Navigation(COURSE, route).numbers
    assert numbers == sorted(numbers)


@pytest.mark.parametrize("route", COURSE.routes)
def test_an_ending_links_only_to_chapters_that_lie_ahead(route):
    navigation = Navigation(COURSE, route)
    for position, number in enumerate(navigation.numbers, 1):
        cells = navigation.without_other_routes(chapter_document(number))["cells"]
        texts = [source_of(cell) for cell in cells]
        summary = next(index for index, text in enumerate(texts) if "## Summary" in text)
        linked = re.findall(r"\]\((\d\d)-[\w-]+\.ipynb", "\n".join(texts[summary + 1 :]))
        assert set(linked) <= set(navigation.numbers[position:]), number
