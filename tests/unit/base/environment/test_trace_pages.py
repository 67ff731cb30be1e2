"""Traces in pieces: whoever folds them sees what the recorder saw."""

from __future__ import annotations

import random
from typing import Any

from labkit.base.environment.trace_pages import RollingTrace, recorded
from labkit.cluster.raft_simulation.scenarios import play
from tests.support.simulation import state_at


def folded(piece: dict[str, Any]) -> dict[str, dict[str, Any]]:
    states = {node: dict(state) for node, state in piece["base"].items()}
    for event in piece["events"]:
        states.setdefault(str(event["node"]), {}).update(event["state"])
    return states


def test_folding_a_recorded_piece_gives_the_states_of_the_trace() -> None:
    trace = play("election")
    piece = recorded(trace)
    last = state_at(trace, len(trace) - 1)
    current = folded(piece)
    assert {int(node): state for node, state in current.items() if node != "0"} == last
    assert piece["next"] == len(trace) - 1


def test_a_rolling_trace_read_in_small_pieces_is_the_same_as_read_at_once() -> None:
    trace = RollingTrace(keep=1000)
    for number in range(300):
        trace.record(number, "tick", 1 + number % 3, None, {"a": number // 7, "b": number % 2})
    full_page = trace.page()
    pieces, after = [], -1
    while (piece := trace.page(after, 17))["events"]:
        pieces.append(piece)
        after = piece["next"]
    assert [event for piece in pieces for event in piece["events"]] == full_page["events"]
    assert folded(pieces[-1]) == folded(full_page)
    assert after == trace.last == 299


def test_a_rolling_trace_counts_dropped_events_and_keeps_its_states() -> None:
    trace = RollingTrace(keep=10)
    for number in range(50):
        trace.record(number, "tick", 1, None, {"n": number, "still": "here"})
    piece = trace.page(4)
    assert piece["dropped"] == 35
    assert piece["base"] == {"1": {"n": 39, "still": "here"}}
    assert folded(piece) == {"1": {"n": 49, "still": "here"}}


def test_paging_at_the_end_returns_no_events_and_the_same_cursor() -> None:
    trace = RollingTrace()
    trace.record(0, "boot", 1, None, {"up": True})
    piece = trace.page(0)
    assert piece["events"] == []
    assert piece["next"] == 0
    assert piece["base"] == {"1": {"up": True}}


def test_a_page_does_not_depend_on_the_pages_that_were_read_before() -> None:
    trace, choices = RollingTrace(keep=40), random.Random(1)
    for number in range(500):
        trace.record(number, "cut" if number % 50 == 0 else "tick", 1, {}, {"n": number})
        after = number + choices.randint(-60, 5)
        before_page = min(max(after, number - 40), number)
        page = trace.page(after, 7)
        assert page["base"] == ({"1": {"n": before_page}} if before_page >= 0 else {})
        assert len(page["cuts"]) == max(0, before_page // 50 + 1)
