"""Another upload, another correction, another click: docs/gradebook.md and docs/courses.md."""

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.decisions import choices, chosen
from labkit.instructor.gradebook.marks.history import history
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.review.instructor import opened

pytestmark = pytest.mark.long

FIVE, FOUR, THREE = (f"record('words', {words})" for words in (["cat", "dog"], ["cat"], []))
WORKSHEET = (
    "Identifier,Full name,Status,Grade,Maximum grade,Last modified (submission)\n"
    'Participant 1,Ada Quill,"Submitted for grading{}",,5.00,"{}"\n'
)
ON_TIME = WORKSHEET.format("", "Tuesday, 3 November 2026, 10:00 AM")
LATE = WORKSHEET.format(" - 5 days 1 hour late", "Monday, 9 November 2026, 1:10 AM")
MOODLE = "Ada Quill_1_assignsubmission_file"
RULE = '[late]\npercent_per_day = 20\nzero_after_days = 3\ndeducted_by = "labkit"\n'


def download(room, name, words, *options, modified=None):
    """Grade a download with one notebook, whose path begins with `name`."""
    shutil.rmtree("handed-in", ignore_errors=True)
    path = Path(f"handed-in/{name}{tiny.NAME}.ipynb")
    room.write(path, f"'own'\n{tiny.SUM}", words)
    if modified:
        os.utime(path, (modified, modified))
    assert room.grade(*options) == 0


def correct(room, old, new):
    """Let the checks want another word, and grade again."""
    checks = room.exercise / "checks.py"
    checks.write_text(checks.read_text().replace(old, new))
    room.write(room.exercise / "solution.ipynb", words="record('words', 'cat dog emu fox')")
    assert room.grade() == 0


def policy(room, text):
    Path("policy.toml").write_text(text)
    assert room.labkit("gradebook", "policy", "grades", "policy.toml") == 0


def sheet(text):
    Path("sheet.csv").write_text(text)
    return "sheet.csv"


def row():
    return GradeDirectory(Path("grades")).grades()[0]


def click(choice, *, is_bulk=False):
    GradeDirectory(Path("grades")).add(chosen(row(), choice, "", None, is_bulk=is_bulk))


def test_a_correction_judges_the_newest_upload_although_an_older_download_is_given(classroom):
    download(classroom, "ada_41_9001_", THREE)
    download(classroom, "ada_41_9050_", FOUR)
    download(classroom, "ada_41_9001_", THREE)
    correct(classroom, "dog", "cat")
    assert (classroom.scores, classroom.review) == ({"ada_41": "5"}, {})
    assert "ada_41: 4 → 5" in classroom.out


def test_a_lower_newer_upload_counts_if_the_platform_says_that_it_is_newer(classroom):
    download(classroom, "ada_41_9050_", THREE)
    download(classroom, "ada_41_9001_", FIVE)
    assert (classroom.scores, classroom.review, classroom.graded) == ({"ada_41": "3"}, {}, [])


def test_a_lower_upload_that_is_newer_only_by_its_files_time_is_undecided(classroom):
    download(classroom, "ada/", FIVE, modified=1e9)
    download(classroom, "ada/", THREE, modified=2e9)
    assert classroom.scores == {"ada": ""}
    assert list(choices(row()).values()) == [
        "Give the earlier mark: 5",
        "Accept the replayed mark: 3",
    ]


def test_a_fresh_copy_of_an_old_download_is_not_new(classroom):
    for words, modified in ((THREE, 1e9), (FOUR, 1.1e9), (THREE, 1.2e9)):
        download(classroom, "ada/", words, modified=modified)
    assert (classroom.scores, classroom.review) == ({"ada": "4"}, {})


def test_a_zero_for_a_wrong_upload_offers_the_mark_of_the_right_one(classroom):
    Path("handed-in").mkdir()
    Path("handed-in/ada_41_9001_essay.pdf").write_text("%PDF")
    classroom.grade()
    classroom.labkit("gradebook", "mark", "grades", "ada_41", 0)
    report = Path("grades/reports/ada_41.html").read_text()
    assert ("attempt none" in report, "no mark" in report) == (False, False)
    download(classroom, "ada_41_9002_", FOUR)
    assert list(choices(row()).values()) == ["Keep the mark: 0", "Give the replayed mark: 4"]
    click("replayed")
    assert (row().final_score, row().is_set_by_hand) == (4, False)


def test_no_action_on_many_touches_a_mark_by_hand(classroom):
    download(classroom, "ada/", FIVE)
    classroom.labkit("gradebook", "mark", "grades", "ada", 3.5)
    correct(classroom, "dog", "emu")
    assert (row().score, classroom.scores) == (3.5, {"ada": ""})
    assert "points before" not in Path("grades/reports/ada.html").read_text()
    for choice in ("saved", "replayed", "zero"):
        with pytest.raises(InvalidParameter, match="by hand"):
            click(choice, is_bulk=True)


