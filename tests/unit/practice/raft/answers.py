"""Answers to the exercise build-raft: the model's stages, its typical mistakes, and other ways."""

from __future__ import annotations

import ast
import json
from functools import cache
from pathlib import Path
from typing import NamedTuple

from tests.support.exercises import solution_text

EXERCISE = Path(__file__).parents[4] / "exercises/build-raft"
SOLUTIONS = sorted((Path(__file__).parent / "solutions").glob("*.py"))


@cache
def model(stage: int = 8) -> str:
    """Return the model answer after a stage, with only the last definition of each function."""
    source = (EXERCISE / "myraft.py").read_text()
    cells = json.loads(solution_text(EXERCISE))["cells"]
    for cell in [cell for cell in cells if cell["metadata"]["nbgrader"]["solution"]][:stage]:
        source += "".join(cell["source"]).partition("\n")[2] + "\n"
    lines = source.splitlines()
    blocks = {
        getattr(node, "name", node): "\n".join(lines[node.lineno - 1 : node.end_lineno])
        for node in ast.parse(source).body
    }
    return "\n\n".join(blocks.values()) + "\n"


def edited(old: str, new: str, stage: int = 8) -> str:
    return with_edits(stage, {old: new})


def with_edits(stage: int, edits: dict[str, str]) -> str:
    source = model(stage)
    for old, new in edits.items():
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    return source


class Planted(NamedTuple):
    """An edit of the model after `stage`, the property that it breaks, and a part of its hint."""

    stage: int
    old: str
    new: str
    broken: str
    hint: str

    @property
    def source(self) -> str:
        return edited(self.old, self.new, self.stage)


RULES = "Rules for Servers"
FOLLOW = '    server.role = "follower"\n    server.reset_election_timer()\n'
COMPARISON = "candidate_log >= own_log"
CONFIRMED = "confirmed = request.prevLogIndex + len(request.entries)"
BACK_OFF = "max(1, server.nextIndex[peer] - 1)"
# fmt: off
MISTAKES = {
    "fixed timeout": Planted(
        1, "random.uniform(150, 300)", "200", "Election Liveness", "new random value"),
    "same term": Planted(1, "Term += 1", "Term = 1", RULES, "new term"),
    "no own vote": Planted(1, "server.votedFor = server.id", "pass", RULES, "votes for itself"),
    "last index too high": Planted(1, "len(server.log) - 1", "len(server.log)", RULES, "- 1"),
    "votes twice": Planted(
        2, "server.votedFor in (None, request.candidateId)", "True",
        "Election Safety", "one vote per term"),
    "vote not recorded": Planted(
        2, "server.votedFor = request.candidateId", "pass", "Election Safety", "Record the vote"),
    "counts refusals": Planted(2, " and reply.voteGranted", "", "Election Safety", "voteGranted"),
    "half is enough": Planted(2, "count > len", "count >= len", "Election Safety", "than half"),
    "counts replies": Planted(
        2, "server.votes.add(peer)", "server.votes = [*server.votes, peer]",
        "Election Safety", "each voter once"),
    "own vote not counted": Planted(2, "{server.id}", "set()", "Election Liveness", "own vote"),
    "never leads": Planted(8, 'server.role = "leader"', "pass", "Election Liveness", '"leader"'),
    "vote outlives its term": Planted(
        3, "server.votedFor = None", "pass", "Election Liveness", "votedFor = None"),
    "equal term clears the vote": Planted(
        3, "if term > server", "if term >= server", "Election Liveness", "term increases"),
    "does not step down": Planted(
        3, 'server.role = "follower"', "pass", "Election Safety", "a follower of that term"),
    "late vote": Planted(
        3, " or request.term != server.currentTerm", "", "Election Safety", "can be late"),
    "old votes": Planted(
        3, "server.votes = {server.id}", "server.votes.add(server.id)",
        "Election Safety", "earlier election"),
    "old request": Planted(3, "request.term == server.currentTerm and ", "", RULES, "is lower"),
    "term of a reply": Planted(3, "observe_term(server, reply.term)", "pass", RULES, "or reply"),
    "timer runs on": Planted(
        4, FOLLOW, '    server.role = "follower"\n', "Stable Leadership", "reset_election_timer"),
    "stays a candidate": Planted(
        4, FOLLOW, "    server.reset_election_timer()\n", RULES, "same term"),
    "heartbeat clears the vote": Planted(
        4, FOLLOW, FOLLOW + "    server.votedFor = None\n", "Election Safety", "term increases"),
    "obeys a former leader": Planted(
        6, "request.term < server.currentTerm", "False", "State Machine Safety", "is lower"),
    "ignores prevLogTerm": Planted(
        5, "server.log[request.prevLogIndex].term != request.prevLogTerm", "False",
        "Log Matching", "prevLogTerm"),
    "keeps conflicts": Planted(
        5, "del server.log[index:]", "pass", "Log Matching", "delete it"),
    "overwrites in place": Planted(
        5, "del server.log[index:]", "server.log[index] = entry",
        "Log Matching", "all that follow"),
    "always truncates": Planted(
        6, " and server.log[index].term != entry.term", "",
        "State Machine Safety", "only at a conflict"),
    "compares with the request's term": Planted(
        5, "!= entry.term", "!= request.term", RULES, "the new entry"),
    "nextIndex beyond the log": Planted(
        5, "last_index(server) + 1", "len(server.log) + 1", "Valid Calls", "at most the last"),
    "never steps back": Planted(
        5, BACK_OFF, "server.nextIndex[peer]", "Replication Liveness", "lower `nextIndex"),
    "steps back too far": Planted(
        5, BACK_OFF, "server.nextIndex[peer] - 1", "Valid Calls", "between 1"),
    "matchIndex from the log": Planted(
        5, CONFIRMED, "confirmed = last_index(server)", RULES, "may have grown"),
    "late acknowledgement": Planted(
        5, '"leader" or request.term != server.currentTerm', '"leader"', RULES, "can be late"),
    "reply to a restarted leader": Planted(
        5, 'server.role != "leader" or ', "", "Valid Calls", "Check the role"),
    "reads beyond the log": Planted(
        5, "request.prevLogIndex > last_index(server)", "False", "Valid Calls", "log's length"),
    "stores but refuses": Planted(6, "return True", "pass", "Commit Liveness", "Accept the"),
    "commits on one reply": Planted(
        6, "is_majority(server, copies)", "copies > 1", "Leader Completeness", "than half"),
    "own copy not counted": Planted(6, "1 + sum", "sum", "Commit Liveness", "the leader, and"),
    "never commits": Planted(
        8, "server.commitIndex = index", "pass", "Commit Liveness", "Raise `commitIndex`"),
    "followers never commit": Planted(
        6, "    follow_commit(server, request)\n", "", "Commit Liveness", "leaderCommit"),
    "no comparison": Planted(7, COMPARISON, "True", "Leader Completeness", "less up to date"),
    "compares lengths": Planted(
        7, COMPARISON, "candidate_log[1] >= own_log[1]", "Leader Completeness", "terms of the"),
    "compares terms": Planted(
        7, COMPARISON, "candidate_log[0] >= own_log[0]", "Leader Completeness", "lengths count"),
    "demands both": Planted(
        7, COMPARISON, "candidate_log[0] >= own_log[0] and candidate_log[1] >= own_log[1]",
        "Election Liveness", "lengths count only"),
    "demands a better log": Planted(
        7, COMPARISON, "candidate_log > own_log", "Election Liveness", "good enough"),
    "figure 8": Planted(
        8, " and server.log[index].term == server.currentTerm", "",
        "Leader Completeness", "an entry of `currentTerm`"),
    "stops at an old entry": Planted(
        8, "commitIndex = index\n", "commitIndex = index\n        else:\n            break\n",
        "Commit Liveness", "highest such entry"),
}

