"""Rosters, marks set by hand, and the sheets and pages that are made of the final grades."""

from __future__ import annotations

import io
import json
import os
import zipfile
from dataclasses import replace

import pytest

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.client.selection import Selection
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.cli import main
from labkit.instructor.gradebook.exports.feedback import feedback_zip, plan_feedback
from labkit.instructor.gradebook.exports.grade_sheet import fill_sheet
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.lms.roster import parse_roster
from labkit.instructor.gradebook.record.facts import Deadline, Upload
from labkit.instructor.gradebook.resemblance import similar_pairs
from labkit.instructor.gradebook.term import GradedExercise, term_table
from tests.unit.instructor.gradebook.records import Book, mark, save, save_roster
from tests.unit.instructor.gradebook.review.instructor import student_page
from tests.unit.instructor.gradebook.test_gradebook import result, rows

pytestmark = pytest.mark.long

MOODLE = """\ufeffIdentifier,"Full name","Email address",Status,Grade,"Maximum grade","Grade can be changed","Last modified (grade)","Feedback comments"\r
"Participant 1","Ada Quill",ada@example.edu,"Submitted for grading",{},100.00,Yes,-,"two\nlines, ""quoted"" "\r
"Participant 2","Ada Quill",aq@example.edu,"Submitted for grading - 1 day 2 hours late",{},100.00,Yes,-,\r
"Participant 3","Gil Hart",gil@example.edu,"No submission",{},100.00,Yes,-,\r
"""  # noqa: E501
GERMAN = """ID;Vollständiger Name;E-Mail-Adresse;Status;Bewertung;Bestwertung;Bewertung kann geändert werden;Zuletzt geändert
Teilnehmer/in1;Ada Quill;ada@example.edu;Zur Bewertung abgegeben;{};20,00;Ja;-
Teilnehmer/in2;Ada Quill;aq@example.edu;Zur Bewertung abgegeben - 2 Stunden zu spät;{};20,00;Ja;-
Teilnehmer/in3;Gil Hart;gil@example.edu;Keine Abgabe;{};20,00;Ja;-"""  # noqa: E501
CANVAS = """Student,ID,SIS Login ID,Section,Quiz (7300),Walls (7301),Final Score
,,,,,Manual Posting,
    Points Possible,,,,5.00,10.00,(read only)
"Quill, Ada",1,aquill,A,5.00,{},85.00
"Reed, Bo",2,breed,A,,EX,
"Hart, Gil",3,ghart,A,,7.00,
"""


def submitted(platform, number, name, **changes):
    student = f"{name}_{number}"
    prefix = f"{student}_assignsubmission_file/" if platform == "moodle" else f"{student}_88_"
    origin = Origin(platform, str(number), name, feedback_prefix=prefix)
    return result(student=student, origin=origin, **changes)


def roster(text, encoding="utf-8"):
    return parse_roster(text.encode(encoding), "sheet.csv")


ADAS = [submitted("moodle", 1, "Ada Quill"), submitted("moodle", 2, "Ada Quill", score=4.0)]


@pytest.mark.parametrize(
    ("text", "encoding", "grades"),
    [
        (MOODLE, "utf-8", ("37.50", "100.00", "")),
        (MOODLE, "utf-16-le", ("37.50", "100.00", "")),
        (GERMAN, "utf-8", ("7,50", "20,00", "")),
        (GERMAN.replace("20,00", '"20,00"').replace(";", ","), "utf-8", ('"7,50"', '"20,00"', "")),
    ],
    ids=["english", "utf-16", "german", "german with commas"],
)
def test_only_the_grades_of_a_worksheet_change(text, encoding, grades):
    sheet = roster(text.format("", "", ""), encoding)
    assert fill_sheet(sheet, ADAS).data == text.format(*grades).encode(encoding)
    final = Book(*ADAS, roster=sheet).grades()
    assert [(row.student, row.status, bool(row.origin.late)) for row in final] == [
        ("Ada Quill_1", "partial", False),
        ("Ada Quill_2", "partial", True),
        ("Gil Hart_3", "missing", False),
    ]
    assert fill_sheet(sheet, final).data == text.format(*grades).encode(encoding)


def test_a_roster_in_windows_1252_is_refused_with_the_way_to_save_it():
    with pytest.raises(InvalidParameter, match=r"sheet\.csv, line 2: byte 0xe9") as raised:
        roster("Name,Email\r\nRené,rene@example.org\r\n", "cp1252")
    assert "Save As > CSV UTF-8" in raised.value.hint


