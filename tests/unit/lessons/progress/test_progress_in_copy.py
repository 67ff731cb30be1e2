"""Progress, answers, review cards and notes belong to the course copy."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from labkit.lessons.copy.generated_page import write_page
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.progress.projects import milestones_done, record_milestone
from labkit.records.course.answers import answers_file, answers_for, record
from labkit.records.course.course_copy import MARK

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    monkeypatch.chdir(tmp_path)
    return tmp_path / "home"


@pytest.mark.long
def test_the_homes_progress_moves_with_the_first_copy(home: Path, tmp_path: Path) -> None:
    (home / "answers").mkdir(parents=True)
    (home / "answers/course.json").write_text('{"milestones": ["1"]}')
    (home / "answers/07-volumes.json").write_text('{"total": 648}')
    copy_course(tmp_path / "first")
    record_milestone(2)  # outside any copy
    os.chdir(copy_course(tmp_path / "second").folder)
    assert milestones_done() == set()
    record_milestone(3)
    shutil.rmtree(home)
    laptop = shutil.copytree(tmp_path / "first", tmp_path / "laptop")
    assert "Milestones done: 2" in (copy_course(laptop).folder / "start.md").read_text()
    os.chdir(laptop / "exercises/07-volumes")
    assert (milestones_done(), answers_for("07-volumes")) == ({1, 2}, {"total": 648})


def git(*args: str) -> None:
    identity = ["-c", "user.name=Ada", "-c", "user.email=ada@example.test"]
    subprocess.run(["git", *identity, *args], check=True)


def test_the_progress_of_two_computers_merges_in_git(tmp_path: Path, monkeypatch) -> None:
    def work_in(copy: Path, milestone: int) -> None:
        os.chdir(copy)
        record_milestone(milestone)
        record(f"only-{milestone}", True, exercise="07-volumes")
        write_page(copy, "start.md", f"# Course\n{sorted(milestones_done())}\n")
        git("add", "-A")
        git("commit", "-qm", "Work")

    desk, laptop = tmp_path / "desk", tmp_path / "laptop"
    (desk / ".labkit/answers").mkdir(parents=True)
    (desk / ".labkit/answers/course.json").write_text('{"milestones": ["1"]}')  # of 0.4.0
    (desk / ".labkit/answers/07-volumes.json").write_text('{"total": 648}')
    (desk / MARK).touch()
    git("init", "-q", str(desk))
    work_in(desk, 2)
    git("clone", "-q", str(desk), str(laptop))
    work_in(desk, 3)
    work_in(laptop, 4)
    git("pull", "-q", "--no-rebase", "--no-edit")
    assert milestones_done() == {1, 2, 3, 4}
    write_page(laptop, "start.md", "# Course\nall\n")
    assert (laptop / "start.md").read_text() == "# Course\nall\n"

    monkeypatch.setattr(time, "time_ns", lambda: 0)  # the laptop's clock is behind
    record("only-3", False, exercise="07-volumes")
    expected = {"total": 648, "only-2": True, "only-3": False, "only-4": True}
    assert answers_for("07-volumes") == expected


def test_homework_outside_a_copy_keeps_its_answers(tmp_path: Path) -> None:
    (tmp_path / "07-volumes").mkdir()
    os.chdir("07-volumes")
    record("total", 648)
    os.chdir(copy_course(tmp_path / "course").folder / "exercises/07-volumes")
    record("total", 1)
    os.chdir(tmp_path / "07-volumes")
    assert answers_for("07-volumes") == {"total": 648}


@pytest.mark.parametrize("damaged", [b"", b'{"milestones": ["', b"\0" * 40, b"[]"])
def test_a_damaged_file_is_named_and_kept_and_the_last_good_one_is_used(damaged, capsys) -> None:
    record_milestone(1)
    path = answers_file("course")
    path.write_bytes(damaged)
    assert milestones_done() == {1}
    record_milestone(2)
    assert milestones_done() == {1, 2}
    assert capsys.readouterr().err.count(f"{path} is damaged") == 1
    assert [kept.read_bytes() for kept in path.parent.glob("*.damaged-*")] == [damaged]


def test_notes_in_a_generated_page_survive_each_rewrite(tmp_path: Path) -> None:
    page = tmp_path / "start.md"
    write_page(tmp_path, page.name, "# Course\n0 done\n")
    page.write_bytes(b"\xef\xbb\xbf# Course\r\nask about DNS\r\n0 done\r\nexam on Friday")
    for done in (1, 2):
        write_page(tmp_path, page.name, f"# Course\n{done} done\n")
    notes = "## Your notes\n\nask about DNS\n\nexam on Friday\n"
    assert page.read_text() == f"# Course\n2 done\n\n{notes}"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_page_of_an_earlier_release_is_kept_whole(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "start.md").write_text("# Course\nmine\n", encoding)
    write_page(tmp_path, "start.md", "# Course\n")
    assert (tmp_path / "start.earlier.md").read_text(encoding) == "# Course\nmine\n"
