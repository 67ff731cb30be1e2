"""The end of the workshop: the learner's own results, and one way on."""

import pytest

from labkit.lessons.outline.lesson import learners_form
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress.review import DAY_S, due_cards
from labkit.lessons.progress.store import (
    complete_step,
    record_part,
    settle_prediction,
    store_judged_choice,
    store_prediction,
)
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.recap import DEEDS, recap
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import source_of


@pytest.fixture
def workshop(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    return Navigation(load_course(builtin_course()), "workshop")


def take(number, name):
    lesson = load_lesson(number)
    step = next(step for step in lesson.steps if step.name == name)
    complete_step(lesson, step)
    return lesson, step


def test_a_learner_who_took_every_step_sees_every_deed(workshop):
    for number in workshop.numbers:
        lesson = load_lesson(number)
        for step in lesson.steps:
            if not workshop.route.skips(number, step.part):
                complete_step(lesson, step)
    text = recap(workshop).text
    assert text.startswith("✓ Workshop: finished\n11 of 11 parts finished\n")
    assert text.count("You built") == text.count("You broke") == len(DEEDS)


def test_only_what_was_recorded_is_shown(workshop):
    take("01", "chroot escape")
    lines = recap(workshop).text.splitlines()
    assert [line for line in lines if not line.startswith("Still open")] == [
        "✓ Workshop: last part finished",
        "0 of 11 parts finished",
        "You broke out of a `chroot`.",
    ]


def test_a_missing_part_is_named_and_linked_like_the_signpost_that_leads_to_it(workshop):
    for number in set(workshop.numbers) - {"11"}:
        for part in load_lesson(number).parts:
            record_part(number, part.id)
    card, part = recap(workshop), load_lesson("11").parts[3]
    address = f"11-consensus.ipynb#cell-id={part.id}"
    assert card.text.count("Still open") == 1
    assert f"Still open: part 4 of chapter 11, {part.title}." in card.text
    assert f'href="{address}"' in card._repr_html_()
    assert workshop.next_steps(workshop.chapters["04"])[-1].endswith(f"({address})")


def test_a_wrong_answer_is_due_a_day_later_even_if_it_is_changed_after_the_result(
    workshop, monkeypatch
):
    lesson, step = take("04", "delete copy")
    wrong_cause = next(choice for choice in step.why.choices if choice != step.why.expected)
    for now in (1000, 5000):
        monkeypatch.setattr("time.time", lambda now=now: now)
        store_prediction(lesson.question_key(step), "40 MB")
        settle_prediction(lesson.question_key(step))
        store_judged_choice(lesson.why_key(step.why), wrong_cause)
    assert [len(due_cards(1000 + DAY_S + late_s)) for late_s in (-1, 0)] == [0, 2]


def test_the_first_answers_count_and_a_wrong_prediction_is_quoted(workshop):
    lesson, step = take("04", "delete copy")
    store_prediction(lesson.question_key(step), "40 MB")
    settle_prediction(lesson.question_key(step))
    store_prediction(lesson.question_key(step), step.expected)
    store_judged_choice(lesson.why_key(step.why), step.why.expected)
    card = recap(workshop)
    assert "0 of 1 predictions right, 1 of 1 causes" in card.text
    assert "You predicted: 40 MB. <b>The answer: 20 MB.</b>" in card._repr_html_()


def test_the_way_on_stands_above_the_cell_that_removes_the_learners_pods(workshop):
    document = learners_form(workshop.without_other_routes(chapter_document("16")))
    sources = [source_of(cell) for cell in workshop.add_to("16", document)["cells"]]
    task, end, cleanup = (
        next(index for index, source in enumerate(sources) if text in source)
        for text in ("# Task 16.1", "your route ends here", "%kubectl delete rs/shop")
    )
    assert task < end < cleanup
    assert sources[end].count("](") == 1
    assert sources[end].endswith("(../start.md#route=short)")
