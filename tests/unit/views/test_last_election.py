"""The last election and a partition outlast the heartbeats that push them out of the trace."""

import re
from unittest.mock import patch

import pytest

from labkit.base.environment.trace_pages import recorded
from labkit.cluster.raft_simulation.scenarios import SCENARIOS, play
from labkit.daemon.controlplane.members.trace import Recorder
from labkit.views.raft.drawing import draw_moment
from labkit.views.raft.election import election_steps
from labkit.views.raft.trace import RaftTrace


def test_an_old_election_and_an_old_cut_are_still_shown():
    recorder, states = Recorder({"swarm": "one"}), {}
    recorder.record("cut", 0, {"from": [1], "to": [9], "both": True})
    for event in play("election", 3, 1).events:
        states[event.node] = states.get(event.node, {}) | dict(event.changes)
        recorder.record(event.kind, event.node, dict(event.detail), states[event.node] or None)
        if event.changes.get("role") == "leader":
            break
    for _ in range(5001):
        recorder.record("tick", 1)
    trace = RaftTrace.of(recorder.page(-1, 10))
    assert trace.cuts(0) == {(1, 9), (9, 1)}
    election = trace.settled_election()
    assert election.caption(0) == f"In the end, S{event.node} won term 1 with 2 of 3 votes."
    assert election.says[0].startswith(f"S{event.node} times out")


def elections(scenario, servers, seed):
    """Yield the trace of each election of a simulated run, as a live cluster records it."""
    recorder, states = Recorder({"swarm": "one"}), {}
    for event in play(scenario, servers, seed).events:
        states[event.node] = states.get(event.node, {}) | dict(event.changes)
        recorder.record(event.kind, event.node, dict(event.detail), states[event.node] or None)
        if event.changes.get("role") == "leader":
            yield RaftTrace.of(recorder.page(-1, 1)).election


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_the_steps_of_an_election_agree_with_the_states_that_they_show(scenario):
    for trace in elections(scenario, 5, 1):
        *_, asks, votes, wins = steps = election_steps(trace)
        winner = trace.events[-1]["node"]
        term = trace.state(winner, wins["at"])["term"]
        assert [step["at"] for step in steps] == sorted(step["at"] for step in steps)
        assert trace.state(winner, asks["at"])["role"] == "candidate"
        assert {arrow["from"] for arrow in asks["arrows"]} == {winner}
        voters = {arrow["from"] for arrow in votes["arrows"] if arrow["name"] == "Vote"}
        assert voters | {winner} >= set(trace.state(winner, wins["at"])["votes"])
        for voter in voters:
            state = trace.state(voter, votes["at"])
            assert (state["term"], state["vote"]) == (term, winner)
            assert f"S{voter}" in votes["say"]
        assert wins["say"].endswith(f"S{winner} is the leader of term {term}.")


def test_a_server_that_has_left_is_drawn_only_before_that():
    recorder, states = Recorder({"swarm": "one"}), {}
    for event in play("election", 3, 1).events:
        states[event.node] = states.get(event.node, {}) | dict(event.changes)
        recorder.record(event.kind, event.node, dict(event.detail), states[event.node] or None)
    follower = next(node for node in (1, 2, 3) if states[node]["role"] == "follower")
    recorder.record("remove", follower, state={"left": True})
    trace = RaftTrace.of(recorder.page(-1, 5000))
    last = len(trace.events) - 1
    assert trace.summary(last - 1).endswith("3 servers; a quorum is 2.")
    assert trace.summary(last).endswith("2 servers; a quorum is 2.")
    assert set(trace.nodes_at(last)) == {1, 2, 3} - {follower}
    assert trace.settled_election() is None


def test_of_two_leaders_the_picture_has_the_match_index_of_the_newer():
    trace = RaftTrace.of(recorded(play("election", 3, 1)))
    at = len(trace.says) - 1
    states = {node: dict(trace.state(node, at)) for node in trace.nodes}
    for stale, current in ((1, 2), (2, 1)):
        states[stale] |= {"role": "leader", "term": 1, "peers": {"3": [6, 5, "replicate"]}}
        states[current] |= {"role": "leader", "term": 2, "peers": {"3": [8, 7, "replicate"]}}
        states[3] |= {"role": "follower", "term": 2}
        with patch.object(RaftTrace, "state", lambda _self, node, _at: states[node]):
            assert re.findall(r"matchIndex (\d+)", draw_moment(trace, at, "")) == ["7"]
