"""The wording and the choices of a question that a learner answers before an experiment."""

from __future__ import annotations

from typing import NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.lessons.outline.lesson import Lesson, Step
from labkit.records.course.choices import ChoiceNames, name_choices, without_names, written_names
from labkit.records.course.markup import without_marks


class QuestionText(NamedTuple):
    """A question as its notebook has it. The name of the chosen choice is stored under `key`."""

    key: str
    question: str
    choices: tuple[str, ...]
    names: ChoiceNames


def parse_question(text: str, key: str = "") -> QuestionText:
    """Parse a question and its choices, one `- choice` a line. `key` defaults to its wording."""
    shown = without_names(without_marks(text))
    lines = [line.strip() for line in shown.splitlines() if line.strip()]
    if lines and lines[0].startswith("%%ask"):
        lines = lines[1:]
    question_lines = [line for line in lines if not line.startswith("- ")]
    choices = tuple(line[2:].strip() for line in lines if line.startswith("- "))
    if not question_lines or len(choices) < 2:
        raise InvalidParameter(
            "%%ask needs a question and two choices or more",
            hint="write the question, then one line '- choice' for each",
        )
    question = " ".join(question_lines)
    return QuestionText(
        key or question, question, choices, name_choices(choices, written_names(text))
    )


def question_before(lesson: Lesson, step: Step) -> QuestionText:
    """Return the question that precedes a step, under the key that outlasts its wording."""
    question = parse_question(step.question, lesson.question_key(step))
    return question._replace(names=name_choices(question.choices, step.choice_names))