STALE_TAIL = {
    "[previous + 1 :]": "[previous + 1 : previous + 2]",
    "Commit, request.prevLogIndex + len(request.entries)": "Commit, last_index(server)",
}
RESET = "server.reset_election_timer()"
REFUSE = "return AppendEntriesReply(server.currentTerm, False)"
ACCEPT = "return AppendEntriesReply(server.currentTerm, accept_entries(server, request))"
IGNORED_RULES = {
    "is a candidate": (1, {'server.role = "candidate"': "pass"}),
    "asks every peer": (1, {"in server.peers:": "in server.peers[:2]:"}),
    "names the term": (1, {"RequestVote(server.currentTerm,": "RequestVote(1,"}),
    "names the candidate": (1, {"server.id, last": "1, last"}),
    "describes the last index": (1, {"len(server.log) - 1": "0"}),
    "describes the last term": (1, {"log[-1].term": "log[0].term"}),
    "waits at most 2000 ms": (1, {"(150, 300)": "(1500, 3000)"}),
    "the first to ask gets the vote": (2, {"(None, request.candidateId)": "()"}),
    "a vote survives a crash": (
        2, {"import random": "import random\ndef on_start(server): server.votedFor = None"}),
    "a vote restarts the timer": (2, {RESET: "pass"}),
    "wins as soon as it can": (2, {"2 * count > len(server.peers) + 1": "count > 2"}),
    "a term never goes back": (3, {"if term > server": "if term != server"}),
    "a reply tells the term": (3, {"Reply(server.currentTerm,": "Reply(request.term,"}),
    "every peer gets heartbeats": (
        4, {"Index)\n    for peer in server.peers": "Index)\n    for peer in server.peers[:1]"}),
    "reports success": (4, {"return True": "return False"}),
    "answers a heartbeat": (4, {ACCEPT: "pass"}),
    "a former leader delays nothing": (4, {REFUSE: f"{RESET}; {REFUSE}"}),
    "a refused candidate delays nothing": (4, {f"        {RESET}": f"    {RESET}"}),
    "a former leader gets nothing": (4, {"request.term < server.currentTerm": "False"}),
    "a reply deposes a leader": (
        4, {"def on_append_entries_reply(": "def on_append_entries_reply(*_): pass\ndef unused("}),
    "an entry has its leader's term": (5, {"Entry(server.currentTerm,": "Entry(1,"}),
    "a refusal restarts the timer": (
        5, {FOLLOW: '    server.role = "follower"\n', "return True": f"{RESET}; return True"}),
    "keeps nothing after a conflict": (5, {"del server.log[index:]": "server.log[index] = entry"}),
    "never loses a good entry": (5, {" and server.log[index].term != entry.term": ""}),
    "matchIndex is reset": (5, {"{peer: 0 for": "{peer: server.matchIndex.get(peer, 0) for"}),
    "announces its commits": (6, {"leaderCommit=server.commitIndex": "leaderCommit=0"}),
    "commits no more than the leader": (6, {"min(request.leaderC": "max(request.leaderC"}),
    "commits only the leader's entries": (6, STALE_TAIL),
    "commits nothing with a refusal": (
        6, {FOLLOW: f"{FOLLOW}    follow_commit(server, request)\n"}),
    "old news undoes no commit": (6, {"request.leaderCommit > server.commitIndex": "True"}),
}
"""For each rule of the text that MISTAKES leaves out: its stage, and the edits that ignore it."""
# fmt: on
