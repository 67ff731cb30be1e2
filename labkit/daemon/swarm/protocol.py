"""The protocol between a manager and an agent: JSON messages on a WebSocket.

    agent → manager
    {"node": ID, "description": …}      first
    {"description": …}                  it has changed
    {"reports": {ID: …}}                tasks have changed
    {}                                  heartbeat

    manager → agent
    {"period_s": 5}                     the heartbeat period; the reply to each message
    {"role": …, "managers": [[ID, ADDRESS], …], "trust": MARK, "ingress": NETWORK or null,
     "gossip": {EPOCH: KEY}}            the gossip encryption keys
    {"version": …, "tasks": {ID: … or null}, "files": {KEY: … or null}, "overlays": …}
                                        overlays as a `patch` of those sent before
    {"events": […]}                     to a manager node, for its `docker events`
    {"stream": NAME, "task": ID, "logs": …}

A file is its content in base64, or `{"template": CONTENT}` for one that each task fills in.
What has not changed since the last message is left out; a new session starts with the full state.
For a stream the agent makes a connection of its own and sends `frame`s.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.cluster.swarm.objects import Assignment, TaskStatus, from_plain, to_plain

AGENT_PATH = "/agent"
STREAM_PATH = "/agent/streams/"
ROLE_PATH = "/agent/role"
LOGS_PATH = "/manager/logs"
MESSAGE_BYTES_MAX = 64 << 20


def text(message: Mapping[str, Any]) -> str:
    """Serialize a message."""
    return json.dumps(message, separators=(",", ":"), ensure_ascii=False)


def tasks(changed: Iterable[Assignment], gone: Iterable[str]) -> dict[str, Any]:
    """Encode an assignment update: the changed tasks, and None for removed ones."""
    return {**dict.fromkeys(gone), **{task.id: to_plain(task) for task in changed}}


def read_tasks(plain: Mapping[str, Any]) -> dict[str, Assignment | None]:
    """Decode an assignment update; removed tasks map to None."""
    return {
        name: from_plain(Assignment, encoded) if encoded is not None else None
        for name, encoded in plain.items()
    }


def reports(found: Mapping[str, TaskStatus]) -> dict[str, Any]:
    """Encode task statuses."""
    return {name: to_plain(status) for name, status in found.items()}


def read_reports(plain: Mapping[str, Any]) -> dict[str, TaskStatus]:
    """Decode task statuses."""
    return {name: from_plain(TaskStatus, encoded) for name, encoded in plain.items()}


Memo = dict[tuple[int, int], tuple[Any, Any, Any]]
"""A cache of patches by the identities of both values, which it keeps alive."""


def patch(before: Mapping[str, Any], now: Mapping[str, Any], memo: Memo) -> dict[str, Any]:
    """Return the JSON Merge Patch (RFC 7396) from `before` to `now`. Neither may contain null.

    With a shared `memo`, common subtrees are compared once. Its values must never be mutated.
    """
    changes: dict[str, Any] = {name: None for name in before if name not in now}
    for name, value in now.items():
        old = before.get(name)
        if old is value:
            continue
        if not (isinstance(old, dict) and isinstance(value, dict)):
            if old != value:
                changes[name] = value
            continue
        cached = memo.get((id(old), id(value)))
        if cached is None:
            cached = memo[id(old), id(value)] = old, value, patch(old, value, memo)
        if cached[2]:
            changes[name] = cached[2]
    return changes


def patched(before: Mapping[str, Any], change: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of `before` with the result of `patch` applied."""
    return merge_patched(before, change)


def frame(channel: int, data: bytes) -> bytes:
    """Encode a log line. Channel 1 is stdout, 2 is stderr, and 0 is a final error."""
    return bytes([channel]) + data


def read_frame(message: bytes) -> tuple[int, bytes]:
    """Decode a log frame into its channel and data."""
    return message[0], message[1:]
