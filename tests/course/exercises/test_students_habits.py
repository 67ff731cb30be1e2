"""A student with bad habits gets the mark of the saved `%check`."""

import pytest

from tests.course.conftest import ROOT
from tests.support.learners.student import attempt
from tests.support.seed import SEED

PASTED = {
    **{number: {"container", "prefix"} for number in ("02", "07", "08", "09", "10", "13")},
    **{number: {"node", "prefix"} for number in ("12", "14")},
    **{number: {"pod"} for number in ("16", "18", "20", "22", "23", "24")},
}
"""What the student must have pasted, or the attempt says nothing about IDs."""
# The work on build-* is one file, which these habits with cells do not affect.
NUMBERS = sorted(path.parent.name[:2] for path in ROOT.glob("exercises/[0-9]*/checks.py"))


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(2400)  # a failing exercise 26 takes ten minutes on an idle machine
@pytest.mark.parametrize("number", NUMBERS)
def test_the_grade_matches_the_saved_check(number):
    is_fair, summary, pasted = attempt(number, SEED)
    if is_fair is None:
        pytest.skip(summary)
    assert is_fair, summary
    assert pasted >= PASTED.get(number, set()), summary
