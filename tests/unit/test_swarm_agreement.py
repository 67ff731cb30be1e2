"""The comparison with the recorded Swarm excuses one task of one scenario, and no other."""

from copy import deepcopy

import pytest

from tests.support.differential import recording
from tests.support.differential.swarm_failures.agreement import RECORDED, unexplained

RACED = "worker-2 web v1 shutdown assigned"


@pytest.mark.parametrize(
    ("name", "missing", "is_excused"),
    [
        ("seed 5", [RACED], True),
        ("seed 5", [RACED, "manager-3 web v1 shutdown running"], False),
        ("pause a minority", [RACED], False),
    ],
)
def test_only_the_task_that_depends_on_the_order_of_timeouts_may_be_missing(
    name, missing, is_excused
):
    expected = recording.read(RECORDED)["seed 5"]
    actual = deepcopy(expected)
    for task in missing:
        actual["3 look"]["tasks"].remove(task)
    assert (unexplained(name, expected, actual) == {}) == is_excused