def test_a_sheet_that_a_spreadsheet_program_rearranged_is_still_read():
    moodle = roster("Maximum grade,Grade,Status,Identifier\n4.00,,Sent – 1 day late,Participant 1")
    assert (moodle.people[0].origin.id, moodle.people[0].origin.late) == ("1", "1 day late")
    assert fill_sheet(moodle, ADAS).data.endswith(
        "4.00,1.50,Sent – 1 day late,Participant 1".encode()
    )
    canvas = roster("Walls (7),Section,ID,Student\n8,,,Points Possible\n,A,1.0,Ada\xa0Quill")
    assert b"\n3.00,A" in fill_sheet(canvas, [submitted("canvas", 1, "quillada")]).data


def test_zero_is_entered_for_absence_but_not_for_an_undecided_case():
    grades = [ADAS[0], submitted("moodle", 2, "Ada Quill", status="unreadable")]
    filled = fill_sheet(roster(MOODLE.format("", "", "")), grades, zero_missing=True)
    assert filled.data == MOODLE.format("37.50", "", "0.00").encode()
    assert filled.unchanged == {"need a mark by hand": ["Ada Quill_2"]}


def test_canvas_keeps_excused_students_and_other_grades():
    grades = [submitted("canvas", 1, "quillada"), submitted("canvas", 2, "reedbo")]
    sheet = roster(CANVAS.format("1.00"))
    for selection in ({"titles": ["Walls"]}, {"column": "7301", "zero_missing": True}):
        filled = fill_sheet(sheet, grades, replace=True, **selection)
        assert filled.data == CANVAS.format("3.75").encode()
    with pytest.raises(InvalidParameter, match="which assignment"):
        fill_sheet(sheet, grades)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (MOODLE.replace("Participant ", "Participant 9"), "none of its students"),
        (MOODLE.replace("Maximum grade", "Scale"), "uses a scale"),
        (
            MOODLE.replace("Participant 3", "Participant 2").replace("Gil Hart", "Ada Quill"),
            "twice",
        ),
        ("name\nAda Quill\n", "neither a Moodle"),
        ("a,b\n1,2\n", "no header"),
    ],
    ids=["other course", "scale", "duplicate", "plain", "no roster"],
)
def test_an_unfit_sheet_is_refused(text, message):
    with pytest.raises(InvalidParameter, match=message):
        fill_sheet(roster(text.format("", "", "")), ADAS)


def test_a_name_that_two_students_have_is_given_to_neither():
    sheet = roster("name,email\nAda Quill,a@example.edu\nAda Quill,b@example.edu\n")
    final = Book(result(student="Ada Quill"), roster=sheet).grades()
    assert [row.score for row in final] == [1.5, None, None]
    assert all(row.review for row in final)


def test_a_group_is_not_the_participant_with_its_number():
    text = (
        "Identifier,Full name,Email address,Status,Group,Grade,Maximum grade\n"
        "Participant 1,Ada,a@example.edu,,Team 3,{0},4.00\n"
        "Participant 2,Bo,b@example.edu,,Team 3,{0},4.00\n"
        "Participant 77,Cy,c@example.edu,,Team 4,,4.00\n"
    )
    sheet, results = roster(text.format("")), [submitted("moodle", 77, "Team 3")]
    final = Book(*results, roster=sheet).grades()
    assert {row.student: row.score for row in final} == {"Ada_1": 1.5, "Bo_2": 1.5, "Cy_77": None}
    for grades in (results, final):
        assert fill_sheet(sheet, grades).data == text.format("1.50").encode()


def test_clones_are_found_on_github_classrooms_roster():
    sheet = roster(
        "identifier,github_username,github_id,name\n"
        "ada@example.edu,a-quill,9,Ada Quill\nbo@example.edu,,,\n"
    )
    final = Book(result(student="03-walls-a-quill"), roster=sheet).grades()
    assert {row.student: row.origin.email for row in final} == {
        "03-walls-a-quill": "ada@example.edu",
        "bo@example.edu": "bo@example.edu",
    }


def test_a_deadline_makes_a_recorded_time_late():
    results = [
        result(student=t, origin=Origin(submitted=f"2026-11-03 {t}:00")) for t in ("09:59", "10:01")
    ]
    book = Book(*results)
    book.add(Deadline(due="2026-11-03 10:00:59"))
    assert [bool(row.review) for row in book.grades()] == [False, True]


@pytest.fixture
def directory(tmp_path):
    directory = GradeDirectory(tmp_path / "grades")
    save(directory, ADAS[0])
    hostile = {
        "status": "unreadable",
        "review": [ReviewReason(ReasonKind.OTHER, "<script>")],
        "code": "<script>",
    }
    save(directory, submitted("moodle", 2, "Ada Quill", **hostile))
    save_roster(directory, roster(MOODLE.format("", "", "")))
    return directory


