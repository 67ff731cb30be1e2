"""Written answers: the Markdown cells of an exercise that carry points, which a person marks."""

from __future__ import annotations

import hashlib
import math
from dataclasses import dataclass, replace
from itertools import takewhile

from labkit.base.errors import InvalidParameter
from labkit.coursefiles.notebook_file import Cell, Notebook, read_notebook
from labkit.judging.exercise import Exercise

__all__ = ["WrittenAnswer", "written_answers", "written_questions", "written_solutions"]

_MAX_TEXT = 20_000


@dataclass(frozen=True, slots=True)
class WrittenAnswer:
    """A question that is worth `points`, with an answer. A final grade adds score and comment."""

    id: str
    question: str
    points: float
    text: str = ""
    score: float | None = None
    comment: str = ""

    @property
    def digest(self) -> str:
        """A digest of what a mark is given for. Equal answers share it."""
        marked = (self.id, self.points, self.text)
        return hashlib.sha256(ascii(marked).encode()).hexdigest()[:24]


def written_questions(notebook: Notebook) -> list[WrittenAnswer]:
    """Return the questions of an exercise's notebook. Raises InvalidParameter for a faulty one.

    The wording of a question is the nearest Markdown cell above the cell for its answer.
    """
    questions: dict[str, WrittenAnswer] = {}
    wording = ""
    for number, cell in enumerate(notebook.cells, 1):
        if not cell.points:
            if cell.kind == "markdown":
                wording = cell.normal
            continue
        try:
            points = float(cell.points)
        except ValueError:
            points = math.nan
        if cell.kind != "markdown" or not 0 < points < math.inf:
            raise InvalidParameter(
                f"cell {number} of the exercise cannot carry {cell.points!r} points",
                hint="give a Markdown cell a tag such as points-3; checks.py gives points for code",
            )
        name = cell.grade_id or cell.id
        if not name or name in questions:
            raise InvalidParameter(
                f"the written answer in cell {number} of the exercise has no ID of its own",
                hint="replace it with a new cell in JupyterLab, or give it a new grade_id",
            )
        questions[name] = WrittenAnswer(name, wording, points)
    return list(questions.values())


def written_answers(exercise: Exercise, submitted: Notebook | None) -> list[WrittenAnswer]:
    """Return an answer, possibly empty, for each question of the exercise.

    Students also write in new cells. Those below an answer's cell belong to it, and if it is
    empty or gone, the instructor gets all the Markdown that the student added.
    """
    questions = written_questions(exercise.notebook)
    if submitted is None or not questions:
        return questions
    editions = exercise.editions(submitted)
    given_texts = {cell.normal for edition in editions for cell in edition.cells}
    question_ids = {question.id for question in questions}

    def is_added(cell: Cell) -> bool:
        is_answer = (cell.grade_id or cell.id) in question_ids
        return not cell.is_code and not is_answer and cell.normal not in given_texts

    answers = []
    for question in questions:
        cells: list[Cell] = []
        for index, cell in enumerate(submitted.cells):
            if (cell.grade_id or cell.id) == question.id:
                cells += [cell, *takewhile(is_added, submitted.cells[index + 1 :])]
        texts = [cell.normal for cell in cells if cell.normal not in given_texts]
        if not any(texts):
            texts = [cell.normal for cell in submitted.cells if is_added(cell)]
        text = "\n\n".join(texts).strip()
        if len(text) > _MAX_TEXT:
            text = text[:_MAX_TEXT] + "\n… (the rest is in the notebook)"
        answers.append(replace(question, text=text))
    return answers


def written_solutions(exercise: Exercise) -> dict[str, str]:
    """Return the answers of solution.ipynb that the students' notebook lacks, by question."""
    if not written_questions(exercise.notebook) or not exercise.solution_path.is_file():
        return {}
    answers = written_answers(exercise, read_notebook(exercise.solution_path))
    return {answer.id: answer.text for answer in answers if answer.text}
