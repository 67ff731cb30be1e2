"""Validation of what the learner's process reports, which may be anything."""

from __future__ import annotations

from collections import Counter
from typing import Any

from labkit.practice.raft.history import (
    MESSAGE_FIELDS,
    SENDS_MAX,
    HistoryStep,
    Log,
    LogEntry,
    RpcMessage,
    ServerState,
)

_ROLES = ("follower", "candidate", "leader")
_ENTRIES_MAX = 500
_NUMBER_MAX = 10**9
_TEXT_MAX = 500
_TIMEOUT_MS_MIN = 100
TIMEOUT_MS_MAX = 2000


class CallFailed(Exception):
    """A call that raised, or that left a value which the simulator cannot use."""


def read_effects(step: HistoryStep, position: int, effects: Any) -> None:
    """Fill in `step` from the driver's reply. Raises CallFailed."""
    try:
        step.output = str(effects["output"])[:_TEXT_MAX]
        if "error" in effects:
            step.is_stuck = bool(effects["is_stuck"])
            raise CallFailed(str(effects["error"])[:_TEXT_MAX])
        step.states = {**step.states, step.server: _state(effects["state"])}
        step.lines = {name: _number(line, name) for name, line in effects["lines"].items()}
        step.is_defined = bool(effects["is_defined"])
        if "timeout" in effects or step.function in ("on_start", "on_election_timeout"):
            step.timeout_ms = _timeout(effects["timeout"])
        _read_messages(step, position, effects)
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        raise CallFailed(f"cannot read the result of {step.function}: {error!r:.100}") from error


def _number(value: object, name: str) -> int:
    if type(value) is not int or abs(value) > _NUMBER_MAX:
        raise CallFailed(f"{name} must be a whole number, not {value!r:.60}")
    return value


def _timeout(value: object) -> float:
    if not isinstance(value, int | float) or not _TIMEOUT_MS_MIN <= value <= TIMEOUT_MS_MAX:
        raise CallFailed(
            f"election_timeout must return {_TIMEOUT_MS_MIN} to {TIMEOUT_MS_MAX} milliseconds, "
            f"not {value!r:.60}"
        )
    return value


def _log(entries: Any) -> Log:
    if len(entries) > _ENTRIES_MAX:
        raise CallFailed(f"a log has {len(entries)} entries, far more than the clients wrote")
    return tuple(
        LogEntry(_number(entry["term"], "an entry's term"), str(entry["command"] or "no-op")[:40])
        for entry in entries
    )


def _state(fields: Any) -> ServerState:
    role, vote, log = fields["role"], fields["votedFor"], _log(fields["log"])
    if role not in _ROLES:
        raise CallFailed(f"server.role must be one of {_ROLES}, not {role!r:.60}")
    if not log or log[0].term != 0:
        raise CallFailed(
            "server.log[0] is no longer the placeholder Entry(0, None). The entries up to index "
            "n are server.log[: n + 1]"
        )
    if _number(fields["commitIndex"], "server.commitIndex") < 0:
        raise CallFailed("server.commitIndex must not be negative")
    return ServerState(
        role,
        _number(fields["currentTerm"], "server.currentTerm"),
        None if vote is None else _number(vote, "server.votedFor"),
        str(fields["votes"])[:40],
        log[1:],
        fields["commitIndex"],
        _indexes(fields["nextIndex"], "server.nextIndex[peer]"),
        _indexes(fields["matchIndex"], "server.matchIndex[peer]"),
    )


def _indexes(pairs: Any, name: str) -> dict[int, int]:
    return {_number(peer, "a peer"): _number(index, name) for peer, index in pairs}


def _read_messages(step: HistoryStep, position: int, effects: Any) -> None:
    counts: Counter[tuple[int, str]] = Counter()

    def message(receiver: int, kind: str, fields: Any, request: RpcMessage | None) -> RpcMessage:
        for name in MESSAGE_FIELDS[kind]:
            if name not in fields:
                raise CallFailed(f"{kind} must have the field {name}")
            if name not in ("entries", "voteGranted", "success"):
                _number(fields[name], f"{kind}.{name}")
        counts[receiver, kind] += 1
        key = (step.action.number, receiver, kind, counts[receiver, kind])
        entries = _log(fields["entries"]) if kind == "AppendEntries" else ()
        return RpcMessage(key, kind, step.server, receiver, fields, entries, position, request)

    sent = []
    for peer, kind, fields in effects["sent"][:SENDS_MAX]:
        if peer == step.server or peer not in step.states or kind.endswith("Reply"):
            raise CallFailed(f"S{step.server} cannot send {kind!s:.30} to {peer!r:.30}")
        sent.append(message(int(peer), kind, fields, None))
    step.sent = sent
    request = step.message
    if request and effects["reply"] is not None:
        step.reply = message(request.sender, f"{request.kind}Reply", effects["reply"], request)
