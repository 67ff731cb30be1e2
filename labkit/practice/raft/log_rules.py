"""Figure 2's rules on logs and commits, under the same terms as `election_rules`."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.practice.raft.history import HistoryStep, LogEntry, RaftMistake, RaftStage, RpcMessage
from labkit.practice.raft.safety import Ledger, common_length

_MATCH_INDEX = (
    "A new leader sets each `matchIndex` to 0. After a success it is `request.prevLogIndex + "
    "len(request.entries)`: the log may have grown since, and a reply may come twice."
)
_MAJORITY = (
    "An entry is committed when more than half of all servers store it: the leader, and each "
    "peer whose `matchIndex` has reached it."
)
_FOLLOWER_COMMIT = (
    "After accepting AppendEntries, and only if `leaderCommit` is higher, a follower sets "
    "`commitIndex` to `min(leaderCommit, index of the request's last entry)`."
)


def log_mistakes(step: HistoryStep, ledger: Ledger) -> Iterator[RaftMistake]:
    message, state = step.message, step.after
    if step.action.kind == "write":
        yield from _write(step)
    if step.action.kind == "heartbeat":
        yield from _heartbeat(step, ledger)
    if message and message.kind == "AppendEntries":
        yield from _append(step, message, ledger)
        yield from _follower_commit(step, message, ledger)
    elif state.role == "leader":
        yield from _match_indexes(step, ledger)
        yield from _leader_commit(step, ledger)
        if message and message.kind == "AppendEntriesReply":
            yield from _progress(step, message, ledger)
    for request in step.sent:
        if request.kind == "AppendEntries":
            yield from _request(step, request)


def _write(step: HistoryStep) -> Iterator[RaftMistake]:
    entry = LogEntry(step.before.term, step.command)
    if step.after.log[len(step.before.log) :].count(entry) != 1:
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"does not append one entry with {entry} to its log",
            "A leader appends `Entry(server.currentTerm, command)`.",
        )


def _heartbeat(step: HistoryStep, ledger: Ledger) -> Iterator[RaftMistake]:
    if omitted := step.states.keys() - {step.server} - {sent.receiver for sent in step.sent}:
        names = " and ".join(f"S{peer}" for peer in sorted(omitted))
        yield RaftMistake(
            RaftStage.HEARTBEATS,
            f"sends no heartbeat to {names}",
            "Send AppendEntries to every peer, even if there are no new entries.",
            "heartbeat",
        )
    for request in step.sent:
        if request.kind != "AppendEntries":
            continue
        state, peer = step.after, request.receiver
        lacking = ledger.stored[state.term, peer] + 1
        is_probe = state.next_index.get(peer) == len(state.log) + 1
        if lacking <= len(state.log) and not request.entries and not is_probe:
            yield RaftMistake(
                RaftStage.REPLICATION,
                f"sends no entries to S{peer}, which has not acknowledged entry {lacking}",
                "Messages get lost, so each heartbeat carries the entries from "
                "`nextIndex[peer]` on.",
                "replication",
            )


def _request(step: HistoryStep, request: RpcMessage) -> Iterator[RaftMistake]:
    state, fields = step.after, request.fields
    previous, leader_commit = fields["prevLogIndex"], fields["leaderCommit"]
    if (state.role, state.term, step.server) != ("leader", request.term, fields["leaderId"]):
        yield RaftMistake(
            RaftStage.HEARTBEATS,
            f"is a {state.role} of term {state.term}, but sends AppendEntries with "
            f"term = {request.term} and leaderId = {fields['leaderId']}",
            "Only a leader sends AppendEntries, with its own `currentTerm` and `id`.",
        )
    elif state.term_at(previous) is None:
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"sends prevLogIndex = {previous}, which is not in its log",
            "`prevLogIndex` is `nextIndex[peer] - 1`. Wherever you change `nextIndex`, keep it "
            "between 1 and `len(server.log)`, also when a reply comes twice.",
        )
    elif state.term_at(previous) != fields["prevLogTerm"]:
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"sends prevLogTerm = {fields['prevLogTerm']}, but its entry {previous} has term "
            f"{state.term_at(previous)}",
            "`prevLogTerm` is `server.log[prevLogIndex].term`.",
        )
    elif state.log[previous : previous + len(request.entries)] != request.entries:
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"sends entries that do not follow prevLogIndex = {previous} in its log",
            "`entries` begins with the entry at `prevLogIndex + 1`.",
        )
    elif leader_commit != state.commit_index:
        yield RaftMistake(
            RaftStage.COMMITS,
            f"sends leaderCommit = {leader_commit}, but its commitIndex is {state.commit_index}",
            "`leaderCommit` is the leader's `commitIndex`.",
            "follower commit" if leader_commit < state.commit_index else None,
        )


def _append(step: HistoryStep, request: RpcMessage, ledger: Ledger) -> Iterator[RaftMistake]:
    before, state, reply = step.before, step.after, step.reply
    previous, previous_term = request.fields["prevLogIndex"], request.fields["prevLogTerm"]
    matches = before.term_at(previous) == previous_term
    last = previous + len(request.entries)
    leader_log = ledger.leader_logs.get(request.term, ())
    unchanged = common_length(before.log, state.log)
    if reply is None:
        advice = "Return `AppendEntriesReply(term, success)`."
        yield RaftMistake(
            RaftStage.HEARTBEATS, "does not answer AppendEntries", advice, "replication"
        )
    elif not reply.is_positive:
        if matches and request.term >= before.term:
            yield RaftMistake(
                RaftStage.REPLICATION,
                f"refuses, although its entry {previous} has term {previous_term}",
                "Accept the current leader's request if the log has an entry at `prevLogIndex` "
                "with `prevLogTerm`. The placeholder at index 0 always matches.",
                "replication",
            )
    elif not matches:
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"accepts AppendEntries, although it has no entry {previous} of term {previous_term}",
            "Refuse unless the log has an entry at `prevLogIndex` whose term is `prevLogTerm`. "
            "That holds for heartbeats too.",
        )
    elif state.log[previous:last] != request.entries:
        index = previous + common_length(state.log[previous:], request.entries) + 1
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"reports success, but has not stored the leader's entry {index} at that index",
            "The entries belong at `prevLogIndex + 1` and onwards. If the log has an entry of "
            "another term there, delete it and all that follow.",
        )
    elif len(state.log) > max(last, unchanged):
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"changes its log to {len(state.log)} entries, but the request ends at entry {last}",
            "Append only entries that the log lacks, because a request may come twice. After a "
            "conflict, delete all that follow.",
        )
    if unchanged < common_length(before.log, leader_log):
        yield RaftMistake(
            RaftStage.REPLICATION,
            f"deletes entry {unchanged + 1}, which agrees with the leader's log",
            "Delete entries only at a conflict: the log's entry and the new entry for that index "
            "differ in their terms. A late request may be shorter than what the follower has "
            "acknowledged since.",
        )


def _follower_commit(
    step: HistoryStep, request: RpcMessage, ledger: Ledger
) -> Iterator[RaftMistake]:
    old, new = step.before.commit_index, step.after.commit_index
    offered = request.fields["leaderCommit"]
    matching = ledger.stored[request.term, step.server]
    last = request.fields["prevLogIndex"] + len(request.entries)
    if new > max(old, offered):
        fact = f"commits entry {new}, although leaderCommit is {offered}"
        yield RaftMistake(RaftStage.COMMITS, fact, _FOLLOWER_COMMIT)
    elif new > max(old, matching):
        fact = f"commits entry {new}, but its log matches the leader's only up to index {matching}"
        yield RaftMistake(RaftStage.COMMITS, fact, _FOLLOWER_COMMIT)
    elif new < old and offered <= old:
        yield RaftMistake(
            RaftStage.COMMITS, f"lowers commitIndex from {old} to {new}", _FOLLOWER_COMMIT
        )
    elif step.reply and step.reply.is_positive and new < min(offered, last):
        fact = f"receives leaderCommit = {offered}, but leaves its commitIndex at {new}"
        yield RaftMistake(RaftStage.COMMITS, fact, _FOLLOWER_COMMIT, "follower commit")


def _match_indexes(step: HistoryStep, ledger: Ledger) -> Iterator[RaftMistake]:
    state = step.after
    request = step.message.request if step.message else None
    for peer, index in state.match_index.items():
        stored = ledger.stored[state.term, peer]
        if index <= stored:
            continue
        fact = f"has matchIndex[{peer}] = {index}"
        if request and request.term != state.term:
            yield RaftMistake(
                RaftStage.REPLICATION,
                f"{fact} in term {state.term}, from a reply to its request of term {request.term}",
                "Replies can be late. Ignore one unless `request.term` is still `currentTerm`.",
            )
        else:
            fact += f", but S{peer} has confirmed its log only up to index {stored} in this term"
            yield RaftMistake(RaftStage.REPLICATION, fact, _MATCH_INDEX)


def _leader_commit(step: HistoryStep, ledger: Ledger) -> Iterator[RaftMistake]:
    state, old, new = step.after, step.before.commit_index, step.after.commit_index
    if new < old:
        advice = "`commitIndex` never decreases."
        yield RaftMistake(RaftStage.COMMITS, f"lowers commitIndex from {old} to {new}", advice)
    if new <= old:
        return
    copies = sum(ledger.stored[state.term, server] >= new for server in step.states)
    if copies < ledger.quorum:
        fact = f"commits entry {new} with {copies} of {ledger.size} copies"
        yield RaftMistake(RaftStage.COMMITS, fact, _MAJORITY)
    # Section 5.4.2 allows an older entry that is on every server.
    elif state.term_at(new) != state.term and copies < ledger.size:
        yield RaftMistake(
            RaftStage.COMMIT_RULE,
            f"leads term {state.term}, but commits entry {new} of term {state.term_at(new)} by "
            "counting its copies",
            "A server whose last entry has a higher term can still win and replace it. Count "
            "copies only for an entry of `currentTerm`; that commits the earlier ones too.",
        )


def _progress(step: HistoryStep, reply: RpcMessage, ledger: Ledger) -> Iterator[RaftMistake]:
    state, peer, request = step.after, reply.sender, reply.request
    if request is None or request.term != state.term:
        return
    previous = request.fields["prevLogIndex"]
    last = previous + len(request.entries)
    next_index = state.next_index.get(peer)
    if not reply.is_positive:
        if next_index is None or next_index > previous:
            yield RaftMistake(
                RaftStage.REPLICATION,
                f"is refused by S{peer}, but leaves nextIndex[{peer}] at {next_index}",
                "After a refusal, lower `nextIndex[peer]`, so that the retry starts earlier.",
                "replication",
            )
    elif state.match_index.get(peer, 0) < last:
        fact = f"learns that S{peer} has entry {last}, but does not record that in matchIndex"
        yield RaftMistake(RaftStage.COMMITS, fact, _MATCH_INDEX, "commit")
    elif state.commit_index < last and state.term_at(last) == state.term:
        copies = 1 + sum(index >= last for index in state.match_index.values())
        if copies >= ledger.quorum:
            fact = f"knows of {copies} of {ledger.size} copies of entry {last}"
            fact += ", but does not commit it"
            advice = f"{_MAJORITY} Raise `commitIndex` to the highest such entry."
            yield RaftMistake(RaftStage.COMMITS, fact, advice, "commit")
