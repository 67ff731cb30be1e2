"""The ready-made stories of the Raft view show what their titles promise, at every size."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft_simulation import __main__ as command
from labkit.cluster.raft_simulation.scenarios import SCENARIOS, play
from tests.support.simulation import state_at


@pytest.mark.parametrize("servers", [3, 5, 7, 9])
@pytest.mark.parametrize("name", sorted(SCENARIOS))
def test_a_scenario_ends_with_one_leader_and_equal_logs(name: str, servers: int) -> None:
    trace = play(name, servers)
    last = state_at(trace, len(trace) - 1)
    assert len(last) == servers
    leaders = [node for node, state in last.items() if state["role"] == "leader"]
    assert len(leaders) == 1, {node: state["role"] for node, state in last.items()}
    assert len({tuple(state["log"]) for state in last.values()}) == 1
    notes = [event.detail["text"] for event in trace.events if event.kind == "note"]
    assert notes
    assert len(trace) < 6000


def test_the_split_vote_scenario_has_two_candidates_and_a_second_term() -> None:
    for servers in (4, 5):
        trace = play("split-vote", servers)
        roles = [state_at(trace, step) for step in range(0, len(trace), 5)]
        assert any(sum(s["role"] == "candidate" for s in now.values()) == 2 for now in roles)
        final = state_at(trace, len(trace) - 1)
        assert {state["term"] for state in final.values()} >= {2} or final[1]["term"] > 1


def test_the_divergent_logs_are_seen_before_they_are_repaired() -> None:
    trace = play("divergence")
    longest = max(
        len({tuple(state["log"]) for state in state_at(trace, step).values()})
        for step in range(0, len(trace), 5)
    )
    assert longest >= 2


def test_a_message_in_flight_is_reported_with_its_delay() -> None:
    trace = play("election", 3)
    sent = next(event for event in trace.events if event.kind == "send")
    assert sent.detail["delay_ns"] > 0
    assert sent.detail["message"][0] == "Vote"


def test_unknown_scenarios_and_cluster_sizes_are_refused() -> None:
    with pytest.raises(InvalidParameter, match="no scenario"):
        play("nonsense")
    with pytest.raises(InvalidParameter, match="3 to 9"):
        play("election", 11)


def test_the_command_line_runs_many_seeds_and_saves_a_trace(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert command.main(["--seeds", "2", "--seconds", "2", "--jobs", "1"]) == 0
    output = capsys.readouterr().out
    assert "2 seeds" in output
    assert "no promise was broken" in output
    path = tmp_path / "run.jsonl"
    assert command.main(["--from", "5", "--seconds", "1", "--trace", str(path)]) == 0
    assert json.loads(path.read_text().splitlines()[0])["seed"] == 5
