"""Written answers: the Markdown cells of an exercise that carry points, which a person marks."""

from __future__ import annotations

import hashlib
import math
import mimetypes
import posixpath
import re
from base64 import b64encode
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import takewhile
from urllib.parse import unquote

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.upgrade import upgrade_hand_in
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.incident_question import ANSWER_ID
from labkit.records.course.notebook_file import Attachment, Cell, Notebook
from labkit.records.course.pictures import DATA_URL

_MAX_TEXT = 20_000
_MAX_PICTURE_BYTES = 8 << 20
_MAX_PICTURE_CHARACTERS = _MAX_PICTURE_BYTES * 11 // 8
"""The limit on one answer's pictures as data URLs, which are over a third longer."""
_PICTURE = re.compile(
    r"""!\[[^\]]{0,500}\]\(<?([^)>"]{1,500})|<img\b[^>]{0,500}?src=["']([^"']{1,500})"""
)


@dataclass(frozen=True, slots=True)
class WrittenAnswer:
    """A question that is worth `points`, with an answer. A final grade adds score and comment."""

    id: str
    question: str
    points: float
    text: str = ""
    score: float | None = None
    comment: str = ""
    pictures: list[str] = field(default_factory=list, repr=False, hash=False)
    """The data URLs of the pictures in the answer."""

    @property
    def digest(self) -> str:
        """A digest of what a mark is given for. Equal answers share it."""
        marked = (self.id, self.points, self.text, *self.pictures)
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


def written_answers(
    exercise: Exercise, submitted: Notebook | None, files: Sequence[Attachment] = ()
) -> list[WrittenAnswer]:
    """Return an answer, possibly empty, for each question of the exercise.

    Students also write in new cells. Those below an answer's cell belong to it, and if it is
    empty or gone, the instructor gets all the Markdown that the student added.
    """
    questions = written_questions(exercise.notebook)
    if submitted is not None and not exercise.was_asked(submitted):
        questions = [question for question in questions if question.id != ANSWER_ID]
    if submitted is None or not questions:
        return questions
    editions = exercise.editions(submitted)
    given = [cell for edition in editions for cell in edition.cells]
    provenance = upgrade_hand_in(submitted)
    given_texts = {cell.normal for cell in given} | provenance.question_cells
    given_pictures = {url for cell in given for url in cell.pictures.values()}
    question_ids = {question.id for question in questions}

    def is_given(cell: Cell) -> bool:
        return cell.normal in given_texts and given_pictures.issuperset(cell.pictures.values())

    def is_added(cell: Cell) -> bool:
        is_answer = (cell.grade_id or cell.id) in question_ids
        return not cell.is_code and not is_answer and not is_given(cell)

    answers = []
    for question in questions:
        cells: list[Cell] = []
        for index, cell in enumerate(submitted.cells):
            if (cell.grade_id or cell.id) == question.id:
                cells += [cell, *takewhile(is_added, submitted.cells[index + 1 :])]
        cells = [cell for cell in cells if not is_given(cell)]
        if not any(cell.normal for cell in cells):
            cells = [cell for cell in submitted.cells if is_added(cell)]
        wording = provenance.questions.get(question.id, question.question)
        answers.append(_answer(replace(question, question=wording), cells, files))
    return answers


def _answer(
    question: WrittenAnswer, cells: Sequence[Cell], files: Sequence[Attachment]
) -> WrittenAnswer:
    """Return the answer in `cells`, with the pictures that they hold or take from `files`."""
    text = "\n\n".join(cell.normal for cell in cells).strip()
    urls = DATA_URL.findall(text)
    for cell in cells:  # an editor may keep a picture whose link was deleted
        links = cell.source + unquote(cell.source)
        urls += [url for name, url in cell.pictures.items() if f"attachment:{name}" in links]
    text = DATA_URL.sub("…", text)
    if len(text) > _MAX_TEXT:
        text = text[:_MAX_TEXT] + "\n… (the rest is in the notebook)"
    paths = {posixpath.normpath(unquote("".join(link).strip())) for link in _PICTURE.findall(text)}
    for file in files:
        if file.path in paths:
            media_type = mimetypes.guess_type(file.path)[0]
            urls += DATA_URL.findall(f"data:{media_type};base64,{b64encode(file.data).decode()}")
    pictures, size = [], 0
    for url in urls:
        size += len(url)
        if size > _MAX_PICTURE_CHARACTERS:
            # The digest keeps two such answers from sharing a mark.
            digest = hashlib.sha256("".join(urls).encode()).hexdigest()[:12]
            text += f"\n… (pictures beyond 8 MiB are only in the submitted file; {digest})"
            break
        pictures.append(url)
    return replace(question, text=text, pictures=pictures)


def written_solutions(exercise: Exercise) -> dict[str, str]:
    """Return the answers of solution.ipynb that the students' notebook lacks, by question.

    The data URLs of an answer's pictures follow its text.
    """
    if not written_questions(exercise.notebook) or not exercise.solution_path.is_file():
        return {}
    answers = written_answers(exercise, exercise.solution())
    own = (answer for answer in answers if answer.text and answer.id != ANSWER_ID)
    return {answer.id: " ".join([answer.text, *answer.pictures]) for answer in own}
