"""A student's answer to each level of an exercise, for the review page."""

from __future__ import annotations

import re

from labkit.grading.reports.result_json import AnsweredLevel
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Notebook

_HEADING = re.compile(r"(?m)^## +(.+)")
_LEVEL = re.compile(r"Level (\d+)\b")
_MAX_ANSWER = 8000


def answered_levels(exercise: Exercise, submitted: Notebook) -> list[AnsweredLevel]:
    """Return the code that a student wrote under each `##` heading, with the checks that judge it.

    A cell that the student added belongs to the level of the exercise's cell above it.
    """
    levels = [AnsweredLevel(title="", answer="", checks=[])]
    level_of: dict[str, AnsweredLevel] = {}  # by a cell's grade ID, or else its text
    for cell in exercise.editions(submitted)[0].cells:
        if not cell.is_code and (headings := _HEADING.findall(cell.source)):
            levels.append(AnsweredLevel(title=headings[-1].strip(), answer="", checks=[]))
        if cell.grade_id or not cell.is_code:
            level_of.setdefault(cell.grade_id or cell.normal, levels[-1])
    own_code, level = set(exercise.own_code(submitted)), levels[0]
    for cell in submitted.cells:
        level = level_of.get(cell.grade_id or cell.normal, level)
        if cell.is_code and cell.normal in own_code:
            level["answer"] = f"{level['answer']}\n\n{cell.normal}".lstrip()[:_MAX_ANSWER]
    numbered = {int(match[1]): each for each in levels if (match := _LEVEL.match(each["title"]))}
    for check in exercise.checks:
        if owner := level_of.get(check.cell) or numbered.get(check.level or 0):
            owner["checks"].append(check.name)
    return [level for level in levels if level["answer"] or level["checks"]]
