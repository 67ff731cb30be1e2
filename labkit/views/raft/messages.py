"""The names and colours of Raft messages, shared by the tour and the explorer."""

from __future__ import annotations

from typing import Any

from labkit.views.common.style import OKABE_ITO

__all__ = ["MESSAGE_COLOURS", "message_colour", "message_name"]

MESSAGE_COLOURS = {
    "RequestVote": OKABE_ITO["orange"],
    "vote granted": OKABE_ITO["purple"],
    "AppendEntries": OKABE_ITO["blue"],
    "heartbeat": OKABE_ITO["sky"],
    "success": OKABE_ITO["green"],
    "rejected": OKABE_ITO["vermillion"],
    "other": OKABE_ITO["yellow"],
}


def message_name(message: list[Any]) -> str:
    """Return a request's name in the Raft paper, or a reply's result."""
    match message[0]:
        case "Vote":
            return "PreVote" if message[5] else "RequestVote"
        case "Append":
            return "AppendEntries" if message[5] else "heartbeat"
        case "VoteReply":
            return "vote granted" if message[3] else "rejected"
        case "AppendReply":
            return "success" if message[3] else "rejected"
    return str(message[0])


def message_colour(message: list[Any]) -> str:
    """Return the colour of a message's kind."""
    name = "RequestVote" if message[0] == "Vote" else message_name(message)
    return MESSAGE_COLOURS.get(name, MESSAGE_COLOURS["other"])
