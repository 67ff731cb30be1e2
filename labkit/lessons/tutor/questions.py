"""`%%ask`, `%%outcome` and `%%why`: the questions around an experiment.

    %%ask
    After chroot, what does `ls /` show?
    - the machine's files
    - only the new tree

After the experiment, the learner's prediction is shown beside the outcome.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.lessons.cells.execution import evaluate
from labkit.lessons.outline.lesson import Lesson, Step
from labkit.lessons.outline.question import parse_question, question_before
from labkit.lessons.outline.why import parse_why
from labkit.lessons.progress.store import expected_for
from labkit.lessons.tutor.predictions import Outcome, Question
from labkit.lessons.tutor.why_question import WhyQuestion
from labkit.records.course.choices import without_names, written_names
from labkit.records.course.markup import without_marks

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_last: list[Question] = []


def read_question(text: str) -> Question:
    """Read a question and its choices, one `- choice` a line. Its key is its wording."""
    return Question(*parse_question(text))


def question_of(lesson: Lesson, step: Step) -> Question:
    """Return the question that precedes a step, under the key that outlasts its wording."""
    return Question(*question_before(lesson, step))


def ask(text: str) -> Question:
    """Parse a question and store it for the next `%%outcome` cell."""
    question = read_question(f"%%ask\n{text.removeprefix('%%ask')}")
    _last[:] = [question]
    return question


def ask_why(text: str) -> WhyQuestion:
    """Parse a `%%why` cell that no chapter has identified as its own."""
    if "\n- " not in text:  # a learner's copy has only the wording
        raise InvalidParameter(
            "%%why: this cell has no choices",
            hint="in a chapter, run the part's first cell; to write a question, see %%why?",
        )
    shown = without_names(without_marks(text))
    return WhyQuestion(parse_why(shown, is_ordered=True, names=written_names(text)))


def outcome_of(question: Question, name: str) -> Outcome:
    """Return the learner's prediction paired with the choice `name`, which came true."""
    happened = question.names.words_of(name)
    if happened is None:
        names = ", ".join(repr(question.names.name_of(choice)) for choice in question.choices)
        raise InvalidParameter(f"{name!r} is none of the choices: {names}")
    return Outcome(question.names.chosen(expected_for(question.key)), happened)


def run_outcome(shell: InteractiveShell, code: str) -> Outcome:
    """Evaluate the cell to determine which choice of the last question is correct."""
    if not _last:
        raise InvalidParameter(
            "%%outcome: no question has been asked", hint="run the %%ask cell above first"
        )
    return outcome_of(_last[0], str(evaluate(shell, code)))
