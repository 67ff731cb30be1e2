"""Results that 0.9.0 stored have no kinds of reasons, and an `earlier_score`."""

import json

import pytest

from labkit.grading.reports.result import MarkChange, ResultStore
from labkit.grading.review_reason import ReasonKind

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


def load(directory, **fields):
    store = ResultStore(directory)
    (directory / "grader/ada.json").write_text(json.dumps(STORED | fields))
    [result] = store.load_all()
    store.save(result)
    assert store.load_all() == [result]
    return store.load_all()[0]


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
        ({"earlier_score": 4}, [MarkChange(4, 3, "labkit was upgraded from 0.8.0")]),
        ({"earlier_score": 3}, []),
        ({"earlier_score": None}, []),
        ({"earlier_score": 4, "score": None}, []),
    ],
)
def test_an_earlier_score_becomes_a_change_of_the_mark(tmp_path, fields, changes):
    assert load(tmp_path, **fields).changes == changes
