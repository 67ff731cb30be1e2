"""The class report and the term's table ("The class report" in docs/gradebook.md)."""

from dataclasses import replace

import pytest

from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.pages.class_report import render_class_report
from labkit.instructor.gradebook.term import GradedExercise, term_table
from tests.unit.instructor.gradebook.pages.pages import parse, table, text
from tests.unit.instructor.gradebook.records import offering
from tests.unit.instructor.gradebook.test_gradebook import result

pytestmark = pytest.mark.long

LONG_TITLE = "the data survives the removal of the container that wrote it"
TITLES = ("端口", LONG_TITLE, "easy")


def graded(student, *wrong_results, **changes):
    """Return a result with a point for each of the three checks whose wrong result is empty."""
    checks = [
        {
            "name": title,
            "title": title,
            "state": "failed" if wrong else "passed",
            "score": 0 if wrong else 1,
            "max": 1,
            "losses": [{"found": wrong}] if wrong else [],
        }
        for title, wrong in zip(TITLES, (*wrong_results, ""), strict=True)
    ]
    score = sum(check["score"] for check in checks)
    return result(student=student, score=score, max=3, report={"checks": checks}, **changes)


def test_the_report_shows_the_marks_and_the_hardest_checks_with_their_wrong_results():
    grades = [
        graded("ada", "", "empty"),
        graded("bo", "8080", "no volume"),
        graded("cy", "", "no volume"),
        graded("di", "", "", submitted_as="a group counts once"),
        graded("ed", "", "", submitted_as="a group counts once"),
    ]
    report = parse(render_class_report([GradedExercise("Volumes", grades)]))
    assert "5 marks, median 2 and mean 2.2 of 3" in text(report)
    assert table(report.find(".//table")) == [
        [LONG_TITLE, "75%", "2 × no volume bo · cy 1 × empty ada"],
        ["端口", "25%", "1 × 8080 bo"],
    ]
    assert [bar.get("width") for bar in report.iterfind(".//td/svg/rect")] == ["75%", "25%"]
    histogram = report.find(".//figure/svg").get("aria-label")
    assert histogram == "1 points: 1. 2 points: 2. 3 points: 2. "
    anonymous = render_class_report([GradedExercise("Volumes", grades)], is_anonymous=True)
    assert table(parse(anonymous).find(".//table"))[0] == [LONG_TITLE, "75%", "2 × no volume"]


def test_an_empty_result_is_named():
    ada = graded("ada", "", "empty")
    [failed] = [check for check in ada.checks if check["losses"]]
    failed["losses"][0]["found"] = ""
    report = parse(render_class_report([GradedExercise("Volumes", [ada])]))
    assert table(report.find(".//table")) == [[LONG_TITLE, "100%", "1 × nothing ada"]]


def test_the_hardest_checks_are_shown_before_written_answers_are_marked():
    grades = [graded("ada", "", "empty", written=[WrittenAnswer("why", "Why?", 2)])]
    report = parse(render_class_report([GradedExercise("Volumes", grades)]))
    assert "No marks yet" in text(report)
    assert table(report.find(".//table")) == [[LONG_TITLE, "100%", "1 × empty ada"]]


def test_the_report_counts_decisions_and_not_accidents_of_the_replay():
    evidence = {"scores": {"端口": 1, LONG_TITLE: 0}}
    disputed = graded("ada", "accident", "empty", evidence=evidence)
    grades = [
        replace(disputed, review=[offering(2, "the saved %check shows more")]),
        replace(disputed, student="given the saved mark", status="marked", score=2),
        replace(disputed, student="given full marks", status="marked", score=3),
        replace(disputed, student="given other points", status="marked", score=2.5),
    ]
    report = parse(render_class_report([GradedExercise("Volumes", grades)]))
    assert "reviewed or marked them: 1. 3 marks, median 2.5" in text(report)
    assert table(report.find(".//table")) == [[LONG_TITLE, "50%", "1 × empty given the saved mark"]]


def student(label, score, platform="moodle", **identity):
    return result(student=label, score=score, origin=Origin(platform, name="Ada", **identity))


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (
            [student("Ada_1", 1, id="1")],
            [student("Ada_7", 2, id="7")],
            [("Ada", "Ada_1", "1", "2", "3")],
        ),
        (
            [student("Ada_1", 1, id="1", email="a@example.edu")],
            [student("Ada_7", 2, id="7")],
            [("Ada", "a@example.edu", "1", "2", "3")],
        ),
        (
            [student("Ada_1", 1, id="1"), student("Ada_2", 2, id="2")],
            [student("Ada_7", 4, id="7")],
            [
                ("Ada", "Ada_1", "1", "–", "1"),
                ("Ada", "Ada_2", "2", "–", "2"),
                ("Ada", "Ada_7", "–", "4", "4"),
            ],
        ),
        (
            [student("Ada_1", 1, "brightspace", id="1")],
            [student("Ada_2", 2, "brightspace", id="2")],
            [("Ada", "1", "1", "–", "1"), ("Ada", "2", "–", "2", "2")],
        ),
    ],
    ids=["by a unique name", "one roster", "namesakes", "numbers that last"],
)
def test_the_term_joins_only_what_is_surely_one_student(first, second, expected):
    assert term_table([GradedExercise("a", first), GradedExercise("b", second)])[1] == expected
