"""What `labkit gradebook` does and prints, as docs/gradebook.md describes it."""

import json
import zipfile
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

import pytest

from labkit.base.errors import InvalidParameter
from labkit.client.selection import Selection
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook import cli as gradebook_cli
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from tests.unit.instructor.gradebook.records import save, save_roster
from tests.unit.instructor.gradebook.test_grade_sheets import ADAS, MOODLE, roster, submitted
from tests.unit.instructor.gradebook.test_gradebook import result

ON_TIME = MOODLE.replace(" - 1 day 2 hours late", "")


@pytest.fixture
def grades(tmp_path, monkeypatch):
    """Provide the grades of two Adas, with 1.5 and 4 of 4 points."""
    monkeypatch.chdir(tmp_path)
    directory = GradeDirectory(Path("grades"))
    save(directory, *ADAS)
    return directory


@pytest.fixture
def gradebook(grades, capsys):
    def run(command, *args):
        assert (
            gradebook_cli.main([command, str(grades.path), *args], Selection.from_environment())
            == 0
        )
        return capsys.readouterr().out.splitlines()

    return run


def write(name, text):
    Path(name).write_text(text, newline="")
    return name


def test_mark_prints_the_new_mark_and_what_is_left(grades, gradebook):
    save(
        grades,
        result(
            student="bo", status="unreadable", review=[ReviewReason(ReasonKind.OTHER, "damaged")]
        ),
    )
    assert gradebook("mark", "bo", "--comment", "Send it again.") == [
        "bo: no mark of 4 (unreadable)",
        "1 left to review",
    ]
    assert gradebook("mark", "bo", "2") == [
        "bo: 2 of 4 (marked)",
        "0 left to review",
        "1 mark has changed:",
        "  bo: no mark → 2",
    ]
    assert grades.grades()[-1].comment == "Send it again."


def test_mark_names_a_table_that_it_could_not_update(gradebook):
    gradebook("mark", "1")
    write("grades/grades.csv", "corrected by hand")
    assert gradebook("mark", "1", "2")[-1].endswith("the new version is beside it: grades.csv")


@pytest.mark.parametrize(("args", "score"), [(["--clear"], 1.5), ([], 3)])
def test_a_mark_from_before_the_submission_can_be_cleared_or_accepted(
    grades, gradebook, args, score
):
    save_roster(grades, roster("name,login\nZoe Reed,zreed\n"))
    gradebook("mark", "zreed", "3")
    save(grades, result(student="Zoe Reed"))
    gradebook("mark", "Zoe Reed", *args)
    assert (grades.grades()[-1].score, grades.grades()[-1].review) == (score, [])


def test_policy_prints_each_adjusted_mark_and_the_open_cases(grades, gradebook):
    save(grades, result(student="bo", review=[ReviewReason(ReasonKind.OTHER, "a reason")]))
    assert gradebook("policy", write("policy.toml", '[bonus]\n"Ada Quill_1" = 0.5')) == [
        "1 mark has changed; the late penalty or the bonus has changed:",
        "  Ada Quill_1: 1.5 → 2",
        "Ada Quill_1: 2 (earned: 1.5, bonus: +0.5)",
        "1 marks adjusted",
        "1 still to review: bo",
    ]


def test_a_policy_that_names_nobody_is_not_stored(grades, gradebook):
    with pytest.raises(InvalidParameter, match=r"'Adda' in \[bonus\] fits 0 students"):
        gradebook("policy", write("policy.toml", "[bonus]\nAdda = 1"))
    assert not GradeDirectory(grades.path).record.rules.text


def test_fill_lists_every_change_and_every_student_whom_it_left_unchanged(grades, gradebook):
    save(grades, submitted("moodle", 9, "Eve"))
    gradebook("policy", write("policy.toml", '[bonus]\n"Ada Quill_2" = 1'))
    sheet = write("sheet.csv", MOODLE.format("10.00", "", ""))
    assert gradebook("fill", sheet, "--replace") == [
        "Ada Quill_1: 10.00 replaced by 37.50",
        "Ada Quill_2: 100.00",
        "grades/sheet.filled.csv: 2 marks entered in the column Grade",
        "1 unchanged, handed in nothing: Gil Hart_3",
        "1 unchanged, have no row of their own in the sheet: Eve_9",
        "1 late: Ada Quill_2 (1 day 2 hours late)",
        "1 above the maximum, which is entered instead: Ada Quill_2",
        "1 still to review: Ada Quill_2",
    ]


def test_the_newest_worksheet_says_who_is_late(grades, gradebook):
    save_roster(grades, roster(MOODLE.format("", "", "")))
    gradebook("fill", write("extended.csv", ON_TIME.format("", "", "")))
    assert not grades.grades()[1].origin.late
    save_roster(grades, roster(MOODLE.format("", "", "")))
    assert grades.grades()[1].origin.late


def test_feedback_names_the_students_whom_the_platform_cannot_reach(grades, gradebook):
    save(grades, result(student="bo"))
    written, left_out = gradebook("feedback")
    assert written == "grades/feedback.zip: 2 reports"
    assert (left_out.startswith("1 left out"), left_out.endswith(": bo")) == (True, True)
    assert zipfile.is_zipfile("grades/feedback.zip")


def test_gradescope_needs_the_student_if_there_are_several(gradebook):
    with pytest.raises(InvalidParameter, match="for one student"):
        gradebook("gradescope")
    assert gradebook("gradescope", "1") == ["grades/results.json"]
    document = json.loads(Path("grades/results.json").read_text())
    assert document["tests"][0]["status"] == "failed"
    assert "not final" not in document["output"]


def test_gradescope_gets_a_zero_that_is_not_final_for_a_case_that_needs_a_person(grades, gradebook):
    save(grades, result(student="bo", status="forbidden"))
    gradebook("gradescope", "bo")
    document = json.loads(Path("grades/results.json").read_text())
    assert (document["score"], document["tests"]) == (0, [])
    assert "not final" in document["output"]


def test_report_names_its_two_files(grades, gradebook):
    for number in (1, 2):
        save(grades, submitted("moodle", number, "Ada Quill", status="unreadable"))
    assert gradebook("report") == ["class-report.html", "class-report.term.csv"]
    assert "No marks yet" in Path("class-report.html").read_text()


def test_review_opens_a_browser_once_and_serves_until_ctrl_c(grades, gradebook, monkeypatch):
    landed = []

    def open_new_tab(address):
        browser = build_opener(ProxyHandler({}))
        with browser.open(address) as page:
            landed.extend([address, page.url])
        with pytest.raises(HTTPError, match="403") as again:
            browser.open(address)
        again.value.close()
        raise KeyboardInterrupt

    monkeypatch.setenv("DISPLAY", ":0")
    monkeypatch.setattr("webbrowser.open_new_tab", open_new_tab)
    save(grades, result(student="bo", review=[ReviewReason(ReasonKind.OTHER, "a reason")]))
    _, address = gradebook("review")
    assert [page.startswith(address) for page in landed] == [False, True]
    with pytest.raises(InvalidParameter, match="cannot listen on port 65536"):
        gradebook("review", "--port", "65536")
