"""A Raft trace from the daemon, indexed for access to the state at any step.

labkit/base/environment/trace_pages.py describes the format of a piece. All states, messages and
times come from the implementation; this module only looks them up and describes them.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from labkit.base.types import JsonDict
from labkit.views.raft.code import event_code
from labkit.views.raft.messages import field_of, message_name

_QUIET = frozenset({"tick", "write", "apply", "change"})
_SIGNIFICANT_FIELDS = ("role", "term", "vote", "up", "paused", "left")
_MESSAGES_KEPT = 5000


def is_significant(event: Mapping[str, Any]) -> bool:
    """Return whether stepping stops at this event; idle ticks are skipped."""
    if event["kind"] not in _QUIET:
        return True
    return any(name in event["state"] for name in _SIGNIFICANT_FIELDS)


def quorum(config: Iterable[Any]) -> int:
    """Return the majority size of a configuration [[voters], [outgoing], [learners]]."""
    voters = next(iter(config), ())
    return len(voters) // 2 + 1


class TraceNarrator:
    """A describer of events. They must arrive in order, since a delivery refers to its send."""

    def __init__(
        self, meta: Mapping[str, Any], states: Mapping[int, JsonDict] | None = None
    ) -> None:
        self._names: dict[int, str] = {}
        self.learn_names(meta)
        self._is_simulated = "swarm" not in meta
        self._states: dict[int, JsonDict] = dict(states or {})
        self._messages: OrderedDict[tuple[int, int], list[Any]] = OrderedDict()
        self._last_requests: dict[tuple[int, int], list[Any]] = {}
        """The last message other than a reply, by its receiver and its sender."""
        self.entries: dict[str, str] = {}
        """What each log entry changes, by `INDEX:TERM`."""

    def learn_names(self, meta: Mapping[str, Any]) -> None:
        """Add the names of a piece, which include the managers that have joined since the last."""
        self._names |= {int(number): name for number, name in (meta.get("names") or {}).items()}

    def name(self, node: int) -> str:
        """Return a server's display name: S3, or a manager's name."""
        return str(self._names.get(node) or f"S{node}")

    def code(self, event: Mapping[str, Any]) -> list[str]:
        """Return the steps of the source that an event ran. Call this before `narrate`."""
        node, detail = int(event["node"]), event["detail"]
        received = None
        if event["kind"] == "deliver":
            received = self._messages.get((detail["from"], detail["id"]))
            if received and not field_of(received, "kind").endswith("Reply"):
                self._last_requests[node, detail["from"]] = received
        elif event["kind"] == "send":
            received = self._last_requests.get((node, detail["to"]))
        return event_code(event, self._states.get(node, {}), received)

    def narrate(self, event: Mapping[str, Any]) -> str:
        """Describe an event and the state change that it caused."""
        node, detail = int(event["node"]), event["detail"]
        before = self._states.get(node, {})
        if event["kind"] == "send":
            self._messages[(node, detail["id"])] = detail["message"]
            if len(self._messages) > _MESSAGES_KEPT:
                self._messages.popitem(last=False)
        entry = self._new_entry(event, before)
        if event["kind"] == "propose" and entry:
            text = f"A client asks {self.name(node)} to {entry}."
        else:
            text = self._happened(event, before)
        if event["state"]:
            self._states[node] = {**before, **event["state"]}
            text += self._changed(node, before, event)
        return text

    def _new_entry(self, event: Mapping[str, Any], before: JsonDict) -> str:
        """Return what the entry that a leader has just appended changes, or "" if none is known."""
        if not event["state"].get("log"):
            return ""
        state, detail = before | event["state"], event["detail"]
        key = f"{state.get('first', 1) + len(state['log']) - 1}:{state['log'][-1]}"
        if not self._is_simulated:
            return self.entries.get(key, "")
        if event["kind"] == "propose":
            self.entries[key] = f"set {detail.get('key')!s:.60} to {detail.get('value')!r:.60}"
        elif event["state"].get("role") == "leader":
            self.entries[key] = "no change; a new leader begins with an empty entry"
        return self.entries.get(key, "")

    def _happened(self, event: Mapping[str, Any], before: JsonDict) -> str:
        kind, detail, server = event["kind"], event["detail"], self.name(int(event["node"]))
        plain = {
            "boot": f"{server} starts.",
            "crash": f"{server} crashes.",
            "pause": f"{server} is paused.",
            "resume": f"{server} resumes.",
            "read": f"A client reads from {server}.",
            "ask": f"An operator asks {server} to start an election.",
            "write": f"{server} has synced its log and term to disk.",
            "apply": f"{server} applies committed entries.",
            "change": f"The state of {server} changes.",
            "heal": "A link is repaired." if "remaining" in detail else "The network is repaired.",
        }
        if kind == "remove" or (kind == "crash" and before.get("left")):
            return f"{server} is no longer a member of the cluster."
        if kind in plain:
            return plain[kind]
        if kind == "tick":
            return self._tick(event, server, before)
        if kind == "propose":
            value = str(detail.get("value", ""))
            return f"A client asks {server} to write {value[:60]!r}."
        if kind in ("note", "chaos"):
            return str(detail.get("text", ""))
        if kind == "cut":
            source, other = (", ".join(map(self.name, detail[side])) for side in ("from", "to"))
            sides = (
                f"between {source} and {other}"
                if detail.get("both")
                else f"from {source} to {other}"
            )
            return f"Partition: no message passes {sides}."
        if kind == "clog":
            held_ms = detail["for_ns"] / 1e6
            source, other = self.name(detail["from"]), self.name(detail["to"])
            return f"Messages from {source} to {other} are delayed for {held_ms:.0f} ms."
        return self._message(event, server)

    def _tick(self, event: Mapping[str, Any], server: str, before: JsonDict) -> str:
        role = event["state"].get("role")
        waited = before.get("elapsed", 0) + 1
        if role == "pre_candidate":
            return f"{server} times out after {waited} ticks and starts a pre-vote."
        if role == "candidate":
            return f"{server} times out after {waited} ticks and starts an election."
        if role == "follower":
            return f"{server} has had no reply from a majority and steps down."
        return f"A tick of {server}’s clock."

    def _message(self, event: Mapping[str, Any], server: str) -> str:
        kind, detail, node = event["kind"], event["detail"], int(event["node"])
        if kind == "deliver":
            message = self._messages.get((detail["from"], detail["id"]))
            content = self._content(message) if message else "a message"
            return f"{server} receives from {self.name(detail['from'])}: {content}."
        other = self.name(detail["to"])
        message = detail.get("message") or self._messages.get((node, detail.get("id", -1)))
        content = self._content(message) if message else "a message"
        if kind == "lost":
            return f"Lost between {server} and {other}: {content}."
        return f"{server} sends to {other}: {content}."

    def _content(self, message: list[Any]) -> str:
        read = partial(field_of, message)
        kind, term, name = read("kind"), read("term"), message_name(message)
        if kind == "Vote":
            last_entry = f"{read('last_index')} of term {read('last_term')}"
            return f"{name} for term {term}; last log entry {last_entry}"
        if kind == "VoteReply":
            result = "granted" if read("granted") else "rejected"
            return f"{'pre-vote' if read('pre') else 'vote'} {result}, term {term}"
        if kind == "Append":
            entries, commit = read("entries"), read("commit")
            if not entries:
                return f"AppendEntries (heartbeat), term {term}, commit index {commit}"
            first, last = entries[0][0], entries[-1][0]
            content = f"entry {first}" if first == last else f"entries {first} to {last}"
            after = f" after an entry of term {read('prev_term')}" if read("prev_index") else ""
            return f"AppendEntries with {content}{after}; term {term}, commit index {commit}"
        if kind == "AppendReply":
            index = read("index")
            if read("ok"):
                return f"success, the logs match up to entry {index}"
            hint = read("hint_index")
            return f"AppendEntries rejected at entry {index}; retry after entry {hint}"
        return f"{name}, term {term}"

    def _changed(self, node: int, before: JsonDict, event: Mapping[str, Any]) -> str:
        now, server, phrases = event["state"], self.name(node), []
        if not before or event["kind"] == "boot":
            return ""
        if "role" in now and event["kind"] != "crash":
            term = now.get("term", before.get("term", 0))
            role = str(now["role"]).replace("pre_candidate", "in a pre-vote")
            phrases.append(f"{server} is now {role} in term {term}")
        elif now.get("term", 0) > before.get("term", 0):
            phrases.append(f"{server} moves to term {now['term']}")
        if now.get("vote") and event["kind"] != "tick":
            phrases.append(f"it votes for {self.name(now['vote'])}")
        if "log" in now:
            phrases += self._log_changed(before, now)
        if now.get("commit", 0) > before.get("commit", 0):
            phrases.append(f"committed up to {now['commit']}")
        return _sentence(phrases, server)

    @staticmethod
    def _log_changed(before: JsonDict, now: JsonDict) -> list[str]:
        first, old, new = before.get("first", 1), before.get("log", []), now["log"]
        if now.get("first", first) != first:
            return []
        same = 0
        while same < min(len(old), len(new)) and old[same] == new[same]:
            same += 1
        if same < len(old):
            last = f" to {first + len(old) - 1}" if len(old) - same > 1 else ""
            return [f"its entries {first + same}{last} are discarded"]
        return []


def _sentence(parts: list[str], server: str) -> str:
    if not parts:
        return ""
    text = "; ".join(parts)
    return f" {text}." if text.startswith(server) else f" {text[:1].upper()}{text[1:]}."


@dataclass(frozen=True, slots=True)
class Flight:
    """A message with its send and end events; `end` is None while it is in flight."""

    sender: int
    receiver: int
    message: list[Any]
    start: int
    sent_ns: int
    end: int | None
    end_ns: int | None
    lost: bool


@dataclass(slots=True)
class RaftTrace:
    """Events of one piece or several, and every server's state after each of them."""

    meta: JsonDict = field(default_factory=dict)
    live: bool = False
    events: list[JsonDict] = field(default_factory=list)
    says: list[str] = field(default_factory=list)
    """The description of each event, by index."""

    _steps: dict[int, list[int]] = field(default_factory=dict)
    _states: dict[int, list[JsonDict]] = field(default_factory=dict)
    entries: dict[str, str] = field(default_factory=dict)
    """What each log entry changes, by `INDEX:TERM`."""
    earlier_cuts: list[JsonDict] = field(default_factory=list)
    election: RaftTrace | None = None
    """A live trace's last election, from the winner's timeout to its majority."""

    @classmethod
    def of(cls, piece: Mapping[str, Any]) -> RaftTrace:
        """Build a trace from one piece of the lab API."""
        base = {int(node): dict(state) for node, state in piece["base"].items()}
        trace = cls(dict(piece["meta"]), bool(piece["live"]))
        for node, state in base.items():
            trace._steps[node], trace._states[node] = [-1], [state]
        narrator = TraceNarrator(trace.meta, base)
        trace.entries = narrator.entries = dict(piece.get("entries", {}))
        trace.earlier_cuts = piece.get("cuts", [])
        if election := election_piece(piece):
            trace.election = cls.of(election)
        for number, event in enumerate(piece["events"]):
            trace.events.append(event)
            trace.says.append(narrator.narrate(event))
            node = int(event["node"])
            if node and event["state"]:
                states = trace._states.setdefault(node, [])
                previous = states[-1] if states else {}
                trace._steps.setdefault(node, []).append(number)
                states.append({**previous, **event["state"]})
        return trace

    @property
    def nodes(self) -> list[int]:
        """The servers, by name: a manager's Raft ID depends on the order of joining."""
        return sorted(self._states, key=lambda node: (len(self.name(node)), self.name(node)))

    def nodes_at(self, at: int) -> list[int]:
        """Return the servers without those that have left the cluster by event `at`."""
        return [node for node in self.nodes if not self._last_state(node, at).get("left")]

    def name(self, node: int) -> str:
        """Return a server's display name."""
        return TraceNarrator(self.meta).name(node)

    def state(self, node: int, at: int) -> JsonDict | None:
        """Return a server's state after event `at`, or None while it is not in the cluster."""
        state = self._last_state(node, at)
        return state if state and not state.get("left") else None

    def _last_state(self, node: int, at: int) -> JsonDict:
        position = bisect_right(self._steps.get(node, []), at)
        return self._states[node][position - 1] if position else {}

    def summary(self, at: int) -> str:
        """Say who leads after event `at`, and how many servers a quorum needs."""
        states = {node: state for node in self.nodes if (state := self.state(node, at))}
        members = {node: state for node, state in states.items() if not state.get("removed")}
        leaders = [node for node, state in members.items() if role_of(state) == "leader"]
        text = "There is no leader."
        if leaders:
            leader = max(leaders, key=lambda node: members[node]["term"])
            text = f"{self.name(leader)} is the leader of term {members[leader]['term']}."
        count = len(members)
        return f"{text} {count} server{'s' * (count != 1)}; a quorum is {count // 2 + 1}."

    def flights(self) -> list[Flight]:
        """Return all messages of the trace, in the order of sending."""
        ends: dict[tuple[int, int], tuple[int, bool]] = {}
        for number, event in enumerate(self.events):
            detail = event["detail"]
            if event["kind"] == "deliver":
                ends[(detail["from"], detail["id"])] = (number, False)
            elif event["kind"] == "lost" and "id" in detail:
                ends[(int(event["node"]), detail["id"])] = (number, True)
        timeout_ns = 2 * int(self.meta.get("tick_ns", 100_000_000))
        last_ns = int(self.events[-1]["t_ns"]) if self.events else 0
        result = []
        ended: int | None
        for number, event in enumerate(self.events):
            detail = event["detail"]
            if event["kind"] == "lost" and "message" in detail:
                ended, lost = number, True
            elif event["kind"] == "send":
                ended, lost = ends.get((int(event["node"]), detail["id"]), (None, False))
                if ended is None and last_ns - event["t_ns"] > timeout_ns:
                    ended, lost = number, True  # the receiver was down
            else:
                continue
            result.append(
                Flight(
                    int(event["node"]),
                    int(detail["to"]),
                    detail["message"],
                    number,
                    int(event["t_ns"]),
                    ended,
                    None if ended is None else int(self.events[ended]["t_ns"]),
                    lost,
                )
            )
        return result

    def cuts(self, at: int) -> set[tuple[int, int]]:
        """Return the (from, to) links that are cut after event `at`."""
        cut_pairs: set[tuple[int, int]] = set()
        earlier: list[JsonDict] = [{"kind": "cut", "detail": cut} for cut in self.earlier_cuts]
        for event in earlier + self.events[: at + 1]:
            detail = event["detail"]
            if event["kind"] == "heal":
                remaining = detail.get("remaining", ())
                cut_pairs = {(a, b) for cut in remaining for a in cut["from"] for b in cut["to"]}
            elif event["kind"] == "cut":
                pairs = {(a, b) for a in detail["from"] for b in detail["to"]}
                cut_pairs |= pairs | ({(b, a) for a, b in pairs} if detail.get("both") else set())
        return cut_pairs

    def is_blocked(self, flight: Flight, at: int) -> bool:
        """Return whether a cut stops a message, as seen after event `at`."""
        link = flight.sender, flight.receiver
        if flight.end is not None and link in self.cuts(flight.end):
            return flight.lost
        return link in self.cuts(at)

    def latest_entries(self, at: int, count: int) -> list[str]:
        """Describe the last `count` entries that any server has after event `at`."""
        entries: set[tuple[int, int]] = set()
        for node in self.nodes:
            if state := self.state(node, at):
                entries.update(enumerate(state["log"], state["first"]))
        return [
            f"Entry {index} of term {term}: {self.entries.get(f'{index}:{term}', 'not recorded')}"
            for index, term in sorted(entries)[-count:]
        ]

    def settled_election(self) -> RaftTrace | None:
        """Return the last election if its winner still leads, and nothing has happened since."""
        if self.election is None or self.meta["disturbed_at"] > self.election.events[-1]["step"]:
            return None
        winner = self.state(self.election.events[-1]["node"], len(self.events) - 1)
        return self.election if winner and role_of(winner) == "leader" else None

    def seconds(self, at: int) -> float:
        """Return the time of event `at` in seconds."""
        return float(self.events[at]["t_ns"]) / 1e9 if self.events else 0.0

    def caption(self, at: int) -> str:
        """Return the text of the last note or injected fault up to event `at`."""
        if "outcome" in self.meta:
            return str(self.meta["outcome"])
        for event in reversed(self.events[: at + 1]):
            if event["kind"] in ("note", "chaos"):
                return str(event["detail"].get("text", ""))
        return ""

    def opening_moment(self) -> int:
        """Return the first step at which all servers have started."""
        waited_for = set(self.nodes)
        for number, event in enumerate(self.events):
            if event["state"]:
                waited_for.discard(event["node"])
            if not waited_for:
                return number
        return 0

    def static_moment(self) -> int:
        """Return the step for a static picture: the last note, or the latest event if live."""
        last = len(self.events) - 1
        if self.live:
            return last
        notes = [number for number, event in enumerate(self.events) if event["kind"] == "note"]
        return notes[-1] if notes else last


