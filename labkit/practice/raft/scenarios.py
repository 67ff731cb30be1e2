"""The runs that a learner's Raft must survive: directed ones first, and then random ones.

A script only chooses faults and expects nothing, so it cannot fail a correct implementation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from labkit.base.environment.sim.rng import seeded
from labkit.practice.raft.history import EDITION, LogEntry, RaftStage, RpcMessage, ServerState
from labkit.practice.raft.liveness import (
    require_accepted_heartbeats,
    require_progress,
    require_random_timeouts,
    require_stable_leader,
)
from labkit.practice.raft.simulation import RaftSimulation

Script = Callable[[RaftSimulation], None]

_RANDOM_RUNS = 8
_RANDOM_RUNS_LAST_STAGE = 24
_RANDOM_STEPS = 90
_WITH_LOG = ServerState(term=4, log=(LogEntry(1, "x=1"), LogEntry(1, "x=2"), LogEntry(2, "x=3")))


class FaultScenario(NamedTuple):
    """A script of faults for `size` servers, and what they must achieve after it."""

    stage: RaftStage
    size: int
    script: Script | None
    goal: Script | None = None
    stored: ServerState = ServerState()
    """What each server has on its disk at the start."""


def _replicate(cluster: RaftSimulation, leader: int, *followers: int) -> None:
    for _ in range(2 * len(cluster.states[leader].log) + 1):
        cluster.heartbeat(leader, *followers)
        if all(cluster.states[peer].log == cluster.states[leader].log for peer in followers):
            return


def _write(cluster: RaftSimulation, leader: int, *followers: int) -> None:
    cluster.act("write", leader)
    if followers:
        _replicate(cluster, leader, *followers)


def _held_write(cluster: RaftSimulation, leader: int, follower: int) -> RpcMessage | None:
    """Write, and return the request to `follower` without delivering it."""
    cluster.act("write", leader)
    cluster.act("heartbeat", leader)
    return cluster.latest(leader, follower, "AppendEntries")


def _two_timeouts(cluster: RaftSimulation) -> None:
    cluster.act("timeout", 1)
    cluster.act("timeout", 1)


def _minority_down(cluster: RaftSimulation) -> None:
    for server in range(cluster.size // 2 + 2, cluster.size + 1):
        cluster.act("crash", server)


def _rivals(cluster: RaftSimulation) -> None:
    cluster.act("timeout", 1)
    cluster.act("timeout", 3)
    cluster.request_votes(1, 2)
    cluster.act("restart", 2)
    cluster.request_votes(3, 2, 1)


def _two_pairs(cluster: RaftSimulation) -> None:
    """Give each of two candidates one vote, which arrives twice."""
    for candidate, voter in ((1, 2), (4, 3)):
        cluster.campaign(candidate, voter)
        cluster.deliver(cluster.latest(voter, candidate, "RequestVoteReply"))


def _leader_crash(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2, 3)
    _write(cluster, 1, 2)
    cluster.act("crash", 1)


def _deposed_leader(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2)
    cluster.campaign(2, 3, 1)


def _late_vote(cluster: RaftSimulation) -> None:
    cluster.act("timeout", 1)
    vote = cluster.deliver(cluster.latest(1, 2, "RequestVote"))
    cluster.act("timeout", 1)
    cluster.campaign(2, 3)
    cluster.deliver(vote)


def _late_vote_request(cluster: RaftSimulation) -> None:
    cluster.act("timeout", 1)
    request = cluster.latest(1, 2, "RequestVote")
    cluster.campaign(3, 2)
    cluster.campaign(1, 2)
    cluster.deliver(cluster.deliver(request))


def _outdated_candidate(cluster: RaftSimulation) -> None:
    _two_timeouts(cluster)
    cluster.campaign(2, 1)


def _votes_of_two_terms(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 3)
    cluster.campaign(1, 2)
    cluster.campaign(3, 4, 5)


def _rival_after_heartbeat(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2)
    cluster.heartbeat(1, 2)
    cluster.campaign(3, 2)
    cluster.heartbeat(1, 3)


def _isolated_leader(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2)
    cluster.campaign(2, 3)
    _write(cluster, 2, 3)
    cluster.heartbeat(2, 3)
    _write(cluster, 1, 3)


def _conflicting_logs(cluster: RaftSimulation) -> None:
    """Leave S1 with a longer log of term 1, and the others with an entry of term 2."""
    cluster.campaign(1, 2)
    _write(cluster, 1)
    _write(cluster, 1)
    cluster.campaign(2, 3)
    _write(cluster, 2, 3)


def _conflict_under_new_leader(cluster: RaftSimulation) -> None:
    _conflicting_logs(cluster)
    cluster.heartbeat(2, 3)
    cluster.campaign(3, 2)


def _conflict_before_longer_tail(cluster: RaftSimulation) -> None:
    _conflicting_logs(cluster)
    _replicate(cluster, 2, 1)


def _request_ending_before_stale_entry(cluster: RaftSimulation) -> None:
    """Repeat a refusal, so that a leader with short requests sends only what S1 has already."""
    cluster.campaign(1, 2)
    _write(cluster, 1, 2, 3)
    _write(cluster, 1)
    cluster.campaign(2, 3)
    _write(cluster, 2, 3)
    cluster.heartbeat(2, 3)
    cluster.campaign(3, 2)
    cluster.act("heartbeat", 3)
    refusal = cluster.deliver(cluster.latest(3, 1, "AppendEntries"))
    cluster.deliver(refusal)
    cluster.deliver(refusal)
    _replicate(cluster, 3, 1)


def _late_entries(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2)
    request = _held_write(cluster, 1, 2)
    _write(cluster, 1, 2)
    cluster.heartbeat(1, 2)
    cluster.deliver(cluster.deliver(request))


def _late_entries_of_earlier_term(cluster: RaftSimulation) -> None:
    """Repeat a request whose entry is older than the request's own term."""
    _leader_crash(cluster)
    cluster.campaign(2, 3)
    _replicate(cluster, 2, 3)
    request = cluster.latest(2, 3, "AppendEntries")
    _write(cluster, 2, 3)
    cluster.deliver(request)


