"""The record of a run: actions, messages, states, and what was wrong with them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, Literal, NamedTuple

FIELDS = (
    "role", "currentTerm", "votedFor", "votes", "log", "commitIndex", "nextIndex", "matchIndex",
)  # fmt: skip
MESSAGE_FIELDS = {
    "RequestVote": ("term", "candidateId", "lastLogIndex", "lastLogTerm"),
    "RequestVoteReply": ("term", "voteGranted"),
    "AppendEntries": ("term", "leaderId", "prevLogIndex", "prevLogTerm", "entries", "leaderCommit"),
    "AppendEntriesReply": ("term", "success"),
}
SENDS_MAX = 200
HEARTBEAT_MS = 50
EDITION = 2
"""The newest edition of the exercise. Stricter scenarios need a new one, so that marks stay."""
SHORT_STEPS = 24
"""The longest history that the view shows without scrolling."""


class RaftStage(IntEnum):
    """The exercise's stages. Each needs those before it."""

    TIMEOUTS = 1
    VOTES = 2
    TERMS = 3
    HEARTBEATS = 4
    REPLICATION = 5
    COMMITS = 6
    LOG_COMPARISON = 7
    COMMIT_RULE = 8


class LogEntry(NamedTuple):
    term: int
    command: str

    def __str__(self) -> str:
        return f"{self.command} of term {self.term}"


Log = tuple[LogEntry, ...]
"""A log without its placeholder, so that `log[:n]` ends with entry n."""


class ServerState(NamedTuple):
    role: str = "follower"
    term: int = 0
    voted_for: int | None = None
    votes: str = "{}"
    log: Log = ()
    commit_index: int = 0
    next_index: Mapping[int, int] = {}
    match_index: Mapping[int, int] = {}

    def term_at(self, index: int) -> int | None:
        if not 0 <= index <= len(self.log):
            return None
        return self.log[index - 1].term if index else 0

    @property
    def last_entry(self) -> tuple[int, int]:
        """The last entry's term and index. The greater pair is the more up-to-date log."""
        return self.log[-1].term if self.log else 0, len(self.log)


MessageKey = tuple[int, int, str, int]
"""The action that sent a message, its receiver, its kind, and its number among such messages."""


@dataclass(frozen=True, eq=False)
class RpcMessage:
    key: MessageKey
    kind: str
    sender: int
    receiver: int
    fields: Mapping[str, Any]
    entries: Log
    sent_at: int
    """The position of the step that sent it."""
    request: RpcMessage | None = None
    """The request that it answers."""

    @property
    def term(self) -> int:
        return int(self.fields["term"])

    @property
    def is_positive(self) -> bool:
        """Whether a reply grants the vote or accepts the entries."""
        return bool(self.fields[MESSAGE_FIELDS[self.kind][1]])


ActionKind = Literal["timeout", "heartbeat", "write", "deliver", "crash", "restart"]


class Action(NamedTuple):
    """An input of the simulation. Its number stays the same when others are left out."""

    number: int
    kind: ActionKind
    server: int
    message: MessageKey | None = None


Goal = Literal["election", "heartbeat", "replication", "commit", "follower commit"]
"""What a cluster must achieve. Each needs those before it."""


class RaftMistake(NamedTuple):
    """A step's departure from figure 2 of the paper.

    With `delays`, a correct Raft may do the same, so it only explains why that goal was missed.
    One that `is_minor` fails a stage, but is never the reason why another property broke.
    """

    stage: RaftStage
    fact: str
    advice: str
    delays: Goal | None = None
    is_minor: bool = False


@dataclass(eq=False)
class HistoryStep:
    """One action and its effects. `states` has every server afterwards."""

    action: Action
    function: str
    before: ServerState
    states: Mapping[int, ServerState]
    message: RpcMessage | None = None
    command: str = ""
    reply: RpcMessage | None = None
    sent: Sequence[RpcMessage] = ()
    timeout_ms: float | None = None
    """The new election timeout, if the timer was reset."""
    lines: Mapping[str, int] = field(default_factory=dict)
    """The line of the learner's file that assigned each field."""
    output: str = ""
    is_defined: bool = True
    has_failed: bool = False
    is_stuck: bool = False
    """Whether the call used up its time or its memory."""
    mistakes: Sequence[RaftMistake] = ()

    @property
    def server(self) -> int:
        return self.action.server

    @property
    def after(self) -> ServerState:
        return self.states[self.server]


PROPERTIES = {
    "Election Safety": "a term has at most one leader",
    "Leader Append-Only": "a leader only adds to its log",
    "Log Matching": "logs that share an entry's index and term are equal up to it",
    "Leader Completeness": "every later leader has each committed entry",
    "State Machine Safety": "a committed entry never changes, on any server",
    "Election Liveness": "a connected majority elects a leader",
    "Stable Leadership": "no election starts while the leader is reachable",
    "Accepted Heartbeats": "a follower confirms the heartbeat of its leader",
    "Replication Liveness": "a write reaches every connected follower",
    "Commit Liveness": "a connected majority commits each write",
    "Rules for Servers": "each step follows figure 2 of the paper",
    "Valid Calls": "each call returns, and leaves valid fields",
}


class PropertyViolation(Exception):
    """A broken property. `servers` and `index` are what the view marks."""

    def __init__(
        self, name: str, facts: str, servers: Sequence[int] = (), index: int = 0, advice: str = ""
    ) -> None:
        super().__init__(f"{name}: {facts}")
        self.name, self.facts, self.advice = name, facts, advice
        self.servers, self.index = servers, index


@dataclass(frozen=True)
class History:
    """A run, the property that it breaks, and the step that is to blame if that is known."""

    size: int
    steps: Sequence[HistoryStep]
    violation: PropertyViolation | None = None
    cause: tuple[int, RaftMistake] | None = None

    @property
    def explanation(self) -> str:
        """The sentence that names the step to blame, or ""."""
        if self.cause is None:
            return ""
        position, mistake = self.cause
        return f"In step {position + 1}, S{self.steps[position].server} {mistake.fact}."

    @property
    def advice(self) -> str:
        if self.cause is None:
            return self.violation.advice if self.violation else ""
        position, mistake = self.cause
        return f"See `{self.steps[position].function}`. {mistake.advice}"
