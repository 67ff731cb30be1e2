"""The checks of the exercise "Your own Raft"."""

from labkit.checks import Verdict, World, check
from labkit.exercises import expect_raft


@check(
    title="Stage 1: a server that times out starts an election",
    points=1,
    cell="stage-1",
    hint=[
        (
            "Change four fields of `server` first, and then send, so that the request has the"
            " new term."
        ),
        "Chance can break a tie that agreement cannot. You may import `random`.",
        (
            "The recipe:\n"
            "Write `on_election_timeout(server)`. It is called on followers and candidates, "
            "never on a leader, and the timer then starts again by itself. The server:\n"
            '1. takes the role `"candidate"`, and adds 1 to `currentTerm`;\n'
            "2. votes for itself: `votedFor` is its own ID, and `votes` a new set with only "
            "that ID;\n"
            "3. sends each peer `RequestVote(term, candidateId, lastLogIndex, lastLogTerm)`. "
            "The last two are the index and the term of its log's last entry.\n"
            "Servers that time out together all vote for themselves, and none wins. So make "
            "`election_timeout()` return a new random number between 150 and 300 on each "
            "call. Use the module `random`."
        ),
    ],
)
def timeouts(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=1, edition=2)


@check(
    title="Stage 2: an election has one winner",
    points=1,
    cell="stage-2",
    hint=[
        "A voter must remember its vote, and a candidate must count each voter once.",
        "`server.peers` lacks the server itself. A majority is 2 of 3, 3 of 4, or 3 of 5.",
        (
            "The recipe:\n"
            "Write `on_request_vote(server, request)`, which returns "
            "`RequestVoteReply(server.currentTerm, voteGranted)`. Grant the vote if "
            "`votedFor` is `None` or already `request.candidateId`. In that case, and only "
            "then, record it in `votedFor` and reset the election timer, which gives the "
            "candidate time to win.\n"
            "Write `on_request_vote_reply(server, peer, request, reply)`. If the server is "
            "still a candidate and the vote was granted, add `peer` to `votes`. With a "
            'majority of all servers, its role becomes `"leader"`. There may be three, four '
            "or five, and a reply may arrive twice.\n"
            "Grant if `server.votedFor in (None, request.candidateId)`. Win if `2 * "
            "len(server.votes) > len(server.peers) + 1`."
        ),
    ],
)
def votes(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=2, edition=2)


@check(
    title="Stage 3: a newer term replaces an older one",
    points=1,
    cell="stage-3",
    hint=[
        (
            "For each message, ask whether its term is higher than, equal to or lower than "
            "the server's."
        ),
        "Only a higher term clears `votedFor`. It also ends a candidacy or a leadership.",
        (
            "The recipe:\n"
            "1. Before anything else: if a request or a reply has a term above `currentTerm`,"
            " take that term, become a follower, and set `votedFor` to `None`. Then go on "
            "with the message.\n"
            "2. Refuse a request whose term is below `currentTerm`. The reply tells its "
            "sender the newer term.\n"
            "3. Ignore a reply unless `request.term` is still `currentTerm`. A late vote "
            "belongs to an election that is over."
        ),
    ],
)
def terms(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=3, edition=2)


@check(
    title="Stage 4: heartbeats keep the leader in office",
    points=1,
    cell="stage-4",
    hint=[
        "The current leader's heartbeat must reset the timer. A former leader's must not.",
        (
            "A candidate that has lost is in the same term as the winner, so the rule for a "
            "higher term does not make it a follower."
        ),
        (
            "The recipe:\n"
            "The order in `on_append_entries`: take a higher term; refuse a lower one; set "
            "the role; call `server.reset_election_timer()`; return success.\n"
            "A candidate that gives up in this way keeps its `votedFor`.\n"
            "`on_heartbeat_timeout` sends `AppendEntries(server.currentTerm, server.id, 0, 0,"
            " [], 0)` to each peer. `on_append_entries_reply` only takes a higher term, as in"
            " stage 3."
        ),
    ],
)
def heartbeats(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=4, edition=2)


