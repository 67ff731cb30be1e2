"""Deciding cases, late work and returning marks on the page, as docs/gradebook.md describes it."""

import io
import zipfile
from contextlib import ExitStack

import pytest

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.resemblance import Pair
from tests.unit.instructor.gradebook.pages.pages import table, text, texts
from tests.unit.instructor.gradebook.records import offering, save
from tests.unit.instructor.gradebook.review.instructor import opened
from tests.unit.instructor.gradebook.test_gradebook import result

pytestmark = pytest.mark.long

SHEET = """\
Identifier,Full name,Email address,Status,Grade,Maximum grade,Grade can be changed
Participant 1,Ada,ada@example.edu,Submitted for grading,,100.00,Yes
Participant 2,Bo,bo@example.edu,Submitted for grading,,100.00,Yes
Participant 3,Cy,cy@example.edu,No submission,,100.00,Yes
"""


@pytest.fixture
def directory(tmp_path):
    return GradeDirectory(tmp_path / "grades")


@pytest.fixture
def page(directory):
    """Provide a function that records results, and opens the page on them."""
    with ExitStack() as stack:

        def open_page(*rows):
            save(directory, *rows)
            return stack.enter_context(opened(directory.path))

        yield open_page


def disputed(student, reason="the saved %check shows more", **changes):
    return result(student=student, score=1.0, review=[offering(3, reason)], **changes)


def moodle(name, number, late="", **changes):
    label = f"{name}_{number}"
    prefix = f"{label}_assignsubmission_file/"
    origin = Origin("moodle", str(number), name, late=late, feedback_prefix=prefix)
    return result(student=label, origin=origin, **changes)


def marks(directory):
    return {row.student: row.final_score for row in directory.grades()}


def options(instructor):
    return texts(instructor.page, ".//button[@class='option']")


def test_each_decision_leads_to_the_next_case_and_can_be_undone(page, directory):
    reason = ReviewReason(ReasonKind.NO_MARK, "it is no notebook")
    unreadable = result(student="cy", status="unreadable", review=[reason])
    instructor = page(disputed("ada"), disputed("bo"), unreadable)
    assert options(instructor.follow("Decide the cases")) == ["1 Give 0"]
    assert options(instructor.press("Give 0")) == [
        "1 Accept the replayed mark → 1",
        "2 Give the saved mark → 3",
    ]
    instructor.press("saved mark", comment="See me.")
    assert instructor.notice == "Decided ada. 1 undecided → 3"
    assert instructor.page.find(".//datalist/option").get("value") == "See me."
    assert "Return the marks" in instructor.press("Set", points="2,5").text
    assert marks(directory) == {"ada": 3, "bo": 2.5, "cy": 0}
    assert texts(instructor.press("Undo").page, ".//h1") == ["bo"]
    assert texts(instructor.press("Undo").page, ".//h1") == ["ada"]
    assert marks(directory) == {"ada": None, "bo": None, "cy": 0}
    instructor.student("cy", "history").press("Take back")
    assert marks(directory)["cy"] is None


def test_the_last_decision_can_be_undone_from_any_later_page(page, directory):
    instructor = page(disputed("ada"), disputed("bo")).student("ada").press("saved mark")
    assert "Last action: Decided ada" in text(instructor.get("late").page.find(".//header"))
    assert texts(instructor.press("Undo").page, ".//h1") == ["ada"]
    assert marks(directory) == {"ada": None, "bo": None}
    assert "Undo" not in instructor.get("late").html


def test_a_refused_form_keeps_what_was_typed(page, directory):
    instructor = page(disputed("ada")).student("ada").press("Set", points="9", comment="Why?")
    assert (instructor.status, marks(directory)) == (409, {"ada": None})
    assert "a number from 0 to 4" in instructor.notice
    instructor.press("Set", points="4")
    assert "Why?" in instructor.student("ada").follow("Student's report").text


