"""The Raft view as a still picture and as text: one moment of a trace."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, InvalidParameter
from labkit.views.raft.drawing import draw_moment
from labkit.views.raft.election import election_steps
from labkit.views.raft.messages import message_name
from labkit.views.raft.saved import load_piece
from labkit.views.raft.tour import describe_tour, draw_tour, is_tour
from labkit.views.raft.trace import RaftTrace, in_flight, role_of, title_of

if TYPE_CHECKING:
    from labkit.client import LabClient


_TERMS = 14
PAGE_EVENTS = 2000

# -- arguments and traces --------------------------------------------------------------------------


def parse_raft_args(words: Sequence[str]) -> tuple[str, dict[str, int]]:
    """Parse the scenario name ("" for the live swarm) and the numbers servers, seed and at.

    Raises InvalidParameter for an argument that is neither a name nor NAME=NUMBER.
    """
    name, numbers = "", {}
    for arg in words:
        key, equals, value = arg.partition("=")
        if equals and key in ("servers", "seed", "at") and value.isdecimal():
            numbers[key] = int(value)
        elif not equals and arg.isdecimal() and "servers" not in numbers:
            numbers["servers"] = int(arg)
        elif arg.endswith(".py"):
            raise InvalidParameter(
                f"view raft simulates {arg} only as the output of a notebook's cell",
                hint=f"%lab view raft {arg} stage=1",
            )
        elif not equals and not name:
            name = arg
        else:
            raise InvalidParameter(
                f"view raft cannot read '{arg}'", hint="%lab view raft split-vote servers=5 at=155"
            )
    return name, numbers


def fetch_piece(client: LabClient, name: str, numbers: Mapping[str, int]) -> dict[str, Any]:
    """Return the trace of a scenario, of a saved run (`run.jsonl`) or of the live swarm.

    Without a name and without a swarm, it returns the guided tour.
    """
    if name == "now":
        return _live(client) | {"election": None}
    if not name:
        try:
            return _live(client)
        except Conflict:  # no swarm is up
            name = "tour"
    if name == "tour":
        if numbers.get("servers", 3) != 3:
            raise InvalidParameter(
                "the Raft tour has three servers", hint="%lab view raft election servers=5"
            )
        return fetch_tour(client, numbers.get("seed", 1))
    if name.endswith(".jsonl"):
        return load_piece(Path(name))
    query = {key: str(value) for key, value in numbers.items() if key != "at"}
    answer: dict[str, Any] = client.json("GET", f"/v1/raft/scenarios/{name}", query=query)
    return answer


def fetch_tour(client: LabClient, seed: int, interventions: Sequence[str] = ()) -> dict[str, Any]:
    """Return the trace of the guided tour, with the learner's interventions."""
    query = {"seed": str(seed), "interventions": ",".join(interventions)}
    answer: dict[str, Any] = client.json("GET", "/v1/raft/tour", query=query)
    return answer


def fetch_live(client: LabClient, after: int) -> dict[str, Any]:
    """Return the managers' events after step `after`. Raises Conflict without a swarm."""
    query = {"after": str(after), "limit": str(PAGE_EVENTS)}
    answer: dict[str, Any] = client.json("GET", "/v1/raft/trace", query=query)
    return answer


def _live(client: LabClient) -> dict[str, Any]:
    """Return the retained live trace, joining its pages."""
    piece = fetch_live(client, -1)
    for _ in range(10):
        more = fetch_live(client, piece["next"])
        if not more["events"]:
            break
        piece["events"] += more["events"]
        piece["next"] = more["next"]
        piece["entries"] = piece.get("entries", {}) | more.get("entries", {})
        if len(more["events"]) < PAGE_EVENTS:
            break
    return piece


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of step `at=STEP`, of the last note, or of the live state."""
    name, numbers = parse_raft_args(words)
    return still(RaftTrace.of(fetch_piece(client, name, numbers)), numbers.get("at"))


def still(trace: RaftTrace, at: int | None) -> tuple[str, str]:
    """Return the SVG and text of a step of the tour, or of an event of another trace."""
    if is_tour(trace):
        return draw_tour(trace, at), describe_tour(trace)
    if at is None and (election := trace.settled_election()):
        return draw(election, len(election.events) - 1), describe(trace, len(trace.events) - 1)
    at = min(trace.static_moment() if at is None else at, len(trace.events) - 1)
    return draw(trace, at), describe(trace, at)


# -- text ---------------------------------------------------------------------------------------


def describe(trace: RaftTrace, at: int) -> str:
    """Return the moment as text: the servers, the last event and the messages in flight."""
    if not trace.events:
        return f"{title_of(trace)}. Nothing has happened yet."
    lines = [
        f"{title_of(trace)}. Step {at} of {len(trace.events) - 1}, {trace.seconds(at):.3f} s.",
    ]
    if trace.live:
        lines.append(trace.summary(at))
    if caption := trace.caption(at):
        lines.append(caption)
    lines += ["", _row("SERVER", "ROLE", "TERM", "VOTE", "TIMER", "COMMIT", "LOG (terms)")]
    for node in trace.nodes:
        state = trace.state(node, at)
        if state is None:
            continue
        if state.get("is_unread"):
            lines.append(_row(trace.name(node), role_of(state), "unknown until it starts"))
            continue
        vote = trace.name(state["vote"]) if state["vote"] else "-"
        lines.append(
            _row(
                trace.name(node),
                role_of(state),
                state["term"],
                vote,
                f"{state['elapsed']}/{state['timeout']}",
                state["commit"],
                _log_text(state),
            )
        )
    lines.append("")
    if trace.says[at] != trace.caption(at):
        lines.append(trace.says[at])
    flights = in_flight(trace.flights(), at)
    for title, is_blocked in (("In flight", False), ("Dropped at the cut", True)):
        kinds = [
            f"{message_name(f.message)} {trace.name(f.sender)}→{trace.name(f.receiver)}"
            for f in flights
            if trace.is_blocked(f, at) == is_blocked
        ]
        if kinds:
            lines.append(f"{title}: {', '.join(dict.fromkeys(kinds))}.")
    if cut := trace.cuts(at):
        pairs = sorted({(min(p), max(p)) for p in cut})
        lines.append("Cut: " + ", ".join(f"{trace.name(a)}|{trace.name(b)}" for a, b in pairs))
    if election := trace.election:
        lines += ["", f"The last election, at {election.seconds(-1):.3f} s: {election.caption(0)}"]
        for number, step in enumerate(election_steps(election), 1):
            lines.append(f"  {number}. {step['say']}")
    if entries := trace.latest_entries(at, _TERMS):
        lines += ["", *entries]
    return "\n".join(lines)


def _row(*cells: object) -> str:
    widths = (11, 13, 5, 11, 7, 7)
    return "  " + " ".join(
        [f"{cell!s:<{width}}" for cell, width in zip(cells[:-1], widths, strict=False)]
        + [str(cells[-1])]
    )


def _log_text(state: Mapping[str, Any]) -> str:
    log, first = state["log"], state["first"]
    recent_terms = log[-_TERMS:]
    start = first + len(log) - len(recent_terms)
    cells = []
    for offset, term in enumerate(recent_terms):
        cells.append(f"{term}")
        if start + offset == state["commit"] and offset < len(recent_terms) - 1:
            cells.append("|")
    return f"{start}: {' '.join(cells)}" if cells else "empty"


def draw(trace: RaftTrace, at: int) -> str:
    """Return the moment as an SVG document."""
    return draw_moment(trace, at, describe(trace, at))
