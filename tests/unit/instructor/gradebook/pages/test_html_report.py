"""A student's page in `reports/`, as docs/grading.md and docs/teaching.md describe it."""

import pytest

from labkit.instructor.gradebook.marks.grade import report_view
from labkit.instructor.gradebook.pages.html_report import render
from tests.unit.instructor.gradebook.pages.pages import parse, text, texts
from tests.unit.instructor.gradebook.test_gradebook import result


def page(**changes):
    return parse(render(report_view(result(**changes), "Walls")))


def test_a_failed_check_shows_its_verdicts_and_the_students_cell():
    check = page().find(".//section[@class='failed']")
    assert "0 of 2 · does not hold" in text(check)
    assert texts(check, ".//tr") == ["expected <img src=x>", "found 2", "look with docker ps"]
    assert texts(check, "pre") == ["x = '<script>alert(1)</script>'"]


def test_the_page_has_the_comment_the_failed_cells_the_notes_and_the_images():
    report = page(
        comment="See me.",
        troubles=[{"cell": 4, "error": "No such container: web"}],
        notes=["a given cell was edited"],
        report={"checks": [], "images": {"busybox": "sha256:12"}},
    )
    assert texts(report, ".//section") == [
        "Your instructor's comment See me.",
        "Cells that did not run to their end cell 4 No such container: web",
        "Notes a given cell was edited",
        "Images busybox: sha256:12",
    ]


def test_the_earned_mark_the_penalty_and_the_bonus_stand_apart():
    report = page(score=2.5, earned=3.0, adjustments={"1 day late": -1.0, "bonus": 0.5})
    assert "2.5 of 4 earned: 3, 1 day late: -1, bonus: +0.5" in text(report)


@pytest.mark.parametrize(("status", "is_shown"), [("timeout", True), ("partial", False)])
def test_the_reason_is_shown_if_the_run_itself_failed(status, is_shown):
    assert ("THE REASON" in text(page(status=status, reason="THE REASON"))) is is_shown
