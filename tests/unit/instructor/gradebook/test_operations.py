"""The operations that the page and the commands share."""

import errno
import json
import os
from pathlib import Path

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook import comparison_cache
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks import class_doubts
from labkit.instructor.gradebook.marks.history import history
from labkit.instructor.gradebook.operations import cases, late_work, returning
from labkit.instructor.gradebook.operations.outcome import undo
from labkit.instructor.gradebook.operations.term import Stage, Term
from labkit.instructor.gradebook.policy import LateRule
from labkit.instructor.gradebook.record.facts import Checks, Upload
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.records import offering, save
from tests.unit.instructor.gradebook.test_grade_sheets import ADAS, MOODLE
from tests.unit.instructor.gradebook.test_gradebook import result
from tests.unit.instructor.gradebook.test_second_events import (
    FIVE,
    THREE,
    click,
    correct,
    download,
    row,
)

TEN_PERCENT = LateRule(percent_per_day=10, deducted_by="labkit")


@pytest.fixture
def grades(tmp_path):
    """Provide two Adas with 1.5 and 4 of 4 points. The second is two days late."""
    directory = GradeDirectory(tmp_path / "grades/07")
    directory.add(Checks(exercise="07-volumes", title="Volumes"))
    save(directory, *ADAS)
    returning.take_sheet(directory, MOODLE.format("", "", "").encode(), "sheet.csv")
    return directory


def changes(outcome):
    return list(map(str, outcome.changes))


def test_every_kind_of_reason_has_a_title_and_is_one_sentence(tmp_path):
    directory = GradeDirectory(tmp_path)
    save(directory, *(result(student=k, review=[ReviewReason(k, "a why")]) for k in ReasonKind))
    listed = cases.open_cases(directory)
    assert len({case.title for case in listed}) == len(ReasonKind)
    assert {case.reason for case in listed} == {"A why."}


def test_one_bad_case_does_not_refuse_a_batch_and_one_undo_takes_it_back(grades):
    wrong = result(student="cy", status="missing", review=[ReviewReason(ReasonKind.NO_MARK, "")])
    save(grades, result(student="bo", review=[offering(3)]), wrong)
    before = grades.grades()
    outcome = cases.decide(grades, [case.key for case in cases.open_cases(grades)], "replayed")
    assert outcome.refused == {"cy": "cy has no replayed mark"}
    assert [case.student for case in cases.open_cases(grades)] == ["cy"]
    undo(grades, outcome.undo)
    assert grades.grades() == before
    with pytest.raises(Conflict, match="taken back already"):
        undo(grades, outcome.undo)


def test_a_case_is_decided_while_a_run_adds_other_results(grades):
    [case] = cases.open_cases(grades)
    run = GradeDirectory(grades.path)
    with run.grading():
        run.add(Upload(student="waiting", work="w"))
        save(run, result(student="bo"))
        cases.decide(grades, [case.key], "replayed")
        assert "Ada Quill_2" not in [case.student for case in cases.open_cases(run)]
    with pytest.raises(Conflict, match="since it was shown"):
        cases.decide(grades, [case.key], "zero")


def test_late_work_is_priced_extended_and_waived_without_a_file(grades):
    assert changes(late_work.set_late_rule(grades, TEN_PERCENT, preview=True)) == [
        "Ada Quill_2: 4 → 3.2"
    ]
    assert grades.record.policy.late is None
    late_work.set_late_rule(grades, TEN_PERCENT)
    extension = late_work.set_term(grades, "aq@example.edu", "extension", 1)
    waiver = late_work.set_term(grades, "aq@example.edu", "waiver", 1)
    assert changes(extension) + changes(waiver) == [
        "Ada Quill_2: 3.2 → 3.6",
        "Ada Quill_2: 3.6 → 4",
    ]
    assert changes(undo(grades, extension.undo)) == []
    assert changes(undo(grades, waiver.undo)) == ["Ada Quill_2: 4 → 3.2"]
    assert GradeDirectory(grades.path).grades() == grades.grades()
    assert all(" UTC" in event.at for event in history(grades.grades()[1], grades.record))