def run(command, directory, *args):
    return main([command, str(directory.path), *args], Selection.from_environment())


def test_a_mark_by_hand_reaches_every_output_and_survives_new_results(directory, tmp_path):
    run("mark", directory, "aq@example.edu", "3,5", "--comment", "<b>oral exam</b>")
    assert rows(directory.path / "needs-review.csv") == []
    save(directory, submitted("moodle", 2, "Ada Quill", score=1.0), work="others")
    run("mark", directory, "Gil Hart_3", "1")
    assert [row["score"] for row in rows(directory.path / "grades.csv")] == ["1.5", "", "1"]
    assert "Other files were handed in" in student_page(directory.path, "Ada Quill_2")
    run("mark", directory, "Ada Quill_2")
    assert rows(directory.path / "grades.csv")[1]["score"] == "3.5"
    (tmp_path / "sheet.csv").write_bytes(MOODLE.format("", "", "").encode())
    run("fill", directory, str(tmp_path / "sheet.csv"))
    filled = (directory.path / "sheet.filled.csv").read_bytes()
    assert filled == MOODLE.format("37.50", "87.50", "25.00").encode()
    run("feedback", directory)
    with zipfile.ZipFile(directory.path / "feedback.zip") as archive:
        page = archive.read("Ada Quill_2_assignsubmission_file/feedback.html").decode()
    assert "3.5 of 4" in page
    assert "&lt;b&gt;oral exam" in page
    run("mark", directory, "Ada Quill_2", "--clear")
    assert rows(directory.path / "grades.csv")[1]["score"] == "1"


@pytest.mark.parametrize(
    "args", [("Ada Quill", "1"), ("nobody", "1"), ("1", "5"), ("1", "nan"), ("Ada Quill_2",)]
)
def test_an_ambiguous_student_or_invalid_mark_is_refused(directory, args):
    with pytest.raises(LabkitError):
        run("mark", directory, *args)
    assert GradeDirectory(directory.path).record.facts == directory.record.facts


def test_a_damaged_record_is_not_overwritten(directory):
    path = directory.folder / "record.jsonl"
    path.write_bytes(damaged := path.read_bytes().replace(b'"replay"', b'"repl', 1))
    with pytest.raises(InvalidParameter, match=r"record\.jsonl is damaged"):
        run("mark", directory, "1", "2")
    assert path.read_bytes() == damaged


def test_an_unfinished_run_is_not_exported_and_marks_no_student_absent(directory):
    directory.add(Upload(student="Gil Hart_3", work="files", origin=Origin("moodle", "3")))
    assert [row.student for row in directory.grades()] == ["Ada Quill_1", "Ada Quill_2"]
    with pytest.raises(Conflict, match="has not finished"):
        run("feedback", directory)


def test_a_directory_has_one_run_at_a_time_and_takes_decisions_meanwhile(directory):
    with directory.grading():
        other = GradeDirectory(directory.path)
        with pytest.raises(Conflict, match="another labkit command"), other.grading():
            pass
        run("mark", directory, "1", "2")
    assert directory.grades()[0].score == 2


def test_gradescope_gets_the_points_but_not_the_hidden_checks(directory):
    run("gradescope", directory, "1")
    text = (directory.path / "results.json").read_text()
    document = json.loads(text)
    assert (document["score"], document["tests"][1]["visibility"]) == (1.5, "after_published")
    assert "COVERT" not in text


def test_the_instructors_pages_keep_students_text_as_text(directory, tmp_path):
    run("mark", directory, "1")
    run("report", directory, "-o", str(tmp_path / "r.html"))
    review, report = student_page(directory.path, "Ada Quill_2"), (tmp_path / "r.html").read_text()
    assert ("&lt;script&gt;" in review, "<script>" in review) == (True, False)
    assert ("&lt;i&gt;" in report, "<i>" in report) == (True, False)
    assert [row["03-walls (4)"] for row in rows(tmp_path / "r.term.csv")] == ["1.5", "?", "–"]


def test_the_term_joins_students_whose_numbers_differ_between_assignments():
    first = Book(*ADAS, roster=roster(MOODLE.format("", "", ""))).grades()
    renumbered = roster(MOODLE.format("", "", "").replace("Participant ", "Participant 1"))
    second = Book(submitted("moodle", 12, "Ada Quill", score=2.0), roster=renumbered).grades()
    _, table = term_table([GradedExercise("a", first), GradedExercise("b", second)])
    assert table == [
        ("Ada Quill", "ada@example.edu", "1.5", "?", "1.5"),
        ("Ada Quill", "aq@example.edu", "4", "2", "6"),
        ("Gil Hart", "gil@example.edu", "–", "–", "0"),
    ]