def _late_acknowledgement(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2)
    reply = cluster.deliver(_held_write(cluster, 1, 2))
    _write(cluster, 1)
    cluster.deliver(reply)
    cluster.deliver(reply)
    cluster.campaign(2, 3)


def _repeated_refusal(cluster: RaftSimulation) -> None:
    _leader_crash(cluster)
    cluster.campaign(2, 3)
    refusal = cluster.deliver(_held_write(cluster, 2, 3))
    for _ in range(3):
        cluster.deliver(refusal)


def _acknowledgement_of_earlier_term(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2)
    reply = cluster.deliver(_held_write(cluster, 1, 2))
    cluster.deliver(reply)
    cluster.campaign(2, 1)
    cluster.campaign(1, 3)
    cluster.deliver(reply)


def _acknowledgement_after_restart(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2)
    reply = cluster.deliver(_held_write(cluster, 1, 2))
    cluster.act("restart", 1)
    cluster.deliver(reply)


def _write_to_two(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 2, 3)
    _write(cluster, 1, 2)
    cluster.campaign(3, *range(4, cluster.size + 1))


def _candidate_without_entry(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 3)
    _write(cluster, 1, 2)
    cluster.campaign(3, 2)


def _candidate_with_shorter_log(cluster: RaftSimulation) -> None:
    cluster.campaign(1, 3)
    _write(cluster, 1, 3)
    _write(cluster, 1, 2)
    cluster.campaign(3, 2)


def _candidate_with_older_log(cluster: RaftSimulation) -> None:
    _conflicting_logs(cluster)
    cluster.request_votes(2, 1)
    cluster.act("crash", 2)
    cluster.campaign(1, 3)


def _figure_8(cluster: RaftSimulation) -> None:
    """Play the paper's figure 8, for which three servers are enough."""
    cluster.campaign(1, 3)
    _write(cluster, 1)
    cluster.campaign(3, 2, 1)
    _write(cluster, 3)
    cluster.campaign(1, 2, 3)
    _replicate(cluster, 1, 2)
    cluster.campaign(3, 2)


def _random_faults(seed: int, cluster: RaftSimulation) -> None:
    rng = seeded(seed)
    servers = list(cluster.states)
    for _ in range(_RANDOM_STEPS):
        if len(cluster.steps) >= _RANDOM_STEPS:
            break
        server, leaders = rng.choice(servers), cluster.with_role("leader")
        reachable = [peer for peer in servers if rng.random() < 0.6]
        chance = rng.random()
        if chance < 0.2 and leaders:
            cluster.act("write", rng.choice(leaders))
        elif chance < 0.4 and leaders:
            cluster.heartbeat(rng.choice(leaders), *reachable)
        elif chance < 0.52:
            if cluster.stage == RaftStage.COMMITS:  # these voters cannot compare logs yet
                server = max([server, *reachable], key=lambda peer: cluster.states[peer].last_entry)
            cluster.campaign(server, *reachable)
        elif chance < 0.56:
            cluster.act("restart", server)
        elif chance < 0.85 and cluster.in_flight:
            cluster.deliver(rng.choice(cluster.in_flight[-8:]))
        elif cluster.messages:
            cluster.deliver(rng.choice(list(cluster.messages.values())))
    if seed % 2:
        _minority_down(cluster)


