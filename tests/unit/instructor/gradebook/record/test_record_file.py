"""The record on disk: whole changes or none, from any number of writers."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.record.facts import Action, Decision


def comment(text):
    return Decision(student="ada", action=Action.COMMENT, comment=text)


def comments(out):
    return [fact.comment for fact in GradeDirectory(out).record.facts]


@pytest.fixture
def path(tmp_path):
    directory = GradeDirectory(tmp_path)
    directory.add(comment("first"))
    directory.add(comment("second\n"), comment("thïrd\ud800"))
    return tmp_path / "grader/record.jsonl"


def test_a_change_that_was_cut_off_anywhere_is_absent_and_the_next_one_is_whole(path, tmp_path):
    data = path.read_bytes()
    for length in range(0, len(data), 7):
        path.write_bytes(data[:length])
        GradeDirectory(tmp_path).add(comment("next"))
        assert comments(tmp_path) == ["first"] * (data[:length].count(b"\n") > 1) + ["next"]


@pytest.mark.parametrize("line", [b"[{\n", b"{}\n", b"[]\n", b'[{"fact": "rumour"}]\n', b""])
def test_a_damaged_or_deleted_line_is_named_and_nothing_is_skipped(path, tmp_path, line):
    version, _, last = path.read_bytes().splitlines(keepends=True)
    path.write_bytes(version + line + last)
    with pytest.raises(InvalidParameter, match=r"line 2 of .*record\.jsonl is damaged"):
        GradeDirectory(tmp_path)


def test_a_record_of_a_later_release_is_refused(path, tmp_path):
    path.write_text(json.dumps({"version": 3}) + "\n")
    with pytest.raises(Conflict, match="a later version"):
        GradeDirectory(tmp_path)


def test_writers_at_once_lose_nothing(tmp_path):
    def write(name):
        directory = GradeDirectory(tmp_path)
        for number in range(10):
            directory.add(comment(f"{name}{number}"))

    with ThreadPoolExecutor() as pool:
        list(pool.map(write, "abc"))
    assert sorted(comments(tmp_path)) == [f"{name}{n}" for name in "abc" for n in range(10)]


def test_only_its_owner_can_read_it(path):
    assert (path.stat().st_mode & 0o77, path.parent.stat().st_mode & 0o77) == (0, 0)
