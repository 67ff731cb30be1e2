"""Figure 2's rules on terms, timers and votes, which find the step to blame for a failure.

A rule must hold for every correct Raft, unless its mistake names a goal that it `delays`.
"""

from __future__ import annotations

from collections.abc import Iterator

from labkit.practice.raft.history import HistoryStep, RaftMistake, RaftStage, RpcMessage
from labkit.practice.raft.safety import Ledger

_HIGHER_TERM = (
    "Any request or reply with a higher term makes its receiver a follower of that term, with "
    "`votedFor = None`."
)
_COMPARISON = (
    "Compare the terms of the last entries first. The lengths count only if those terms are "
    "equal, and an equal log is good enough."
)


def election_mistakes(step: HistoryStep, ledger: Ledger) -> Iterator[RaftMistake]:
    message = step.message
    if step.action.kind == "timeout":
        yield from _candidacy(step)
    if message:
        yield from _terms(step, message)
        if message.kind == "RequestVote":
            yield from _vote(step, message, ledger)
        if message.request is None:
            yield from _timer(step, message)
    yield from _vote_requests(step)
    yield from _counting(step, ledger)


def _candidacy(step: HistoryStep) -> Iterator[RaftMistake]:
    state = step.after
    asked = {message.receiver for message in step.sent if message.kind == "RequestVote"}
    if state.role != "candidate":
        yield RaftMistake(
            RaftStage.TIMEOUTS,
            f"times out, but is a {state.role} and not a candidate",
            'A server that times out starts an election, with the role `"candidate"`.',
        )
    elif state.term <= step.before.term:
        yield RaftMistake(
            RaftStage.TIMEOUTS,
            f"times out, but stays in term {state.term}",
            "Every election has a new term, also a candidate's second one: add 1 to `currentTerm`.",
        )
    elif state.voted_for != step.server:
        yield RaftMistake(
            RaftStage.TIMEOUTS,
            f"is a candidate with votedFor = {state.voted_for}",
            "A candidate votes for itself. Record that in `votedFor`, or it can vote again.",
        )
    elif omitted := step.states.keys() - asked - {step.server}:
        yield RaftMistake(
            RaftStage.TIMEOUTS,
            f"sends no RequestVote to S{min(omitted)}",
            "Call `server.send(peer, RequestVote(…))` for each of `server.peers`.",
        )


def _vote_requests(step: HistoryStep) -> Iterator[RaftMistake]:
    last_term, last_index = step.after.last_entry
    expected = (
        ("term", step.after.term, "the new `currentTerm`"),
        ("candidateId", step.server, "`server.id`"),
        ("lastLogIndex", last_index, "`len(server.log) - 1`"),
        ("lastLogTerm", last_term, "the term of the log's last entry"),
    )
    for message in step.sent:
        for name, value, source in expected:
            if message.kind == "RequestVote" and message.fields[name] != value:
                fact = f"sends RequestVote with {name} = {message.fields[name]}, not {value}"
                yield RaftMistake(RaftStage.TIMEOUTS, fact, f"`{name}` is {source}.")


