"""Who gets which mark: "The roster" in docs/gradebook.md."""

from labkit.grading.review_reason import ReasonKind, has_reason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.exports.grade_sheet import fill_sheet
from labkit.instructor.gradebook.marks.students import Uploader, assign
from tests.unit.instructor.gradebook.records import Book, mark, save
from tests.unit.instructor.gradebook.test_grade_sheets import (
    ADAS,
    CANVAS,
    MOODLE,
    roster,
    submitted,
)
from tests.unit.instructor.gradebook.test_gradebook import result

CLASS = roster("name,login\nAda Quill,aquill\n")


def assigned(rows, sheet):
    """Return the name whose work counts for each label on the roster."""
    return assign([Uploader(row.student, row.origin) for row in rows], sheet)[0]


def test_a_login_is_surer_than_a_name_and_the_other_submission_is_listed():
    final = Book(
        result(student="Ada Quill"), result(student="aquill", score=4), roster=CLASS
    ).grades()
    assert [(row.student, row.review) for row in final] == [
        ("Ada Quill", ["not assigned on the roster: it may be the work of aquill"]),
        ("aquill", ["may be this student's, not counted: Ada Quill"]),
    ]


def test_of_two_equally_sure_submissions_neither_counts():
    assert assigned([result(student="Ada Quill"), result(student="Quill Ada")], CLASS) == {}


def test_work_counts_before_an_empty_directory_and_a_mark_by_hand_before_both():
    book = Book(
        result(student="Ada Quill"), result(student="aquill", status="missing"), roster=CLASS
    )
    assert [row.origin.login for row in book.grades()] == ["aquill", ""]
    book = Book(result(student="Quill, Ada"), result(student="aquill"))
    mark(book, "Quill, Ada", 4)
    filled = fill_sheet(roster(CANVAS.format("")), book.grades(), column="7301")
    assert filled.data == CANVAS.format("10.00").encode()


def test_a_mark_that_was_set_before_the_submission_came_stays_and_is_reviewed():
    book = Book(result(student="bo"), roster=CLASS)
    mark(book, "aquill", 2)
    save(book, result(student="Ada Quill"))
    row, _ = book.grades()
    assert row.score == 2
    assert "other files were handed in" in row.review[0]


def test_a_mark_stays_and_is_reviewed_if_the_maximum_changes():
    book = Book(result(max=10))
    mark(book, "ann", 3)
    save(book, result())
    (row,) = book.grades()
    assert (row.score, row.review) == (3, ["the mark was set when the maximum was 10"])


def test_a_draft_is_reviewed_unless_it_has_no_file():
    text = MOODLE.format("", "", "").replace("No submission", "Draft (not submitted)")
    sheet = roster(text.replace('"Submitted for grading"', "Draft"))
    final = Book(*ADAS, roster=sheet).grades()
    assert [has_reason(row.review, ReasonKind.DRAFT) for row in final] == [True, False, False]


def test_every_member_gets_the_groups_mark_but_canvas_reaches_only_the_one_who_submitted():
    sheet = roster("id,name,group\n1,Ada,Red Team\n2,Bo,Red Team\n")
    final = Book(submitted("canvas", 2, "redteam"), roster=sheet).grades()
    assert [(row.student, row.score, row.origin.feedback_prefix) for row in final] == [
        ("Ada", 1.5, ""),
        ("Bo", 1.5, "redteam_2_88_"),
    ]


def test_moodles_number_means_nothing_on_another_roster():
    sheet = roster("id,name\n1,Bo Reed\n2,Ada Quill\n")
    assert list(assigned([submitted("moodle", 1, "Ada Quill")], sheet)) == ["Ada Quill"]
    assert list(assigned([submitted("canvas", 1, "renamed")], sheet)) == ["Bo Reed"]


def test_a_group_that_the_worksheet_lacks_is_not_the_participant_with_its_number():
    sheet = roster("Identifier,Full name,Group,Grade,Maximum grade\nParticipant 7,Ada,Red,,4.00\n")
    assert assigned([submitted("moodle", 7, "Blue")], sheet) == {}
    assert list(assigned([submitted("moodle", 7, "Ada")], sheet)) == ["Ada_7"]


def test_a_student_is_found_by_email_in_any_letter_case():
    sheet = roster("name,email\nAda Quill,ada@example.edu\n")
    row = result(origin=Origin(email="Ada@Example.edu"))
    assert assigned([row], sheet) == {"Ada Quill": "ann"}
