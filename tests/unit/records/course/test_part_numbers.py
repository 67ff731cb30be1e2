"""A route that an instructor wrote for an earlier release still takes the same parts."""

import datetime
import json
import subprocess
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter
from labkit.instructor.authoring.course.scaffold import create_course
from labkit.lessons.outline.lesson import read_lesson
from labkit.records.course.course_config import available, load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.notebook_file import read_document
from tests.support.releases import RELEASES, since

CHAPTERS = available(builtin_course(), "chapters")


def route_parts(folder: Path, chapters: list[str], places: list[str], head: str = "") -> dict:
    (folder / "course.toml").write_text(
        f'{head}\nid = "c"\ntitle = "C"\n[[weeks]]\nchapters = {chapters}\n'
        f"[routes.own]\nchapters = {places}\n"
    )
    return load_course(folder).routes["own"].parts


@pytest.mark.long
@pytest.mark.parametrize("version", [v for v in RELEASES if RELEASES[v] in since("0.7.0")])
def test_each_part_of_a_release_is_found_by_its_number(version, tmp_path):
    """If this fails, add the chapter's new numbers to labkit/records/course/upgrade_course.py."""
    head = "" if version in ("0.7.0", "0.8.0") else f'part_numbers = "{version}"'
    for name, path in CHAPTERS.items():
        command = ["git", "show", f"{RELEASES[version]}:notebooks/{path.name}"]
        shown = subprocess.run(command, cwd=path.parent, capture_output=True, check=False)
        if shown.returncode:
            pytest.skip("needs the repository's history")
        number = name[:2]
        released = read_lesson(number, json.loads(shown.stdout)).parts
        current = read_lesson(number, read_document(path)).parts
        places = [f"{number}.{part.number}" for part in released]
        taken = route_parts(tmp_path, [f"labkit:{name}"], places, head)[number]
        ids = [part.id for part in released]
        # A part that was split also brings its new neighbours.
        assert [current[part - 1].id for part in taken if current[part - 1].id in ids] == ids, name


def test_a_route_takes_all_of_a_part_that_was_split(tmp_path):
    head, chapters = 'part_numbers = "0.9"', ["labkit:20-capstone"]
    assert route_parts(tmp_path, chapters, ["20.3", "20.5"], head) == {"20": [3, 4, 5, 7]}


def test_a_course_without_the_key_means_the_numbers_of_0_8(tmp_path):
    chapters = ["labkit:08-networks", "labkit:15-pods"]
    parts = route_parts(tmp_path, chapters, ["08.2", "08.3", "15.1", "15.3"])
    assert parts == {"08": [3, 4], "15": [1, 4]}


def test_a_new_course_means_todays_numbers(tmp_path):
    create_course(tmp_path / "new", datetime.date(2027, 1, 11))
    with (tmp_path / "new/course.toml").open("a") as file:
        file.write('[routes.own]\nchapters = ["08.2", "08.5"]\n')
    assert load_course(tmp_path / "new").routes["own"].parts == {"08": [2, 5]}


def test_the_instructors_own_chapter_keeps_its_numbers(tmp_path):
    (tmp_path / "notebooks").mkdir()
    (tmp_path / "notebooks/08-networks.ipynb").write_bytes(CHAPTERS["08-networks"].read_bytes())
    assert route_parts(tmp_path, ["08-networks"], ["08.2"]) == {"08": [2]}


@pytest.mark.parametrize(
    ("head", "message"),
    [
        ("", "labkit 0.8 had no part 08.5"),
        ('part_numbers = "new"', "must be a version"),
        ('part_numbers = "99.1"', "have the numbers of labkit 99.1"),
    ],
)
def test_an_error_names_the_line_that_selects_todays_numbers(head, message, tmp_path):
    with pytest.raises(InvalidParameter, match=message) as caught:
        route_parts(tmp_path, ["labkit:08-networks"], ["08.5"], head)
    assert 'part_numbers = "' in caught.value.hint
