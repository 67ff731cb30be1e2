"""Who gets which mark: "The roster" in docs/gradebook.md."""

from labkit.grading.reports.result import MARKED
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.marks import Mark
from labkit.instructor.gradebook.merging import DRAFT, assign, merge
from tests.unit.instructor.gradebook.test_grade_sheets import ADAS, MOODLE, roster, submitted
from tests.unit.instructor.gradebook.test_gradebook import result

CLASS = roster("name,login\nAda Quill,aquill\n")


def test_a_login_is_surer_than_a_name_and_the_other_submission_is_listed():
    final = merge([result(student="Ada Quill"), result(student="aquill", score=4)], CLASS, {})
    assert [(row.student, row.review) for row in final] == [
        ("Ada Quill", ["not assigned on the roster: it may be the work of aquill"]),
        ("aquill", ["may be this student's, not counted: Ada Quill"]),
    ]


def test_of_two_equally_sure_submissions_neither_counts():
    assert assign([result(student="Ada Quill"), result(student="Quill Ada")], CLASS)[0] == {}


def test_work_counts_before_an_empty_directory_and_a_mark_by_hand_before_both():
    work = result(student="Ada Quill")
    assert assign([work, result(student="aquill", status="missing")], CLASS)[0] == {"aquill": work}
    marked = result(student="Ada Quill", status=MARKED)
    assert assign([marked, result(student="aquill")], CLASS)[0] == {"aquill": marked}


def test_a_mark_that_was_set_before_the_submission_came_stays_and_is_reviewed():
    (row,) = merge([result(student="Ada Quill", work="files")], CLASS, {"aquill": Mark(2)})
    assert row.score == 2
    assert "other files were handed in" in row.review[0]


def test_a_mark_stays_and_is_reviewed_if_the_maximum_changes():
    (row,) = merge([result()], None, {"ann": Mark(3, maximum=10)})
    assert (row.score, row.review) == (3, ["the mark was set when the maximum was 10"])


def test_a_draft_is_reviewed_unless_it_has_no_file():
    text = MOODLE.format("", "", "").replace("No submission", "Draft (not submitted)")
    sheet = roster(text.replace('"Submitted for grading"', "Draft"))
    assert [DRAFT in row.review for row in merge(ADAS, sheet, {})] == [True, False, False]


def test_every_member_gets_the_groups_mark_but_canvas_reaches_only_the_one_who_submitted():
    sheet = roster("id,name,group\n1,Ada,Red Team\n2,Bo,Red Team\n")
    final = merge([submitted("canvas", 2, "redteam")], sheet, {})
    assert [(row.student, row.score, row.origin.feedback_prefix) for row in final] == [
        ("Ada", 1.5, ""),
        ("Bo", 1.5, "redteam_2_88_"),
    ]


def test_moodles_number_means_nothing_on_another_roster():
    sheet = roster("id,name\n1,Bo Reed\n2,Ada Quill\n")
    assert list(assign([submitted("moodle", 1, "Ada Quill")], sheet)[0]) == ["Ada Quill"]
    assert list(assign([submitted("canvas", 1, "renamed")], sheet)[0]) == ["Bo Reed"]


def test_a_group_that_the_worksheet_lacks_is_not_the_participant_with_its_number():
    sheet = roster("Identifier,Full name,Group,Grade,Maximum grade\nParticipant 7,Ada,Red,,4.00\n")
    assert assign([submitted("moodle", 7, "Blue")], sheet)[0] == {}
    assert list(assign([submitted("moodle", 7, "Ada")], sheet)[0]) == ["Ada_7"]


def test_a_student_is_found_by_email_in_any_letter_case():
    sheet = roster("name,email\nAda Quill,ada@example.edu\n")
    row = result(origin=Origin(email="Ada@Example.edu"))
    assert assign([row], sheet)[0] == {"Ada Quill": row}