def test_a_page_that_is_out_of_date_decides_nothing(page, directory):
    instructor = page(disputed("ada")).student("ada")
    save(directory, disputed("ada", "something else"))
    assert instructor.press("saved mark").status == 409
    assert "Something else" in instructor.text
    assert marks(directory) == {"ada": None}


def test_like_cases_are_decided_together_and_survive_a_regrade(page, directory):
    other = result(student="di", review=[ReviewReason(ReasonKind.FILES, "two notebooks")])
    instructor = page(disputed("ada"), disputed("bo"), disputed("cy"), other).student("ada")
    rows = table(instructor.follow("All 3 together").page.find(".//table"))
    assert [row[1:] for row in rows] == [["1 undecided", "1", "3"]] * 3
    keys = [box.get("value") for box in instructor.page.iterfind(".//input[@name='case']")]
    instructor.press("saved or earlier", case=keys[:2])
    save(directory, disputed("ada", "cell 2 has another output"))
    assert marks(directory) == {"ada": 3, "bo": 3, "cy": None, "di": None}


def test_another_upload_can_be_chosen(page, directory):
    save(directory, result(student="ada", score=4.0), work="first")
    instructor = page(result(student="ada", score=1.0)).student("ada")
    assert "1 Count upload 1 instead → 4" in options(instructor)
    instructor.press("Count upload 1", comment="The first one counts.")
    [row] = directory.grades()
    assert (row.final_score, row.comment) == (4, "The first one counts.")
    instructor.press("Undo")
    [row] = directory.grades()
    assert (row.final_score, row.comment) == (1, "")


def test_a_case_shows_the_failed_checks_beside_the_code(page):
    troubles = [
        {"cell": 2, "error": "NameError: y"},
        {"cell": 6, "error": "no Dockerfile", "is_unrun": True},
    ]
    instructor = page(disputed("ada", code="x = 1", troubles=troubles)).student("ada")
    level = instructor.page.find(".//div[@class='level']")
    assert "open <i> 0 of 2 · does not hold expected <img src=x> found 2" in text(level)
    assert "hidden from the student expected COVERT-EXPECTED" in text(level)
    assert texts(level, "pre") == ["x = 1"]
    assert "cell 2: NameError: y The student never ran cell 6" in instructor.text


def test_a_mark_below_the_saved_check_shows_the_warnings_and_both_outputs(page):
    cell = {"cell": 3, "source": "ls", "saved": "a.txt", "replay": "", "is_failure": False}
    instructor = page(
        disputed("ada", evidence={"warnings": ["typed in a terminal"], "cells": [cell]}),
        disputed("bo", evidence={"cells": []}),
        result(student="cy", status="forbidden", report={"score": 3}),
    )
    shown = instructor.student("ada").text
    assert "typed in a terminal" in shown
    assert "Saved by the student a.txt In the replay (no output)" in shown
    assert "labkit cannot tell" not in shown
    assert "labkit cannot tell" in instructor.student("bo").text
    assert "The checks gave 3 points" in instructor.student("cy").text


def test_a_comment_on_an_answer_is_reused_with_its_points(page, directory):
    rows = [result(student=s, written=[WrittenAnswer("why", "Why?", 2, s * 3)]) for s in "ab"]
    instructor = page(*rows).follow("Mark the written answers")
    instructor.press("Save", points="0,5", comment="Which port?")
    assert instructor.notice == "Answer 1 got 0,5 of 2."  # without a name
    instructor.press("Which port?", comment="Nearly.")
    given = sorted((row.written[0].score, row.written[0].comment) for row in directory.grades())
    assert given == [(0.5, "Which port?"), (0.5, "Which port? Nearly.")]
    assert "1 × got the comment: Which port? Nearly." in instructor.get("report").text