def _terms(step: HistoryStep, message: RpcMessage) -> Iterator[RaftMistake]:
    before, state, reply = step.before, step.after, step.reply
    is_accepted = bool(reply and reply.is_positive)
    if state.term not in (before.term, max(before.term, message.term)):
        yield RaftMistake(
            RaftStage.TERMS,
            f"goes from term {before.term} to {state.term} on a message of term {message.term}",
            "Take a message's term only if it is higher. A term never decreases.",
        )
    elif message.term > state.term:
        fact = f"sees term {message.term}, but stays in term {state.term}"
        if message.request:
            # A server that no longer waits for this reply may drop it.
            waiting_role = "candidate" if message.kind == "RequestVoteReply" else "leader"
            if state.role == waiting_role and message.request.term == state.term:
                yield RaftMistake(RaftStage.TERMS, fact, _HIGHER_TERM)
        elif message.kind == "RequestVote" and not is_accepted:
            # Section 6 lets a server that has a leader ignore the request.
            yield RaftMistake(RaftStage.TERMS, fact, _HIGHER_TERM, "election")
        elif reply:
            yield RaftMistake(RaftStage.TERMS, fact, _HIGHER_TERM)
    elif state.term > before.term and state.role != "follower":
        yield RaftMistake(
            RaftStage.TERMS, f"takes term {state.term}, but stays {state.role}", _HIGHER_TERM
        )
    elif message.term < before.term and is_accepted:
        yield RaftMistake(
            RaftStage.TERMS,
            f"accepts {message.kind} of term {message.term}, although it is in term {before.term}",
            "Refuse a request whose term is lower than `currentTerm`.",
        )
    elif reply and reply.term != state.term:
        yield RaftMistake(
            RaftStage.TERMS,
            f"is in term {state.term}, but replies with term {reply.term}",
            "A reply carries `currentTerm`, so that an outdated sender learns it.",
            is_minor=True,
        )
    if state.term == before.term and before.voted_for in step.states and state.voted_for is None:
        yield RaftMistake(
            RaftStage.VOTES,
            f"forgets its vote for S{before.voted_for}, although term {state.term} goes on",
            "Clear `votedFor` only when the term increases.",
        )


def _vote(step: HistoryStep, request: RpcMessage, ledger: Ledger) -> Iterator[RaftMistake]:
    if step.reply is None:
        advice = "Return `RequestVoteReply(term, voteGranted)`."
        yield RaftMistake(RaftStage.VOTES, "does not answer RequestVote", advice, "election")
        return
    state, candidate = step.after, request.sender
    first_choice, number = ledger.votes.get((request.term, step.server), (candidate, 0))
    offered = request.fields["lastLogTerm"], request.fields["lastLogIndex"]
    logs = f"whose log {_log_end(*offered)}, while its own {_log_end(*state.last_entry)}"
    if step.reply.is_positive:
        if ledger.leaders.get(request.term) == candidate:
            return  # the election is decided, and some store the leader in votedFor
        if first_choice != candidate:
            yield RaftMistake(
                RaftStage.VOTES,
                f"votes for S{candidate} in term {request.term}, after voting for "
                f"S{first_choice} in step {number}",
                "A server has one vote per term. Grant it only if `votedFor` is None or already "
                "this candidate.",
            )
        elif state.voted_for != candidate:
            yield RaftMistake(
                RaftStage.VOTES,
                f"grants its vote to S{candidate}, but leaves votedFor = {state.voted_for}",
                "Record the vote in `votedFor`, or the server can vote again in this term.",
            )
        if offered < state.last_entry:
            advice = f"Refuse a candidate whose log is less up to date. {_COMPARISON}"
            yield RaftMistake(RaftStage.LOG_COMPARISON, f"votes for S{candidate}, {logs}", advice)
    elif request.term >= state.term and first_choice == candidate and offered >= state.last_entry:
        if state.voted_for in step.states and not number:
            fact = f"refuses S{candidate}: it still holds its vote of an earlier term"
            advice = _HIGHER_TERM
        elif state.log or offered > state.last_entry:
            fact, advice = f"refuses S{candidate}, {logs}", _COMPARISON
        else:
            fact = f"refuses S{candidate}, although it is free to vote for it"
            advice = (
                "Grant the vote if `votedFor` is None or this candidate. If you compare terms or "
                "logs, an equal one is good enough."
            )
        yield RaftMistake(RaftStage.VOTES, fact, advice, "election")


def _log_end(term: int, index: int) -> str:
    return f"ends with entry {index} of term {term}" if index else "is empty"


