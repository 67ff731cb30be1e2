"""As little as possible: one entry for each heartbeat, few replies, and state in globals.

It also takes two liberties of the paper: a server that has a leader ignores candidates (section 6),
and an old entry that is on every server counts as committed (section 5.4.2).
"""

import random
from collections import namedtuple

Entry = namedtuple("Entry", "term command")
RequestVote = namedtuple("RequestVote", "term candidateId lastLogIndex lastLogTerm")
RequestVoteReply = namedtuple("RequestVoteReply", "term voteGranted")
AppendEntries = namedtuple(
    "AppendEntries", "term leaderId prevLogIndex prevLogTerm entries leaderCommit"
)
AppendEntriesReply = namedtuple("AppendEntriesReply", "term success")

supporters = []
cursor = {}
confirmed = {}


def on_start(server):
    server.has_leader = False


def election_timeout():
    return 150 + 10 * random.randint(0, 15)


def is_current(server, message):
    if message.term > server.currentTerm:
        server.role, server.currentTerm, server.votedFor = "follower", message.term, None
    return message.term == server.currentTerm


def on_election_timeout(server):
    server.has_leader = False
    server.currentTerm += 1
    server.role, server.votedFor = "candidate", server.id
    supporters.clear()
    index, entry = list(enumerate(server.log))[-1]
    for peer in server.peers:
        server.send(peer, RequestVote(server.currentTerm, server.id, index, entry.term))


def on_request_vote(server, request):
    if server.has_leader:
        return None
    if not is_current(server, request):
        return RequestVoteReply(server.currentTerm, False)
    if server.votedFor not in (None, request.candidateId):
        return None
    lead = request.lastLogTerm - server.log[-1].term or request.lastLogIndex + 1 - len(server.log)
    if lead < 0:
        return None
    server.votedFor = request.candidateId
    server.reset_election_timer()
    return RequestVoteReply(request.term, True)


def on_request_vote_reply(server, peer, request, reply):
    if server.role == "candidate" and is_current(server, reply) and reply.voteGranted:
        supporters.append(peer)
        if len(set(supporters)) >= len(server.peers) / 2:
            server.role = "leader"
            for other in server.peers:
                cursor[other], confirmed[other] = len(server.log) - 1, 0


def on_client_request(server, command):
    server.log = [*server.log, Entry(command=command, term=server.currentTerm)]


def on_heartbeat_timeout(server):
    for index in range(len(server.log) - 1, server.commitIndex, -1):
        peers = len([peer for peer in confirmed if confirmed[peer] >= index])
        is_own = server.log[index].term == server.currentTerm
        if peers == len(server.peers) or (is_own and peers >= len(server.peers) / 2):
            server.commitIndex = index
            break
    for peer, index in cursor.items():
        term, entries = server.log[index].term, server.log[index + 1 : index + 2]
        server.send(
            peer,
            AppendEntries(server.currentTerm, server.id, index, term, entries, server.commitIndex),
        )


def on_append_entries(server, request):
    if not is_current(server, request):
        return AppendEntriesReply(server.currentTerm, False)
    server.role, server.has_leader = "follower", True
    server.reset_election_timer()
    index = request.prevLogIndex
    if [entry.term for entry in server.log[index : index + 1]] != [request.prevLogTerm]:
        del server.log[index:]
        return AppendEntriesReply(server.currentTerm, False)
    if request.entries:
        index += 1
        if server.log[index : index + 1] != request.entries:
            server.log[index:] = request.entries
    if request.leaderCommit > server.commitIndex:
        server.commitIndex = min(request.leaderCommit, index)
    return AppendEntriesReply(server.currentTerm, True)


def on_append_entries_reply(server, peer, request, reply):
    if server.role != "leader" or request.term != server.currentTerm:
        return
    if is_current(server, reply) and request.prevLogIndex == cursor[peer]:
        if reply.success:
            cursor[peer] = confirmed[peer] = request.prevLogIndex + len(request.entries)
        else:
            cursor[peer] -= 1
