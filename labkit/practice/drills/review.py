"""The `review` command: repeats wrong answers and unsolved drills when they are due."""

from __future__ import annotations

import textwrap
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, NotFound
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Call, Command
from labkit.commands.terminal import run_for_lab
from labkit.lessons.progress.review import ReviewCard, cards, due_cards
from labkit.practice.drills.deck import judge_answer, question_on, summary
from labkit.practice.drills.session import chapter_title, program, say, update_start_page
from labkit.records.course.course_directory import course_files

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


TABLE = Command(
    "",
    "[CHOICE]",
    """Repeat what you got wrong, at growing intervals

Without CHOICE, show the next question that is due. CHOICE is the number of your answer to it.""",
    "",
    operands=(0, 1),
)


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str = "labkit") -> int:
    """Run `review …`. It needs no lab."""
    name = f"{prog} review"
    if line := parse_command_line(name, TABLE, words, surface, misuse=2):
        call = Call(TABLE, name, *line, lab, surface, Path())
        if call.args:
            _answer(call, call.args[0])
        _show_next(call)
    return 0


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit review …`."""
    return run_for_lab("review", lambda lab, surface: run(argv, lab, surface), selection)


def _due_questions() -> list[ReviewCard]:
    return [card for card in due_cards(time.time()) if card.step]


def _answer(call: Call, choice: str) -> None:
    card = next(iter(_due_questions()), None)
    if card is None or card.step is None:
        raise NotFound("no question is due, so there is nothing to answer", hint=call.name)
    choices = dict(enumerate(question_on(card, card.step).choices, 1))
    answer = next((text for number, text in choices.items() if str(number) == choice), None)
    if answer is None:
        raise InvalidParameter(
            f"'{choice}' is not a number from 1 to {len(choices)}", hint=call.name
        )
    say(call, *judge_answer(card, card.step, answer).values(), "")
    update_start_page()


def _show_next(call: Call) -> None:
    questions = _due_questions()
    if questions and (step := questions[0].step):
        question = question_on(questions[0], step)
        say(call, f"{len(questions)} due. From chapter {chapter_title(questions[0].chapter)}:", "")
        say(call, textwrap.indent(step.source.strip(), "    "), "", question.question)
        say(call, *(f"  {number}. {text}" for number, text in enumerate(question.choices, 1)))
        say(call, "", f"Answer with: {call.name} NUMBER")
        return
    say(call, *summary(cards(course_files()), f"{program(call)} drill --review"))
