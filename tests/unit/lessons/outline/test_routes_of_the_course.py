"""What a learner meets on each route of labkit's own course."""

import re

import pytest

from labkit.lessons.outline.index import lesson_of
from labkit.lessons.outline.navigation import Navigation
from labkit.practice.project.milestones import MILESTONES
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import source_of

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


def test_the_short_route_has_the_capstone_without_swarm():
    code = "\n".join(step.source for _, steps in parts_on("short") for step in steps)
    assert "--disturb" in code
    assert "docker stack" not in code
    assert any("docker stack deploy" in s.source for _, steps in parts_on("full") for s in steps)


def test_a_skipped_part_leaves_the_short_route_its_prerequisites_and_its_ending():
    navigation = Navigation(COURSE, "short")
    cells = navigation.add_to("20", chapter_document("20"))["cells"]
    assert [cell["id"] for cell in cells if "skip" in cell["id"]] == ["labkit-skip-1"]
    opening = source_of(cells[0])
    assert "skip part 2 of this chapter" in opening
    assert "**Prerequisites.**" in opening
    assert "Leaving the lab" in navigation.next_steps(navigation.chapters["27"])[-1]


@pytest.mark.parametrize(("route", "missing"), [("short", {6}), ("full", set())])
def test_a_long_route_has_the_milestones_of_its_chapters(route, missing):
    steps = Navigation(COURSE, route).milestones
    expected = [(m.number, m.title, m.chapter) for m in MILESTONES if m.number not in missing]
    assert [(step.number, step.title, step.chapter) for step in steps] == expected


def test_a_chapter_leads_to_its_milestones_before_the_next_chapter():
    navigation = Navigation(COURSE, "short")
    _, first, second, onward = navigation.next_steps(navigation.chapters["16"])
    assert ("milestone 7" in first, "milestone 8" in second, "17-" in onward) == (True,) * 3


def test_the_workshop_and_an_instructors_route_have_no_milestones(tmp_path):
    assert Navigation(COURSE, "workshop").milestones == []
    (tmp_path / "course.toml").write_text(
        'id = "c"\ntitle = "C"\n[[weeks]]\nchapters = ["labkit:00-why-containers"]\n'
        '[routes.short]\nchapters = ["00.1"]\n'
    )
    navigation = Navigation(load_course(tmp_path), "short")
    assert (navigation.milestones, navigation.route.is_excerpt) == ([], True)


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
