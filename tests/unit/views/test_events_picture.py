"""The events view: lanes, rows and words come from what the engine has said."""

from __future__ import annotations

import itertools
import xml.etree.ElementTree as ElementTree
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.views.events.picture import _spread, describe, draw
from labkit.views.events.state import LANES_MAX, event_row, events_state
from labkit.views.events.view import view_state

pytestmark = pytest.mark.long


def _event(at: float, action: str, name: str = "web", **attributes: str) -> dict[str, Any]:
    return {
        "Type": "container",
        "Action": action,
        "Actor": {"ID": name * 20, "Attributes": {"name": name, "image": "alpine", **attributes}},
        "timeNano": int(at * 1e9),
    }


def test_an_event_row_has_the_object_action_and_details() -> None:
    row = event_row(_event(1000.25, "die", exitCode="3"))
    assert (row["name"], row["action"], row["group"]) == ("web", "die", "exited")
    assert row["details"] == "exit code 3, alpine"
    row = event_row(_event(1000, "exec_create: sh -c ls"))
    assert (row["action"], row["group"]) == ("exec_create", "other")
    assert row["details"].startswith("sh -c ls")


def test_an_object_without_a_name_goes_by_its_short_id() -> None:
    row = event_row({"Type": "network", "Action": "create", "Actor": {"ID": "f" * 64}, "time": 5})
    assert row["name"] == "f" * 12
    assert row["at"] == 5


def test_lanes_are_those_of_the_last_objects_in_order_of_appearance() -> None:
    rows = [event_row(_event(n, "create", f"c{n}")) for n in range(30)]
    state = events_state(rows, 40)
    assert [lane["name"] for lane in state["lanes"]] == [f"c{n}" for n in range(16, 30)]
    assert len(state["lanes"]) == LANES_MAX


def test_an_empty_timeline_has_a_message() -> None:
    state = events_state([], 100)
    assert "nothing is recorded yet" in describe(state)
    assert "nothing is recorded yet" in draw(state)


def test_each_dot_has_a_sentence_and_they_are_in_order_of_time() -> None:
    events = [_event(1, "start"), _event(2, "start", "db"), _event(3, "die", exitCode="3")]
    state = view_state(events_state(map(event_row, events), 4), 400)
    dots = ElementTree.fromstring(state["svg"]).findall(".//*[@data-choice]")
    sentences = [state["choices"][dot.get("data-choice")]["say"] for dot in dots]
    assert [sentence.split("  ")[1] for sentence in sentences] == [
        "container web: start (alpine)",
        "container db: start (alpine)",
        "container web: die (exit code 3, alpine)",
    ]
    assert state["say"] == sentences[-1]
    assert state["table"]["rows"][0][1:] == ["container", "web", "die", "exit code 3, alpine"]
    assert all(float(dot.find("{*}circle").get("cx")) < 400 for dot in dots)


@given(
    st.lists(
        st.tuples(
            st.floats(0, 1e9),
            st.sampled_from(["create", "start", "die", "oom", "tag", "exec_start: <b>&", "x"]),
            st.text(min_size=1, max_size=30),
        ),
        max_size=40,
    )
)
def test_any_events_make_a_drawing_and_a_text_that_names_them(events: list[Any]) -> None:
    rows = [event_row(_event(at, action, name)) for at, action, name in sorted(events)]
    state = events_state(rows, 1e9)
    text = describe(state)
    assert all(row["action"] in text for row in rows)
    svg = draw(state)
    if "\x00" not in svg and svg.isprintable():
        ElementTree.fromstring(svg)


@given(st.lists(st.floats(190, 930), min_size=1, max_size=200))
def test_marks_stand_apart_and_inside_their_lane(positions: list[float]) -> None:
    moved = _spread(sorted(positions), 15, 190, 930)
    assert moved[0] >= 190 - 1e-6
    assert moved[-1] <= 930 + 1e-6
    if len(positions) <= 50:
        gaps = [after - before for before, after in itertools.pairwise(moved)]
        assert min(gaps, default=15) >= 15 - 1e-6