def test_a_policy_file_replaces_only_what_it_sets(grades):
    late_work.set_late_rule(grades, TEN_PERCENT)
    late_work.set_term(grades, "Ada Quill_2", "extension", 1)
    late_work.apply_policy_file(grades, b'[bonus]\n"Ada Quill_1" = 1', "policy.toml")
    assert grades.grades()[1].final_score == 3.6
    late_work.apply_policy_file(grades, b'[extensions]\n"aq@example.edu" = 2', "policy.toml")
    assert [row.final_score for row in grades.grades()[:2]] == [1.5, 4]


@pytest.mark.parametrize("value", [-1, float("nan"), float("inf")])
def test_a_setting_must_be_a_number_from_zero(grades, value):
    with pytest.raises(InvalidParameter, match="cannot be"):
        late_work.set_term(grades, "Ada Quill_2", "extension", value)
    with pytest.raises(InvalidParameter, match="cannot be"):
        late_work.set_late_rule(grades, LateRule(percent_per_day=value))


def test_the_term_follows_an_exercise_to_its_return(grades):
    term = Term(load_course(builtin_course()), grades.path.parent)

    def step():
        [state] = [state for state in term.exercises() if state.path == grades.path]
        return state.stage, state.next_step

    assert step() == (Stage.DECIDING, "Decide 1 case.")
    late_work.set_late_rule(grades, TEN_PERCENT)
    assert step() == (Stage.READY, "Return the marks.")
    returning.record_export(grades, returning.filled_sheet(grades))
    assert step()[0] == Stage.RETURNED
    returning.record_export(grades, returning.feedback(grades))
    cases.set_mark(grades, "Ada Quill_1", None, "Good.")
    assert step() == (Stage.READY, "Return the marks again: 1 comment changed.")
    cases.set_mark(grades, "Ada Quill_1", "2", None)
    assert step() == (Stage.READY, "Return the marks again: 1 mark changed.")
    assert term.csv().splitlines()[1] == "Ada Quill,ada@example.edu,2,2"
    assert term.xlsx().startswith(b"PK")
    (grades.folder / "record.jsonl").write_text("damaged\n")
    assert term.exercises()[-1].stage == Stage.UNREADABLE


def test_the_other_notebook_of_an_upload_can_be_chosen(classroom):
    for folder, words in (("first", FIVE), ("second", THREE)):
        path = f"handed-in/Ada_1_assignsubmission_file/{folder}/{tiny.NAME}.ipynb"
        classroom.write(path, f"'own'\n{tiny.SUM}", words)
    classroom.grade()
    directory = GradeDirectory(Path("grades"))
    [case] = cases.open_cases(directory)
    assert case.reason.endswith(": second/ counts, and first/ does not.")
    other, counted = cases.uploads(directory, case)
    assert (str(other.mark), other.label, counted.is_counted) == (
        "5",
        f"first/{tiny.NAME}.ipynb",
        True,
    )
    assert classroom.labkit("gradebook", "adjust", "grades", "Ada", "--upload", 1) == 0
    assert classroom.grade() == 0
    assert (classroom.scores, classroom.review, classroom.graded) == ({"Ada_1": "5"}, {}, [])


def test_a_chosen_upload_counts_until_other_files_come(classroom):
    download(classroom, "ada_41_9001_", FIVE)
    download(classroom, "ada_41_9002_", THREE)
    classroom.labkit("gradebook", "adjust", "grades", "ada_41", "--upload", 1)
    assert classroom.scores == {"ada_41": "5"}
    download(classroom, "ada_41_9003_", f"{THREE}\n1")
    assert "ada_41: 5 → 3" in classroom.out


