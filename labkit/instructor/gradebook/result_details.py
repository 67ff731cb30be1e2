"""The facts about a submission that its result carries for the review and the reports."""

from __future__ import annotations

import re
from dataclasses import replace

from labkit.base.errors import LabkitError
from labkit.grading.reports.result import Result
from labkit.grading.reports.result_json import AnsweredLevel, GradedIncident
from labkit.grading.runner import Grader
from labkit.grading.submissions.attempts import Submission
from labkit.instructor.gradebook.incident_answers import (
    answer_text,
    marker_notes,
    quoted_share,
    shown_texts,
)
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.variants import find_offer
from labkit.records.course.incident_question import incident_cells
from labkit.records.course.notebook_file import Notebook
from labkit.records.course.upgrade_marks import levels_by_cell

_MAX_CODE = 20_000
_HEADING = re.compile(r"(?m)^## +(.+)")
_MAX_ANSWER = 8000


def with_details(grader: Grader, result: Result, submission: Submission) -> Result:
    """Return a result with the facts about its submission that no points depend on."""
    exercise = grader.exercise.for_notebook(submission.notebook)
    result = replace(
        result.with_hints(exercise.hint_texts),
        code=grader.own_code(submission)[:_MAX_CODE],
        levels=answered_levels(exercise, submission.notebook) if submission.notebook else [],
        written=grader.written_answers(submission),
        hints_read=submission.receipt.hints if submission.receipt else None,
    )
    return _with_incidents(grader, result, submission, exercise)


def _with_incidents(
    grader: Grader, result: Result, submission: Submission, exercise: Exercise
) -> Result:
    """Return a result with the student's variants, and what their written answer needs."""
    seed, cells = grader.seed_for(submission.notebook), incident_cells(exercise.notebook)
    variants = grader.variants_for(submission) if submission.notebook else {}
    incidents, notes, shown = [], [], []
    for name, recorded in variants.items():
        try:
            offer = find_offer(name, exercise.folder)
            drill = offer.drill(seed, recorded)
        except LabkitError:  # a mistake in the exercise, which its checks report
            continue
        checks = [check.name for check in exercise.checks if check.cell in cells[name]]
        incidents.append(GradedIncident(name=name, variant=drill.names[0], checks=checks))
        if drill.names[0] in offer.withdrawn and result.status != "blank":
            incidents[-1]["is_withdrawn"] = True
        if answer_text(result.written):
            notes.append(marker_notes(drill))
            shown += shown_texts(name, drill)
    return replace(
        result,
        incidents=incidents,
        incident_answer="\n\n".join(notes),
        quoted_share=quoted_share(answer_text(result.written), shown),
    )


def answered_levels(exercise: Exercise, submitted: Notebook) -> list[AnsweredLevel]:
    """Return the code that a student wrote under each `##` heading, with the checks that judge it.

    A cell that the student added belongs to the level of the exercise's cell above it.
    """
    levels = [AnsweredLevel(title="", answer="", checks=[])]
    level_of: dict[str, AnsweredLevel] = {}  # by a cell's grade ID, or else its text
    edition = exercise.editions(submitted)[0]
    numbers, numbered = levels_by_cell(edition.document), {}
    for cell in edition.cells:
        if not cell.is_code and (headings := _HEADING.findall(cell.source)):
            levels.append(AnsweredLevel(title=headings[-1].strip(), answer="", checks=[]))
        if cell.id in numbers:
            numbered[numbers[cell.id]] = levels[-1]
        if cell.grade_id or not cell.is_code:
            level_of.setdefault(cell.grade_id or cell.normal, levels[-1])
    own_code, level = set(exercise.own_code(submitted)), levels[0]
    for cell in submitted.cells:
        level = level_of.get(cell.grade_id or cell.normal, level)
        if cell.is_code and cell.normal in own_code:
            level["answer"] = f"{level['answer']}\n\n{cell.normal}".lstrip()[:_MAX_ANSWER]
    for check in exercise.checks:
        if owner := level_of.get(check.cell) or numbered.get(check.level or 0):
            owner["checks"].append(check.name)
    return [level for level in levels if level["answer"] or level["checks"]]
