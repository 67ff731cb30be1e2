"""A kernel is ended for a long silence, and for nothing else."""

from unittest.mock import Mock

import pytest

from labkit.daemon.uml.watchdog import Watchdog


@pytest.mark.parametrize(
    ("answers", "ends"),
    [
        ([TimeoutError] * 8, 1),
        ([*[TimeoutError] * 7, "Linux"] * 3, 0),
        ([FileNotFoundError] * 20, 0),
    ],
    ids=["silent", "slow", "no console"],
)
def test_only_consecutive_timeouts_make_the_watchdog_kill_the_kernel(answers, ends):
    end, due = Mock(), []
    Watchdog(Mock(request=Mock(side_effect=answers)), end, lambda _, act: due.append(act))
    for _ in answers:
        due.pop()()
    assert (end.call_count, len(due)) == (ends, 1 - ends)
