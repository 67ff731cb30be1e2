"""In the manner of etcd: a no-op on election, immediate and optimistic sends, a conflict hint."""

from __future__ import annotations

from dataclasses import dataclass
from random import SystemRandom


@dataclass(frozen=True, slots=True)
class Entry:
    term: int
    command: str | None


@dataclass
class RequestVote:
    term: int
    candidateId: int
    lastLogIndex: int
    lastLogTerm: int


@dataclass
class RequestVoteReply:
    term: int
    voteGranted: bool = False


@dataclass
class AppendEntries:
    term: int
    leaderId: int
    prevLogIndex: int
    prevLogTerm: int
    entries: tuple[Entry, ...]
    leaderCommit: int


@dataclass
class AppendEntriesReply:
    term: int
    success: bool = False
    retry_from: int = 1


def election_timeout():
    return SystemRandom().randrange(500, 1000)


def follow(s, term):
    if term > s.currentTerm:
        s.currentTerm, s.votedFor = term, None
    s.role = "follower"
    s.reset_election_timer()


def on_election_timeout(s):
    s.role, s.currentTerm, s.votedFor = "candidate", s.currentTerm + 1, s.id
    s.ballots = {s.id: True}
    for peer in reversed(s.peers):
        s.send(peer, RequestVote(s.currentTerm, s.id, len(s.log) - 1, s.log[-1].term))


def on_request_vote(s, m):
    if m.term > s.currentTerm:
        follow(s, m.term)
    is_behind = (m.lastLogTerm, m.lastLogIndex + 1) < (s.log[-1].term, len(s.log))
    if m.term < s.currentTerm or s.votedFor or is_behind:
        return RequestVoteReply(s.currentTerm)
    s.votedFor = m.candidateId
    s.reset_election_timer()
    return RequestVoteReply(s.currentTerm, True)


def on_request_vote_reply(s, peer, request, m):
    if m.term > s.currentTerm:
        follow(s, m.term)
    elif s.role == "candidate" and request.term == s.currentTerm:
        s.ballots.setdefault(peer, m.voteGranted)
        quorum = (len(s.peers) + 1) // 2 + 1
        if sum(s.ballots.values()) == quorum:
            s.role = "leader"
            s.nextIndex = dict.fromkeys(s.peers, len(s.log))
            s.matchIndex = dict.fromkeys(s.peers, 0)
            on_client_request(s, None)
        elif list(s.ballots.values()).count(False) == quorum:
            follow(s, s.currentTerm)


def on_client_request(s, command):
    s.matchIndex[s.id] = len(s.log)
    s.log += [Entry(s.currentTerm, command)]
    on_heartbeat_timeout(s)


def send_entries(s, peer):
    first, s.nextIndex[peer] = s.nextIndex[peer], len(s.log)
    before, *entries = s.log[first - 1 :]
    s.send(
        peer,
        AppendEntries(s.currentTerm, s.id, first - 1, before.term, tuple(entries), s.commitIndex),
    )


def on_heartbeat_timeout(s):
    for peer in s.peers:
        send_entries(s, peer)


def on_append_entries(s, m):
    if m.term < s.currentTerm:
        return AppendEntriesReply(s.currentTerm)
    follow(s, m.term)
    if m.prevLogIndex < s.commitIndex and not m.entries:
        return AppendEntriesReply(s.currentTerm, True)
    if m.prevLogIndex >= len(s.log):
        return AppendEntriesReply(s.currentTerm, retry_from=len(s.log))
    terms = [entry.term for entry in s.log]
    if terms[m.prevLogIndex] != m.prevLogTerm:
        return AppendEntriesReply(s.currentTerm, retry_from=terms.index(terms[m.prevLogIndex]))
    log = [*s.log[: m.prevLogIndex + 1], *m.entries]
    if s.log[: len(log)] != log:
        s.log = log
    s.commitIndex = max(s.commitIndex, min(m.leaderCommit, len(log) - 1))
    return AppendEntriesReply(s.currentTerm, True)


def on_append_entries_reply(s, peer, request, m):
    if m.term > s.currentTerm:
        follow(s, m.term)
    elif s.role != "leader" or request.term != s.currentTerm:
        return
    elif m.success:
        s.matchIndex[peer] = max(s.matchIndex[peer], request.prevLogIndex + len(request.entries))
        median = sorted(s.matchIndex.values())[len(s.peers) // 2]
        if median > s.commitIndex and s.log[median].term == s.currentTerm:
            s.commitIndex = median
            on_heartbeat_timeout(s)
    else:
        s.nextIndex[peer] = m.retry_from
        send_entries(s, peer)
