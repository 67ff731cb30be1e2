"""The five safety properties of the paper's figure 3, and the facts that judging them needs."""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple

from labkit.practice.raft.history import HistoryStep, Log, LogEntry, PropertyViolation, RaftStage


class _Commit(NamedTuple):
    entry: LogEntry
    term: int
    description: str


def common_length(first: Log, second: Log) -> int:
    """Return the index up to which two logs are equal."""
    for index, (left, right) in enumerate(zip(first, second, strict=False)):
        if left != right:
            return index
    return min(len(first), len(second))


class Ledger:
    """The simulator's own record of a run, which does not trust the servers' fields."""

    def __init__(self, size: int) -> None:
        self.size, self.quorum = size, size // 2 + 1
        self.votes: dict[tuple[int, int], tuple[int, int]] = {}
        """(term, voter) → its first candidate, and the number of that step."""
        self.voters: defaultdict[tuple[int, int], set[int]] = defaultdict(set)
        """(term, candidate) → the servers whose votes have reached it."""
        self.replies: defaultdict[tuple[int, int], int] = defaultdict(int)
        """(term, candidate) → how many votes have reached it, including duplicates."""
        self.leaders: dict[int, int] = {}
        self.leader_logs: dict[int, Log] = {}
        self.stored: defaultdict[tuple[int, int], int] = defaultdict(int)
        """(term, server) → the index up to which it has stored the log of that term's leader."""
        self._commits: list[_Commit] = []

    def record(self, step: HistoryStep, number: int) -> None:
        server, state, message = step.server, step.after, step.message
        if step.action.kind == "timeout":
            self.votes.setdefault((state.term, server), (server, number))
            self.voters[state.term, server].add(server)
        if state.role == "leader" and self.leaders.setdefault(state.term, server) == server:
            self.leader_logs[state.term] = state.log
            self.stored[state.term, server] = len(state.log)
        if message is None:
            return
        key = message.term, server
        if message.kind == "RequestVote" and step.reply and step.reply.is_positive:
            self.votes.setdefault(key, (message.sender, number))
        elif message.request and message.kind == "RequestVoteReply" and message.is_positive:
            self.voters[message.request.term, server].add(message.sender)
            self.replies[message.request.term, server] += 1
        elif message.kind == "AppendEntries":
            length = common_length(state.log, self.leader_logs.get(message.term, ()))
            self.stored[key] = max(self.stored[key], length)

    def judge(self, step: HistoryStep, number: int, stage: RaftStage) -> None:
        """Raise PropertyViolation if a recorded step breaks a property that `stage` must keep."""
        state = step.after
        if state.role == "leader" and (first := self.leaders[state.term]) != step.server:
            facts = f"S{first} and S{step.server} have both become leader of term {state.term}."
            raise PropertyViolation("Election Safety", facts, (first, step.server))
        if stage >= RaftStage.REPLICATION and state.log != step.before.log:
            _judge_log(step)
        if stage >= RaftStage.COMMITS:
            self._judge_commits(step, number)
            self._judge_leaders(step)

    def _judge_commits(self, step: HistoryStep, number: int) -> None:
        server, state = step.server, step.after
        index = common_length(step.before.log, state.log) + 1
        if index <= min(len(step.before.log), step.before.commit_index, len(self._commits)):
            facts = f"S{server} has removed {self._commits[index - 1].description}."
            raise PropertyViolation("State Machine Safety", facts, (server,), index)
        for index, entry in enumerate(state.log[: state.commit_index], 1):
            if index > len(self._commits):
                description = f"entry {index} ({entry}), which S{server} committed in step {number}"
                self._commits.append(_Commit(entry, state.term, description))
            elif entry != (commit := self._commits[index - 1]).entry:
                facts = f"S{server} commits {entry} in place of {commit.description}."
                raise PropertyViolation("State Machine Safety", facts, (server,), index)

    def _judge_leaders(self, step: HistoryStep) -> None:
        for server, state in step.states.items():
            if state.role != "leader":
                continue
            for index, commit in enumerate(self._commits, 1):
                if state.term > commit.term and state.log[index - 1 : index] != (commit.entry,):
                    facts = f"S{server} leads term {state.term} without {commit.description}."
                    if commit.entry.term < (last_term := state.last_entry[0]) < state.term:
                        facts += f" Its last entry, of term {last_term}, looked newer."
                    raise PropertyViolation("Leader Completeness", facts, (server,), index)


def _judge_log(step: HistoryStep) -> None:
    server, before, state = step.server, step.before, step.after
    unchanged = common_length(before.log, state.log)
    if before.role == state.role == "leader" and unchanged < len(before.log):
        facts = f"The leader S{server} has removed its own entry {unchanged + 1}."
        raise PropertyViolation("Leader Append-Only", facts, (server,), unchanged + 1)
    for peer, other in step.states.items():
        different = common_length(state.log, other.log) + 1
        for index in range(different, len(state.log) + 1):
            if state.term_at(index) == other.term_at(index):
                facts = (
                    f"Entry {index} has term {state.term_at(index)} on S{server} and on S{peer}, "
                    f"but entry {different} is {state.log[different - 1]} on S{server} and "
                    f"{other.log[different - 1]} on S{peer}."
                )
                raise PropertyViolation("Log Matching", facts, (server, peer), different)
