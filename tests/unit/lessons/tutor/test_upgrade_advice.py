"""What a learner meets in the chapters that earlier releases really had."""

import json

import pytest

from labkit.base.errors import InvalidParameter
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.upgrade_advice import changed_output_warning
from labkit.records.course.course_copy import MARK
from labkit.records.course.notebook_file import read_document
from tests.support.releases import RELEASES, extract


@pytest.mark.parametrize("version", ["0.1.0", "0.2.0", "0.3.0"])
def test_a_chapter_with_checks_in_its_metadata_is_refused_with_the_step(version, tmp_path):
    paths = sorted(extract(RELEASES[version], tmp_path, "notebooks").glob("notebooks/[0-9]*.ipynb"))
    assert len(paths) > 15
    for path in paths:
        assert read_lesson(path.name[:2], read_document(path)).parts  # for the stored progress
        with pytest.raises(InvalidParameter, match="in its metadata") as refusal:
            load_lesson(path.name[:2], path)
        assert f"{path.stem}.checks.py" in refusal.value._render_traceback_()[-1]


@pytest.mark.parametrize(
    ("metadata", "description"),
    [
        (
            {"gap": {"text": "1", "holds": "x"}},
            "chapter.step('a').check(title='x')(lambda _: True)",
        ),
        ({"wait": {"for": "it"}}, "chapter.step('a', waits=[Wait('it', 'true', until='')])"),
    ],
    ids=["gap", "wait"],
)
def test_the_chapter_opens_once_its_checks_file_describes_the_cell(metadata, description, tmp_path):
    cell = {"cell_type": "code", "id": "a", "source": "x = 1", "metadata": {"labkit": metadata}}
    path = tmp_path / "99-old.ipynb"
    path.write_text(json.dumps({"cells": [cell]}))
    with pytest.raises(InvalidParameter, match="the cell a has"):
        load_lesson("99", path)
    opening = "from labkit.checks import Chapter, Wait\nchapter = Chapter()\n"
    path.with_suffix(".checks.py").write_text(opening + description)
    assert [step.id for step in load_lesson("99", path).steps] == ["a"]


@pytest.mark.parametrize(
    ("chapter", "release", "publisher", "is_warned"),
    [
        ("11-consensus", "0.10.0", "0.10.0", True),
        ("11-consensus", "0.10.0", "0.11.0", False),
        ("11-consensus", "0.9.0", "0.9.0", True),
        ("12-swarm", "0.10.0", "0.10.0", False),
        ("13-overlays", "0.7.0", "0.7.0", True),
        ("13-overlays", "0.7.0", None, True),
        ("13-overlays", "0.8.0", "0.8.0", False),
        ("08-networks", "0.7.0", "0.7.0", False),
    ],
)
def test_a_part_that_expects_former_output_says_so(
    chapter, release, publisher, is_warned, tmp_path, monkeypatch
):
    notebooks = extract(RELEASES[release], tmp_path, f"notebooks/{chapter}.*") / "notebooks"
    lesson = load_lesson(chapter[:2], notebooks / f"{chapter}.ipynb")
    monkeypatch.chdir(tmp_path)
    (tmp_path / MARK).write_text("{}")
    (tmp_path / ".course").mkdir()
    if publisher:
        (tmp_path / ".course/published.json").write_text(json.dumps({"labkit": publisher}))
    warnings = [changed_output_warning(lesson, part.number) for part in lesson.parts]
    assert any("publish again" in warning for warning in warnings) == is_warned
