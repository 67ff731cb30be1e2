"""What Moodle's worksheets say, in whatever order they come: docs/gradebook.md."""

import os
import re
import zipfile
from pathlib import Path

import pytest

from labkit.grading.review_reason import ReasonKind
from labkit.instructor.gradebook.exports.stale import exported_files
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.lms.moodle_status import delay_text, parse_time
from labkit.instructor.gradebook.operations import cases, returning
from tests.unit.instructor.gradebook.test_gradebook import rows
from tests.unit.instructor.gradebook.test_second_events import (
    FIVE,
    FOUR,
    RULE,
    THREE,
    download,
    policy,
    row,
)

ADA = "Ada_1_assignsubmission_file/"
SENT, NOTHING = "Submitted for grading", "No submission,,5.00,-"
TUESDAY = f'{SENT},,5.00,"Tuesday, 3 November 2026, 10:00 AM"'
FRIDAY = f'{SENT},,5.00,"Friday, 6 November 2026, 9:00 AM"'
LATE_FRIDAY = FRIDAY.replace(SENT, f"{SENT} - 2 days 9 hours late")


def sheet(ada, bo=NOTHING, *, modified=None):
    Path("sheet.csv").write_text(
        "Identifier,Full name,Status,Grade,Maximum grade,Last modified (submission)\n"
        f"Participant 1,Ada,{ada}\nParticipant 2,Bo,{bo}\n"
    )
    if modified:
        os.utime("sheet.csv", (modified, modified))
    return "sheet.csv"


def fill(room, name):
    assert room.labkit("gradebook", "fill", "grades", name, "--zero-missing") == 0
    return [line["Grade"] for line in rows(Path("grades/sheet.filled.csv"))]


def kinds():
    return [case.kind for case in cases.open_cases(GradeDirectory(Path("grades")))]


@pytest.mark.parametrize(
    ("text", "time"),
    [
        ("Tuesday, 3 November 2026, 12:05 AM", "2026-11-03 00:05"),
        ("Tuesday, November 3, 2026, 2:05 PM", "2026-11-03 14:05"),
        ("Dienstag, 3. März 2026, 14:05", "2026-03-03 14:05"),
        ("martes, 3 de noviembre de 2026, 14:05", "2026-11-03 14:05"),
        ("divendres, 3 d’abril 2026, 14:05", "2026-04-03 14:05"),
        ("wtorek, 3 listopada 2026, 14:05", "2026-11-03 14:05"),
        ("Tuesday, 31 November 2026, 14:05", ""),
        ("03/11/2026 14:05", ""),
    ],
)
def test_a_time_is_read_only_if_its_month_is_in_words(text, time):
    assert parse_time(text) == time


def test_a_delay_has_no_dash_at_its_end():
    assert delay_text([f"{SENT} - 1 day 1 hour late -"]) == "1 day 1 hour late"


@pytest.mark.parametrize("has_roster", [True, False])
def test_work_that_only_moodle_has_is_undecided_until_it_is_downloaded(classroom, has_roster):
    download(classroom, ADA, THREE, *(["--roster", sheet(TUESDAY)] * has_roster), modified=1e9)
    assert fill(classroom, sheet(TUESDAY)) == ["3.00", "0.00"]
    assert fill(classroom, sheet(FRIDAY, FRIDAY)) == ["", ""]
    assert "Ada_1: 3 → 3 (undecided)" in classroom.out
    assert kinds() == [ReasonKind.UNSEEN] * 2
    assert classroom.grade("--roster", "sheet.csv") == 0  # the old download again
    assert kinds() == [ReasonKind.UNSEEN] * 2
    download(classroom, ADA, FOUR, modified=2e9)
    assert fill(classroom, "sheet.csv") == ["4.00", ""]


def test_a_download_from_before_the_submission_is_not_taken_for_it(classroom):
    download(classroom, ADA, THREE)
    assert fill(classroom, sheet(FRIDAY.replace("2026", "2096")))[0] == ""
    classroom.grade("--roster", "sheet.csv")
    assert kinds() == [ReasonKind.UNSEEN]


