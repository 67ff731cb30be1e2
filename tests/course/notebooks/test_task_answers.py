"""A chapter's task accepts the right answers in task_answers.toml, and refuses the wrong ones."""

import tomllib
from pathlib import Path
from string import ascii_lowercase

import pytest

from labkit.instructor.authoring.course.walkthrough import CORRECT, NOT_YET
from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.markup import BLANK
from tests.course.conftest import temporary_lab
from tests.support.learners.learner import Learner
from tests.support.release_sample import drawn, release_if

ANSWERS = tomllib.loads(Path(__file__).with_name("task_answers.toml").read_text())
SAMPLE = drawn(ANSWERS, 6, "tasks")


class Inventor(Learner):
    """A learner who gives a task the recorded answers, and other gaps the model answer."""

    only_model_answers = True

    def __init__(self, *args, task):
        super().__init__(*args, plain=True)
        self.task, self.verdicts = task, []

    def do_step(self, step, *, with_mistakes):
        if self.verdicts:
            return None  # the rest of the part expects the model answer
        if step.task != f"Task {self.task}":
            return super().do_step(step, with_mistakes=with_mistakes)
        for answer in ANSWERS[self.task]:
            [typed] = answer.values()
            source = step.shown.replace(BLANK, typed.rstrip("\n"), 1)
            text = self.run(source, step.id, f"answer {typed!r}").text
            kinds = {"right": CORRECT, "wrong": NOT_YET}
            self.verdicts.append({kind: typed for kind, mark in kinds.items() if mark in text})
        return None


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.id_range
@pytest.mark.parametrize(
    "task", [pytest.param(task, marks=release_if(task in SAMPLE)) for task in ANSWERS]
)
def test_a_task_tells_right_answers_from_wrong_ones(task, tmp_path):
    chapter, part = task.split(".")
    with temporary_lab() as paths:
        learner = Inventor(paths, copy_course(tmp_path).folder / "notebooks", chapter, task=task)
        learner.log = print
        problems = learner.walk(int(part.rstrip(ascii_lowercase)))
    assert learner.verdicts == ANSWERS[task]
    assert not problems