def test_the_commands_set_show_and_undo(classroom):
    download(classroom, "Quiz_ada_attempt_2026-11-04-10-00-00_", FIVE, "--due", "2026-11-03")
    classroom.labkit("gradebook", "show", "grades")
    assert classroom.out.startswith(f"Late, {row().student}: Handed in late")
    classroom.labkit("gradebook", "policy", "grades", "--percent-per-day", "20", "--dry-run")
    assert (": 5 → 4\n" in classroom.out, row().score) == (True, 5)
    classroom.labkit("gradebook", "policy", "grades", "--percent-per-day", "20")
    classroom.labkit("gradebook", "adjust", "grades", row().student, "--waive")
    classroom.labkit("gradebook", "show", "grades", row().student)
    number = classroom.out.partition("You waived the late penalty [undo ")[2].partition("]")[0]
    assert classroom.labkit("gradebook", "undo", "grades", number) == 0
    assert ": 5 → 4\n" in classroom.out


def test_an_untouched_notebook_is_listed_and_no_points_are_not_partial(classroom):
    classroom.hand_in("ada", "record('sum', -1)", "")
    classroom.write(f"handed-in/bo/{tiny.NAME}.ipynb")
    Path(f"handed-in/bo/{tiny.NAME}.ipynb").write_bytes(
        (classroom.exercise / f"{tiny.NAME}.ipynb").read_bytes()
    )
    classroom.grade()
    assert (row().score, row().status) == (0, "failed")
    assert classroom.review == {"bo": "the notebook is as it was handed out"}
    classroom.labkit("gradebook", "mark", "grades", "bo")
    assert (classroom.scores["bo"], classroom.review) == ("0", {})


def test_a_student_who_keeps_the_earlier_mark_is_told_of_the_correction(classroom):
    download(classroom, "ada/", FIVE)
    correct(classroom, "dog", "emu")
    click("saved")
    assert row().notes == [
        "the exercise was corrected, and the checks give 4 points now; your earlier mark stands"
    ]


def no_space(*_):
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def test_on_a_full_disk_a_mark_is_absent_or_said_to_be_recorded(classroom, monkeypatch):
    download(classroom, "ada/", FIVE)
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", no_space)
        assert classroom.labkit("gradebook", "mark", "grades", "ada", 1) != 0
    assert row().score == 5
    monkeypatch.setattr(OutputFiles, "write", no_space)
    assert classroom.labkit("gradebook", "mark", "grades", "ada", 1) != 0
    assert (row().score, "the change is recorded" in classroom.err) == (1, True)


def test_a_record_of_the_last_release_gets_the_new_version_with_its_next_fact(grades):
    path = grades.folder / "record.jsonl"
    path.write_text(path.read_text().replace('{"version": 2}', '{"version": 1}'))
    directory = GradeDirectory(grades.path)
    assert (directory.grades(), path.read_text()[:14]) == (grades.grades(), '{"version": 1}')
    cases.set_mark(directory, "Ada Quill_1", "2", None)
    assert json.loads(path.read_text().splitlines()[0]) == {"version": 2}
    assert GradeDirectory(grades.path).grades()[0].score == 2


def test_a_stored_comparison_is_used_only_for_the_same_results(tmp_path, monkeypatch):
    code = "\n".join(f"%docker run -p {n}:80 image{n} sleep {n}" for n in range(20))
    directory = GradeDirectory(tmp_path)
    directory.add(Checks(solution_code=[code]))
    save(directory, result(student="ada", code=code), result(student="bo", code="pass"))
    with directory.reading() as state:
        comparison_cache.save_comparison(directory.folder, state.comparison)
    with monkeypatch.context() as patch, GradeDirectory(tmp_path).reading() as again:
        patch.delattr(class_doubts, "solution_pairs")
        assert again.comparison.pairs == state.comparison.pairs != []
        assert again.comparison.doubts["ada"][0].kind == ReasonKind.SOLUTION
    save(directory, result(student="ada", code="pass"), work="other")
    assert not cases.open_cases(GradeDirectory(tmp_path))
