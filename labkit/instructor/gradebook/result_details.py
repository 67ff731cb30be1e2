"""The facts about a submission that its result carries for the review and the reports."""

from __future__ import annotations

import hashlib
from dataclasses import replace

from labkit.base.errors import LabkitError
from labkit.grading.reports.result import Result
from labkit.grading.reports.result_json import GradedIncident
from labkit.grading.runner import Grader
from labkit.grading.submissions.attempts import Submission
from labkit.instructor.gradebook.incident_answers import (
    answer_text,
    marker_notes,
    quoted_share,
    shown_texts,
)
from labkit.instructor.gradebook.levels import answered_levels
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.variants import find_offer
from labkit.records.course.incident_question import incident_cells

_MAX_CODE = 20_000


def with_details(grader: Grader, result: Result, submission: Submission) -> Result:
    """Return a result with the facts about its submission that no points depend on."""
    work = hashlib.sha256(submission.data)
    for attachment in submission.attachments:
        work.update(attachment.data)
    exercise = grader.exercise.for_notebook(submission.notebook)
    result = replace(
        result.with_hints(exercise.hint_texts),
        origin=submission.origin,
        code=grader.own_code(submission)[:_MAX_CODE],
        work=work.hexdigest(),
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
