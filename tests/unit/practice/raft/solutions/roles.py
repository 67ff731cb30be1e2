"""A class for each role. The leader sends its whole log, and answers each reply with a request."""

import random
from collections import namedtuple

Entry = namedtuple("Entry", "term command")
RequestVote = namedtuple("RequestVote", "term candidateId lastLogIndex lastLogTerm")
RequestVoteReply = namedtuple("RequestVoteReply", "term voteGranted")
AppendEntries = namedtuple(
    "AppendEntries", "term leaderId prevLogIndex prevLogTerm entries leaderCommit"
)
AppendEntriesReply = namedtuple("AppendEntriesReply", "term success")


class Follower:
    def __init__(self, server):
        self.server = server
        server.behaviour, server.role = self, type(self).__name__.lower()

    def has_quorum(self, peers):
        return len(peers) + 1 > len(set(self.server.peers) - set(peers))

    def receive(self, peer, request, reply):
        print("ignored", reply)


class Candidate(Follower):
    def __init__(self, server):
        super().__init__(server)
        self.voters = set()
        server.currentTerm += 1
        server.votedFor = server.id
        term, index = position(server)
        for peer in server.peers:
            server.send(peer, RequestVote(server.currentTerm, server.id, index, term))

    def receive(self, peer, request, reply):
        if reply.voteGranted:
            self.voters.add(peer)
        if self.has_quorum(self.voters):
            Leader(self.server).send(*self.server.peers)


class Leader(Follower):
    def __init__(self, server):
        super().__init__(server)
        server.matchIndex = [0] * (len(server.peers) + 2)

    def send(self, *peers):
        server = self.server
        for peer in peers:
            server.send(
                peer,
                AppendEntries(
                    server.currentTerm, server.id, 0, 0, server.log[1:], server.commitIndex
                ),
            )

    def receive(self, peer, request, reply):
        if isinstance(reply, RequestVoteReply):
            return
        server, index = self.server, len(request.entries)
        server.matchIndex[peer] = index
        holders = [other for other in server.peers if server.matchIndex[other] >= index]
        if self.has_quorum(holders) and server.log[index].term == server.currentTerm:
            server.commitIndex = max(server.commitIndex, index)
        self.send(peer)


def position(server):
    return server.log[-1].term, len(server.log) - 1


def with_term_rule(handler):
    def handle(server, *args):
        if args[-1].term > server.currentTerm:
            server.currentTerm, server.votedFor = args[-1].term, None
            Follower(server)
        return handler(server, *args)

    return handle


@with_term_rule
def on_request_vote(server, request):
    term, candidate, index, last_term = request
    if (
        term == server.currentTerm
        and not server.votedFor
        and (last_term, index) >= position(server)
    ):
        server.votedFor = candidate
        server.reset_election_timer()
    return RequestVoteReply(
        server.currentTerm, (term, candidate) == (server.currentTerm, server.votedFor)
    )


@with_term_rule
def on_append_entries(server, request):
    if request.term == server.currentTerm:
        Follower(server)
        server.votedFor = request.leaderId
        server.reset_election_timer()
        if server.log[-1].term < request.term or len(request.entries) >= len(server.log):
            server.log[1:] = request.entries
        server.commitIndex = max(server.commitIndex, request.leaderCommit)
    return AppendEntriesReply(server.currentTerm, request.term == server.currentTerm)


@with_term_rule
def on_reply(server, peer, request, reply):
    if request.term == server.currentTerm:
        server.behaviour.receive(peer, request, reply)


def on_heartbeat_timeout(server):
    server.behaviour.send(*server.peers)


def on_client_request(server, command):
    server.log.append(Entry(server.currentTerm, command))


def election_timeout():
    return 150 * (1 + random.random())


on_start, on_election_timeout = Follower, Candidate
on_request_vote_reply = on_append_entries_reply = on_reply
