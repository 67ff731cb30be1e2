"""Each run of exercise 11 breaks one rule, at the step that it names, and loses one write."""

from random import Random

import pytest

from labkit.cluster.raft_simulation.lost_write import MISTAKES, play_lost_write
from labkit.practice.drills.incident import drill_of, evidence_of
from labkit.views.raft.saved import load_piece

WRITES = [(f"item{number}", str(number)) for number in range(12)]


def rank(state):
    return state["log"][-1:], len(state["log"])


def broken_rules(trace):
    """Yield the rule, server and step of each violation, as a student can see them in a trace."""
    states = {}
    for step, event in enumerate(trace.events):
        before = states.get(event.node)
        after = states[event.node] = (before or {}) | event.changes
        if not before or not event.node:
            continue
        is_same_term = after["term"] == before["term"]
        if after["term"] < before["term"]:
            yield "lower-term", event.node, step
        if is_same_term and before["vote"] not in (0, after["vote"]):
            yield "second-vote", event.node, step
        has_voted = after["vote"] and (after["vote"] != before["vote"] or not is_same_term)
        if (
            has_voted
            and after["term"] >= before["term"]
            and rank(states[after["vote"]]) < rank(after)
        ):
            yield "outdated-candidate", event.node, step
        if after["role"] == "leader" and after["commit"] > before["commit"]:
            copies = 1 + sum(peer[1] >= after["commit"] for peer in after["peers"].values())
            if copies < 3:
                yield "early-commit", event.node, step


@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_run_has_one_violation_and_one_lost_write(mistake):
    for seed in range(6):
        run = play_lost_write(mistake, Random(seed), WRITES)
        assert list(broken_rules(run.trace)) == [(mistake, run.culprit, run.step)], seed
        assert run.state.items() < run.acknowledged.items(), seed
        assert len(run.acknowledged) - len(run.state) == 1, seed


def test_the_view_reads_a_run(tmp_path):
    run = play_lost_write("second-vote", Random(0), WRITES)
    run.trace.save(tmp_path / "trace.jsonl")
    assert load_piece(tmp_path / "trace.jsonl")["events"][run.step]["node"] == run.culprit


def test_a_students_answer_stays_right_when_raft_changes():
    """A change that moves these steps needs a new incident, or it changes marks already given."""
    answers = [evidence_of(drill_of("consensus", seed)).answer for seed in range(8)]
    assert answers == ["746", "776", "700", "689", "577", "553", "840", "798"]