def test_a_mark_by_hand_stands_if_a_correction_leaves_the_checks_points(classroom):
    download(classroom, "ada/", THREE)
    classroom.labkit("gradebook", "mark", "grades", "ada", 3.5)
    correct(classroom, "dog", "emu")
    assert (classroom.scores, classroom.review) == ({"ada": "3.5"}, {})


def test_a_second_fall_is_measured_from_the_accepted_one(classroom):
    download(classroom, "ada/", FIVE)
    correct(classroom, "dog", "emu")
    click("replayed")
    correct(classroom, "cat", "fox")
    assert (classroom.scores, row().saved_score) == ({"ada": ""}, 4)


def test_giving_everybody_their_earlier_mark_does_not_decide_an_unknown_delay(classroom):
    download(classroom, "ada_LATE_41_9001_", FIVE)
    policy(classroom, RULE)
    click("saved", is_bulk=True)
    assert row().is_undecided
    correct(classroom, "dog", "emu")
    click("saved", is_bulk=True)
    assert (row().score, row().final_score) == (5, None)


def test_earlier_marks_that_all_were_given_give_way_to_a_higher_replay(classroom):
    download(classroom, "ada/", FOUR)
    correct(classroom, "cat", "emu")
    click("saved", is_bulk=True)
    correct(classroom, "emu", "cat")
    correct(classroom, "dog", "cat")
    click("saved", is_bulk=True)
    assert row().final_score == 5


@pytest.mark.parametrize(
    ("late", "score"), [(FOUR, "4"), (FIVE, "4")], ids=["the same work", "better work"]
)
def test_a_late_copy_never_costs_punctual_work(classroom, late, score):
    download(classroom, "Quiz_ada_attempt_2026-11-08-10-00-00_", late, "--due", "2026-11-03")
    policy(classroom, RULE)
    assert list(classroom.scores.values()) == ["0"]
    download(classroom, "Quiz_ada_attempt_2026-11-03-10-00-00_", FOUR)
    assert (list(classroom.scores.values()), classroom.review) == ([score], {})


def test_a_late_copy_counts_if_it_is_worth_more_after_its_penalty(classroom):
    download(classroom, "Quiz_ada_attempt_2026-11-03-10-00-00_", THREE, "--due", "2026-11-03")
    policy(classroom, RULE)
    download(classroom, "Quiz_ada_attempt_2026-11-04-10-00-00_", FIVE)
    assert (row().earned, row().final_score) == (5, 4)


def test_a_penalty_on_points_by_hand_stops_at_the_punctual_mark(classroom):
    download(classroom, "Quiz_ada_attempt_2026-11-03-10-00-00_", THREE, "--due", "2026-11-03")
    download(classroom, "Quiz_ada_attempt_2026-11-08-10-00-00_", FIVE)
    classroom.labkit("gradebook", "mark", "grades", row().student, 4.5)
    policy(classroom, RULE)
    assert row().final_score == 3


@pytest.mark.parametrize("late", [FOUR, FIVE], ids=["the same work", "better work"])
def test_moodles_later_worksheet_does_not_make_earlier_work_late(classroom, late):
    download(classroom, f"{MOODLE}/", FOUR, "--roster", sheet(ON_TIME))
    policy(classroom, RULE)
    download(classroom, f"{MOODLE}/", late, "--roster", sheet(LATE))
    assert row().final_score == 4


def test_an_old_worksheet_does_not_make_later_work_punctual(classroom):
    download(classroom, f"{MOODLE}/", THREE, "--roster", sheet(ON_TIME))
    policy(classroom, RULE)
    download(classroom, f"{MOODLE}/", FIVE, "--roster", sheet(ON_TIME))
    classroom.labkit("gradebook", "fill", "grades", sheet(LATE))
    assert ",3.00," in Path("grades/sheet.filled.csv").read_text()


def test_a_late_rule_needs_moodles_worksheet(classroom):
    download(classroom, f"{MOODLE}/", FIVE)
    policy(classroom, RULE)
    assert "no worksheet from Moodle" in row().doubts[0]
    classroom.labkit("gradebook", "fill", "grades", sheet(ON_TIME))
    assert classroom.scores == {"Ada Quill_1": "5"}


def test_a_date_that_we_cannot_read_is_not_punctual(classroom):
    download(classroom, "31001-5 - Ada Quill - 4 nov. 2026 10h00/", FIVE, "--due", "2026-11-03")
    assert "a date in another language" in row().doubts[0]


