"""The guided tour's captions agree with the simulated run, whatever the learner does."""

from __future__ import annotations

import random
from typing import Any

import pytest

from labkit.base.environment.sim.trace import Trace
from labkit.base.errors import InvalidParameter
from labkit.cluster.raft_simulation.tour import play_tour
from tests.support.simulation import state_at

pytestmark = pytest.mark.long

ACTIONS = ["write", "write", "heal", "cut:1:2", "cut:1:3", "cut:2:3"]


def steps(trace: Trace) -> list[tuple[str, dict[int, Any]]]:
    """Return each step's title and the servers' states."""
    return [
        (event.detail["title"], state_at(trace, number))
        for number, event in enumerate(trace.events)
        if event.kind == "note"
    ]


def titles(*interventions: str) -> list[str]:
    return [title for title, _ in steps(play_tour(interventions))]


def test_the_tour_covers_election_replication_and_failover() -> None:
    assert titles() == [
        "Three followers, no leader",
        "S2 times out and starts an election",
        "Voting",
        "S2 is elected leader",
        "Heartbeats",
        "A client writes x = 1",
        "Log replication",
        "Entry 2 is committed",
        "The leader S2 crashes",
        "S1 times out and starts an election",
        "S1 is elected leader",
        "S2 restarts",
        "The servers agree",
    ]


def test_an_isolated_leader_commits_nothing_and_loses_its_entry() -> None:
    interventions = ["4:cut:1:2", "5:cut:2:3", "6:write"]
    isolated = titles(*interventions)
    assert "S2 steps down" in isolated
    assert not any("committed" in title for title in isolated)
    healed = titles(*interventions, f"{len(isolated) - 1}:heal")
    assert healed[: len(isolated)] == isolated
    assert "S2 discards conflicting entries" in healed
    assert healed[-1] == "The servers agree"


def test_one_server_is_no_quorum() -> None:
    assert titles("4:stop:1", "5:stop:2")[-1] == "No quorum"


@pytest.mark.parametrize("seed", range(12))
def test_titles_are_true_after_random_interventions(seed: int) -> None:
    rng, interventions, step = random.Random(seed), list[str](), 0
    run = steps(play_tour(seed=seed))
    for _ in range(6):
        step = rng.randrange(step, len(run))
        toggles = [f"{'stop' if s['up'] else 'start'}:{node}" for node, s in run[step][1].items()]
        interventions.append(f"{step}:{rng.choice(ACTIONS + toggles)}")
        previous, run = run, steps(play_tour(interventions, seed))
        step += 1
        assert run[:step] == previous[:step]
        for title, states in run:
            running = [state for state in states.values() if state["up"]]
            if title in ("The servers agree", "Heartbeats"):
                assert len({(state["term"], *state["log"]) for state in running}) == 1
                assert [state["role"] for state in running].count("leader") == 1
            elif title.endswith("is elected leader"):
                assert states[int(title[1])]["role"] == "leader"
            elif title.endswith("is committed"):
                index = int(title.split()[1])
                assert sum(len(state["log"]) >= index for state in states.values()) >= 2


@pytest.mark.parametrize(
    "interventions", [["stop"], ["1:stop:4"], ["99:heal"], ["3:heal", "2:heal"], ["0:heal"] * 41]
)
def test_invalid_interventions_are_refused(interventions: list[str]) -> None:
    with pytest.raises(InvalidParameter):
        play_tour(interventions)
