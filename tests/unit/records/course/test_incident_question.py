"""The written question on an incident is added where an exercise has one, and only once."""

from dataclasses import replace

import pytest

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.written import written_questions
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.incident_question import ANSWER_ID, with_question

EXERCISES = builtin_course() / "exercises"


def test_the_question_follows_the_last_answer():
    notebook = replace(Exercise.load(EXERCISES / "07-volumes"), question_points=2).notebook
    [question] = written_questions(notebook)
    assert (question.id, question.points) == (ANSWER_ID, 2)
    assert "rules it out" in question.question
    assert [cell for cell in notebook.cells if cell.solution][-1].grade_id == ANSWER_ID
    assert notebook.cells[-1].source == "%handin"
    assert with_question(notebook, 2) is notebook


def test_an_exercise_without_an_incident_gets_no_question():
    exercise = replace(Exercise.load(EXERCISES / "build-raft"), question_points=2)
    assert not written_questions(exercise.notebook)


@pytest.mark.parametrize("value", ["true", '"2"', "-1", "1.5"])
def test_a_value_that_is_no_number_of_points_is_refused(tmp_path, value):
    (tmp_path / "course.toml").write_text(
        f'id = "a"\ntitle = "A"\nincident_question = {value}\nweeks = []'
    )
    with pytest.raises(InvalidParameter, match="incident_question"):
        load_course(tmp_path)
