"""The stated minutes are the estimated ones: `python -m tests.tools.minutes --write`."""

import pytest

from labkit.lessons.outline.index import chapters, exercise_minutes
from labkit.lessons.outline.project import milestone_steps
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from tests.tools.minutes import (
    PART_MINUTES_MAX,
    Estimate,
    exercise_estimate,
    milestone_estimate,
    part_estimates,
)

pytestmark = pytest.mark.long


@pytest.mark.parametrize("chapter", chapters(course_files()), ids=lambda chapter: chapter.number)
def test_stated_minutes_are_close_to_the_estimate_and_no_part_is_long(chapter):
    lesson = load_lesson(chapter.number)
    stated = [part.minutes for part in lesson.parts]
    estimated = [estimate.minutes for estimate in part_estimates(lesson)]
    assert stated == pytest.approx(estimated, abs=1)
    assert max(stated + estimated) <= PART_MINUTES_MAX
    if folder := chapter.exercise:
        assert exercise_minutes(folder) == pytest.approx(exercise_estimate(folder).minutes, abs=5)


def test_a_milestones_stated_minutes_are_close_to_the_estimate():
    for step in milestone_steps(load_course(course_files())):
        assert step.minutes == pytest.approx(milestone_estimate(step.number).minutes, abs=5), step


def test_flow_style_saves_no_time():
    flow, block = Estimate(), Estimate()
    flow.add_code("", "ports: [{port: 80}]")
    block.add_code("", "ports:\n  - port: 80")
    assert flow == block
