"""Runs in which one of five servers breaks one rule of Raft, and an acknowledged write is lost.

Each begins with failures that lose only unacknowledged writes. The script decides whose election
timer expires; everything else is the real implementation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from labkit.base.environment.interfaces import Rng
from labkit.base.environment.sim.network import Link
from labkit.base.environment.sim.trace import Trace
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.state import Options
from labkit.cluster.raft.types import NO_NODE, Append, AppendReply, Message, NodeId, Vote
from labkit.cluster.raft_simulation.cluster import MS, Settings
from labkit.cluster.raft_simulation.safety import Judge
from labkit.cluster.raft_simulation.server import Server
from labkit.cluster.raft_simulation.tracing import TracedCluster, TracedServer

Bug = Callable[[Node, Message], Message | None]
"""A function that returns the message as the faulty server treats it, or None if it is unaffected.

It may also change the server's state.
"""

_SETTINGS = Settings(
    servers=5,
    tick_ns=250 * MS,
    sync_ns=20 * MS,
    link=Link(latency_ns=40 * MS, jitter_ns=5 * MS),
    options=Options(election_ticks=40, heartbeat_ticks=2, pre_vote=False, check_quorum=False),
)


@dataclass(frozen=True)
class LostWrite:
    """A run. The server `culprit` broke a rule at `step`, and `state` is the last leader's."""

    trace: Trace
    culprit: NodeId
    step: int
    acknowledged: dict[str, str]
    state: dict[str, str]


class _SilentJudge(Judge):
    """The judge of a run that is meant to be unsafe."""

    def _fail(self, promise: str, facts: str) -> None:
        pass


class _Server(TracedServer):
    """A server that makes the run's mistake, once, if it is the culprit."""

    cluster: _Run

    def receive(self, message: Message) -> None:
        run = self.cluster
        if run.bug and self.id == run.culprit and (mistaken := run.bug(self.node, message)):
            message, run.bug, run.step = mistaken, None, len(run.trace)
        super().receive(message)


class _Run(TracedCluster):
    """A cluster with the moves of which the runs are made."""

    def __init__(self, rng: Rng, writes: Iterable[tuple[str, str]]) -> None:
        self.writes = iter(writes)
        self.bug: Bug | None = None
        self.culprit, self.step = NO_NODE, 0
        self.acknowledged: dict[str, str] = {}
        title = "Five servers, one of them with a bug"
        super().__init__(rng, _SETTINGS, scenario="incident", title=title, servers=5)
        self.judge = _SilentJudge(self.loop.now_ns)

    def make_server(self, server_id: NodeId) -> Server:
        return _Server(self, server_id)

    def followers(self, leader: NodeId) -> list[NodeId]:
        """Return the other servers in a random order."""
        followers = sorted(self.servers.keys() - {leader})
        self.rng.shuffle(followers)
        return followers

    def isolate(self, *side: NodeId) -> None:
        self.network.cut(side, self.servers.keys() - set(side))

    def elect(self, *candidates: NodeId) -> None:
        """Let election timers expire at the next tick, and wait for the outcome."""
        for candidate in candidates:
            node = self.servers[candidate].node
            node.election_timeout = node.elapsed + 1
        self.run(700 * MS)

    def submit(self, leader: NodeId) -> str:
        """Send the next write to a leader, and return its key."""
        key, value = next(self.writes)

        def acknowledge() -> None:
            self.acknowledged[key] = value
            self.note(f"Server {leader} replies done to {key}={value}.")

        self.propose(leader, key, value, acknowledge)
        return key

    def await_reply(self, key: str) -> None:
        """Run until a write is acknowledged, but not until the followers hear of its commit."""
        for _ in range(100):
            if key not in self.acknowledged:
                self.run(10 * MS)

    def write(self, leader: NodeId) -> None:
        self.submit(leader)
        self.run((300 + self.rng.randrange(600)) * MS)

    def some_writes(self, leader: NodeId) -> None:
        for _ in range(1 + self.rng.randrange(3)):
            self.write(leader)


def _harmless_partition(run: _Run, leader: NodeId) -> NodeId:
    """Cut a leader off with a write that is never acknowledged. Return its successor."""
    companion, successor, *_ = run.followers(leader)
    run.isolate(leader, companion)
    run.write(leader)
    run.elect(successor)
    run.write(successor)
    run.network.heal()
    run.run(1200 * MS)
    return successor


# -- the bugs, each with the events in which it loses a write. They return the last leader. ------


def _forget_vote(node: Node, message: Message) -> Message | None:
    has_voted = node.term == message.term and node.vote not in (NO_NODE, message.sender)
    if not (isinstance(message, Vote) and has_voted):
        return None
    node.vote = NO_NODE
    return message


def _second_vote(run: _Run, leader: NodeId) -> NodeId:
    culprit, first, second, friend = run.followers(leader)
    run.culprit, run.bug = culprit, _forget_vote
    run.crash(leader)
    run.run(300 * MS)
    run.network.cut([first, leader], [second, friend])
    run.restart(leader)
    run.elect(first, second)
    run.await_reply(run.submit(first))
    run.isolate(first, leader)
    return second


def _ignore_log(node: Node, message: Message) -> Message | None:
    if not isinstance(message, Vote):
        return None
    return message._replace(last_index=node.log.last_index, last_term=node.log.last_term)


def _outdated_candidate(run: _Run, leader: NodeId) -> NodeId:
    culprit, witness, candidate, friend = run.followers(leader)
    run.culprit, run.bug = culprit, _ignore_log
    run.isolate(candidate, friend)
    run.await_reply(run.submit(leader))
    run.network.heal()
    run.isolate(leader, witness)
    run.elect(candidate)
    return candidate


def _commit_at_once(node: Node, message: Message) -> Message | None:
    if not (isinstance(message, AppendReply) and message.ok and message.index > node.commit):
        return None
    node.commit = message.index
    return message


def _early_commit(run: _Run, leader: NodeId) -> NodeId:
    companion, successor, *_ = run.followers(leader)
    run.culprit, run.bug = leader, _commit_at_once
    run.isolate(leader, companion)
    run.write(leader)
    run.elect(successor)
    return successor


def _adopt_any_term(node: Node, message: Message) -> Message | None:
    if not (isinstance(message, Append) and message.term < node.term):
        return None
    node.term = message.term
    return message


def _lower_term(run: _Run, leader: NodeId) -> NodeId:
    companion, culprit, successor, friend = run.followers(leader)
    run.culprit, run.bug = culprit, _adopt_any_term
    run.isolate(leader, companion)
    run.elect(successor)
    run.network.heal()
    run.isolate(successor, friend)
    run.await_reply(run.submit(leader))
    run.network.heal()
    run.isolate(leader, companion)
    return successor


MISTAKES: dict[str, Callable[[_Run, NodeId], NodeId]] = {
    "second-vote": _second_vote,
    "outdated-candidate": _outdated_candidate,
    "early-commit": _early_commit,
    "lower-term": _lower_term,
}


def play_lost_write(mistake: str, rng: Rng, writes: Iterable[tuple[str, str]]) -> LostWrite:
    """Run the cluster with one of the MISTAKES. It takes up to 12 writes, of different keys."""
    run = _Run(rng, writes)
    leader = rng.choice(sorted(run.servers))
    run.elect(leader)
    run.some_writes(leader)
    leader = _harmless_partition(run, leader)
    run.some_writes(leader)
    leader = MISTAKES[mistake](run, leader)
    run.some_writes(leader)
    run.run(800 * MS)
    return LostWrite(run.trace, run.culprit, run.step, run.acknowledged, run.servers[leader].state)
