"""The review page, as docs/gradebook.md describes it."""

import shlex
from pathlib import Path

import pytest

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook.marks.grade import ABSENT, MARKED
from labkit.instructor.gradebook.pages.review_page import render_review
from labkit.instructor.gradebook.record.facts import Basis
from labkit.instructor.gradebook.record.record import Record
from labkit.instructor.gradebook.resemblance import Pair
from tests.unit.instructor.gradebook.pages.pages import parse, table, text, texts
from tests.unit.instructor.gradebook.records import offering
from tests.unit.instructor.gradebook.test_gradebook import result


def case(**changes):
    row = result(**{"review": [ReviewReason(ReasonKind.OTHER, "a reason")], **changes})
    row.basis = Basis(replayed=row.checks_score)
    return row


def page(*grades, pairs=(), out=Path("/grades"), is_served=False):
    return parse(render_review("Walls", out, grades, pairs, Record(), is_served=is_served))


def article(row, **options):
    return page(row, **options).find(".//article")


def test_cases_without_a_mark_come_first_and_each_leads_to_the_next():
    review = page(case(review=[offering(3.0)]), case(student="bo", status="unreadable"), result())
    assert table(review.find(".//table")) == [
        ["bo", "no mark", "", "a reason"],
        ["ann", "1.5 of 4, undecided", "3", "a reason"],
    ]
    first, last = review.findall(".//main/article")
    assert first.find("nav/a[.='next']").get("href") == f"#{last.get('id')}"
    assert "next" not in texts(last, "nav/a")


def test_saved_marks_are_offered_only_if_a_case_has_one():
    assert "Give the saved or earlier marks" in text(
        page(case(review=[offering(0.0)]), is_served=True)
    )
    assert "Give the saved or earlier marks" not in text(page(case(), is_served=True))


def test_absent_and_decided_students_are_listed_apart_from_the_cases():
    review = page(
        result(),
        result(student="bo", status="missing", reason=ABSENT),
        result(student="cy", status=MARKED, reason="by hand", comment="See me."),
    )
    assert "Nothing is left" in text(review)
    assert "Handed in nothing bo Set by hand" in text(review)
    assert table(review.find(".//table")) == [["cy", "1.5 of 4", "by hand", "See me."]]


def test_a_case_shows_the_reasons_the_failed_checks_and_the_code():
    shown = article(case(code="x = 1", troubles=[{"cell": 2, "error": "NameError: y"}]))
    assert texts(shown, "ul/li") == ["a reason"]
    results = texts(shown, "div/ul/li")
    assert "✘ open <i>: 0 of 2 Expected <img src=x> Found 2" in results
    assert "✘ COVERT (hidden): 0 of 2 Expected COVERT-EXPECTED Found" in results
    for detail in ("cell 2: NameError: y", "x = 1", "Attempt 1 of 1"):
        assert detail in text(shown)


def test_a_mark_below_the_saved_check_shows_the_warnings_and_both_outputs():
    cell = {"cell": 3, "source": "ls", "saved": "a.txt", "replay": "", "is_failure": False}
    shown = article(case(evidence={"warnings": ["typed in a terminal"], "cells": [cell]}))
    assert "typed in a terminal" in text(shown)
    assert texts(shown, "div/div") == ["Saved by the student a.txt", "In the replay (no output)"]
    assert "labkit cannot tell" not in text(shown)
    assert "labkit cannot tell" in text(article(case(evidence={"cells": []})))


def test_a_member_of_a_group_links_to_the_groups_notebook(tmp_path):
    (tmp_path / "notebooks").mkdir()
    (tmp_path / "notebooks/red.ipynb").touch()
    links = article(case(submitted_as="red", notebook="red.ipynb"), out=tmp_path).iterfind("p/a")
    assert [link.get("href") for link in links] == ["reports/ann.html", "notebooks/red.ipynb"]


@pytest.mark.parametrize(
    ("changes", "buttons"),
    [
        ({}, {"replayed": "Accept the replayed mark: 1.5"}),
        (
            {"review": [offering(3)]},
            {"saved": "Give the saved mark: 3", "replayed": "Accept the replayed mark: 1.5"},
        ),
        ({"earned": 2.0}, {"replayed": "Accept the replayed mark: 2"}),
        (
            {"status": MARKED},
            {"keep": "Keep the mark: 1.5", "replayed": "Give the replayed mark: 1.5"},
        ),
        ({"status": "unreadable"}, {"zero": "Give 0"}),
    ],
    ids=["replayed", "saved", "before a penalty", "set by hand", "no mark"],
)
def test_the_buttons_offer_the_marks_that_a_case_has(changes, buttons):
    first, *others, last = article(case(**changes), is_served=True).iter("button")
    assert first.get("value") == "points"  # the one that Enter presses
    assert last.get("value") == "comment"
    assert {button.get("value"): text(button) for button in others} == buttons


def test_without_a_server_a_case_has_its_command_instead_of_buttons():
    shown = article(case(student="-Ada Q"))
    assert shown.find(".//button") is None
    (command,) = texts(shown, "pre[@class='command']")
    assert shlex.split(command) == ["labkit", "gradebook", "mark", "/grades", "--", "-Ada Q"]
    assert "To accept the mark" in text(shown)


def test_a_case_without_a_mark_says_what_the_checks_gave():
    shown = text(article(case(status="forbidden", report={"score": 3})))
    assert "The checks gave 3 points" in shown
    assert "run this with the points" in shown


def test_similar_submissions_stand_side_by_side_with_the_shared_lines_marked():
    results = result(code="a = 1\nown"), result(student="bo", code="own too\nb = 1")
    pair = Pair(results, 0.75, ({0}, {1}))
    review = page(pairs=[pair])
    assert texts(review, ".//article//h3") == ["ann", "bo"]
    assert texts(review, ".//mark") == ["a = 1", "b = 1"]
    assert "not shown" not in text(review)
    crowded = page(pairs=[pair] * 60)
    assert f"{60 - len(crowded.findall('.//article'))} less similar pairs" in text(crowded)


def test_a_failure_of_a_cell_that_the_student_never_ran_is_labelled():
    troubles = [{"cell": 6, "error": "no Dockerfile", "source": "", "is_unrun": True}]
    assert "The student never ran cell 6" in text(article(case(troubles=troubles)))
