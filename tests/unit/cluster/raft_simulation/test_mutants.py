"""The simulator is worth its name: it finds every mistake that we plant."""

from __future__ import annotations

import pytest

from labkit.cluster.raft_simulation.explore import explore
from tests.unit.cluster.raft_simulation.mutants import MUTANTS, planted

SEEDS = 150
"""Most are found within the first dozen; chance may move with the code."""


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(MUTANTS))
def test_a_planted_mistake_is_found(name: str) -> None:
    with planted(name):
        for seed in range(SEEDS):
            outcome = explore(seed, profile=MUTANTS[name].profile)
            if outcome.failure is not None:
                print(f"{name}: seed {seed}: {outcome.failure}")
                return
    pytest.fail(f"{SEEDS} seeds did not find it")


def test_there_are_at_least_eight_mutants() -> None:
    assert len(MUTANTS) >= 8
