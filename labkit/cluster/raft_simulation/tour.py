"""The guided tour of Raft: a traced run of three servers, divided into captioned steps.

Only the faults and writes are scripted. The steps between them are found by watching the
simulation, so the same code explains whatever follows a learner's intervention. A seed determines
the run: replaying it with one more intervention repeats the earlier steps exactly.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from labkit.base.environment.sim.network import Link
from labkit.base.environment.sim.rng import seeded
from labkit.base.environment.sim.trace import Event, Trace
from labkit.base.errors import InvalidParameter
from labkit.cluster.raft.state import Options
from labkit.cluster.raft_simulation.cluster import Settings
from labkit.cluster.raft_simulation.server import Server
from labkit.cluster.raft_simulation.tracing import TracedCluster

_MS = 1_000_000
_SETTINGS = Settings(
    servers=3,
    tick_ns=15 * _MS,  # election timeouts of 150 to 300 ms, as in the Raft paper
    sync_ns=_MS // 2,
    link=Link(latency_ns=12 * _MS, jitter_ns=_MS // 5),
    options=Options(pre_vote=False, heartbeat_ticks=5),
)
_QUORUM = _SETTINGS.servers // 2 + 1
_MID_FLIGHT_NS = 6 * _MS
_QUIET_NS = 400 * _MS
"""More than the longest election timeout: after this time, nothing new will happen."""
_FOLLOW_STEPS_MAX = 20
_INTERVENTIONS_MAX = 40
_INTERVENTION = re.compile(r"([0-9]{1,3}):(write|heal|(?:stop|start):[1-3]|cut:1:[23]|cut:2:3)")


class _Step(NamedTuple):
    kind: str
    """The mechanism that acts, by which the view finds its code."""
    title: str
    text: str


def play_tour(interventions: Sequence[str] = (), seed: int = 1) -> Trace:
    """Run the tour and return its trace, in which a note with a `title` ends each step.

    An intervention such as `4:stop:2`, `4:start:2`, `4:cut:1:3`, `4:heal` or `4:write` replaces
    everything after step 4, counted from 0. Raises InvalidParameter for any other form.
    """
    if len(interventions) > _INTERVENTIONS_MAX:
        raise InvalidParameter(
            f"the tour takes at most {_INTERVENTIONS_MAX} interventions", hint="restart the tour"
        )
    tour = _Tour(seed)
    steps, count = tour.script(), 0
    for intervention in interventions:
        match = _INTERVENTION.fullmatch(intervention)
        if match is None:
            raise InvalidParameter(
                f"cannot read the intervention {intervention[:40]!r}", hint="4:stop:2 or 4:cut:1:3"
            )
        step = int(match[1])
        count += tour.record(islice(steps, max(0, step + 1 - count)))
        if count != step + 1:
            raise InvalidParameter(f"cannot apply {intervention}: the tour is not at step {step}")
        action, *servers = match[2].split(":")
        steps = tour.intervene(action, *map(int, servers))
    tour.record(steps)
    tour.cluster.trace.meta["interventions"] = list(interventions)
    return tour.cluster.trace


def _names(server_ids: Iterable[int]) -> str:
    return " and ".join(f"S{server_id}" for server_id in sorted(server_ids))


def _is_timeout(event: Event) -> bool:
    return event.kind == "tick" and "term" in event.changes


class _Tour:
    """A simulation that pauses at each step: its generators yield with the clock stopped."""

    def __init__(self, seed: int) -> None:
        self.cluster = TracedCluster(
            seeded(seed), _SETTINGS, scenario="tour", title="A guided tour", servers=3, seed=seed,
            tick_ns=_SETTINGS.tick_ns,
        )  # fmt: skip
        self._cursor = 0
        self._explained: set[tuple[object, ...]] = set()
        self._leaders: set[int] = set()
        self._logs: dict[int, list[int]] = {}
        self._write_count = 0
        self._pending: tuple[int, int, int] | None = None
        """The leader, term and index of the latest write, until it is committed."""

    def record(self, steps: Iterable[_Step]) -> int:
        """Run the simulation through `steps`, and return their number."""
        count = 0
        for step in steps:
            self.cluster.record("note", 0, step._asdict())
            count += 1
        return count

    def script(self) -> Iterator[_Step]:
        """Yield an election, a write, the leader's crash and its return."""
        self.cluster.run(60 * _MS)
        yield _Step(
            "waiting",
            "Three followers, no leader",
            "The servers must agree on one log. Each starts as a follower and waits for a leader. "
            "The ring is its election timeout, chosen at random between 150 and 300 ms.",
        )
        yield from self._follow()
        self.cluster.run(30 * _MS)  # the heartbeats and their replies arrive first
        yield from self._write()
        yield from self._follow(skip=("Heartbeats",))
        if (leader := self.cluster.leader()) is not None:
            self.cluster.run(100 * _MS)  # a heartbeat carries the commit index to the followers
            yield self._stop(leader.id)
            yield from self._follow(skip=("Voting", "Heartbeats"))
            yield from self.intervene("start", leader.id)

    def intervene(self, action: str, *server_ids: int) -> Iterator[_Step]:
        """Apply a fault, a repair or a write, and yield its consequences."""
        if action == "write":
            yield from self._write()
        elif action == "stop":
            yield self._stop(*server_ids)
        elif action == "start":
            yield self._start(*server_ids)
        elif action == "cut":
            self.cluster.network.cut(server_ids[:1], server_ids[1:])
            yield _Step(
                "fault",
                f"The link between {_names(server_ids)} fails",
                "Messages on this link are lost. Neither server can tell this from a crash of the "
                "other.",
            )
        else:
            self.cluster.network.heal()
            yield _Step("fault", "The network is repaired", "Every link carries messages again.")
        yield from self._follow()

    def _stop(self, server_id: int) -> _Step:
        was_leader = self.cluster.servers[server_id] is self.cluster.leader()
        self.cluster.crash(server_id)
        effect = (
            "Its heartbeats stop, so nothing resets the election timeouts of the followers."
            if was_leader
            else "It no longer sends or receives messages."
        )
        return _Step(
            "fault",
            f"{'The leader ' if was_leader else ''}S{server_id} crashes",
            f"{effect} Its term, vote and log remain on its disk.",
        )

    def _start(self, server_id: int) -> _Step:
        self.cluster.restart(server_id)
        return _Step(
            "restart",
            f"S{server_id} restarts",
            f"It reads its log and term {self.cluster.servers[server_id].node.term} from its disk "
            "and starts as a follower. It does not know yet which entries are committed.",
        )

    def _write(self) -> Iterator[_Step]:
        leader = self.cluster.leader()
        if leader is None:
            yield _Step(
                "fault", "The write is refused", "Only a leader accepts writes, and there is none."
            )
            return
        self._write_count += 1
        self.cluster.propose(leader.id, "x", self._write_count)
        index = leader.node.log.last_index
        self._pending = (leader.id, leader.node.term, index)
        self.cluster.run(_MID_FLIGHT_NS)
        yield _Step(
            "write",
            f"A client writes x = {self._write_count}",
            f"The leader S{leader.id} appends the command to its log as entry {index} and sends it "
            "to the followers in AppendEntries. The entry is not committed yet, so the client "
            "waits.",
        )

    # -- observation ------------------------------------------------------------------------------

    def _follow(self, skip: Sequence[str] = ()) -> Iterator[_Step]:
        """Yield each milestone until the servers agree or stop making progress."""
        loop, events = self.cluster.loop, self.cluster.trace.events
        deadline, count = loop.now + _QUIET_NS, 0
        campaigns: set[int] = set()
        while loop.now < deadline and count < _FOLLOW_STEPS_MAX:
            if self._cursor == len(events):
                if self._is_converged() or not loop.step():
                    break
                continue
            event = events[self._cursor]
            self._cursor += 1
            step = self._milestone(event)
            if step is None or step.title in skip:
                continue
            if _is_timeout(event):
                if event.node in campaigns and not self._can_win(event.node):
                    continue  # it would repeat this forever
                campaigns.add(event.node)
            loop.run_until(max(loop.now, event.time_ns + _MID_FLIGHT_NS))
            yield step
            deadline, count = loop.now + _QUIET_NS, count + 1
        if "Heartbeats" not in skip:
            yield self._outcome()

    def _is_new(self, *key: object) -> bool:
        is_new = key not in self._explained
        self._explained.add(key)
        return is_new

    def _milestone(self, event: Event) -> _Step | None:
        if not event.node:
            return None
        old_log = self._logs.get(event.node, [])
        log = self._logs[event.node] = event.changes.get("log", old_log)
        if event.kind == "send":
            return self._message_milestone(event)
        name, node = f"S{event.node}", self.cluster.servers[event.node].node
        was_leader = event.node in self._leaders
        if _is_timeout(event):
            return _Step(
                "timeout",
                f"{name} times out and starts an election",
                f"No heartbeat has arrived in time. {name} becomes a candidate, increases its term "
                f"to {event.changes['term']}, votes for itself, and sends RequestVote.",
            )
        if event.changes.get("role") == "leader":
            self._leaders.add(event.node)
            return _Step(
                "elected",
                f"{name} is elected leader",
                f"It has {_QUORUM} of 3 votes, a majority, so no other server can win term "
                f"{node.term}. It appends an empty entry (no-op) and announces itself with "
                "AppendEntries.",
            )
        if "role" in event.changes:
            self._leaders.discard(event.node)
        if event.kind == "deliver" and log[: len(old_log)] != old_log:
            return _Step(
                "append",
                f"{name} discards conflicting entries",
                "Its log differed from the leader's, so it takes the leader's entries. Those that "
                "it discards were never committed, and no client was told otherwise.",
            )
        if was_leader and "role" in event.changes and event.kind in ("tick", "deliver"):
            reason = (
                "No majority has replied for a whole election timeout"
                if event.kind == "tick"
                else f"It has received a message with the higher term {node.term}"
            )
            kind = "no-quorum" if event.kind == "tick" else "higher-term"
            return _Step(kind, f"{name} steps down", f"{reason}, so it becomes a follower.")
        if self._pending is not None and "commit" in event.changes:
            _, term, index = self._pending
            if event.changes["commit"] >= index:
                self._pending = None
                if log[index - 1] == term:
                    return _Step(
                        "commit",
                        f"Entry {index} is committed",
                        f"A majority has stored it, so every future leader will have it. {name} "
                        "applies the command. The followers learn of the commit from the next "
                        "AppendEntries.",
                    )
        return None

    def _message_milestone(self, event: Event) -> _Step | None:
        kind, term, _, *fields = event.detail["message"]
        name, target = f"S{event.node}", event.detail["to"]
        if kind == "VoteReply" and self._is_new(kind, term, target, fields[0]):
            if fields[0]:
                return _Step(
                    "vote",
                    "Voting",
                    f"{name} grants its vote to S{target} and resets its election timeout. A "
                    "server votes once per term, and only for a candidate whose log is at least "
                    "as up to date as its own.",
                )
            vote = self.cluster.servers[event.node].node.vote
            reason = f"It has voted for S{vote} in term {term}" if vote else ""
            return _Step(
                "vote",
                f"{name} refuses to vote for S{target}",
                f"{reason or f'The log or the term of S{target} is behind its own'}.",
            )
        if kind == "AppendReply" and fields[0] and self._pending is not None:
            index = self._pending[2]
            is_for_write = (target, term) == self._pending[:2] and fields[1] >= index
            if is_for_write and self._is_new(kind, self._pending):
                return _Step(
                    "append",
                    "Log replication",
                    f"Each follower that receives entry {index} writes it to its disk and "
                    f"acknowledges it. The leader needs {_QUORUM} of 3 copies, including its own.",
                )
        return None

    def _reachable(self, server_id: int) -> list[Server]:
        """Return the running servers that `server_id` can reach, including itself."""
        return [
            server
            for server in self.cluster.servers.values()
            if server.up and not self.cluster.network.is_cut(server_id, server.id)
        ]

    def _can_win(self, server_id: int) -> bool:
        reachable = self._reachable(server_id)
        return len(reachable) >= _QUORUM and self.cluster.leader() is None

    def _is_converged(self) -> bool:
        """Return whether all running servers follow one leader and have committed its log."""
        leader = self.cluster.leader()
        running = [server for server in self.cluster.servers.values() if server.up]
        if leader is None or len(running) < _QUORUM or self._reachable(leader.id) != running:
            return False
        expected = (leader.node.term, leader.node.log.last_index)
        return all((server.node.term, server.applied) == expected for server in running)

    def _outcome(self) -> _Step:
        """Describe the state in which the cluster stays."""
        leader, servers = self.cluster.leader(), self.cluster.servers
        if leader is None or len(reachable := self._reachable(leader.id)) < _QUORUM:
            if any(
                len(self._reachable(each.id)) >= _QUORUM for each in servers.values() if each.up
            ):
                return _Step(
                    "waiting",
                    "No leader yet",
                    "A majority is connected, but no election has succeeded so far. Each further "
                    "timeout starts a new term.",
                )
            return _Step(
                "waiting",
                "No quorum",
                f"No {_QUORUM} running servers can reach each other, so no election can succeed "
                "and no write can be committed. Restart a server or repair the network.",
            )
        events = self.cluster.trace.events
        seen, deadline = len(events), self.cluster.loop.now + _QUIET_NS
        while self.cluster.loop.now < deadline and self.cluster.loop.step():
            if any(event.kind == "send" and event.node == leader.id for event in events[seen:]):
                break
            seen = len(events)
        self.cluster.run(_MID_FLIGHT_NS)
        isolated = [each.id for each in servers.values() if each.up and each not in reachable]
        if isolated:
            return _Step(
                "heartbeat",
                "The majority continues",
                f"S{leader.id} leads {len(reachable)} of 3 servers, which is enough to commit. "
                f"{_names(isolated)} receives no heartbeats, so it keeps starting elections.",
            )
        if self._is_new("heartbeats"):
            return _Step(
                "heartbeat",
                "Heartbeats",
                f"S{leader.id} sends an empty AppendEntries every 75 ms. Each resets the election "
                "timeout of a follower, so no election starts while the leader is reachable.",
            )
        return _Step(
            "heartbeat",
            "The servers agree",
            f"S{leader.id} leads term {leader.node.term}. {len(reachable)} of 3 servers are "
            "running and follow its log, so the cluster accepts writes. No committed entry was "
            "lost.",
        )
