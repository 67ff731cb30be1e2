"""What a manager and an agent say to each other: JSON messages on a websocket.

    agent → manager
    {"node": ID, "description": …}      first
    {"description": …}                  it has changed
    {"reports": {ID: …}}                tasks have changed
    {}                                  still here

    manager → agent
    {"period_s": 5}                     how often to be heard; the answer to each message
    {"role": …, "managers": [[ID, ADDRESS], …], "trust": MARK,
     "gossip": {EPOCH: KEY}}            what nodes seal with that talk to each other
    {"version": …, "tasks": {ID: … or null}, "files": {KEY: … or null}, "overlays": …}
                                        overlays as a `patch` of those that were told before
    {"stream": NAME, "task": ID, "logs": …}

A file is its content in base64, or `{"template": CONTENT}` for one that each task fills in.
What has not changed since the last message is left out; a new conversation begins with everything.
For a stream the agent makes a connection of its own and sends `frame`s.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

from labkit.cluster.swarm.objects import Assignment, TaskStatus, from_plain, to_plain
from labkit.daemon.managers.folder import CONTROL

__all__ = [
    "AGENT_PATH",
    "CONTROL",
    "MESSAGE_BYTES_MAX",
    "STREAM_PATH",
    "Memo",
    "frame",
    "patch",
    "patched",
    "read_frame",
    "read_reports",
    "read_tasks",
    "reports",
    "tasks",
    "text",
]

AGENT_PATH = "/agent"
STREAM_PATH = "/agent/streams/"
MESSAGE_BYTES_MAX = 64 << 20


def text(message: Mapping[str, Any]) -> str:
    """A message as it goes out."""
    return json.dumps(message, separators=(",", ":"), ensure_ascii=False)


def tasks(changed: Iterable[Assignment], gone: Iterable[str]) -> dict[str, Any]:
    """Part of a set: what is new in it, and which tasks have left it."""
    return {**dict.fromkeys(gone), **{task.id: to_plain(task) for task in changed}}


def read_tasks(plain: Mapping[str, Any]) -> dict[str, Assignment | None]:
    """What `tasks` wrote; None for those that have left."""
    return {
        name: from_plain(Assignment, found) if found is not None else None
        for name, found in plain.items()
    }


def reports(found: Mapping[str, TaskStatus]) -> dict[str, Any]:
    """How tasks are."""
    return {name: to_plain(status) for name, status in found.items()}


def read_reports(plain: Mapping[str, Any]) -> dict[str, TaskStatus]:
    """What `reports` wrote."""
    return {name: from_plain(TaskStatus, found) for name, found in plain.items()}


Memo = dict[tuple[int, int], tuple[Any, Any, Any]]
"""Patches that were made already, by the identities of both values, which it keeps alive."""


def patch(before: Mapping[str, Any], now: Mapping[str, Any], memo: Memo) -> dict[str, Any]:
    """What makes `now` of `before` (JSON Merge Patch, RFC 7396). Neither may hold a null.

    With the same `memo` what many have in common is compared once. Its values are never changed.
    """
    found: dict[str, Any] = {name: None for name in before if name not in now}
    for name, value in now.items():
        old = before.get(name)
        if old is value:
            continue
        if not (isinstance(old, dict) and isinstance(value, dict)):
            if old != value:
                found[name] = value
            continue
        known = memo.get((id(old), id(value)))
        if known is None:
            known = memo[id(old), id(value)] = old, value, patch(old, value, memo)
        if known[2]:
            found[name] = known[2]
    return found


def patched(before: Mapping[str, Any], change: Mapping[str, Any]) -> dict[str, Any]:
    """What `patch` was made of; `before` stays as it is."""
    found = {name: value for name, value in before.items() if change.get(name, "") is not None}
    for name, value in change.items():
        if isinstance(value, Mapping):
            old = before.get(name)
            found[name] = patched(old if isinstance(old, Mapping) else {}, value)
        elif value is not None:
            found[name] = value
    return found


def frame(channel: int, data: bytes) -> bytes:
    """A line of output. Channel 1 is stdout, 2 stderr, 0 says why there is no more."""
    return bytes([channel]) + data


def read_frame(message: bytes) -> tuple[int, bytes]:
    """What `frame` wrote."""
    return message[0], message[1:]
