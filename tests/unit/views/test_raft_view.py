"""The Raft view: states at any step, messages, sentences, stills, and what drawings may ask."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from typing import Any
from xml.dom import minidom

import pytest

from labkit.base.environment.trace_pages import RollingTrace, recorded
from labkit.base.errors import Conflict, InvalidParameter
from labkit.cluster.raft import types
from labkit.cluster.raft_simulation.scenarios import SCENARIOS, play
from labkit.cluster.raft_simulation.tour import play_tour
from labkit.views.raft import view as raft_view
from labkit.views.raft.messages import FIELDS, message_name
from labkit.views.raft.picture import describe, draw, parse_raft_args, picture
from labkit.views.raft.saved import load_piece
from labkit.views.raft.trace import RaftTrace, in_flight, is_significant
from tests.support.fake_lab import FakeLab, Request

pytestmark = pytest.mark.long


@lru_cache(maxsize=16)
def story(name: str, servers: int | None = None) -> dict[str, Any]:
    return recorded(play(name, servers))


def lab_with(live: RollingTrace | None = None) -> FakeLab:
    """Return the lab's routes for Raft; `live` is a swarm's trace while one is up."""

    def page(request: Request) -> dict[str, Any]:
        if live is None:
            raise Conflict("no swarm is up in this lab", hint="labkit swarm up --managers 3")
        return live.page(int(request.query["after"]), int(request.query["limit"]))

    def tour(request: Request) -> dict[str, Any]:
        interventions = [name for name in request.query["interventions"].split(",") if name]
        return recorded(play_tour(interventions, int(request.query["seed"])))

    def scenario(request: Request) -> dict[str, Any]:
        servers = request.query.get("servers")
        return story(request.path.rpartition("/")[2], int(servers) if servers else None)

    titles = [{"name": key, "title": s.title, "sizes": [3, 5]} for key, s in SCENARIOS.items()]
    lab = FakeLab({"/v1/raft/trace": page, "/v1/raft/tour": tour, "/v1/raft/scenarios": titles})
    lab.on("GET", "/v1/raft/scenarios/.+", scenario)
    lab.on("POST", "/v1/raft/propose", {"index": 5, "term": 2, "node": "manager-1"})
    return lab


def swarm() -> RollingTrace:
    """A live trace made of a recorded one."""
    rolling = RollingTrace({"swarm": "x1", "names": {"1": "manager-1", "2": "manager-2"}})
    states: dict[int, dict[str, Any]] = {}
    for event in play("old-leader", 3).events[:150]:
        states[event.node] = {**states.get(event.node, {}), **event.changes}
        state = states[event.node] if event.node else None
        rolling.record(event.time_ns, event.kind, event.node, event.detail, state)
    return rolling


def until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


@pytest.mark.parametrize("name", SCENARIOS)
def test_the_state_at_any_step_equals_a_replay_of_the_events(name: str) -> None:
    piece = story(name)
    trace = RaftTrace.of(piece)
    walked: dict[int, dict[str, Any]] = {}
    for number, event in enumerate(piece["events"]):
        node = event["node"]
        if node:
            walked[node] = {**walked.get(node, {}), **event["state"]}
            assert trace.state(node, number) == walked[node]
    assert {node: trace.state(node, len(piece["events"]) - 1) for node in trace.nodes} == walked
    assert trace.state(1, -1) is None


def test_a_message_is_in_flight_from_send_to_delivery_or_loss() -> None:
    trace = RaftTrace.of(story("divergence"))
    flights = trace.flights()
    for flight in flights:
        if flight.end is not None:
            assert flight.end >= flight.start
            assert trace.events[flight.end]["kind"] in ("deliver", "lost")
    assert any(flight.lost for flight in flights)
    moment = next(flight for flight in flights if flight.end is not None and not flight.lost)
    assert moment in in_flight(flights, moment.start)
    assert moment.end is not None
    assert moment not in in_flight(flights, moment.end)
    assert {message_name(flight.message) for flight in flights} >= {
        "RequestVote",
        "AppendEntries",
        "heartbeat",
    }


def test_the_split_vote_has_captions() -> None:
    trace = RaftTrace.of(story("split-vote"))
    captions = " ".join(trace.says)
    assert "S1 times out after 10 ticks and starts an election." in captions
    assert re.search(r"S\d is now leader in term 2", captions)
    text = describe(trace, 155)
    assert text.startswith("Raft: A split vote. Step 155 of")
    assert len(re.findall(r"S\d +candidate +1 ", text)) == 2


def test_thrown_away_entries_and_cuts_are_named() -> None:
    trace = RaftTrace.of(story("divergence"))
    assert any("are discarded" in note for note in trace.says)
    middle = next(n for n, e in enumerate(trace.events) if e["kind"] == "cut")
    assert trace.cuts(middle)
    assert "Cut: " in describe(trace, middle)
    assert trace.cuts(len(trace.events) - 1) == set()


@pytest.mark.parametrize("servers", range(3, 10))
def test_a_still_is_well_formed_at_every_size(servers: int) -> None:
    trace = RaftTrace.of(story("latency", servers))
    assert len(trace.nodes) == servers
    for at in (0, trace.static_moment(), len(trace.events) - 1):
        document = minidom.parseString(draw(trace, at))
        assert document.getElementsByTagName("desc")[0].firstChild.data == describe(trace, at)


def test_a_step_does_not_stop_at_a_tick_in_which_nothing_happens() -> None:
    events = story("election")["events"]
    quiet = [event for event in events if not is_significant(event)]
    assert {event["kind"] for event in quiet} <= {"tick", "write", "apply", "change"}
    assert any(event["kind"] == "tick" and is_significant(event) for event in events)


def test_raft_view_arguments_are_parsed_or_refused() -> None:
    assert parse_raft_args([]) == ("", {})
    assert parse_raft_args(["latency", "7"]) == ("latency", {"servers": 7})
    assert parse_raft_args(["election", "seed=3", "at=10"]) == ("election", {"seed": 3, "at": 10})
    for texts in (["election", "latency"], ["x=1"], ["at=soon"]):
        with pytest.raises(InvalidParameter):
            parse_raft_args(texts)


def test_the_default_view_is_the_live_swarm_or_else_the_tour() -> None:
    svg, text = picture(lab_with().lab_client(), [])
    assert text.startswith("Raft: a guided tour")
    assert svg.startswith("<svg")
    live = swarm()
    _, text = picture(lab_with(live).lab_client(), [])
    assert text.startswith(
        f"Raft: the servers of this cluster, live. Step {live.last} of {live.last}"
    )
    assert "manager-1" in text


def test_a_recorded_view_has_a_caption_for_every_event() -> None:
    lab = lab_with()
    view = raft_view.make(lab.lab_client(), ["split-vote", "at=155"])
    assert view.state["mode"] == "recorded"
    assert "recorded" in view.state["why"]
    assert all({"say", "stop"} <= event.keys() for event in view.piece["events"])
    assert "Step 155 of" in view.static()[1]
    assert view.state["actions"] == []
    view._handle_message(view, {"type": "load", "name": "latency", "servers": 5}, [])
    until(lambda: view.state["name"] == "latency")
    assert view.state["servers"] == 5
    assert lab.received("POST .*") == []
    view.close()


def test_a_live_view_sends_new_events_and_forwards_requests_to_the_lab(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    live = swarm()
    lab = lab_with(live)
    view = raft_view.make(lab.lab_client(), [])
    sent: list[dict[str, Any]] = []
    monkeypatch.setattr(view, "send", lambda content, buffers=None: sent.append(content))
    assert view.state["mode"] == "live"
    assert view.piece == {}
    view.refresh()
    assert sent == []
    live.record(10**12, "chaos", 0, {"text": "labkit chaos kill manager-1"})
    view.refresh()
    assert [event["step"] for event in sent[-1]["events"]] == [live.last]
    assert sent[-1]["events"][0]["say"] == "labkit chaos kill manager-1"

    view._handle_message(view, {"type": "pull", "view": "a"}, [])
    until(lambda: any(message.get("fresh") for message in sent))
    assert next(message for message in sent if message.get("fresh"))["view"] == "a"
    view._handle_message(view, {"type": "propose", "value": "milk"}, [])
    until(lambda: [post.json for post in lab.received("POST .*")] == [{"value": "milk"}])
    lab.routes = lab_with(None).routes
    view.refresh()
    assert "no swarm is up" in view.state["error"]
    # A drawing that asks too late, after "Run all", is told what was there at first.
    view._handle_message(view, {"type": "pull", "view": "late"}, [])
    until(lambda: any(message.get("view") == "late" for message in sent))
    assert next(message for message in sent if message.get("view") == "late")["events"]
    until(lambda: "no swarm" in str(sent[-1].get("text")))
    live = RollingTrace({"swarm": "x2", "names": {}})
    live.record(1, "note", 0, {"text": "another swarm"})
    lab.routes = lab_with(live).routes
    view.refresh()
    assert sent[-1]["fresh"]
    assert sent[-1]["meta"]["swarm"] == "x2"
    assert view.state["error"] == ""
    view.close()


def test_a_live_view_offers_what_applies_and_says_who_reacted_and_why(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    live = RollingTrace({"swarm": "x1", "names": {"1": "a", "2": "b", "3": "c"}})
    states: dict[int, dict[str, Any]] = {}
    for event in play("election", 3, 1).events:
        states[event.node] = states.get(event.node, {}) | dict(event.changes)
        live.record(event.time_ns, event.kind, event.node, event.detail, states[event.node] or None)
    leader = next(node for node in (1, 2, 3) if states[node]["role"] == "leader")
    first, second = (node for node in (1, 2, 3) if node != leader)
    name = dict(enumerate("abc", 1))
    view = raft_view.make(lab_with(live).lab_client(), ["now"])

    def commands(node: int) -> list[str]:
        offered = [entry for entry in view.state["actions"] if entry["on"] == name[node]]
        return [entry["command"].removeprefix("labkit chaos ") for entry in offered]

    assert {"kill leader", f"partition leader {name[first]}"} <= set(commands(leader))
    assert {f"kill {name[first]}", f"partition leader {name[first]}"} <= set(commands(first))

    live.record(10**12, "crash", leader, {}, states[leader] | {"up": False})
    won = {"role": "leader", "term": 9, "votes": [first, second]}
    live.record(10**12 + 1, "deliver", first, {"from": second, "id": 0}, states[first] | won)
    sent: list[dict[str, Any]] = []
    monkeypatch.setattr(view, "send", lambda content, buffers=None: sent.append(content))
    view.refresh()
    assert commands(leader) == [f"restart {name[leader]}"]
    [piece] = sent  # the sentence comes with the events, so that no picture is older
    assert [event["kind"] for event in piece["events"]] == ["crash", "deliver"]
    assert piece["news"] == (
        f"{name[leader]} has stopped. {name[first]} won term 9, because {name[second]} "
        "voted for it: 2 of 3 votes with its own."
    )
    assert view.saved_traits()["state"]["actions"] == []
    view.end("as it was")
    view.refresh()
    assert (view.state["actions"], view.state["error"]) == ([], "as it was")
    view.close()


def test_the_fields_of_a_message_are_those_of_the_implementation() -> None:
    for kind, fields in FIELDS.items():
        assert getattr(types, kind)._fields == ("term", "sender", *fields)


def test_the_static_tour_names_its_messages_and_shows_the_timers() -> None:
    svg, text = picture(lab_with().lab_client(), ["tour", "at=2"])
    labels = [
        node.firstChild.data for node in minidom.parseString(svg).getElementsByTagName("text")
    ]
    assert labels.count("RequestVote") == 2
    assert labels.count("Candidate") == 1
    assert sum(label.startswith("timeout in") for label in labels) == 3
    assert "13. The servers agree" in text
    with pytest.raises(InvalidParameter, match="three servers"):
        picture(lab_with().lab_client(), ["tour", "servers=5"])


def test_a_timer_of_the_tour_is_empty_when_its_server_times_out() -> None:
    view = raft_view.make(lab_with().lab_client(), ["tour"])
    tour = view.state["tour"]
    expiry = next(e for e in view.piece["events"] if e["state"].get("role") == "candidate")
    *_, (_, _, placements) = (frame for frame in tour["keyframes"] if frame[0] < expiry["step"])
    timer = next(placed for placed in placements if placed.key == f"timer-{expiry['node']}")
    assert f'data-deadline="{expiry["t_ns"] / 1e6:.3f}"' in tour["parts"][timer.part]
    view.close()


def test_an_intervention_replaces_the_rest_of_the_tour() -> None:
    view = raft_view.make(lab_with().lab_client(), ["tour"])
    before = view.state["tour"]["steps"]
    view._handle_message(view, {"type": "intervene", "interventions": ["4:stop:3"]}, [])
    until(lambda: view.state["tour"]["interventions"] == ["4:stop:3"])
    with view._trace_lock:  # the thread may still be sending the state
        after = view.state["tour"]["steps"]
    assert after[:5] == before[:5]
    assert after[5]["title"] == "S3 crashes"
    assert ("start:3", "Restart S3", True) in after[5]["actions"]
    view.close()


def test_a_saved_trace_loads_unchanged_and_an_invalid_file_is_refused(tmp_path: Path) -> None:
    trace = play("split-vote")
    trace.save(tmp_path / "run.jsonl")
    piece = load_piece(tmp_path / "run.jsonl")
    assert piece["events"] == story("split-vote")["events"]
    assert piece["meta"]["title"] == "A split vote"
    assert picture(lab_with().lab_client(), [str(tmp_path / "run.jsonl"), "at=155"])[1].startswith(
        "Raft: A split"
    )
    (tmp_path / "no.jsonl").write_text('{"a": 1}\n')
    for name in ("no.jsonl", "none.jsonl"):
        with pytest.raises(InvalidParameter, match="cannot read a trace"):
            load_piece(tmp_path / name)


def test_a_recorded_view_opens_with_all_servers_and_ends_with_no_chapter() -> None:
    view = raft_view.make(lab_with().lab_client(), ["election"])
    assert view.state["at"] == 4
    view.end("the chapter was left")
    assert view.state["error"] == ""
    view.close()
