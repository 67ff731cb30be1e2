"""`load --read` passes each sound application, and finds each weakness with its cause."""

import pytest

from tests.lab.conftest import private_lab
from tests.lab.load.lost_writes.cases import CASES
from tests.lab.load.lost_writes.deployment import deployed, start_cluster
from tests.lab.load.lost_writes.matrix import is_correct, load, score

pytestmark = [pytest.mark.slow, pytest.mark.namespaces, pytest.mark.timeout(1200)]


@pytest.mark.parametrize("name", CASES)
def test_a_case_is_judged_correctly(name):
    case = CASES[name]
    with private_lab() as lab:
        start_cluster(lab.env, case.application)
        with deployed(lab.env, name, case):
            outcome = score(lab.env, name, case, load(lab.env, name, case))
    assert is_correct(case, outcome), outcome