def test_a_groups_newer_submission_is_noticed_without_a_roster(classroom):
    download(classroom, "Red_2_assignsubmission_file/", THREE)
    for status, marks in ((TUESDAY, ["3.00"] * 2), (FRIDAY, [""] * 2)):
        text = Path(sheet(status, status)).read_text().replace("name,", "name,Group,")
        Path("sheet.csv").write_text(text.replace(f",{SENT}", f",Red,{SENT}"))
        assert fill(classroom, "sheet.csv") == marks
    assert kinds() == [ReasonKind.UNSEEN]


def test_a_removed_submission_is_undecided_until_the_instructor_decides(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(TUESDAY))
    assert (fill(classroom, sheet(NOTHING))[0], kinds()) == ("", [ReasonKind.REMOVED])
    classroom.labkit("gradebook", "mark", "grades", "Ada")
    assert fill(classroom, "sheet.csv")[0] == "3.00"


def test_an_older_download_does_not_bring_a_removed_submission_back(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(TUESDAY, modified=2e9))
    older = sheet(TUESDAY, FRIDAY, modified=1e9)
    download(classroom, "Bo_2_assignsubmission_file/", FOUR, "--roster", older)
    assert (classroom.scores, kinds()) == ({"Ada_1": "3", "Bo_2": ""}, [ReasonKind.REMOVED])


def test_a_worksheet_from_before_anybody_handed_in_is_only_a_roster(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(NOTHING))
    assert (classroom.scores["Ada_1"], kinds()) == ("3", [])


def test_the_worksheet_orders_uploads_whatever_their_files_times(classroom):
    download(classroom, ADA, FIVE, "--roster", sheet(TUESDAY), modified=2e9)
    download(classroom, ADA, THREE, "--roster", sheet(FRIDAY), modified=1e9)
    assert (row().final_score, kinds()) == (3, [])
    assert "1 mark has changed; another upload counts:\n  Ada_1: 5 → 3\n" in classroom.out


def test_a_wrong_file_that_was_replaced_is_not_the_later_upload(classroom):
    Path("handed-in", ADA).mkdir(parents=True)
    Path("handed-in", ADA, "essay.pdf").write_text("%PDF")
    classroom.grade("--roster", sheet(TUESDAY))
    download(classroom, ADA, THREE, "--roster", sheet(FRIDAY), modified=1e9)
    assert (row().final_score, kinds()) == (3, [])


@pytest.mark.parametrize(
    ("older", "modified"),
    [(TUESDAY, 3e9), (LATE_FRIDAY, 1e9), (NOTHING, 1e9)],
    ids=["an earlier submission", "before an extension", "before the submission"],
)
def test_an_older_worksheet_undoes_nothing(classroom, older, modified):
    download(classroom, ADA, FIVE, "--roster", sheet(FRIDAY, modified=2e9))
    policy(classroom, RULE)
    assert fill(classroom, sheet(older, modified=modified))[0] == "5.00"
    assert "sheet.csv is older than one that you gave before" in classroom.out
    classroom.grade("--roster", "sheet.csv")
    assert "sheet.csv is older than one that you gave before" in classroom.out
    assert (row().final_score, kinds()) == (5, [])
    assert "Friday" in returning.stored_sheet(GradeDirectory(Path("grades"))).sheet.text


def test_an_older_worksheet_does_not_make_late_work_punctual(classroom):
    download(classroom, ADA, FIVE, "--roster", sheet(LATE_FRIDAY))
    policy(classroom, RULE)
    classroom.grade("--roster", sheet(TUESDAY))
    assert row().final_score == 2


def test_an_older_roster_undoes_nothing_and_a_newer_one_is_announced(classroom):
    for text, modified, score in (("ada\nbo", 2e9, "5"), ("cy\nbo", 1e9, "5"), ("cy\nbo", 3e9, "")):
        Path("class.csv").write_text(f"login\n{text}")
        os.utime("class.csv", (modified, modified))
        classroom.hand_in("ada")
        classroom.hand_in("bo")
        classroom.grade("--roster", "class.csv")
        assert classroom.scores["ada"] == score
    assert "not on the roster:\n  ada: 5 → 5 (undecided)" in classroom.out


