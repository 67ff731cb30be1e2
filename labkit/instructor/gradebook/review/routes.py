"""The page's addresses, below its root."""

from __future__ import annotations

from typing import NamedTuple

from labkit.instructor.gradebook.review import (
    answer_pages,
    case_pages,
    exercise_pages,
    late_pages,
    return_pages,
    term_pages,
    upload_pages,
)
from labkit.instructor.gradebook.review.visit import Handler


class Route(NamedTuple):
    """An address, the handler that shows it, and the one that takes its forms."""

    path: str
    show: Handler
    act: Handler | None = None


_EXERCISE = "exercises/{exercise}/"
_STUDENT = _EXERCISE + "students/{student}"
ROUTES = (
    Route("", term_pages.show_term),
    Route("term.{format:csv|xlsx}", term_pages.download_table),
    Route("report", term_pages.show_report),
    Route("incoming/{batch}", upload_pages.show_batch, upload_pages.act_on_batch),
    Route(_EXERCISE, exercise_pages.show_overview),
    Route(_EXERCISE + "report", exercise_pages.show_report),
    Route(_EXERCISE + "similar", exercise_pages.show_similar),
    Route(_EXERCISE + "undo", exercise_pages.to_overview, exercise_pages.undo_action),
    Route(_EXERCISE + "cases", case_pages.show_first_case),
    Route(_EXERCISE + "together/{kind}", case_pages.show_like_cases, case_pages.decide_like_cases),
    Route(_STUDENT, case_pages.show_student, case_pages.act_on_student),
    Route(_STUDENT + "/report", case_pages.show_students_report),
    Route(_EXERCISE + "answers", answer_pages.show_first_answer),
    Route(_EXERCISE + "answers/{answer}", answer_pages.show_answer, answer_pages.mark_answer),
    Route(_EXERCISE + "late", late_pages.show_late_work, late_pages.set_rule),
    Route(_EXERCISE + "return", return_pages.show_exports, return_pages.download_export),
)
