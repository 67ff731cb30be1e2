"""The IDs of parts, steps and questions outlast rewrites, because progress is stored under them."""

import pytest

from labkit.instructor.authoring.course.check import check_course
from labkit.lessons.outline.index import chapters
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.progress.store import complete_step, finished, parts_done
from labkit.lessons.tutor.questions import ask, question_of, read_question
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document

pytestmark = pytest.mark.long

NUMBERS = [chapter.number for chapter in chapters(course_files())]


def test_the_course_passes_its_own_check():
    assert check_course(load_course(course_files())) == []


@pytest.mark.parametrize("number", NUMBERS)
def test_a_question_is_stored_under_its_id(number):
    lesson = read_lesson(number, chapter_document(number))
    steps = [step for step in lesson.steps if step.question]
    assert len({read_question(step.question).question for step in steps}) == len(steps)
    assert question_of(lesson, steps[-1]).key == f"{number}/{steps[-1].question_id}"
    assert ask("Mine?\n- yes\n- no").key == "Mine?"


def test_a_part_is_finished_by_its_task_and_not_by_a_share_of_its_steps(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    lesson = read_lesson("02", chapter_document("02"))
    part = lesson.parts[0]
    steps = [step for step in lesson.steps if step.part == part.number]
    assert not any(complete_step(lesson, step) for step in steps if not step.task)
    assert parts_done("02") == set()
    assert [complete_step(lesson, step) for step in steps if step.task][-1]
    assert parts_done("02") == {part.id}
    assert finished(lesson, part, [])