def test_renamed_code_is_similar_and_the_common_solution_is_not():
    unusual = "total = 0\nfor line in open('a').read().split():\n    total += int(line) * 7 % 3"
    renamed = unusual.replace("total", "s").replace("line", "x") + "  # mine"
    common = "%docker run -d --name web -p 80:80 -e A=1 -v data:/data nginx"
    codes = [unusual, renamed, *[common] * 6]
    results = [replace(result(), student=str(n), code=code) for n, code in enumerate(codes)]
    (pair,) = similar_pairs(results)
    assert ([r.student for r in pair.results], pair.lines[0]) == (["0", "1"], {0, 1, 2})


def test_output_goes_through_a_link_and_holds_no_message(directory, tmp_path, capfd):
    link, target = tmp_path / "link", tmp_path / "target"
    link.symlink_to(target.name)
    stdout = os.dup(1)
    with target.open("wb") as redirected:
        os.dup2(redirected.fileno(), 1)
        try:
            assert run("feedback", directory, "-o", str(link)) == 0
        finally:
            os.dup2(stdout, 1)
            os.close(stdout)
    assert link.is_symlink()
    assert zipfile.is_zipfile(target)
    assert f"{link}: " in capfd.readouterr().err


def test_a_grade_in_the_sheet_is_replaced_only_on_request_and_a_locked_one_never():
    text = MOODLE.format("85.00", "100", "")
    filled = fill_sheet(roster(text), ADAS)
    assert (filled.data, filled.changes) == (text.encode(), [])
    assert filled.unchanged["have another grade"] == ["Ada Quill_1 (85.00, not 37.50)"]
    replaced = fill_sheet(roster(text), ADAS, replace=True)
    assert replaced.changes == [("Ada Quill_1", "85.00", "37.50")]
    for locked in (text.replace("Yes", "No"), GERMAN.format("", "", "").replace("Ja", "Nein")):
        assert fill_sheet(roster(locked), ADAS, replace=True).data == locked.encode()


def test_a_translated_worksheet_whose_maximum_has_no_decimals_is_read():
    text = GERMAN.replace("20,00", "20")
    filled = fill_sheet(roster(text.format("", "", "")), ADAS)
    assert filled.data == text.format("7,50", "20,00", "").encode()


def test_the_drafts_and_the_lateness_of_a_newer_worksheet_count(tmp_path, capsys):
    directory = GradeDirectory(tmp_path)
    save(directory, *ADAS)
    save_roster(directory, roster(MOODLE.format("", "", "").replace(" - 1 day 2 hours late", "")))
    newer = MOODLE.replace('"Submitted for grading",', '"Draft (not submitted)",')
    (tmp_path / "newer.csv").write_text(newer.format("", "", ""), newline="")
    (tmp_path / "policy.toml").write_text("[late]\npercent_per_day = 10\ndeducted_by = 'labkit'")
    main(["policy", str(tmp_path), str(tmp_path / "policy.toml")], Selection.from_environment())
    main(["fill", str(tmp_path), str(tmp_path / "newer.csv")], Selection.from_environment())
    assert (tmp_path / "newer.filled.csv").read_bytes() == newer.format("", "80.00", "").encode()
    assert "undecided, Ada Quill_1: Moodle calls the submission a draft" in capsys.readouterr().out
    late = rows(tmp_path / "grades.csv")[1]
    assert (late["score"], late["earned"], late["penalty"]) == ("3.2", "4", "0.8")


def test_moodle_gets_one_report_for_each_group_under_the_groups_number():
    sheet = roster(
        "Identifier,Full name,Group,Grade,Maximum grade\n"
        "Participant 8,Ada,Red,,4.00\nParticipant 9,Bo,Red,,4.00\nParticipant 10,Cy,Blue,,4.00\n"
    )
    book = Book(submitted("moodle", 7, "Red"), submitted("moodle", 8, "Blue"), roster=sheet)

    def reports():
        plan = plan_feedback(book.grades())
        data = feedback_zip(plan, "")
        left_out = [name for names in plan.left_out.values() for name in names]
        return [
            name.split("_")[1] for name in zipfile.ZipFile(io.BytesIO(data)).namelist()
        ], left_out

    assert reports() == (["7", "8"], [])
    mark(book, "Bo_9", 0, "Private.")
    assert reports() == (["8"], ["Ada_8", "Bo_9"])
