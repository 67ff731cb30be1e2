"""Whole lives of clusters, one seed each: no promise is broken.

`python -m labkit.cluster.raft_simulation --seeds 1000` runs many more.
"""

from __future__ import annotations

import os
from collections import Counter

import pytest

from labkit.cluster.raft_simulation.explore import PROFILES, explore

pytestmark = pytest.mark.release

FIRST = int(os.environ.get("LABKIT_TEST_SEED", "0"))


@pytest.mark.parametrize("profile", sorted(PROFILES))
def test_raft_invariants_hold_under_every_fault_profile(profile: str) -> None:
    faults: Counter[str] = Counter()
    committed = 0
    for seed in range(FIRST, FIRST + 4):
        outcome = explore(seed, 10.0, profile)
        faults += outcome.faults
        assert outcome.failure is None, f"profile {profile!r}, seed {seed}: {outcome.failure}"
        committed += outcome.committed
    # One seed may commit next to nothing: Raft promises no progress while servers keep crashing.
    assert committed > 40, "too little was committed to test the invariants"
    assert faults, "nothing went wrong, so nothing was shown"


def test_a_seed_chooses_its_own_profile() -> None:
    for seed in range(FIRST + 100, FIRST + 110):
        outcome = explore(seed, 10.0)
        assert outcome.failure is None, f"seed {seed}: {outcome.failure}"
