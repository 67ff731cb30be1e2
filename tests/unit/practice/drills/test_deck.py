"""A prediction that is made without a kernel comes back as a card."""

import pytest

from labkit.base.errors import Conflict, NotFound
from labkit.base.lab.paths import LabPaths
from labkit.jupyter.server.open_notebook import answer_question
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.progress.store import expected_for
from labkit.lessons.tutor.questions import question_of
from labkit.practice.drills.deck import answer_card, next_card
from labkit.records.course.files import chapter_document
from tests.support.review import let_a_day_pass

pytestmark = pytest.mark.long


def test_a_wrong_prediction_returns_with_its_manifest_and_counts_once(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    paths = LabPaths.from_environment()
    copy = copy_course(tmp_path / "course").folder
    (path,) = copy.glob("notebooks/15-*.ipynb")
    lesson = read_lesson("15", chapter_document("15"))
    step = next(step for step in lesson.steps if step.name == "node selector")
    question = question_of(lesson, step)
    wrong = next(choice for choice in question.choices if choice != step.expected)
    answer_question(path, step.question_id, wrong)
    with pytest.raises(NotFound):
        answer_question(path, step.question_id, "none of them")

    assert "card" not in next_card(copy, paths)
    let_a_day_pass(copy)
    card = next_card(copy, paths)["card"]
    assert "nodeSelector:" in str([card["context"], card["experiment"]])
    assert step.explanation[:40] not in str(card)
    assert answer_card(copy, card["key"], step.expected, paths)["verdict"] == "Correct."
    with pytest.raises(NotFound):
        answer_card(copy, card["key"], wrong, paths)
    assert "in 3 days" in next_card(copy, paths)["summary"][0]

    monkeypatch.chdir(path.parent)
    assert expected_for(question.key) == question.names.name_of(wrong)
    monkeypatch.setattr("labkit.records.exam_journal.running_exam", lambda _paths: tmp_path)
    with pytest.raises(Conflict):
        next_card(copy, paths)


def test_the_first_answer_to_a_why_question_decides_whether_it_returns(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    paths = LabPaths.from_environment()
    copy = copy_course(tmp_path / "course").folder
    (path,) = copy.glob("notebooks/08-*.ipynb")
    known, missed, *_ = read_lesson("08", chapter_document("08")).whys.values()
    wrong = next(choice for choice in missed.choices if choice != missed.expected)
    for choice in (known.expected, *known.choices):
        answer_question(path, known.id, choice)
    for choice in (wrong, missed.expected):
        answer_question(path, missed.id, choice)

    let_a_day_pass(copy)
    deck = next_card(copy, paths)
    assert (deck["due"], deck["card"]["text"]) == (1, missed.question)
    assert missed.feedback[wrong] not in str(deck)
    back = answer_card(copy, deck["card"]["key"], wrong, paths)
    assert back["verdict"].endswith(missed.expected)
    assert missed.feedback[wrong] in back["explanation"]
    assert back["schedule"] == "It returns within a day."