def test_work_that_is_newer_than_the_worksheet_is_not_taken_for_punctual(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(TUESDAY), modified=1e9)
    policy(classroom, RULE)
    download(classroom, ADA, FIVE, "--roster", "sheet.csv", modified=2e9)
    assert (row().final_score, kinds()) == (None, [ReasonKind.PENALTY])


def test_no_export_keeps_a_mark_that_has_become_undecided(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(TUESDAY))
    fill(classroom, "sheet.csv")
    classroom.labkit("gradebook", "feedback", "grades")
    classroom.labkit("gradebook", "gradescope", "grades", "Ada")
    Path("grades/results.json").write_text("edited")
    classroom.grade("--roster", sheet(FRIDAY))
    assert not [*Path("grades").glob("*.filled.csv"), *Path("grades").glob("*.zip")]
    assert "feedback.zip had marks that have changed, and was removed" in classroom.out
    assert "results.json has marks that have changed; do not upload it" in classroom.out
    assert Path("grades/results.json").read_text() == "edited"


def test_a_changed_comment_outdates_the_exports_that_have_comments(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(TUESDAY))
    classroom.labkit("gradebook", "mark", "grades", "Ada", "--comment", "Fine.")
    fill(classroom, "sheet.csv")
    classroom.labkit("gradebook", "feedback", "grades")
    classroom.labkit("gradebook", "gradescope", "grades", "Ada")
    Path("grades/results.json").write_text("edited")
    classroom.labkit("gradebook", "mark", "grades", "Ada", "--comment", "Fine.")
    assert Path("grades/feedback.zip").exists()
    classroom.labkit("gradebook", "mark", "grades", "Ada", "--comment", "Good.")
    assert not Path("grades/feedback.zip").exists()
    assert "feedback.zip had comments that have changed, and was removed" in classroom.out
    assert "results.json has comments that have changed; do not upload it" in classroom.out
    assert Path("grades/results.json").read_text() == "edited"
    assert Path("grades/sheet.filled.csv").exists()


def test_an_export_that_was_recorded_without_comments_still_opens(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(TUESDAY))
    classroom.labkit("gradebook", "feedback", "grades")
    record = Path("grades/grader/record.jsonl")
    text, count = re.subn(r', "comments": \{.*?\}', "", record.read_text())
    record.write_text(text)
    assert (count, row().final_score) == (1, 3)


def test_an_export_of_an_earlier_release_is_withdrawn_too(classroom):
    download(classroom, ADA, THREE, "--roster", sheet(TUESDAY))
    record = Path("grades/grader/record.jsonl")
    record.write_text(re.sub(r'"at": "\d{4}', '"at": "2001', record.read_text()))
    for name in ("old.filled.csv", "feedback.zip"):
        exported_files(Path("grades")).write(name, b"3")
        os.utime(f"grades/{name}", (1.1e9, 1.1e9))
    classroom.labkit("gradebook", "mark", "grades", "Ada", "--comment", "Fine.")
    assert Path("grades/old.filled.csv").exists()
    assert not Path("grades/feedback.zip").exists()
    fill(classroom, sheet(FRIDAY))
    assert not Path("grades/old.filled.csv").exists()


def test_feedback_has_no_report_without_a_mark(classroom):
    Path("handed-in", ADA).mkdir(parents=True)
    Path("handed-in", ADA, "essay.pdf").write_text("%PDF")
    classroom.grade("--due", "2026-11-03")
    assert "does not apply" not in classroom.err
    classroom.labkit("gradebook", "feedback", "grades")
    assert "1 left out, need a mark by hand: Ada_1" in classroom.out
    with zipfile.ZipFile("grades/feedback.zip") as archive:
        assert archive.namelist() == []
