"""Publishing an unchanged course does no work again, and any change is still published."""

import os
from pathlib import Path

import pytest

from labkit.instructor.authoring.course import cli
from tests.unit.grading.conftest import classroom  # noqa: F401 - a fixture
from tests.unit.instructor.authoring.test_corrections import publish, room  # noqa: F401

pytestmark = pytest.mark.long

OUT = Path("../out")


@pytest.fixture
def published(room):  # noqa: F811
    """Provide a published course with a page that links to a file outside its usual directories."""
    Path("data").mkdir()
    Path("data/a.txt").write_text("aaa")
    Path("data/b.txt").write_text("bbb")
    Path("data/linked.txt").symlink_to("a.txt")
    Path("page.md").write_text("[Data](data/linked.txt)\n")
    Path("course.toml").write_text('page = "page.md"\n' + Path("course.toml").read_text())
    assert publish(room) == 0, room.out + room.err
    return room


def test_nothing_is_checked_or_written_again_and_the_report_is_the_same(published, monkeypatch):
    Path("exercises/other.txt").touch()  # a change that students do not get
    assert publish(published) == 0
    report = published.out
    monkeypatch.setattr(cli, "check_course", None)
    monkeypatch.setattr(cli, "publish_changes", None)
    assert publish(published) == 0
    assert published.out == report
    assert "0 files changed" in report


def test_an_edit_with_the_same_size_and_time_and_a_new_link_are_published(published):
    before = os.stat("data/a.txt")
    Path("data/a.txt").write_text("ccc")
    os.utime("data/a.txt", ns=(before.st_atime_ns, before.st_mtime_ns))
    assert publish(published) == 0
    assert (OUT / "data/linked.txt").read_text() == "ccc"
    Path("data/linked.txt").unlink()
    Path("data/linked.txt").symlink_to("b.txt")
    assert publish(published) == 0
    assert (OUT / "data/linked.txt").read_text() == "bbb"


def test_changes_in_the_published_directory_are_noticed(published):
    (OUT / "data/linked.txt").unlink()
    assert publish(published) == 0
    assert (OUT / "data/linked.txt").read_text() == "aaa"
    (OUT / "data/linked.txt").write_text("own")
    assert publish(published) != 0
    assert "not as labkit wrote it" in published.err


def test_a_new_mistake_stops_every_attempt(published):
    Path("data/a.txt").unlink()
    for _ in range(2):
        assert publish(published) != 0
        assert "dead link" in published.out
