"""A student with bad habits gets the mark of the saved `%check`, or was warned why not."""

import pytest

from .conftest import ROOT
from .student import attempt

SAMPLE = {("08", 1), ("07", 1)}
PASTED = {
    **{number: {"container", "prefix"} for number in ("02", "07", "08", "09", "10", "13")},
    **{number: {"node", "prefix"} for number in ("12", "14")},
    **{number: {"pod"} for number in ("16", "18", "19", "20", "21", "22", "23", "24")},
}
"""What the student must have pasted, or the attempt says nothing about IDs."""
ATTEMPTS = [
    pytest.param(number, seed, marks=[] if (number, seed) in SAMPLE else [pytest.mark.slow])
    for number in sorted(path.parent.name[:2] for path in ROOT.glob("exercises/*/checks.py"))
    for seed in (1, 2, 3)
]


@pytest.mark.namespaces
@pytest.mark.parametrize(("number", "seed"), ATTEMPTS)
def test_the_grade_matches_the_saved_check_unless_the_student_was_warned(number, seed):
    is_fair, summary, pasted = attempt(number, seed)
    if is_fair is None:
        pytest.skip(summary)
    assert is_fair, summary
    assert pasted >= PASTED.get(number, set()), summary
