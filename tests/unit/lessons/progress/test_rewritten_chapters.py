"""A learner who finished the capstone and chapter 26 under 0.9.0 keeps every finished part."""

import json
import subprocess

import pytest

from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.progress.store import finished, record_part, record_step, steps_done
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.files import chapter_path

RELEASE_0_9 = "ea3029ca"


@pytest.mark.parametrize(("number", "added"), [("20", []), ("26", [5, 6])])
def test_every_part_stays_finished_and_every_question_keeps_its_key(
    number, added, tmp_path, monkeypatch
):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    path = chapter_path(number)
    command = ["git", "show", f"{RELEASE_0_9}:notebooks/{path.name}"]
    shown = subprocess.run(command, cwd=path.parent, capture_output=True, check=False)
    if shown.returncode:
        pytest.skip("needs the repository's history")
    released, lesson = read_lesson(number, json.loads(shown.stdout)), load_lesson(number)
    with answers_of_copy(tmp_path):
        for step in released.steps:
            record_step(number, step.id)
        for part in released.parts:
            record_part(number, part.id)
        done = steps_done(number)
        assert [part.number for part in lesson.parts if not finished(lesson, part, done)] == added
    predictions = {(step.question_id, step.expected) for step in lesson.steps}
    assert {(step.question_id, step.expected) for step in released.steps} <= predictions
    assert all(lesson.whys[key].choices == why.choices for key, why in released.whys.items())
