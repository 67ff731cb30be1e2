"""Released names of `labkit.views` that labkit itself no longer uses."""

from __future__ import annotations

from shlex import quote

from labkit.base.errors import NotFound
from labkit.views.common import diagram
from labkit.views.common.style import OKABE_ITO
from labkit.views.raft.trace import RaftTrace

KIND_COLOURS = {
    "pid": diagram.WORK,
    "uts": diagram.CONTROL,
    "net": diagram.NET,
    "mnt": diagram.DATA,
}
TERM_COLOURS = [
    OKABE_ITO[name] for name in ("blue", "orange", "green", "purple", "sky", "vermillion", "yellow")
]


def term_colour(term: int) -> str:
    """Return the fill colour of a term; grey for term 0."""
    return TERM_COLOURS[(term - 1) % len(TERM_COLOURS)] if term > 0 else "var(--soft)"


def clocks(self: RaftTrace) -> list[int]:
    """Return each event's Lamport clock (Lamport 1978, rules IR1 and IR2).

    Events that belong to no server get 0.
    """
    now: dict[int, int] = {}
    sent: dict[tuple[int, int], int] = {}
    timestamps = []
    for event in self.events:
        node, detail = int(event["node"]), event["detail"]
        if not node:
            timestamps.append(0)
            continue
        sender_clock = (
            sent.get((detail["from"], detail["id"]), 0) if event["kind"] == "deliver" else 0
        )
        now[node] = max(now.get(node, 0), sender_clock) + 1
        if event["kind"] == "send":
            sent[(node, detail["id"])] = now[node]
        timestamps.append(now[node])
    return timestamps


def no_overlay_capture_error(word: str) -> NotFound:
    """Return the error for when no multi-node capture exists."""
    hint = f"%lab view overlay {quote(word or 'SERVICE')}"
    return NotFound("there is no capture of an overlay network yet", hint=hint)


LABEL_W = 330
"""The width that a drawn stack of layers once reserved for its labels."""