# The first of each stage is the run that the view shows when nothing fails.
DIRECTED = (
    FaultScenario(RaftStage.TIMEOUTS, 3, _two_timeouts),
    FaultScenario(RaftStage.TIMEOUTS, 3, None, require_random_timeouts),
    FaultScenario(RaftStage.VOTES, 3, _rivals),
    FaultScenario(RaftStage.VOTES, 3, _minority_down, require_progress),
    FaultScenario(RaftStage.VOTES, 5, _minority_down, require_progress),
    FaultScenario(RaftStage.VOTES, 4, _two_pairs),
    FaultScenario(RaftStage.VOTES, 5, _two_pairs),
    FaultScenario(RaftStage.TERMS, 3, _leader_crash, require_progress),
    FaultScenario(RaftStage.TERMS, 3, _deposed_leader),
    FaultScenario(RaftStage.TERMS, 3, _late_vote),
    FaultScenario(RaftStage.TERMS, 3, _late_vote_request),
    FaultScenario(RaftStage.TERMS, 3, _outdated_candidate),
    FaultScenario(RaftStage.TERMS, 5, _votes_of_two_terms),
    FaultScenario(RaftStage.HEARTBEATS, 3, _rival_after_heartbeat),
    FaultScenario(RaftStage.HEARTBEATS, 3, _minority_down, require_stable_leader),
    FaultScenario(RaftStage.HEARTBEATS, 3, _isolated_leader, require_progress),
    FaultScenario(RaftStage.REPLICATION, 3, _conflicting_logs, require_progress),
    FaultScenario(RaftStage.REPLICATION, 3, _conflict_under_new_leader, require_progress),
    FaultScenario(RaftStage.REPLICATION, 3, _late_entries, require_progress),
    FaultScenario(RaftStage.REPLICATION, 3, _late_entries_of_earlier_term),
    FaultScenario(RaftStage.REPLICATION, 3, _late_acknowledgement, require_progress),
    FaultScenario(RaftStage.REPLICATION, 3, _repeated_refusal, require_progress),
    FaultScenario(RaftStage.REPLICATION, 3, _acknowledgement_of_earlier_term),
    FaultScenario(RaftStage.REPLICATION, 3, _acknowledgement_after_restart, require_progress),
    FaultScenario(RaftStage.COMMITS, 3, None, require_progress),
    FaultScenario(RaftStage.COMMITS, 5, _write_to_two),
    FaultScenario(RaftStage.COMMITS, 4, _write_to_two),
    FaultScenario(RaftStage.LOG_COMPARISON, 3, _candidate_without_entry),
    FaultScenario(RaftStage.LOG_COMPARISON, 3, _candidate_with_shorter_log),
    FaultScenario(RaftStage.LOG_COMPARISON, 3, _candidate_with_older_log, require_progress),
    FaultScenario(RaftStage.COMMIT_RULE, 3, _figure_8),
)
_SINCE_EDITION_2 = (
    FaultScenario(RaftStage.TIMEOUTS, 5, _two_timeouts, stored=_WITH_LOG),
    FaultScenario(RaftStage.VOTES, 4, _minority_down, require_progress),
    FaultScenario(RaftStage.HEARTBEATS, 3, None, require_stable_leader),
    FaultScenario(RaftStage.HEARTBEATS, 3, None, require_accepted_heartbeats),
    FaultScenario(RaftStage.REPLICATION, 3, _conflict_before_longer_tail, require_progress),
    FaultScenario(RaftStage.COMMITS, 3, _request_ending_before_stale_entry),
)


def scenarios_of(stage: RaftStage, edition: int = EDITION) -> Iterator[FaultScenario]:
    """Yield the same runs every time, so that the grader finds what the learner has seen."""
    directed = DIRECTED + _SINCE_EDITION_2 if edition >= 2 else DIRECTED
    yield from (scenario for scenario in directed if scenario.stage <= stage)
    if stage >= RaftStage.TERMS:
        for number in range(_RANDOM_RUNS_LAST_STAGE if stage == max(RaftStage) else _RANDOM_RUNS):
            script = partial(_random_faults, 1000 * stage + number)
            yield FaultScenario(stage, 5 if number % 3 == 2 else 3, script, require_progress)