@check(
    title="Stage 5: the followers copy the leader's log",
    points=2,
    cell="stage-5",
    hint=[
        (
            "Step to the marked request, and compare its `prevLogIndex` and `entries` with "
            "both logs."
        ),
        (
            "Any message can be late, or come twice. What does a reply prove, given the "
            "request that it answers? And what does a short request say about the entries "
            "after its end?"
        ),
        (
            "The recipe:\n"
            "1. On winning an election, set `nextIndex[peer]` to the last index plus 1, and "
            "`matchIndex[peer]` to 0, for each peer.\n"
            "2. `on_client_request(server, command)`, which is called only on a leader, "
            "appends `Entry(server.currentTerm, command)`.\n"
            "3. Each heartbeat now carries the entries from `nextIndex[peer]` on. "
            "`prevLogIndex` and `prevLogTerm` describe the entry before them.\n"
            "4. In `on_append_entries_reply`, go on only as the leader of `request.term`. "
            "Success confirms the entries up to `request.prevLogIndex + "
            "len(request.entries)`: raise `matchIndex` to that, and set `nextIndex` to the "
            "entry after it. After a refusal, lower `nextIndex` by 1, but not below 1.\n"
            "In `on_append_entries`, after resetting the timer:\n"
            "5. Refuse unless the log has an entry at `prevLogIndex`, and its term is "
            "`prevLogTerm`.\n"
            "6. The new entries belong at `prevLogIndex + 1` and onwards. If the log already "
            "has an entry at one of these indexes, and its term differs from the new entry's,"
            " delete it and all that follow. Append the new entries that the log then lacks.\n"
            "Delete nothing else: an old, short request may arrive after a longer one."
        ),
    ],
)
def replication(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=5, edition=2)


@check(
    title="Stage 6: a majority commits an entry",
    points=1.5,
    cell="stage-6",
    hint=[
        "The leader commits by counting, and a follower by reading `leaderCommit`.",
        ("Count with `matchIndex`, never with `nextIndex`, and remember the leader's own copy."),
        (
            "The recipe:\n"
            "After a successful reply, the leader looks for the highest index above "
            "`commitIndex` that a majority stores. It counts itself, and each peer whose "
            "`matchIndex` is at least that index. If there is one, it becomes `commitIndex`.\n"
            "Followers learn of it from `leaderCommit`. If that is above its `commitIndex`, a"
            " follower that has accepted a request takes the smaller of `leaderCommit` and "
            "`request.prevLogIndex + len(request.entries)`. Beyond that index, its log may "
            "still differ from the leader's.\n"
            "For each `index` in `range(server.commitIndex + 1, len(server.log))`, there are "
            "`1 + sum(match >= index for match in server.matchIndex.values())` copies."
        ),
    ],
)
def commits(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=6, edition=2)


@check(
    title="Stage 7: only an up-to-date log wins an election",
    points=1.5,
    cell="stage-7",
    hint=[
        "A long log may be full of a former leader's entries that were never committed.",
        "Compare with the term of the voter's last entry, not with its `currentTerm`.",
        (
            "The recipe:\n"
            "In `on_request_vote`, grant the vote only if the candidate's log is at least as "
            "up to date as the voter's. Of two logs, the one whose last entry has the higher "
            "term is more up to date. If those terms are equal, the longer one is. The "
            "request has `lastLogTerm` and `lastLogIndex`.\n"
            "Python compares tuples in the right order: `(request.lastLogTerm, "
            "request.lastLogIndex) >= (server.log[-1].term, len(server.log) - 1)`."
        ),
    ],
)
def log_comparison(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=7, edition=2)


@check(
    title="Stage 8: a committed entry is never lost",
    points=1,
    cell="stage-8",
    hint=[
        ("At the marked step, compare the leader's term with that of the entry that it commits."),
        (
            "Voters compare the terms of their last entries. Which term must an entry have, "
            "so that its copies outrank every log without it?"
        ),
        (
            "The recipe:\n"
            "Voters compare the terms of their last entries. An entry of an old term keeps "
            "that term when it is copied, so its copies do not stop a candidate whose last "
            "entry is newer. Copies of an entry of the current term do.\n"
            "Let the leader commit an index only if `server.log[index].term` is its "
            "`currentTerm`. Older entries are then committed together with the first new one."
        ),
    ],
)
def commit_rule(world: World) -> Verdict:
    return expect_raft(world, "myraft.py", stage=8, edition=2)
