"""Whole lives of swarms: services, nodes that flap and die, users who change their minds."""

import pytest

from labkit.cluster.swarm import updater
from tests.support.swarm_simulation import nodes
from tests.support.swarm_simulation.__main__ import main
from tests.support.swarm_simulation.explore import explore
from tests.support.swarm_simulation.users import SECRETS

pytestmark = pytest.mark.long


@pytest.mark.parametrize("seed", range(16))
def test_the_swarm_converges_and_allocates_nothing_twice(seed):
    outcome = explore(seed, seconds=40.0)
    assert outcome.failure is None, outcome.failure


def test_a_seed_replays_the_same_run():
    assert explore(3, seconds=20.0) == explore(3, seconds=20.0)


def test_an_updater_that_does_nothing_violates_an_invariant(monkeypatch):
    monkeypatch.setattr(updater, "is_dirty", lambda *_: False)
    failures = [explore(seed, seconds=20.0).failure or "" for seed in range(12)]
    assert any("was updated, and not its tasks" in failure for failure in failures)


def test_a_secret_sent_to_every_node_violates_an_invariant(monkeypatch):
    monkeypatch.setattr(nodes, "files_of", lambda _: (set(SECRETS), set()))
    failures = [explore(seed, seconds=10.0).failure or "" for seed in range(3)]
    assert any("never had a task that names them" in failure for failure in failures)


def test_the_report_names_seeds_and_faults(capsys):
    assert main(["--seeds", "2", "--seconds", "5", "--jobs", "1"]) == 0
    output = capsys.readouterr().out
    assert "2 seeds" in output
    assert "no promise was broken" in output
