"""`load --read` passes each sound application, and finds each weakness with its cause."""

import pytest

from tests.lab.conftest import private_lab
from tests.lab.load.lost_writes.cases import CASES
from tests.lab.load.lost_writes.deployment import deployed, start_cluster
from tests.lab.load.lost_writes.matrix import is_correct, load, score
from tests.support.release_sample import drawn, release_if

pytestmark = [pytest.mark.slow, pytest.mark.namespaces, pytest.mark.timeout(1200)]


def stands_for_its_cause(name):
    """A release runs one weakness for each cause, and the sound application that is quickest."""
    cause = CASES[name].cause
    if not cause:
        return name == "guestbook"
    return name in drawn((other for other in CASES if CASES[other].cause == cause), 1, cause)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=release_if(stands_for_its_cause(name))) for name in CASES]
)
def test_a_case_is_judged_correctly(name):
    case = CASES[name]
    with private_lab() as lab:
        start_cluster(lab.env, case.application)
        with deployed(lab.env, name, case):
            outcome = score(lab.env, name, case, load(lab.env, name, case))
    assert is_correct(case, outcome), outcome
