"""A cluster of the learner's servers, in which nothing happens until an action says so."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from labkit.practice.raft.effects import CallFailed, read_effects
from labkit.practice.raft.election_rules import election_mistakes
from labkit.practice.raft.history import (
    Action,
    ActionKind,
    HistoryStep,
    MessageKey,
    PropertyViolation,
    RaftMistake,
    RaftStage,
    RpcMessage,
    ServerState,
)
from labkit.practice.raft.log_rules import log_mistakes
from labkit.practice.raft.safety import Ledger

Call = Callable[[dict[str, Any]], Any]
"""Sends a call to the driver, and returns its reply."""

_FUNCTIONS = {
    "crash": ("", RaftStage.TIMEOUTS),
    "restart": ("on_start", RaftStage.TIMEOUTS),
    "timeout": ("on_election_timeout", RaftStage.TIMEOUTS),
    "RequestVote": ("on_request_vote", RaftStage.VOTES),
    "RequestVoteReply": ("on_request_vote_reply", RaftStage.VOTES),
    "heartbeat": ("on_heartbeat_timeout", RaftStage.HEARTBEATS),
    "AppendEntries": ("on_append_entries", RaftStage.HEARTBEATS),
    "AppendEntriesReply": ("on_append_entries_reply", RaftStage.HEARTBEATS),
    "write": ("on_client_request", RaftStage.REPLICATION),
}
"""The function that each event calls, and the first stage in which it occurs."""
_EXCHANGES_MAX = 60
_NEW_SERVER = ServerState()


class BeyondStage(Exception):
    """The run has come to need a rule of a later stage, so it proves nothing about this one."""


class RaftSimulation:
    """Servers 1 to `size`. Each action is judged at once, and may raise PropertyViolation.

    An action that is impossible, such as a follower's heartbeat, is skipped. A script therefore
    runs on any implementation, and so does any part of a recorded run.
    """

    def __init__(self, call: Call, size: int, stage: RaftStage) -> None:
        self.size, self.stage = size, stage
        self.states = dict.fromkeys(range(1, size + 1), ServerState())
        self.steps: list[HistoryStep] = []
        self.messages: dict[MessageKey, RpcMessage] = {}
        self.in_flight: list[RpcMessage] = []
        self.timers_ms: dict[int, float] = {}
        self._call = call
        self._ledger = Ledger(size)
        self._stored_logs: dict[int, Any] = {}
        self._action_number = 0
        self._write_count = 0

    def start(self, stored: ServerState = _NEW_SERVER) -> None:
        """Start every server with the term and the log of `stored` on its disk."""
        self.states = dict.fromkeys(self.states, stored)
        for server, state in self.states.items():
            self._stored_logs[server] = [entry._asdict() for entry in stored.log]
            self._run(HistoryStep(Action(0, "restart", server), "on_start", state, self.states))

    def with_role(self, *roles: str) -> list[int]:
        return [server for server, state in self.states.items() if state.role in roles]

    @property
    def running(self) -> list[int]:
        return self.with_role("follower", "candidate", "leader")

    def act(self, kind: ActionKind, server: int) -> HistoryStep | None:
        return self.perform(Action(self._action_number + 1, kind, server))

    def deliver(self, message: RpcMessage | None) -> RpcMessage | None:
        """Deliver a message, for the first time or again, and return the reply."""
        if message is None:
            return None
        action = Action(self._action_number + 1, "deliver", message.receiver, message.key)
        step = self.perform(action)
        return step.reply if step else None

    def latest(self, sender: int, receiver: int, kind: str) -> RpcMessage | None:
        for message in reversed(self.messages.values()):
            if (message.sender, message.receiver, message.kind) == (sender, receiver, kind):
                return message
        return None

    def campaign(self, candidate: int, *voters: int) -> None:
        """Let a server time out, and deliver its requests to `voters` and their replies."""
        if self.act("timeout", candidate):
            self.request_votes(candidate, *voters)

    def request_votes(self, candidate: int, *voters: int) -> None:
        for voter in voters:
            self.deliver(self.deliver(self.latest(candidate, voter, "RequestVote")))

    def heartbeat(self, leader: int, *followers: int) -> None:
        """Deliver a heartbeat to `followers`, with the replies and the retries that it causes."""
        since = len(self.steps)
        self.act("heartbeat", leader)
        for follower in followers:
            # A leader may answer every reply with the same request.
            delivered: list[Any] = []
            for step in self._steps_from(since):
                for request in step.sent:
                    is_new = request.fields not in delivered and len(delivered) < _EXCHANGES_MAX
                    if is_new and (request.sender, request.receiver) == (leader, follower):
                        delivered.append(request.fields)
                        self.deliver(self.deliver(request))

    def _steps_from(self, position: int) -> Iterator[HistoryStep]:
        """Yield the steps from `position` on, including those that are added meanwhile."""
        while position < len(self.steps):
            yield self.steps[position]
            position += 1

    def perform(self, action: Action) -> HistoryStep | None:
        self._action_number = action.number
        message = self.messages.get(action.message) if action.message else None
        if action.kind == "deliver" and message is None:
            return None
        if message in self.in_flight:
            self.in_flight.remove(message)
        function, stage = _FUNCTIONS[message.kind if message else action.kind]
        before = self.states[action.server]
        if stage > self.stage or not _is_possible(action.kind, before.role):
            return None
        step = HistoryStep(action, function, before, self.states, message)
        self.steps.append(step)
        if action.kind == "crash":
            self.states = step.states = {**self.states, step.server: before._replace(role="down")}
        else:
            self._run(step)
            self._judge(step)
        return step

    def _run(self, step: HistoryStep) -> None:
        if step.action.kind == "write":
            self._write_count += 1
            step.command = f"x={self._write_count}"
        effects = self._call(
            {"server": step.server, "function": step.function, **self._inputs(step)}
        )
        try:
            read_effects(step, len(self.steps) - 1, effects)
        except CallFailed as error:
            step.has_failed = True
            advice = _error_advice(step, str(error))
            raise PropertyViolation(
                "Valid Calls", str(error), (step.server,), advice=advice
            ) from error
        self.states = dict(step.states)
        self._stored_logs[step.server] = effects["state"]["log"][1:]
        if step.timeout_ms is not None:
            self.timers_ms[step.server] = step.timeout_ms
        for message in filter(None, (step.reply, *step.sent)):
            self.messages[message.key] = message
            self.in_flight.append(message)

    def _inputs(self, step: HistoryStep) -> dict[str, Any]:
        message = step.message
        if message and message.request:
            pair = [(part.kind, part.fields) for part in (message.request, message)]
            return {"args": [message.sender], "messages": pair}
        if message:
            return {"messages": [(message.kind, message.fields)]}
        if step.action.kind == "restart":
            fields = {
                "id": step.server,
                "peers": [peer for peer in self.states if peer != step.server],
                "currentTerm": step.before.term,
                "votedFor": step.before.voted_for,
                "log": self._stored_logs.get(step.server, []),
            }
            return {"fields": fields, "seed": f"{step.server} {step.action.number}"}
        return {"args": [step.command] if step.command else []}

    def _judge(self, step: HistoryStep) -> None:
        self._ledger.record(step, len(self.steps))
        mistakes = [
            *_restart_mistakes(step),
            *election_mistakes(step, self._ledger),
            *log_mistakes(step, self._ledger),
        ]
        step.mistakes = [mistake for mistake in mistakes if mistake.stage <= self.stage]
        # Commits are safe only with the last two stages.
        if self.stage >= RaftStage.COMMITS and len(step.mistakes) < len(mistakes):
            raise BeyondStage
        self._ledger.judge(step, len(self.steps), self.stage)


def _error_advice(step: HistoryStep, error: str) -> str:
    state = step.before
    if "IndexError" in error:
        for peer, index in state.next_index.items():
            if step.action.kind == "heartbeat" and index > len(state.log) + 1:
                return (
                    f"`nextIndex[{peer}]` was {index}, but the last index of S{step.server}'s log "
                    f"was {len(state.log)}. Set it to at most the last index plus 1, which is "
                    "`len(server.log)`."
                )
        return (
            f"The last index of S{step.server}'s log was {len(state.log)}. Compare an index with "
            "the log's length before you read that entry."
        )
    if "KeyError" in error and step.function in ("on_heartbeat_timeout", "on_append_entries_reply"):
        if state.role != "leader":
            return f"S{step.server} is no longer the leader. Check the role before using a reply."
        if not (state.next_index and state.match_index):
            return "Fill `nextIndex` and `matchIndex` for every peer when a server becomes leader."
    return ""


def _is_possible(kind: ActionKind, role: str) -> bool:
    if kind in ("heartbeat", "write"):
        return role == "leader"
    if kind == "timeout":
        return role in ("follower", "candidate")
    return kind == "restart" or role != "down"


def _restart_mistakes(step: HistoryStep) -> Iterator[RaftMistake]:
    before, after = (
        (state.term, state.voted_for, state.log) for state in (step.before, step.after)
    )
    if step.action.kind == "restart" and before != after:
        advice = "`currentTerm`, `votedFor` and `log` come from the disk. Leave them as they are."
        yield RaftMistake(RaftStage.VOTES, "changes its persistent state when it restarts", advice)
