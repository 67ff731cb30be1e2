"""The names of Raft messages, and the colours of roles and messages.

They are shared by the tour and the explorer.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from labkit.views.common.diagram import BAD, CONTROL, DATA, PLAIN

ROLE_COLOURS = {"leader": CONTROL, "candidate": DATA, "follower": PLAIN, "down": BAD}
MESSAGE_COLOURS = {
    "RequestVote": ROLE_COLOURS["candidate"],
    "vote granted": ROLE_COLOURS["follower"],
    "AppendEntries": ROLE_COLOURS["leader"],
    "heartbeat": ROLE_COLOURS["leader"],
    "success": ROLE_COLOURS["follower"],
    "rejected": BAD,
    "other": PLAIN,
}
"""A message has the colour of the role that sends it, so that each colour means one thing."""

FIELDS = {
    "Vote": ("last_index", "last_term", "pre", "transfer"),
    "VoteReply": ("granted", "pre"),
    "Append": ("prev_index", "prev_term", "entries", "commit", "round"),
    "AppendReply": ("ok", "index", "hint_index", "hint_term", "round"),
}
"""A trace has a message as a list: its kind, term and sender, and then these fields."""


def field_of(message: Sequence[Any], name: str) -> Any:
    """Return a field of a trace's message. Raises ValueError if its kind has no such field."""
    names = ("kind", "term", "sender", *FIELDS.get(message[0], ()))
    return message[names.index(name)]


def message_name(message: list[Any]) -> str:
    """Return a request's name in the Raft paper, or a reply's result."""
    match field_of(message, "kind"):
        case "Vote":
            return "PreVote" if field_of(message, "pre") else "RequestVote"
        case "Append":
            return "AppendEntries" if field_of(message, "entries") else "heartbeat"
        case "VoteReply":
            return "vote granted" if field_of(message, "granted") else "rejected"
        case "AppendReply":
            return "success" if field_of(message, "ok") else "rejected"
    return str(field_of(message, "kind"))


def message_colour(message: list[Any]) -> str:
    """Return the colour of a message's kind."""
    name = "RequestVote" if field_of(message, "kind") == "Vote" else message_name(message)
    return MESSAGE_COLOURS.get(name, MESSAGE_COLOURS["other"])
