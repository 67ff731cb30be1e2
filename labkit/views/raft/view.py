"""The Raft view's widget: a recorded or live trace, browsable in both directions."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import traitlets

from labkit.base.errors import LabkitError
from labkit.views.common.base import LiveView, view_module
from labkit.views.raft.code import RAFT_STEPS
from labkit.views.raft.election import election_steps
from labkit.views.raft.messages import MESSAGE_COLOURS, ROLE_COLOURS
from labkit.views.raft.picture import (
    PAGE_EVENTS,
    fetch_live,
    fetch_piece,
    fetch_tour,
    parse_raft_args,
    still,
)
from labkit.views.raft.present import Present
from labkit.views.raft.tour import is_tour, tour_state
from labkit.views.raft.trace import RaftTrace, TraceNarrator, election_piece, is_significant
from labkit.views.source.panel import panel_listings

if TYPE_CHECKING:
    from labkit.client import LabClient


_RECORDED = (
    "This run is recorded. To stop servers and cut links yourself, choose the scenario "
    "“A guided tour”, or start a swarm with %swarm up --managers 5."
)
_NEWS_FIELDS = frozenset(
    {"role", "term", "vote", "up", "paused", "log", "commit", "config", "left"}
)


def with_narration(piece: Mapping[str, Any], narrator: TraceNarrator) -> dict[str, Any]:
    """Return a trace piece whose events have a sentence (`say`), `code` and a flag (`stop`)."""
    narrator.learn_names(piece["meta"])
    narrator.entries = dict(piece.get("entries", {}))
    events = []
    for event in piece["events"]:
        code = narrator.code(event)
        say = narrator.narrate(event)
        events.append({**event, "say": say, "code": code, "stop": is_significant(event)})
    has_news = not all(map(_is_routine, events))
    return {
        **piece,
        "events": events,
        "entries": narrator.entries,
        "election": None,
        "has_news": has_news,
    }


def _narrated_election(piece: Mapping[str, Any]) -> dict[str, Any] | None:
    if (election := election_piece(piece)) is None:
        return None
    base = {int(node): dict(state) for node, state in election["base"].items()}
    narrated = with_narration(election, TraceNarrator(election["meta"], base))
    return narrated | {"replay": election_steps(RaftTrace.of(election))}


def _is_routine(event: Mapping[str, Any]) -> bool:
    """Return whether an event is one that an idle swarm repeats."""
    if event["kind"] in ("chaos", "cut", "heal", "propose"):
        return False
    return _NEWS_FIELDS.isdisjoint(event["state"])


class RaftView(LiveView):
    """The view of a Raft cluster: a guided tour, and an explorer of every event."""

    _esm = view_module("raft.js")

    piece = traitlets.Dict().tag(sync=True)
    """A complete recorded run. Empty for a live view, whose events are sent as messages."""

    def __init__(
        self,
        client: LabClient,
        piece: Mapping[str, Any],
        scenarios: list[Any],
        at: int | None = None,
        **kwargs: Any,
    ) -> None:
        """Show `piece`, a recorded run or a swarm's trace, starting at step `at`."""
        self._client, self._scenarios, self._at = client, scenarios, at
        self._live_name = "" if piece.get("election") else "now"
        self._trace_lock = threading.Lock()
        self._load_count = 0
        first = self._load_trace(piece)
        recorded = {} if piece["live"] else self._narrated_piece
        listings = panel_listings(RAFT_STEPS, client.selection.help)
        super().__init__(lambda: first, piece=recorded, listings=listings, **kwargs)
        self.on_msg(self._handle_message)

    # -- what is shown ----------------------------------------------------------------------------

    def _load_trace(self, piece: Mapping[str, Any]) -> dict[str, Any]:
        """Store a run's trace and return its view state."""
        self._trace = RaftTrace.of(piece)
        self._narrated_piece = self._start_narration(piece)
        live, meta = bool(piece["live"]), piece["meta"]
        self._present = Present(piece) if live else None
        self._load_count += 1
        return {
            "actions": self._actions(),
            "load": self._load_count,
            "tour": tour_state(self._trace) if is_tour(self._trace) else None,
            "election": _narrated_election(piece)
            if self._at is None and self._trace.settled_election()
            else None,
            "tour_step": max((self._at or 0) - 1, 0),
            "message_colours": MESSAGE_COLOURS,
            "role_colours": ROLE_COLOURS,
            "mode": "live" if live else "recorded",
            "name": "" if live else meta["scenario"],
            "meta": meta,
            "servers": len(self._trace.nodes),
            "scenarios": self._scenarios,
            "at": self._trace.opening_moment() if self._at is None else self._at,
            "why": "" if live else _RECORDED,
            "error": "",
        }

    def _actions(self) -> list[dict[str, Any]]:
        return self._present.actions() if self._present else []

    def _start_narration(self, piece: Mapping[str, Any]) -> dict[str, Any]:
        """Narrate a piece from its base state, and record where the next piece starts."""
        base = {int(node): dict(state) for node, state in piece["base"].items()}
        self._narrator = TraceNarrator(piece["meta"], base)
        self._swarm, self._after = str(piece["meta"].get("swarm", "")), int(piece["next"])
        return with_narration(piece, self._narrator)

    def refresh(self) -> None:
        """Fetch the new events and send them to every rendering."""
        with self._refresh_lock, self._trace_lock:
            if self.state["mode"] != "live" or self._stopped.is_set():
                return
            try:
                self._send_new_events()
                error = ""
            except (LabkitError, OSError) as problem:
                error = self._describe(problem)
            self.state = {**self.state, "actions": self._actions(), "error": error}

    def _send_new_events(self) -> None:
        # After a rest there may be many pages, and the oldest events may be gone.
        while True:
            piece = fetch_live(self._client, self._after)
            events = piece["events"]
            has_gap = bool(events) and events[0]["step"] > self._after + 1
            if has_gap or piece["meta"].get("swarm") != self._swarm:
                self._send_full_trace("")
                return
            if events and self._present is not None:
                self._present.extend(piece)
                self._after = int(piece["next"])
                narrated = with_narration(piece, self._narrator)
                self.send({"type": "piece", "view": "", "news": self._present.news(), **narrated})
            if len(events) < PAGE_EVENTS:
                return

    def end(self, reason: str) -> None:
        """Freeze a live view. A recorded run stays usable."""
        if self.state["mode"] == "live":
            super().end(reason)

    def saved_traits(self) -> dict[str, Any]:
        """Return the run as a recording. A live view would ask the kernel for its events."""
        state: dict[str, Any] = {**self.state, "mode": "recorded", "why": "", "actions": []}
        if election := state["election"]:
            state |= {"meta": {"title": "the last election"}, "at": len(election["events"]) - 1}
            state["election"] = None
            return {"state": state, "piece": election, "listings": self.listings}
        if self.state["mode"] == "live":
            state |= {"meta": {"title": "the managers"}, "at": len(self._trace.events) - 1}
        return {"state": state, "piece": self._narrated_piece, "listings": self.listings}

    def _replies(self) -> dict[str, list[dict[str, Any]]]:
        if self.state["mode"] != "live":
            return {}
        with self._trace_lock:
            return {"pull": self._full_trace("snapshot"), "election": [self._election()]}

    def _send_full_trace(self, view: str) -> None:
        """Send all retained events to one rendering, or to all if `view` is empty."""
        for message in self._full_trace(view):
            self.send(message)

    def _full_trace(self, view: str) -> list[dict[str, Any]]:
        piece = fetch_live(self._client, -1)
        base = {int(node): dict(state) for node, state in piece["base"].items()}
        narrator = TraceNarrator(piece["meta"], base)
        present, after = Present(piece), -1
        messages: list[dict[str, Any]] = []
        while piece["events"] or not messages:
            present.extend(piece)
            narrated = with_narration(piece, narrator) | {"news": present.news()}
            messages.append({"type": "piece", "view": view, "fresh": not messages, **narrated})
            after = int(piece["next"])
            if len(piece["events"]) < PAGE_EVENTS:
                break  # a running swarm always has newer events, which `refresh` sends
            piece = fetch_live(self._client, after)
        if not view or piece["meta"].get("swarm") != self._swarm:
            self._narrator, self._after, self._present = narrator, after, present
            self._swarm = str(piece["meta"].get("swarm", ""))
        return messages

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the requested step, the last note or the live state."""
        trace = self._trace
        if self.state["mode"] == "live":
            trace = RaftTrace.of(fetch_piece(self._client, self._live_name, {}))
        return still(trace, self._at)

    # -- browser requests ------------------------------------------------------------------------

    def _handle_message(self, _: object, content: object, __: object) -> None:
        if not isinstance(content, dict):
            return
        if content.get("type") == "playing":  # the animation must not run out of events
            self._note_change(content)
        handlers = {
            "pull": self._pull,
            "election": self._send_election,
            "load": self._load_scenario,
            "intervene": self._intervene,
            "propose": self._propose,
        }
        handler = handlers.get(str(content.get("type")))
        if handler is not None:  # a request may wait for an election: not on the kernel's thread
            threading.Thread(
                target=self._guarded, args=(handler, content), name="labkit-raft", daemon=True
            ).start()

    def _guarded(self, work: Any, content: dict[str, Any]) -> None:
        try:
            work(content)
        except (LabkitError, OSError) as error:
            hint = getattr(error, "hint", "")
            text = f"{error}" + (f" ({hint})" if hint and hint not in str(error) else "")
            self.send({"type": "said", "text": text, "ok": False})

    def _pull(self, content: dict[str, Any]) -> None:
        view = str(content.get("view", ""))
        with self._trace_lock:
            try:
                self._send_full_trace(view)
            except (LabkitError, OSError):
                # "Run all" may remove the swarm before the view renders; use the initial state
                # then.
                self.send({"type": "piece", "view": view, "fresh": True, **self._narrated_piece})
                raise

    def _send_election(self, content: dict[str, Any]) -> None:
        self.send({**self._election(), "view": str(content.get("view", ""))})

    def _election(self) -> dict[str, Any]:
        if election := _narrated_election(fetch_live(self._client, -1)):
            return {**election, "type": "election"}
        text = "There has been no election: the first manager appointed itself. Stop the leader."
        return {"type": "said", "text": text, "ok": False}

    def _load_scenario(self, content: dict[str, Any]) -> None:
        numbers = {key: int(content[key]) for key in ("servers", "seed") if content.get(key)}
        with self._trace_lock:
            self._show(fetch_piece(self._client, str(content.get("name", "")), numbers))

    def _intervene(self, content: dict[str, Any]) -> None:
        interventions = [str(each) for each in content.get("interventions", ())]
        with self._trace_lock:
            self._show(fetch_tour(self._client, self._trace.meta.get("seed", 1), interventions))

    def _show(self, piece: Mapping[str, Any]) -> None:
        self._at = None
        state = self._load_trace(piece)
        self.piece = {} if state["mode"] == "live" else self._narrated_piece
        self.state = state

    def _propose(self, content: dict[str, Any]) -> None:
        if self.state["mode"] != "live":
            return
        value = str(content.get("value", ""))[:200]
        answer = self._client.json("POST", "/v1/raft/propose", {"value": value})
        where = f"entry {answer['index']} of term {answer['term']}, by {answer['node']}"
        self.send({"type": "said", "text": f"Committed: {value!r} is {where}.", "ok": True})
        self.refresh()


def make(client: LabClient, words: list[str]) -> RaftView:
    """Return the live widget."""
    name, numbers = parse_raft_args(words)
    piece = fetch_piece(client, name, numbers)
    scenarios = client.json("GET", "/v1/raft/scenarios")
    return RaftView(client, piece, scenarios, numbers.get("at"))
