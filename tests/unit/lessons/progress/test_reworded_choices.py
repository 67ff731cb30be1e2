"""An answer is stored under the name of its choice, and still counts after that is reworded."""

from pathlib import Path

import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook, writes

from labkit.instructor.authoring.course.publish import write_preview
from labkit.jupyter.server.open_notebook import answer_question, describe_notebook
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress.export import _collect
from labkit.lessons.progress.review import cards
from labkit.lessons.progress.store import (
    finished,
    record_part,
    record_step,
    store_judged_choice,
    store_prediction,
)
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.choices import name_after
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document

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


@pytest.mark.parametrize(("answer", "is_right"), [(RIGHT, True), (WRONG, False)])
def test_the_review_and_the_class_report_judge_an_earlier_answer_as_before(answer, is_right):
    store_judged_choice(WEBHOOK, answer)
    (card,) = cards(course_files())
    assert (card.key, card.was_right, card.due is None) == (WEBHOOK, is_right, is_right)
    navigation = Navigation(load_course(course_files()))
    (reported,) = _collect([lesson_of(WEBHOOK)], navigation).predictions
    assert (reported.chosen == reported.expected) == is_right


def write_chapter(course, question, why):
    cells = [
        new_markdown_cell("# 30 · Guests\n\n## 1. A guest book", id="title"),
        new_code_cell('import labkit; labkit.part("30.1")', id="part"),
        new_code_cell(f"%%ask\n{question}", id="ask"),
        new_code_cell("print('Ben')", id="step"),
        new_code_cell(f"%%why\n{why}", id="why"),
    ]
    (course / "notebooks").mkdir(parents=True, exist_ok=True)
    (course / "notebooks/30-guests.ipynb").write_text(writes(new_notebook(cells=cells)))
    week = '[[weeks]]\nchapters = ["30-guests"]\n'
    (course / "course.toml").write_text(f'id = "guests"\ntitle = "Guests"\n{week}')


@pytest.mark.parametrize("is_stored_as_words", [False, True], ids=["today", "by 0.11"])
def test_answers_survive_a_translation_that_reorders_the_choices(is_stored_as_words):
    course, cause = Path("course").absolute(), "Each container begins with the files of its image"
    why = f"Why?\n- [x] {cause}\n  Yes.\n- Ada has left\n  No."
    write_chapter(course, "Who?\n- Ada and Ben\n- [x] only Ben", why)
    copy = write_preview(load_course(course), Path("copy").absolute()).folder
    notebook = copy / "notebooks/30-guests.ipynb"
    if is_stored_as_words:
        with answers_of_copy(copy):
            store_prediction("30/ask", "Ada and Ben")
            store_judged_choice("30/why", cause)
    else:
        answer_question(notebook, "ask", "Ada and Ben")
        answer_question(notebook, "why", cause)

    why = "Warum?\n- Ada ist fort {#ada-has-left}\n  Nein.\n- [x] Das Image {#NAME}\n  Ja."
    question = "Wer?\n- [x] nur Ben {#only-ben}\n- Ada und Ben {#ada-and-ben}"
    write_chapter(course, question, why.replace("NAME", name_after(cause)))
    write_preview(load_course(course), copy)

    chosen = [question["chosen"] for question in describe_notebook(notebook)["questions"]]
    assert chosen == ["Ada und Ben", "Das Image"]
    with answers_of_copy(copy):
        assert {c.key: c.was_right for c in cards(course)} == {"30/ask": False, "30/why": True}
        lesson = load_lesson("30", course / "notebooks/30-guests.ipynb")
        sent = _collect([lesson], Navigation(load_course(course))).predictions
    assert {answer.choices[answer.chosen] for answer in sent} == set(chosen)


def test_a_right_choice_that_has_no_successor_still_counts_as_right():
    store_prediction("14/7cd3d384", "about 10")
    assert [card.was_right for card in cards(course_files())] == [True]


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