def test_a_late_rule_is_previewed_and_applied_and_can_be_waived(page, directory):
    instructor = page(moodle("Ada", 1, "1 day 2 hours late", score=4.0), moodle("Bo", 2))
    sheet = SHEET.replace("grading", "grading - 1 day 2 hours late", 1)
    instructor.drop(("sheet.csv", sheet.encode())).get("cases").follow("Set a late rule")
    address, form = instructor.form("Apply", percent_per_day="25")
    assert "1 mark would change" in instructor.send(address, f"{form}&preview=yes").html
    assert "must be a number" in instructor.send(address, "percent_per_day=x&preview=yes").html
    assert marks(directory)["Ada_1"] == 4
    assert instructor.send(address, form).notice == "Set the late rule. Ada: 4 → 2"
    instructor.follow("Extend or waive")
    instructor.send(instructor.address, "term=extension&value=1")
    assert marks(directory)["Ada_1"] == 3
    assert "extension: 1 day ·" in instructor.get("late").text
    instructor.follow("Extend or waive")
    assert "W Waive the lateness → 4" in options(instructor)
    instructor.press("Waive")
    assert marks(directory)["Ada_1"] == 4
    assert instructor.get("late").press("Set the deadline", due="soon").status == 409


def test_the_exports_leave_out_what_is_undecided_and_say_so(page):
    instructor = page(moodle("Ada", 1), moodle("Bo", 2, review=[offering(3)])).get("return")
    assert "no sheet to fill" in instructor.text
    instructor.drop(("sheet.csv", SHEET.encode())).get("return")
    assert instructor.text.count("not decided yet (1) Bo") == 2
    assert "Handed in nothing (1) Cy" in instructor.text
    filled = instructor.press("sheet.filled.csv", zero_missing="on").html
    assert [line.split(",")[4] for line in filled.splitlines()[1:]] == ["37.50", "", "0.00"]
    with zipfile.ZipFile(io.BytesIO(instructor.get("return").press("feedback.zip").body)) as zipped:
        assert zipped.namelist() == ["Ada_1_assignsubmission_file/feedback.html"]
    instructor.student("Ada_1").press("Set", points="2")
    assert "1 mark changed since your download Ada" in instructor.get("return").text


def test_the_exports_say_when_they_have_the_mark_of_an_open_case(page):
    ada, bo = moodle("Ada", 1, late="1 day late"), moodle("Bo", 2, review=[offering(3)])
    instructor = page(ada, bo).get("return")
    assert "2 cases. Even so, the files below have the mark of 1 open case." in instructor.text
    instructor.student("Ada_1").press("Set", points="2")
    assert "Still open: 1 case. No undecided mark is exported." in instructor.get("return").text


def test_a_new_comment_on_a_written_answer_outdates_the_downloaded_reports(page):
    instructor = page(moodle("Ada", 1, written=[WrittenAnswer("why", "Why?", 2, "Because.")]))
    instructor.get("answers").press("Save", points="1")
    instructor.get("return").press("feedback.zip")
    assert "changed since" not in instructor.get("return").text
    instructor.get("answers").press("Save", comment="Say why.")
    assert "1 comment changed since your download Ada" in instructor.get("return").text


def test_on_another_platform_the_table_returns_the_marks(page):
    instructor = page(result(student="ada")).get("return")
    assert "ada,03-walls,1.5" in instructor.press("CSV").html
    assert "1 mark is returned" in instructor.get("").text


def test_a_common_mistake_leads_to_its_students(page):
    instructor = page(result(student="ada"), result(student="bo")).get("report")
    assert "2 × 2 ada · bo" in instructor.text
    assert texts(instructor.follow("bo").page, ".//h1") == ["bo"]


def test_similar_submissions_stand_side_by_side_with_the_shared_lines_marked(page):
    results = result(code="a = 1\nown"), result(student="bo", code="own too\nb = 1")
    instructor = page(*results)
    with instructor.server.workspace.directory("").reading() as state:
        state.comparison.pairs = [Pair(results, 0.75, ({0}, {1}))] * 60
    first, *others = instructor.get("similar").page.iter("article")
    assert texts(first, ".//h2") == ["ann", "bo"]
    assert texts(first, ".//mark") == ["a = 1", "b = 1"]
    assert f"{59 - len(others)} less similar pairs" in instructor.text
