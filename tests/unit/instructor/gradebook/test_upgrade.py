"""Directories of earlier releases. Results of 0.9.0 have an `earlier_score`, and no kinds."""

import json
from dataclasses import replace

import pytest

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import MarkChange

STORED = {
    "student": "ada",
    "exercise": "07",
    "status": "partial",
    "reason": "",
    "score": 3,
    "max": 5,
    "attempt": "",
    "seconds": 1,
    "fingerprint": "",
}


def store(directory, **fields):
    """Write Ada's result as 0.9.0 did."""
    (directory / "grader").mkdir(parents=True, exist_ok=True)
    (directory / "grader/ada.json").write_text(json.dumps(STORED | fields))


def load(directory, **fields):
    store(directory, **fields)
    [row] = GradeDirectory(directory).grades()
    assert GradeDirectory(directory).grades() == [row]
    return row


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("the receipt shows 4 of 4 points, but", ReasonKind.MISMATCH),
        ("the saved %check shows 4 points, but", ReasonKind.MISMATCH),
        ("earns less than with labkit 0.8.0, whose hand-ins", ReasonKind.EARLIER_MARK),
        ("the same code, character for character, as: bo", ReasonKind.SAME_CODE),
        ("ada.ipynb has the code of the exercise's own solution", ReasonKind.SOLUTION),
        ("control groups could not be removed", ReasonKind.OTHER),
    ],
)
def test_a_reason_gets_its_kind_when_it_is_read(tmp_path, text, kind):
    [reason] = load(tmp_path, review=[text]).review
    assert (reason, reason.kind) == (text, kind)


@pytest.mark.parametrize(
    ("fields", "changes"),
    [
        ({"earlier_score": 4}, [MarkChange(old=4, new=3, cause="labkit was upgraded from 0.8.0")]),
        ({"earlier_score": 3}, []),
        ({"earlier_score": None}, []),
        ({"earlier_score": 4, "score": None}, []),
    ],
)
def test_an_earlier_score_becomes_a_change_of_the_mark(tmp_path, fields, changes):
    assert load(tmp_path, **fields).changes == changes


def test_a_mark_that_was_typed_into_the_file_needs_no_maximum(tmp_path):
    (tmp_path / "marks.json").write_text('{"ada": {"points": 4, "work": "files"}}')
    row = load(tmp_path, work="files")
    assert (row.score, row.review) == (4, [])


@pytest.mark.parametrize(
    ("text", "message"), [('{"ada": {"poi', r"marks\.json"), ("\n", r"marks\.json is empty")]
)
def test_a_damaged_file_of_marks_is_an_error_and_stays(tmp_path, text, message):
    (tmp_path / "marks.json").write_text(text)
    with pytest.raises(InvalidParameter, match=message):
        load(tmp_path)
    assert (tmp_path / "marks.json").read_text() == text
    (tmp_path / "marks.json").write_text('{"ada": {"points": 4}}')
    assert GradeDirectory(tmp_path).grades()[0].score == 4


@pytest.mark.parametrize(
    "damage", [{"score": "many"}, {"seconds": None}, {"status": 3}, {"student": None}]
)
def test_a_damaged_result_is_left_to_be_graded_again(tmp_path, damage):
    store(tmp_path, **damage)
    (tmp_path / "grader/bo.json").write_text(json.dumps(STORED | {"student": "bo"}))
    (tmp_path / "grader/cy.json").write_text("{broken")
    assert [row.student for row in GradeDirectory(tmp_path).grades()] == ["bo"]


@pytest.mark.parametrize(("twin", "is_listed"), [("bo", False), ("cy", True)])
def test_a_decided_case_stays_decided_when_a_replay_gives_its_facts(tmp_path, twin, is_listed):
    decided = "the same seed, 5, as: bo"
    (tmp_path / "marks.json").write_text(json.dumps({"ada": {"work": "w", "reviewed": [decided]}}))
    assert not load(tmp_path, work="w", review=[decided]).review
    directory = GradeDirectory(tmp_path)
    last = directory.record.last_replay("ada", "w")
    reason = ReviewReason(ReasonKind.SEED, decided.replace("bo", twin), twins=[twin])
    directory.add(replace(last, result=replace(last.result, review=[reason])))
    assert bool(directory.grades()[0].review) == is_listed
