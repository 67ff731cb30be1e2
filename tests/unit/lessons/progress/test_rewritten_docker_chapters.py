"""A learner who finished the Docker chapters before they got more tasks keeps every part."""

import json
import subprocess

import pytest

from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.progress.store import complete_step, finished, steps_done
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.files import chapter_path

pytestmark = pytest.mark.long

RELEASE = "e30b3214"


@pytest.mark.parametrize("number", ["00", "01", "02", "05", "07", "08", "09", "10"])
def test_a_part_whose_old_tasks_were_solved_stays_finished(number, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    path = chapter_path(number)
    command = ["git", "show", f"{RELEASE}:notebooks/{path.name}"]
    shown = subprocess.run(command, cwd=path.parent, capture_output=True, check=False)
    if shown.returncode:
        pytest.skip("needs the repository's history")
    released, lesson = read_lesson(number, json.loads(shown.stdout)), load_lesson(number)
    with answers_of_copy(tmp_path):
        for part in released.parts:
            steps = [step for step in released.steps if step.part == part.number]
            for step in [step for step in steps if step.task] or steps[-1:]:
                complete_step(released, step)
        assert all(finished(lesson, part, steps_done(number)) for part in lesson.parts)
    assert [part.id for part in lesson.parts] == [part.id for part in released.parts]
    tasks = {step.id for step in lesson.steps if step.task}
    assert {step.id for step in released.steps if step.task} <= tasks
