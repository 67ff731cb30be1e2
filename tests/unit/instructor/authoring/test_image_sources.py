"""The image sources of course.toml are checked, and reach the students' version."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.instructor.authoring.course.publish import publish
from labkit.records.course.course_config import load_course
from labkit.records.course.image_sources import ImageSources


def course_with(directory, lines):
    directory.mkdir(exist_ok=True)
    (directory / "course.toml").write_text(f'id = "a"\ntitle = "A"\nweeks = []\n{lines}\n')
    return load_course(directory)


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ('image_mirror = "room.test:5000"', "is not an http"),
        ('image_mirror = "/srv/images"', "is not an http"),
        ('image_mirror = "http://room.test:port"', "is not a valid address"),
        ('image_mirror = ["http://room.test"]', "must be text"),
        ('image_bundle = "images.tar"', "is not an http"),
        ('image_bundle = "https://me:secret@room.test/a.tar"', "cannot hold a user name"),
    ],
)
def test_a_mistake_names_its_key(tmp_path, line, problem):
    with pytest.raises(InvalidParameter, match=f"course.toml: {line.split()[0]}: {problem}"):
        course_with(tmp_path, line)


def test_students_get_the_sources(tmp_path):
    lines = 'image_mirror = "http://room.test:5000"\nimage_bundle = "/srv/{arch}.tar"'
    publish(course_with(tmp_path / "course", lines), tmp_path / "out")
    published = load_course(tmp_path / "out/.course")
    assert published.image_sources == ImageSources("http://room.test:5000", "/srv/{arch}.tar")