def election_piece(piece: Mapping[str, Any]) -> JsonDict | None:
    """Return the last election of a live piece as a piece, or None if there was no vote."""
    if not (election := piece.get("election")):
        return None
    trace = RaftTrace.of(election)
    winner = trace.events[-1]["node"]
    state = trace.state(winner, len(trace.events) - 1)
    if state is None or len(state["config"][0]) < 2:
        return None
    outcome = (
        f"In the end, {trace.name(winner)} won term {state['term']} with "
        f"{quorum(state['config'])} of {len(state['config'][0])} votes."
    )
    return {**election, "meta": piece["meta"] | {"outcome": outcome}, "entries": piece["entries"]}


def title_of(trace: RaftTrace) -> str:
    """Return the title of a run."""
    if "outcome" in trace.meta:
        return "Raft: the last election"
    if trace.live:
        return "Raft: the servers of this cluster, live"
    return f"Raft: {trace.meta.get('title', 'a recorded run')}"


def role_of(state: Mapping[str, Any]) -> str:
    """Return a server's role or condition for display."""
    if not state["up"]:
        return "down"
    if state["paused"]:
        return "paused"
    if state.get("removed"):
        return "removed"  # it runs on, because the news has not reached it
    return str(state["role"]).replace("pre_candidate", "pre-vote")


def in_flight(flights: Sequence[Flight], at: int) -> list[Flight]:
    """Return the messages that are in flight after event `at`."""
    return [
        flight
        for flight in flights
        if flight.start <= at and (flight.end is None or flight.end > at)
    ]
