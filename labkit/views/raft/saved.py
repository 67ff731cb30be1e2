"""Loading and validation of a saved Raft trace, which is untrusted input.

The drawings compute with a trace's numbers and write them into markup, so numeric fields are
checked first. Strings may hold anything and are escaped where they are used.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter

_ROLES = ("follower", "pre_candidate", "candidate", "leader")
_STATE = frozenset(
    {"applied", "commit", "config", "elapsed", "first", "log", "paused", "peers", "role", "term",
     "timeout", "up", "vote", "votes"}
)  # fmt: skip
"""The fields required in a server's first state; later states hold only changes."""
_TEXTS = ("text", "key", "value")
_PROGRESS_STATES = ("probe", "replicate", "snapshot")
"""A follower's replication states, the only strings allowed among numbers."""
_DETAILS: Mapping[str, tuple[str, ...]] = {
    "send": ("id", "to", "message"),
    "deliver": ("id", "from"),
    "lost": ("to",),
    "cut": ("from", "to"),
    "clog": ("from", "to", "for_ns"),
}
_MESSAGE_LENGTHS = {"Vote": 6, "VoteReply": 5, "Append": 7, "AppendReply": 6}


def load_piece(path: Path) -> dict[str, Any]:
    """Load a saved trace (base/environment/sim/trace.py): a `meta` line, then one line per event.

    Raises InvalidParameter, naming the line, if the file is missing or invalid.
    """
    number = 1
    try:
        lines = path.read_text(encoding="utf-8").splitlines()
        meta = _meta(json.loads(lines[0]), path.stem)
        events, seen_nodes = [], set[int]()
        for number, line in enumerate(lines[1:], 2):
            events.append(_event(json.loads(line), number - 2, seen_nodes))
    except (OSError, ValueError, IndexError, AttributeError, TypeError, RecursionError) as error:
        where = "" if isinstance(error, OSError) else f", line {number}"
        raise InvalidParameter(
            f"view raft cannot read a trace from {path}{where}: {error}",
            hint="%lab view raft shows the swarm, or the guided tour without one",
        ) from error
    return {
        "live": False,
        "meta": meta,
        "base": {},
        "events": events,
        "next": len(events) - 1,
        "dropped": 0,
    }


def _meta(header: dict[str, Any], name: str) -> dict[str, Any]:
    if header.pop("trace", None) != 1:
        raise ValueError("the trace header is missing")
    header.pop("interventions", None)  # the tour draws only runs that the daemon has simulated
    header.pop("outcome", None)  # it marks a live swarm's last election
    names = header.get("names") or {}
    if not all(key.isdecimal() and isinstance(name, str) for key, name in names.items()):
        raise ValueError("'names' are not names by number")
    for key in ("tick_ns", "seed", "servers"):
        if key in header:
            _validate_numbers(header[key], key)
    labels = {key: str(header.get(key, name)) for key in ("title", "scenario")}
    return {**header, **labels}


def _event(line: list[Any], step: int, seen_nodes: set[int]) -> dict[str, Any]:
    t_ns, kind, node, detail, state = line
    for value, what in ((t_ns, "the time"), (node, "the server")):
        if not _is_count(value):
            raise ValueError(f"{what} is not a number: {value!r:.40}")
    for key, value in detail.items():
        if key == "message":
            _validate_message(value)
        elif key not in _TEXTS:
            _validate_numbers(value, key)
    if missing := [key for key in _DETAILS.get(kind, ()) if key not in detail]:
        raise ValueError(f"a {kind} without {missing[0]!r}")
    for key, value in state.items():
        if key == "role":
            if value not in _ROLES:
                raise ValueError(f"there is no role {value!r:.40}")
        else:
            _validate_numbers(value, key)
    if node and state and node not in seen_nodes:
        if missing := sorted(_STATE - state.keys()):
            raise ValueError(f"the first state of server {node} lacks {missing[0]!r}")
        seen_nodes.add(node)
    return {
        "step": step,
        "t_ns": t_ns,
        "kind": str(kind),
        "node": node,
        "detail": detail,
        "state": state,
    }


def _validate_message(message: list[Any]) -> None:
    """Validate [name, term, sender, …]. An append's entries may carry any payload."""
    name, term = message[:2]
    if not isinstance(name, str) or not _is_count(term):
        raise ValueError(f"a message is a name and a term: {message!r:.60}")
    if len(message) < _MESSAGE_LENGTHS.get(name, 2):
        raise ValueError(f"the message {name} has too few fields")
    for part in message[2:]:
        if name == "Append" and isinstance(part, list):
            for entry in part:
                _validate_numbers(entry[:3], "an entry's index, term and kind")
        elif name not in ("InstallSnapshot", "ReadRequest", "ReadResponse"):
            _validate_numbers(part, name)


def _is_count(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value >= 0


def _validate_numbers(value: object, what: str) -> None:
    """Accept numbers, booleans, progress states, and lists or numbered maps of them."""
    if isinstance(value, list):
        for element in value:
            _validate_numbers(element, what)
    elif isinstance(value, dict):
        for key, element in value.items():
            if not key.isdecimal():
                raise ValueError(f"{what} has a key that is not a number: {key!r:.40}")
            _validate_numbers(element, what)
    elif value is not None and value not in _PROGRESS_STATES and not isinstance(value, int | float):
        raise ValueError(f"{what} is not a number: {value!r:.40}")
