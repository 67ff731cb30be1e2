"""The functions behind the events of a Raft trace, as names in source/steps.toml.

Faults, lost messages and captions have none: no Raft code performs them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labkit.views.raft.messages import field_of
from labkit.views.source.steps import STEPS

RAFT_STEPS = [step.name for step in STEPS.values() if step.topic == "raft"]
RECEIVERS = {
    "Vote": "vote",
    "VoteReply": "vote-reply",
    "TimeoutNow": "take-over",
    "Append": "append",
    "AppendReply": "append-reply",
    "InstallSnapshot": "snapshot",
    "SnapshotReply": "snapshot-reply",
    "ReadRequest": "read-request",
    "ReadResponse": "read-response",
}
SENDERS = {
    "Vote": ["request-votes"],
    "VoteReply": ["vote"],
    "TimeoutNow": ["hand-over"],
    "Append": ["send-entries"],
    "AppendReply": ["append"],
    "InstallSnapshot": ["send-snapshot"],
    "SnapshotReply": ["snapshot"],
    "ReadRequest": ["read"],
    "ReadResponse": ["confirm-read", "read-request"],
}
TOUR_CODE = {
    "waiting": ["tick", "election-timeout"],
    "timeout": ["campaign", "candidate"],
    "vote": ["vote", "up-to-date"],
    "elected": ["tally", "leader"],
    "heartbeat": ["leader-tick", "send-entries"],
    "write": ["propose", "send-entries"],
    "append": ["append"],
    "commit": ["commit", "append-reply"],
    "no-quorum": ["leader-tick"],
    "higher-term": ["term"],
    "restart": ["recover"],
    "fault": [],
}
"""By the `kind` of a step of the guided tour."""
_BY_KIND = {"boot": "recover", "read": "read", "write": "write-log", "apply": "effects"}


def event_code(
    event: Mapping[str, Any], before: Mapping[str, Any], received: Sequence[Any] | None
) -> list[str]:
    """Return the steps that an event ran, the main one first.

    `before` is the server's state before it. `received` is the message of a delivery, or for a
    send the last request that has come from the receiver.
    """
    kind, changes = event["kind"], event["state"]
    if kind == "send":
        return _send_code(event["detail"]["message"], received)
    if kind == "deliver":
        return _delivery_code(received, before, changes) if received else []
    if kind in ("tick", "ask") and (campaign := _campaign_code(before, changes)):
        return campaign
    if kind == "tick":
        return ["leader-tick" if before.get("role") == "leader" else "tick"]
    if kind == "ask" and "config" in changes:
        return ["change-members"]
    if kind == "propose" and "log" in changes:  # a follower only passes the write on
        return ["propose"]
    return [_BY_KIND[kind]] if kind in _BY_KIND else []


def _campaign_code(before: Mapping[str, Any], changes: Mapping[str, Any]) -> list[str]:
    if changes.get("term", 0) > before.get("term", 0):
        return ["campaign", "candidate"]
    return ["campaign"] if changes.get("role") == "pre_candidate" else []


def _send_code(message: Sequence[Any], received: Sequence[Any] | None) -> list[str]:
    kind, term = field_of(message, "kind"), field_of(message, "term")
    if received and kind in ("VoteReply", "AppendReply"):
        if field_of(received, "term") < term:
            return ["term"]
        if field_of(received, "kind") == "InstallSnapshot":
            return ["snapshot"]
    return SENDERS.get(kind, [])


def _delivery_code(
    message: Sequence[Any], before: Mapping[str, Any], changes: Mapping[str, Any]
) -> list[str]:
    kind, term = field_of(message, "kind"), field_of(message, "term")
    if kind not in RECEIVERS:
        return []
    own_term = before.get("term", term)
    is_pre_vote = kind in ("Vote", "VoteReply") and field_of(message, "pre")
    is_ignored = term > own_term and "term" not in changes and not is_pre_vote
    if term < own_term or is_ignored:
        return ["term"]
    steps = [RECEIVERS[kind]]
    if term > own_term:
        steps.append("term")
    if kind == "VoteReply" and changes.get("role") in ("candidate", "leader"):
        steps += ["tally", changes["role"]]
    if kind == "AppendReply" and "commit" in changes:
        steps.append("commit")
    return steps
