"""The simulator of the exercise build-raft, with the driver in this process."""

from __future__ import annotations

import json
import random
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import pytest

from labkit.practice.raft.driver import Driver
from labkit.practice.raft.history import EDITION, SHORT_STEPS, History, RaftStage
from labkit.practice.raft.search import examine
from labkit.practice.raft.view import RaftHistoryView

from .answers import IGNORED_RULES, MISTAKES, SOLUTIONS, STALE_TAIL, edited, model, with_edits


@pytest.fixture(autouse=True)
def random_state() -> Iterator[None]:
    state = random.getstate()
    yield
    random.setstate(state)  # the driver seeds it


def simulate(source: str, stage: int, edition: int = EDITION) -> History:
    driver = Driver("myraft.py", source)
    return examine(lambda call: json.loads(driver.handle(call)), RaftStage(stage), edition)


@pytest.mark.long
@pytest.mark.parametrize(
    ("stage", "broken"),
    [
        (1, "Rules for Servers"),
        (2, "Election Liveness"),
        (3, "Election Liveness"),
        (4, "Stable Leadership"),
        (5, "Replication Liveness"),
        (6, "Commit Liveness"),
        (7, "Leader Completeness"),
        (8, "Leader Completeness"),
    ],
)
def test_each_stage_repairs_the_failure_that_it_shows(stage: int, broken: str) -> None:
    history = simulate(model(stage - 1), stage)
    assert history.violation.name == broken
    assert history.cause
    assert simulate(model(stage), stage).violation is None


@pytest.mark.slow
@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_breaks_its_property_in_a_short_history(name: str) -> None:
    mistake = MISTAKES[name]
    history = simulate(mistake.source, mistake.stage)
    assert history.violation.name == mistake.broken
    assert mistake.hint in history.advice
    assert len(history.steps) <= SHORT_STEPS


@pytest.mark.long
@pytest.mark.parametrize("path", SOLUTIONS, ids=lambda path: path.stem)
def test_another_correct_raft_passes(path: Path) -> None:
    assert simulate(path.read_text(), 7).violation is None


@pytest.mark.slow
@pytest.mark.parametrize("rule", IGNORED_RULES)
def test_a_rule_is_tested_in_the_stage_that_states_it(rule: str) -> None:
    stage, edits = IGNORED_RULES[rule]
    violation = simulate(with_edits(stage, edits), stage).violation
    assert violation
    assert "Error" not in violation.facts


@pytest.mark.slow
def test_the_first_edition_passes_what_it_has_passed() -> None:
    assert simulate(with_edits(6, STALE_TAIL), 6, edition=1).violation is None


def test_a_double_vote_is_drawn_with_the_six_steps_that_cause_it() -> None:
    # The missing timer reset comes first in the history, but is not to blame.
    source = MISTAKES["votes twice"].source.replace("server.reset_election_timer()", "print('<b>')")
    view = RaftHistoryView(simulate(source, 2), "Raft")
    svg, text = view.static()
    view.close()
    assert text.splitlines()[1:] == [
        "Broken: Election Safety (a term has at most one leader)",
        "S1 and S3 have both become leader of term 1.",
        "In step 5, S2 votes for S3 in term 1, after voting for S1 in step 3.",
        "  1. S1 times out: now candidate of term 1",
        "  2. S3 times out: now candidate of term 1",
        "  3. S2 votes for S1",
        "  4. S1 gets S2's vote: now leader of term 1",
        "  5. S2 votes for S3",
        "  6. S3 gets S2's vote: now leader of term 1",
    ]
    line = source.splitlines().index("        server.votedFor = request.candidateId") + 1
    labels = set(ElementTree.fromstring(svg).itertext())
    assert {"After step 5", f"votedFor: 1 → 3 (line {line})", "<b>"} <= labels


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("import random", "import random(", "SyntaxError"),
        ("import random", "", "in election_timeout: NameError"),
        ("(150, 300)", "(0.15, 0.3)", "100 to 2000 milliseconds"),
        ("votedFor = server.id", "voted_for = server.id", "spelled server.votedFor"),
        ('role = "candidate"', 'role = "Candidate"', "server.role must be one of"),
        ("send(peer,", "send(server.id,", "cannot send to 1"),
        ("server.log[-1].term", "server.log[-1]", "lastLogTerm must be a whole number"),
        ("RequestVoteReply(server.currentTerm, granted)", "granted", "return RequestVoteReply"),
        ("server.votes.add(peer)", "raise SystemExit", "in on_request_vote_reply: SystemExit"),
        ("server.votes.add(peer)", "server.log.clear()", "placeholder"),
        ("Entry = ", "Record = ", "no longer defines Entry"),
    ],
)
def test_a_slip_is_named(old: str, new: str, message: str) -> None:
    violation = simulate(edited(old, new, 2), 2).violation
    assert violation.name == "Valid Calls"
    assert message in violation.facts


def test_a_misspelt_function_is_named() -> None:
    history = simulate(edited("def on_request_vote(", "def on_vote(", 2), 2)
    assert "`on_request_vote`. The file defines no function" in history.advice


@pytest.mark.parametrize("reply", [None, [], {"passed": True}, {"output": "", "state": 1}])
def test_a_forged_reply_fails(reply: object) -> None:
    assert examine(lambda _: reply, RaftStage.TIMEOUTS).violation.name == "Valid Calls"
