"""The panel's marks are out of date once an update has corrected the checks that gave them."""

from pathlib import Path

import pytest

from labkit.jupyter.server.course_outline import outline, revision
from labkit.lessons.progress.store import record_mark
from labkit.records.course.answers import record
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.check_scores import MARKS
from tests.lab.grading import tiny
from tests.unit.grading.conftest import classroom  # noqa: F401 - a fixture
from tests.unit.instructor.authoring.test_corrections import (
    correct,
    publish,
    room,  # noqa: F401 - a fixture
    till,  # noqa: F401 - a fixture
    update,
)
from tests.unit.instructor.authoring.test_own_course import change

pytestmark = pytest.mark.long


@pytest.fixture
def copy(room, monkeypatch):  # noqa: F811
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    publish(room)
    update(room)
    return Path("../copy").resolve()


def mark(copy, source):
    record_mark(copy / "exercises" / tiny.NAME, tiny.NAME, source, 4, 4)


def outdated(copy):
    with answers_of_copy(copy):
        (exercise,) = outline(copy)["sections"][0]["exercises"]
    marks = {source: exercise[source] for source in ("check", "handin") if exercise[source]}
    assert [mark["score"] for mark in marks.values()] == [4] * len(marks) != []
    return [source for source, mark in marks.items() if mark["is_outdated"]]


def test_each_mark_is_out_of_date_until_it_is_given_again(room, copy):  # noqa: F811
    mark(copy, "check")
    mark(copy, "handin")
    correct(room)
    publish(room)
    before = revision(copy)
    assert outdated(copy) == []
    update(room)
    assert (outdated(copy), revision(copy) != before) == (["check", "handin"], True)
    mark(copy, "check")
    update(room)
    assert outdated(copy) == ["handin"]
    mark(copy, "handin")
    assert outdated(copy) == []


def test_a_mark_that_names_no_checks_learns_of_the_next_correction(room, copy):  # noqa: F811
    with answers_of_copy(copy):
        record(f"handin:{tiny.NAME}", [4, 4], exercise=MARKS)  # as 0.10.0 stored it
    assert outdated(copy) == []
    correct(room)
    publish(room)
    update(room)
    assert outdated(copy) == ["handin"]


def test_a_comment_is_no_correction(room, copy):  # noqa: F811
    mark(copy, "handin")
    change(room.exercise / "checks.py", "@check", "# reviewed\n@check")
    assert publish(room) == 0, room.err
    update(room)
    assert outdated(copy) == []


def test_a_new_edition_is_no_correction_of_the_students_own(room, till, copy):  # noqa: F811
    change(copy / till.parent / f"{till.parent.name}.ipynb", "# YOUR CODE HERE", "work = 1")
    record_mark(copy / till.parent, till.parent.name, "handin", 4, 4)
    assert room.labkit("exercise", "edition", till.parent, "spring") == 0, room.err
    change(till, "checked", "tested")
    assert publish(room) == 0, room.err
    update(room)
    assert outdated(copy) == []