def _timer(step: HistoryStep, request: RpcMessage) -> Iterator[RaftMistake]:
    is_reset = step.timeout_ms is not None
    if request.kind == "RequestVote":
        deserves_reset = bool(step.reply and step.reply.is_positive)
        if deserves_reset and not is_reset and step.before.voted_for != request.sender:
            yield RaftMistake(
                RaftStage.VOTES,
                "grants its vote, but lets its election timer run on",
                "Call `server.reset_election_timer()` with a vote, so that the candidate has "
                "time to win.",
                is_minor=True,
            )
    else:
        deserves_reset = request.term >= step.before.term
        if deserves_reset and not is_reset:
            mistake = RaftMistake(
                RaftStage.HEARTBEATS,
                "receives the leader's AppendEntries, but lets its election timer run on",
                "Call `server.reset_election_timer()` for every AppendEntries of the current "
                "term, even if the logs do not match.",
            )
            yield mistake._replace(is_minor=True)
            yield mistake._replace(delays="heartbeat")
        elif deserves_reset and step.after.role == "candidate":
            yield RaftMistake(
                RaftStage.HEARTBEATS,
                f"stays a candidate, although S{request.sender} has won term {request.term}",
                "AppendEntries of the same term also makes a candidate a follower.",
                is_minor=True,
            )
    if is_reset and not deserves_reset and request.term <= step.before.term:
        yield RaftMistake(
            RaftStage.HEARTBEATS,
            f"refuses {request.kind}, but resets its election timer",
            "Only a granted vote and the current leader reset the timer. Otherwise a server that "
            "cannot lead keeps the others from trying.",
            is_minor=True,
        )


def _counting(step: HistoryStep, ledger: Ledger) -> Iterator[RaftMistake]:
    before, state, message = step.before, step.after, step.message
    if message is None or message.kind != "RequestVoteReply" or message.request is None:
        if state.role == "leader" and before.role != "leader":
            advice = "Only the votes of a majority make a leader."
            yield RaftMistake(RaftStage.VOTES, "becomes leader without receiving a vote", advice)
        return
    voters = ledger.voters[state.term, step.server]
    names = ", ".join(f"S{voter}" for voter in sorted(voters)) or "none"
    tally = f"{len(voters)} of {ledger.size} votes ({names})"
    if state.role == "candidate" and len(voters) >= ledger.quorum:
        advice = (
            "More than half of all servers is enough, and its own vote counts. Then set the role "
            'to `"leader"`.'
        )
        if message.term < state.term:
            advice += " This voter has not taken the new term, so its reply has the old one."
        yield RaftMistake(RaftStage.VOTES, f"stays a candidate with {tally}", advice, "election")
    if state.role != "leader" or before.role == "leader":
        return
    fact = f"becomes leader of term {state.term} with {tally}"
    if before.role != "candidate":
        advice = "Only a candidate counts votes. Check the role first."
        yield RaftMistake(RaftStage.TERMS, f"is a follower, but {fact}", advice)
    elif len(voters) >= ledger.quorum:
        return
    elif not message.is_positive:
        advice = "Count a reply only if `voteGranted` is true."
        yield RaftMistake(RaftStage.VOTES, f"counts a refusal, and {fact}", advice)
    elif message.request.term != state.term:
        advice = "Replies can be late. Ignore one unless `request.term` is still `currentTerm`."
        yield RaftMistake(
            RaftStage.TERMS, f"counts a vote of term {message.request.term}, and {fact}", advice
        )
    elif any(ledger.voters[term, step.server] - voters for term, _ in ledger.votes):
        advice = "Votes of an earlier election do not count. Start each with only the own vote."
        yield RaftMistake(RaftStage.TERMS, fact, advice)
    elif ledger.replies[state.term, step.server] >= len(voters):
        advice = "The network can deliver a reply twice. Count each voter once, in a set."
        yield RaftMistake(RaftStage.VOTES, fact, advice)
    else:
        advice = "A majority is more than half of all servers, which are `len(server.peers) + 1`."
        yield RaftMistake(RaftStage.VOTES, fact, advice)
