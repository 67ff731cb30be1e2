"""A grade as the results.json of Gradescope's autograder."""

from __future__ import annotations

from typing import NotRequired, TypedDict

from labkit.grading.reports.result_json import GradedCheck
from labkit.instructor.gradebook.marks.grade import Grade, report_view


class GradescopeTest(TypedDict):
    name: str
    number: NotRequired[str]
    score: float
    max_score: float
    status: NotRequired[str]
    output: str
    visibility: NotRequired[str]


class GradescopeResults(TypedDict):
    score: float
    execution_time: int
    output: str
    output_format: str
    test_output_format: str
    test_name_format: str
    visibility: str
    stdout_visibility: str
    tests: list[GradescopeTest]


def gradescope_results(row: Grade) -> GradescopeResults:
    """Return the document. Gradescope requires a score, so an undecided or missing one is 0."""
    view = report_view(row, "")
    lines = [view["reason"], view["adjustments"], row.comment, *row.notes]
    lines += [f"cell {trouble['cell']}: {trouble['error']}" for trouble in row.troubles]
    score = None if row.is_undecided else row.score
    if score is None:
        lines.insert(0, "The 0 is not final: an instructor must review this submission.")
    checks = row.checks if score is not None else []
    tests = [_test(number, entry) for number, entry in enumerate(checks, 1)]
    for number, answer in enumerate(row.written, 1):
        if score is not None and answer.score is not None:
            test = GradescopeTest(
                name=f"written question {number}",
                output=answer.comment,
                score=answer.score,
                max_score=answer.points,
            )
            tests.append(test)
    return GradescopeResults(
        score=score or 0,
        execution_time=round(row.seconds),
        output="\n".join(filter(None, lines)),
        output_format="text",
        test_output_format="text",
        test_name_format="text",
        visibility="visible",
        stdout_visibility="hidden",
        tests=tests,
    )


def _test(number: int, entry: GradedCheck) -> GradescopeTest:
    test = GradescopeTest(
        name=entry["title"],
        number=str(number),
        score=entry["score"],
        max_score=entry["max"],
        status="passed" if entry["state"] == "passed" else "failed",
        output="\n".join(
            f"expected {loss['expected']}, found {loss['found']}" for loss in entry["losses"]
        ),
    )
    if entry.get("hidden"):
        test |= {"name": "a hidden check", "output": "", "visibility": "after_published"}
    return test
