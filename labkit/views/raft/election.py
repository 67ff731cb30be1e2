"""An election as a few steps with a sentence each, read from its recorded events.

A real election takes milliseconds, among heartbeats and disk writes. These steps keep only the
winner's last attempt.
"""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.output.listing import join_names
from labkit.base.types import JsonDict
from labkit.views.raft.messages import field_of, message_colour, message_name
from labkit.views.raft.trace import Flight, RaftTrace, role_of


def election_steps(trace: RaftTrace) -> list[JsonDict]:
    """Return the steps of a trace that ends with its winner: event, sentence, code and arrows."""
    won_at = len(trace.events) - 1
    winner = int(trace.events[won_at]["node"])
    final = trace.state(winner, won_at)
    assert final is not None
    name, term = trace.name(winner), final["term"]
    stood_at = _last_change(trace, winner, "term", won_at)
    polls, answers = _exchange(trace, winner, term, is_pre_vote=True)
    requests, votes = _exchange(trace, winner, term, is_pre_vote=False)
    began_at = _last_change(trace, winner, "elapsed", polls[0].start) if polls else stood_at

    steps = [_step(began_at - 1, _situation(trace, winner, began_at), ["tick", "election-timeout"])]
    if polls:
        say = (
            f"The election timeout of {name} runs out. It asks the others whether they would "
            "vote for it."
        )
        steps.append(_step(polls[-1].start, say, ["campaign"], _arrows(trace, polls, "Would you?")))
        answers = [answer for answer in answers if polls[0].start < answer.start < stood_at]
        say = _replies(trace, answers, "would") + f" Together with {name}, that is a majority."
        steps.append(_step(stood_at - 1, say, ["vote"], _arrows(trace, answers, "Yes")))
    say = f"{name} becomes a candidate in term {term}. It votes for itself, and asks for votes."
    asked_at = requests[-1].start if requests else stood_at
    steps.append(
        _step(
            asked_at, say, ["candidate", "request-votes"], _arrows(trace, requests, "RequestVote")
        )
    )
    say = _replies(trace, votes, f"voted for {name}") + " A server has one vote in each term."
    steps.append(_step(won_at - 1, say, ["vote"], _arrows(trace, votes, "Vote")))
    say = (
        f"With {len(final['votes'])} of {len(final['config'][0])} votes, a majority, {name} is the "
        f"leader of term {term}."
    )
    return [*steps, _step(won_at, say, ["tally", "leader"])]


def _step(at: int, say: str, code: list[str], arrows: Sequence[JsonDict] = ()) -> JsonDict:
    return {"at": at, "say": say.strip(), "code": code, "arrows": list(arrows)}


def _last_change(trace: RaftTrace, node: int, field: str, until: int) -> int:
    """Return the last event up to `until` that changed a field of a server, or else the first."""
    for at in range(until, 0, -1):
        if trace.events[at]["node"] == node and field in trace.events[at]["state"]:
            return at
    return 0


def _exchange(
    trace: RaftTrace, winner: int, term: int, *, is_pre_vote: bool
) -> tuple[list[Flight], list[Flight]]:
    """Return the winner's last request to each server in a term, and each server's last reply."""
    requests: dict[int, Flight] = {}
    replies: dict[int, Flight] = {}
    for flight in trace.flights():
        kind, message = field_of(flight.message, "kind"), flight.message
        if kind == "Vote" and flight.sender == winner:
            if (field_of(message, "term"), field_of(message, "pre")) == (term, is_pre_vote):
                requests[flight.receiver] = flight
        elif kind == "VoteReply" and flight.receiver == winner:
            is_answer = flight.sender in requests and field_of(message, "pre") == is_pre_vote
            if is_answer:
                replies[flight.sender] = flight
    return sorted(requests.values(), key=lambda flight: flight.start), list(replies.values())


def _situation(trace: RaftTrace, winner: int, began_at: int) -> str:
    """Say why the election began, as far as the states before it show that."""
    name, before = trace.name(winner), trace.state(winner, began_at - 1)
    leader = before.get("leader") if before else None
    state = trace.state(leader, began_at - 1) if leader else None
    if before and before["role"] != "follower":
        return f"There is no leader. {name} has tried to become it, but no majority has agreed yet."
    if not leader or state is None:
        return f"{name} knows of no leader."
    subject = f"The leader, {trace.name(leader)},"
    if role_of(state) in ("down", "paused"):
        return f"{subject} is {role_of(state)}. Its heartbeats have stopped."
    if (leader, winner) in trace.cuts(began_at):
        return f"{subject} is cut off. Its heartbeats no longer reach {name}."
    if trace.events[began_at]["kind"] == "deliver":
        return f"{subject} hands over its leadership: it asks {name} to start an election."
    return f"{name} has had no heartbeat from the leader, {trace.name(leader)}, for too long."


def _replies(trace: RaftTrace, replies: Sequence[Flight], agreement: str) -> str:
    sentences = []
    for is_granted, verb in ((True, agreement), (False, "refused")):
        names = [
            trace.name(reply.sender)
            for reply in replies
            if field_of(reply.message, "granted") == is_granted
        ]
        if names:
            sentences.append(f"{join_names(sorted(names))} {verb}.")
    return " ".join(sentences)


def _arrows(trace: RaftTrace, flights: Sequence[Flight], label: str) -> list[JsonDict]:
    arrows = []
    for flight in flights:
        receiver = trace.state(flight.receiver, flight.start)
        is_away = receiver is None or role_of(receiver) in ("down", "paused")
        is_refusal = message_name(flight.message) == "rejected"
        arrows.append(
            {
                "from": flight.sender,
                "to": flight.receiver,
                "name": "No" if is_refusal else label,
                "fill": message_colour(flight.message),
                "is_lost": is_away or trace.is_blocked(flight, flight.start),
            }
        )
    return arrows