def test_days_that_were_given_for_one_late_upload_do_not_price_the_next(classroom):
    download(classroom, "ada_LATE_41_9001_", THREE)
    policy(classroom, f"{RULE}[days_late]\nada_41 = 1")
    assert classroom.scores == {"ada_41": "2"}
    download(classroom, "ada_LATE_41_9002_", FIVE)
    assert "late by an unknown time" in classroom.review["ada_41"]


@pytest.mark.parametrize(("who", "score"), [("", ""), ("labkit", "4"), ("platform", "5")])
def test_a_penalty_is_not_exported_until_it_is_known_who_deducts(classroom, who, score):
    download(classroom, "ada_LATE_41_9001_", FIVE)
    setting = f'deducted_by = "{who}"' if who else ""
    policy(classroom, f"[late]\npercent_per_day = 20\n{setting}\n[days_late]\nada_41 = 1")
    assert classroom.scores == {"ada_41": score}
    assert ("Canvas may deduct for lateness too" in classroom.out) == (not who)


@pytest.mark.parametrize("in_course", [True, False])
def test_due_is_in_the_zone_of_the_course_or_else_of_the_machine(classroom, monkeypatch, in_course):
    if in_course:
        classroom.exercise = shutil.copytree(classroom.exercise, f"cs/exercises/{tiny.NAME}")
        course = 'id = "cs"\ntitle = "cs"\ntimezone = "America/Chicago"\n'
        Path("cs/course.toml").write_text(f'{course}[[weeks]]\nexercises = ["{tiny.NAME}"]')
    for student, moment in (("ada", "2026-11-04 03:00:00"), ("bo", "2026-11-04 06:00:00")):
        classroom.write(f"handed-in/{student}/{tiny.NAME}/{tiny.NAME}.ipynb", repr(student))
        Path(f"handed-in/{student}/{tiny.NAME}/timestamp.txt").write_text(f"{moment} UTC")
    try:
        with monkeypatch.context() as patch:
            patch.setenv("TZ", "Asia/Tokyo" if in_course else "America/Chicago")
            time.tzset()
            classroom.grade("--due", "2026-11-03 23:59")
    finally:
        time.tzset()
    assert [grade.origin.late for grade in GradeDirectory(Path("grades")).grades()] == [
        "",
        "late, at 2026-11-04 00:00:00",
    ]


def test_the_history_tells_each_event_in_order(classroom):
    download(classroom, "ada_41_9001_", FIVE)
    correct(classroom, "dog", "emu")
    click("saved")
    directory = GradeDirectory(Path("grades"))
    events = history(directory.grades()[0], directory.record)
    assert [event.text for event in events] == [
        f"Upload 1 was read: 1 of 1 ({tiny.NAME}.ipynb)",
        "Upload 1 got 5",
        "The class was graded with this version of the exercise and these options",
        "Upload 1 got 4: the exercise was corrected",
        "You set the mark to 5.",
    ]
    assert [bool(event.reversible) for event in events] == [False] * 4 + [True]


def test_a_stored_upload_that_is_damaged_is_outdated_until_its_download_is_given_again(classroom):
    download(classroom, "ada/", FOUR)
    shutil.copytree("handed-in", "first")
    for path in Path("grades/grader/uploads").iterdir():
        path.write_bytes(b"")
    download(classroom, "bo/", THREE)
    correct(classroom, "dog", "cat")
    assert classroom.scores["ada"] == ""
    assert "grade their download again: ada" in classroom.out
    shutil.copytree("first", "handed-in", dirs_exist_ok=True)
    classroom.grade()
    assert classroom.scores["ada"] == "5"


def test_a_file_that_is_nobodys_is_named(classroom):
    classroom.hand_in("ada")
    Path("handed-in/notes.txt").write_text("whose?")
    classroom.grade()
    assert "not graded, as the review page explains: notes.txt" in classroom.out
    with opened() as instructor:
        assert "notes.txt" in instructor.text


def test_the_report_of_a_row_that_has_gone_goes_too(classroom):
    roster = sheet("name,login\nAda Quill,aquill\nBo Reed,breed\n")
    download(classroom, "breed/", FOUR, "--roster", roster)
    assert Path("grades/reports/aquill.html").exists()
    download(classroom, "Ada Quill/", THREE)
    assert not Path("grades/reports/aquill.html").exists()


def test_a_name_with_an_accent_survives_an_ascii_locale(classroom):
    download(classroom, "zoe/", FOUR, "--roster", sheet("name,login\nZoë Ruiz,zoe\nÉva Nagy,\n"))
    ascii_only = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    script = "from labkit.cli import main; main(); print('Zo\\xeb')"
    command = [sys.executable, "-c", script, "gradebook", "mark", "grades", "Éva Nagy", "2"]
    output = subprocess.check_output(command, env=os.environ | ascii_only).decode()
    assert (output.splitlines()[0], output[-4:]) == ("Éva Nagy: 2 of 5 (marked)", "Zoë\n")
