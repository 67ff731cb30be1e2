"""The liveness properties: the progress that a cluster must make once the faults have ended."""

from __future__ import annotations

from collections.abc import Callable

from labkit.practice.raft.effects import TIMEOUT_MS_MAX
from labkit.practice.raft.history import HEARTBEAT_MS, Goal, PropertyViolation, RaftStage
from labkit.practice.raft.simulation import RaftSimulation

_SPLIT_VOTES = 20
_SPREAD_MS_MIN = 10
_SPARE_HEARTBEATS = 10


class GoalMissed(PropertyViolation):
    """A broken liveness property. `rounds` has the position at which each attempt began."""

    def __init__(
        self, name: str, facts: str, goal: Goal, rounds: list[int], advice: str = ""
    ) -> None:
        super().__init__(name, facts, advice=advice)
        self.goal, self.rounds = goal, rounds


def require_random_timeouts(cluster: RaftSimulation) -> None:
    """Let all servers time out together, again and again. Their next timeouts must differ."""
    rounds, timeouts = [], []
    for _ in range(_SPLIT_VOTES):
        rounds.append(len(cluster.steps))
        for server in cluster.states:
            cluster.act("timeout", server)
        timeouts.append(cluster.timers_ms[1])
    if max(timeouts) - min(timeouts) < _SPREAD_MS_MIN:
        raise GoalMissed(
            "Election Liveness",
            f"S1 waits about {timeouts[0]:.0f} ms every time. Servers with the same timeout become "
            "candidates together, vote for themselves, and split the vote in every term.",
            "election",
            rounds,
            "`election_timeout` must return a new random value on each call, from a wide range.",
        )


def require_progress(cluster: RaftSimulation) -> None:
    """Require a leader and, as far as the stage goes, a write that every running server commits."""
    if 2 * len(cluster.running) <= cluster.size:
        return
    leader = _elect(cluster)
    step = cluster.act("write", leader)
    if step is None:
        return
    command, index = step.command, len(step.after.log)

    def lacks_entry(server: int) -> bool:
        return all(entry.command != command for entry in cluster.states[server].log)

    def lacks_commit(server: int) -> bool:
        return cluster.states[server].commit_index < index

    rounds = [len(cluster.steps)]

    def wait(goal: Goal, servers: list[int], is_behind: Callable[[int], bool]) -> None:
        # A leader may step back, and then forward, by one entry for each heartbeat.
        limit = 2 * (index + _SPARE_HEARTBEATS)
        for _ in range(limit):
            if not any(map(is_behind, servers)):
                return
            cluster.heartbeat(leader, *cluster.running)
            rounds.append(len(cluster.steps))
        if behind := list(filter(is_behind, servers)):
            name, verb = "Commit Liveness", "committed"
            if goal == "replication":
                name, verb = "Replication Liveness", "stored"
            facts = f"S{behind[0]} has not {verb} {command}, even after {limit} heartbeats."
            violation = GoalMissed(name, facts, goal, rounds)
            violation.servers, violation.index = behind, index
            raise violation

    wait("replication", cluster.running, lacks_entry)
    if cluster.stage >= RaftStage.COMMITS:
        wait("commit", [leader], lacks_commit)
        wait("follower commit", cluster.running, lacks_commit)


def require_stable_leader(cluster: RaftSimulation) -> None:
    """Let time pass, one heartbeat interval after another. No election timer may run out."""
    leader = _elect(cluster)
    followers = [server for server in cluster.running if server != leader]
    start = len(cluster.steps)
    for _ in range(TIMEOUT_MS_MAX // HEARTBEAT_MS):
        cluster.heartbeat(leader, *followers)
        for server in followers:
            cluster.timers_ms[server] -= HEARTBEAT_MS
            if cluster.timers_ms[server] <= 0:
                cluster.act("timeout", server)
                facts = f"S{server} starts an election, although the leader S{leader} is up."
                violation = GoalMissed("Stable Leadership", facts, "heartbeat", [start])
                violation.servers = (server,)
                raise violation


def require_accepted_heartbeats(cluster: RaftSimulation) -> None:
    """Require that followers report success while all logs are empty."""
    leader = _elect(cluster)
    start = len(cluster.steps)
    cluster.heartbeat(leader, *cluster.running)
    for step in cluster.steps[start:]:
        request = step.message
        if request and request.kind == "AppendEntries" and request.fields["prevLogIndex"] == 0:
            is_accepted = step.reply and step.reply.is_positive
            if not is_accepted:
                facts = f"S{step.server} does not report success to its leader S{leader}."
                advice = "Return `AppendEntriesReply(server.currentTerm, True)` to the leader."
                raise GoalMissed("Accepted Heartbeats", facts, "heartbeat", [start], advice)


def _current_leader(cluster: RaftSimulation) -> int | None:
    term = max(cluster.states[server].term for server in cluster.running)
    for server in cluster.with_role("leader"):
        if cluster.states[server].term == term:
            return server
    return None


def _elect(cluster: RaftSimulation) -> int:
    """Let the running servers campaign in turn, the best log first, and return the winner."""
    running = cluster.running
    order = sorted(running, key=lambda server: cluster.states[server].last_entry, reverse=True)
    candidates = order * 4 if cluster.stage >= RaftStage.TERMS else order[:1]
    rounds = []
    for candidate in candidates:
        if leader := _current_leader(cluster):
            return leader
        rounds.append(len(cluster.steps))
        cluster.campaign(candidate, *running)
    if leader := _current_leader(cluster):
        return leader
    facts = f"{len(running)} of {cluster.size} servers run and are connected, but none is elected"
    if len(rounds) > 1:
        facts += f", even in {len(rounds)} attempts"
    raise GoalMissed("Election Liveness", f"{facts}.", "election", rounds)
