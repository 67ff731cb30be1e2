"""Which images are prepared while a learner reads a part."""

from dataclasses import replace

from labkit.lessons.outline.index import lesson_of
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.tutor.next_images import next_images
from labkit.records.course.course_config import Route, load_course
from labkit.records.course.course_directory import builtin_course


def images_after(place, chapters, parts):
    route = Route("Own", chapters, name="own", parts=parts)
    navigation = Navigation(replace(load_course(builtin_course()), routes={"own": route}), "own")
    number, part = place.split(".")
    return next_images(navigation, lesson_of(navigation.chapters[number]), int(part))


def test_the_next_part_is_that_of_the_route_and_needs_its_earlier_parts_images():
    assert images_after("01.1", ("01", "04", "00"), {}) == ["debian"]
    assert images_after("01.1", ("01", "04"), {"01": [1], "04": [2]}) == ["debian"]
    assert images_after("04.1", ("04", "00"), {"04": [1]}) == ["python:slim"]


def test_nothing_follows_the_end_of_a_route_or_a_chapter_beside_it():
    assert images_after("04.1", ("00", "04"), {"04": [1]}) == []
    assert images_after("01.3", ("00", "04"), {}) == []
