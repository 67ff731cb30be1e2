"""The review as a deck of cards: each due question with the cells that it depends on."""

from __future__ import annotations

import math
import re
import time
from pathlib import Path
from typing import Any

from labkit.base.errors import NotFound
from labkit.base.lab.paths import LabPaths
from labkit.lessons.copy.learner_copy import refresh_start_page
from labkit.lessons.outline.lesson import Lesson, Step, learners_form, read_lesson
from labkit.lessons.outline.question import QuestionText, parse_question
from labkit.lessons.outline.why import Why
from labkit.lessons.progress.review import (
    DAY_S,
    DRILL_KEY,
    ReviewCard,
    cards,
    record_result,
    topic_results,
)
from labkit.lessons.progress.store import steps_done
from labkit.practice.drills.catalog import FAULTS
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_of
from labkit.records.course.notebook_file import read_document
from labkit.records.course.pictures import source_with_pictures
from labkit.records.course.private_content import public_document
from labkit.records.course.writefile_cell import parse_writefile
from labkit.records.exam_journal import refuse_during_exam

_NEAREST_CELLS = 3
_DEFINED_NAME = re.compile(
    r"(?:build .*-t |--name[ =]|^metadata:\s+\{?name: )([\w./:-]+)", re.MULTILINE
)


def next_card(copy: Path, paths: LabPaths) -> dict[str, Any]:
    """Return the question that is longest overdue, without its answer, or else a summary."""
    refuse_during_exam("the review", paths)
    with answers_of_copy(copy):
        known = cards(course_of(copy))
        due = _due_questions(known)
        if not due:
            return {"due": 0, "summary": summary(known)}
        return {"due": len(due), "card": _front(course_of(copy), *due[0])}


def answer_card(copy: Path, key: str, choice: str, paths: LabPaths) -> dict[str, str]:
    """Record the answer to a due question, and return the back of its card."""
    refuse_during_exam("the review", paths)
    with answers_of_copy(copy):
        for card, step in _due_questions(cards(course_of(copy))):
            if card.key == key and choice in question_on(card, step).choices:
                back = judge_answer(card, step, choice)
                refresh_start_page(copy)
                return back
    raise NotFound("this question has changed, or was already answered elsewhere")


def question_on(card: ReviewCard, step: Step) -> Why | QuestionText:
    """Return the wording and the choices of a card's question."""
    return card.why or parse_question(step.question)


def judge_answer(card: ReviewCard, step: Step, choice: str) -> dict[str, str]:
    """Record an answer, and return the verdict, the explanation and when the question returns."""
    expected, explanation = step.expected, step.explanation.strip()
    if why := card.why:
        expected, explanation = why.expected, why.feedback[why.expected]
        if choice != expected:
            explanation += f"\n\nOn your answer: {why.feedback[choice]}"
    is_right = choice == expected
    due = record_result(card, is_right=is_right, now=time.time()).due
    return {
        "verdict": "Correct." if is_right else f"No. The answer is: {expected}",
        "explanation": explanation,
        "schedule": "You have learned this one." if due is None else f"It returns {_in_days(due)}.",
    }


def summary(known: list[ReviewCard], drill_command: str = "") -> list[str]:
    """Return the lines that end a review. Without `drill_command`, they point to the panel."""
    # A card whose question or fault is no longer in the course cannot be reviewed.
    drills = [card for card in known if card.key.removeprefix(DRILL_KEY) in FAULTS]
    times = [card.due for card in known if card.due is not None and (card.step or card in drills)]
    if count := sum(due <= time.time() for due in times):
        how = f"with: {drill_command}" if drill_command else "in the course panel."
        lines = [f"Drills due: {count}. Start one {how}"]
    elif missed := sum(not card.was_right for card in drills):
        how = f"now: {drill_command}" if drill_command else "in the course panel."
        lines = [f"Drills missed: {missed}. Try one again {how}"]
    elif times:
        lines = [f"Nothing is due. The next review is {_in_days(min(times))}."]
    else:
        lines = ["Nothing to review. Wrong answers and unsolved drills come back here."]
    for topic, (_, result) in topic_results(known).items():
        lines.append(f"  {topic:<12}{result}")
    return lines


def _in_days(due: float) -> str:
    days = math.ceil((due - time.time()) / DAY_S)
    return "within a day" if days <= 1 else f"in {days} days"


def _due_questions(known: list[ReviewCard]) -> list[tuple[ReviewCard, Step]]:
    due = [card for card in known if card.due is not None and card.due <= time.time()]
    return [(card, card.step) for card in sorted(due, key=lambda card: card.due or 0) if card.step]


def _front(course: Path, card: ReviewCard, step: Step) -> dict[str, Any]:
    path = load_course(course).chapters[card.chapter]
    document = public_document(read_document(path))
    lesson, question = read_lesson(card.chapter, document), question_on(card, step)
    above = _cells_above(document, lesson, step)
    in_part = [cell for cell in above if cell["part"] == step.part]
    start = max(len(in_part) - _NEAREST_CELLS, 0)
    for index, cell in enumerate(in_part):
        if not cell["is_code"] and cell["source"].startswith("#"):  # a heading begins a subject
            start = max(start, index)
    quoted = question.question.split("`")[1::2]
    needed = [*_definitions(above, " ".join([step.source, *quoted])), *in_part[start:]]
    return {
        "key": card.key,
        "chapter": lesson.title,
        "notebook": f"notebooks/{path.name}",
        "earlier": in_part[:start],
        "context": [cell for cell in above if cell in needed],
        "experiment": step.source.strip(),
        "is_why": card.why is not None,
        "text": question.question,
        "choices": question.choices,
    }


def _definitions(cells: list[dict[str, Any]], code: str) -> list[dict[str, Any]]:
    """Return the cell that last defined each file, image or object that `code` names."""
    words = set(re.findall(r"[\w.:-]*\w", code))
    if "compose" in words:
        words.add("compose.yaml")
    by_name = {}
    for cell in cells:
        written = parse_writefile(cell["source"])
        files = [written.name] if written and not written.appends else []
        for name in files + _DEFINED_NAME.findall(cell["source"]):
            if cell["is_code"] and name.partition("/")[0] in words:
                by_name[name] = cell
    return list(by_name.values())


def _cells_above(document: dict[str, Any], lesson: Lesson, asked: Step) -> list[dict[str, Any]]:
    """Return the text and code above a question. Only the gaps that were solved are filled."""
    steps = {step.id: step for step in lesson.steps}
    parts = {part.id: part.number for part in lesson.parts}
    done = steps_done(lesson.number)
    cells, part = [], 0
    for cell in learners_form(document)["cells"]:
        cell_id = cell.get("id")
        part = parts.get(cell_id, part)
        if cell_id in (asked.question_id, asked.id):
            break
        if step := steps.get(cell_id):
            source = step.source if cell_id in done else step.shown
        elif cell["cell_type"] == "markdown":
            source = source_with_pictures(cell)
        else:
            continue
        cells.append({"id": cell_id, "part": part, "is_code": bool(step), "source": source.strip()})
    return cells
