"""An answer is stored as the text of its choice, and still counts after that is reworded."""

import json
from pathlib import Path

import pytest

from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress import rewording
from labkit.lessons.progress.export import _collect
from labkit.lessons.progress.review import cards
from labkit.lessons.progress.store import finished, record_part, record_step, store_judged_choice
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document

REWORDED = json.loads(Path(rewording.__file__).with_suffix(".json").read_text())["choices"]
# The right choice and a wrong one, as 0.9.0 had them.
WEBHOOK = "24/3f715681"
RIGHT = "The API server does not know what the rule is"
WRONG = "The scheduler stops placing Pods in an outage"


@pytest.fixture(autouse=True)
def own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)


def lesson_of(key):
    return read_lesson(key[:2], chapter_document(key[:2]))


@pytest.mark.parametrize("key", REWORDED)
def test_each_earlier_choice_leads_to_one_of_today(key):
    choices = lesson_of(key).whys[key[3:]].choices
    assert set(REWORDED[key].values()) <= set(choices)
    assert not set(REWORDED[key]) & set(choices)


@pytest.mark.parametrize(("answer", "is_right"), [(RIGHT, True), (WRONG, False)])
def test_the_review_and_the_class_report_judge_an_earlier_answer_as_before(answer, is_right):
    store_judged_choice(WEBHOOK, answer)
    (card,) = cards(course_files())
    assert (card.key, card.was_right, card.due is None) == (WEBHOOK, is_right, is_right)
    navigation = Navigation(load_course(course_files()))
    (reported,) = _collect([lesson_of(WEBHOOK)], navigation).predictions
    assert (reported.chosen == reported.expected) == is_right


def test_an_instructors_copy_with_the_earlier_wording_keeps_its_answers():
    assert rewording.chosen_among((RIGHT, WRONG), WEBHOOK, RIGHT) == RIGHT
    assert rewording.chosen_among((RIGHT, WRONG), WEBHOOK, "something else") is None
    assert rewording.chosen_among((RIGHT, WRONG), WEBHOOK, ["damaged"]) is None


@pytest.mark.parametrize(
    ("place", "task"), [("05.4", "d10c6288"), ("17.1", "3c18b4bb"), ("21.3", "3b9583fd")]
)
def test_a_part_stays_finished_when_its_only_task_is_gone(place, task):
    lesson = lesson_of(place)
    part = lesson.parts[int(place[3:]) - 1]
    record_step(lesson.number, task)
    assert not finished(lesson, part, [task])
    record_part(lesson.number, part.id)  # as solving the task did
    assert finished(lesson, part, [task])
