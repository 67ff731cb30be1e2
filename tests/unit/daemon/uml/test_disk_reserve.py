"""What is kept back of the kernel's disk, so that the machine's is never full first."""

from __future__ import annotations

import pytest

from labkit.daemon.uml.host_sync import bytes_to_reserve, is_clock_skewed

MIB, GIB = 1 << 20, 1 << 30


@pytest.mark.parametrize(
    ("reserved", "inside", "outside", "expected"),
    [
        (0, 10 * GIB, 60 * GIB, 0),
        (0, 10 * GIB, 4 * GIB + 256 * MIB, 6 * GIB),
        (6 * GIB, 4 * GIB, 4 * GIB + 256 * MIB, 6 * GIB),
        (6 * GIB, 4 * GIB, 60 * GIB, 0),
        (0, 10 * GIB, 100 * MIB, 10 * GIB),
        (0, 10 * MIB, 0, 0),
    ],
    ids=["plenty", "scarce", "unchanged", "plenty again", "full", "nothing left to keep"],
)
def test_guest_free_space_is_limited_to_the_hosts_free_space(reserved, inside, outside, expected):
    assert bytes_to_reserve(reserved, inside, outside) == expected


@pytest.mark.parametrize(
    ("ahead_s", "is_set"),
    [(0, False), (-2, True), (5, False), (3600, True)],
    ids=["right", "after a sleep", "heard late", "the machine's was set back"],
)
def test_clock_skew_is_detected_but_a_delayed_time_message_is_tolerated(ahead_s, is_set):
    assert is_clock_skewed(1000.0 + ahead_s, 1000.0) == is_set
