"""Predictions are kept, compared, and never required."""

from __future__ import annotations

from pathlib import Path

import pytest

from labkit.instructor.authoring.course.walkthrough import RESULT
from labkit.lessons.tutor import predictions
from labkit.lessons.tutor.predictions import Outcome, Question
from labkit.records.course.answers import answers_file, read_answers, record


def predict(key: str, question: str, *choices: str) -> Question:
    prediction = predictions.predict(key, question, *choices)
    assert prediction is not None
    return prediction


def outcome(key: str, happened: str) -> Outcome:
    result = predictions.outcome(key, happened)
    assert result is not None
    return result


@pytest.fixture(autouse=True)
def _own_answers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LABKIT_ANSWERS", str(tmp_path / "answers.json"))


def test_an_outcome_notes_that_no_prediction_was_made() -> None:
    assert outcome("k", "yes").text == "Result: yes."
    assert RESULT.search(outcome("k", "1.5 s").text + "\nWhy.")[1] == "1.5 s"


@pytest.mark.parametrize(
    ("happened", "text"),
    [
        ("yes", "Result: yes — as you predicted."),
        ("no", "Result: no — not what you predicted (yes)."),
    ],
)
def test_the_outcome_and_the_prediction_are_each_said_once(happened: str, text: str) -> None:
    record("predicted:k", "yes")
    assert outcome("k", happened).text == text
    assert RESULT.search(text)[1] == happened


def test_an_outcome_is_escaped() -> None:
    assert "<script>" not in outcome("k", "<script>")._repr_html_()


def test_a_choice_in_the_browser_is_stored() -> None:
    question = predict("k", "Which?", "a", "b")
    question._repr_mimebundle_()
    question._widget.chosen = "b"
    assert read_answers(answers_file())["predicted:k"] == "b"
    assert predict("k", "Which?", "a", "b")._stored() == "b"


def test_an_answer_that_is_no_choice_any_more_is_forgotten() -> None:
    record("predicted:k", "c")
    assert predict("k", "Which?", "a", "b")._stored() == ""


def test_without_a_browser_the_question_is_text() -> None:
    assert repr(predict("k", "Which?", "a", "b")).endswith("Which?\n  ( ) a\n  ( ) b")


def test_an_outcome_is_displayed_even_if_it_is_not_the_last_expression() -> None:
    from IPython.core.interactiveshell import InteractiveShell
    from IPython.utils.capture import capture_output
    from traitlets.config import Config

    shell = InteractiveShell.instance(config=Config(HistoryManager={"enabled": False}))
    try:
        with capture_output() as captured:
            shell.push({"outcome": predictions.outcome})
            shell.run_cell("outcome('k', 'yes')\nother = 1")
    finally:
        InteractiveShell.clear_instance()
    assert "Result: yes" in str(captured.outputs[0].data["text/plain"])
