"""A chapter's checks file is read with its notebook, and refused if it does not fit."""

import json
from types import SimpleNamespace

import pytest

from labkit.base.errors import InvalidParameter
from labkit.lessons.checks.expectations import expect_command
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_directory import builtin_course

pytestmark = pytest.mark.long

HEADER = "from labkit.checks import Chapter, Wait\nchapter = Chapter()\n"


def write_chapter(folder, checks):
    sources = {"plain": "print(1)", "task": "# Task 99.1\nx = 1"}
    cells = [{"cell_type": "code", "id": key, "source": text} for key, text in sources.items()]
    (folder / "mine.ipynb").write_text(json.dumps({"cells": cells}))
    (folder / "mine.checks.py").write_text(HEADER + checks)
    return folder / "mine.ipynb"


def test_only_an_answer_between_line_breaks_is_dedented(tmp_path):
    answers = ["\n    a:\n      b: 1\n    ", "\n      - front"]
    notebook = write_chapter(tmp_path, f"chapter.step('task', right={answers})")
    assert load_lesson("99", notebook).steps[1].gap.right == ("a:\n  b: 1", "\n      - front")


@pytest.mark.parametrize(
    ("checks", "message"),
    [
        ("chapter.step('tusk')", "the cell tusk is not a step"),
        ("chapter.step('task'); chapter.step('task')", "described twice"),
        ("chapter.step('plain').check(title='x')(print)", "neither a gap nor a task"),
        ("chapter.step('plain').outcome(print)", "follows no question"),
        ("chapter.step('plain', waits=[Wait('', '', '').before_line('z')])", "no line with 'z'"),
        ("chapter.step(", "cannot read mine.checks.py: SyntaxError"),
        ("chapter.step('task').check(title='x', hidden=True)", "cannot be hidden"),
        ("del chapter", "defines no chapter"),
    ],
)
def test_a_file_that_does_not_fit_its_notebook_is_refused(tmp_path, checks, message):
    with pytest.raises(InvalidParameter, match=message):
        load_lesson("99", write_chapter(tmp_path, checks))


def test_a_learners_copy_has_no_checks(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    assert list(copy_course(tmp_path / "course").folder.rglob("*checks.py")) == []


def test_a_sleep_is_compared_by_its_duration():
    assert expect_command(["/bin/sleep", "24h"], "sleep 1d").passed
    assert not expect_command(["sleep", "1"], "sleep 1d").passed


def test_the_capstone_reads_a_disturbances_row_and_not_the_causes_below_it():
    output = """\
DISTURBANCE   RESULT     ANSWERED   FAILED   WHY
crash         failed     56         196      190 × only one replica; 6 × crash not noticed yet
rollout       survived   461        0

crash not noticed yet (crash): Pod kiosk-1 got requests until the crash was noticed.
"""
    lesson = load_lesson("20", builtin_course() / "notebooks/20-capstone.ipynb")
    [step] = [step for step in lesson.steps if "--disturb crash,rollout" in step.source]
    assert step.read_outcome(SimpleNamespace(output=output)) == "a crash, but not a rollout"
