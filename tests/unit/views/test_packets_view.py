"""The packets view: what it tells of two recorded ways, a translated one and a forbidden one."""

from __future__ import annotations

import copy
import json
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch
from xml.etree import ElementTree

import pytest

from labkit.base.errors import NotFound
from labkit.host.network.capture import outcome
from labkit.views.packets.picture import describe, draw, path_svg, picture
from labkit.views.packets.state import packets_state
from tests.support.fake_lab import FakeLab

RECORDED: dict[str, Any] = json.loads(
    Path(__file__).with_name("packets_recorded.json").read_text(encoding="utf-8")
)


def test_a_published_port_is_rewritten_there_and_back() -> None:
    state = packets_state(RECORDED["published"])
    journey = state["journey"]
    assert [station["owner"] for station in journey["stations"]] == [
        "client", *["lab host"] * 5, "web",
    ]  # fmt: skip
    filtered_step = next(step for step in journey["steps"] if step["rules"])
    assert set(filtered_step["changed"]) == {"source", "target"}
    assert filtered_step["changed"]["target"].endswith(":8080")
    assert filtered_step["headers"]["target"].endswith(":80")
    assert [rule["chain"] for rule in filtered_step["rules"]] == [
        "prerouting",
        "forward",
        "postrouting",
    ]
    assert all(rule["meaning"] for rule in filtered_step["rules"])
    back = [step for step in journey["steps"] if step["way"] == "back"]
    assert [step["at"] for step in back] == [6, 5, 4, 3, 2, 1, 0]
    assert "conntrack" in {rule["chain"] for step in back for rule in step["rules"]}
    assert "was answered" in journey["outcome"]


def test_a_forbidden_packet_says_where_it_died_and_by_which_rule() -> None:
    state = packets_state(RECORDED["forbidden"])
    journey = state["journey"]
    assert [step["lost"] for step in journey["steps"]] == [False, False, False, True]
    assert journey["stations"][-1]["owner"] == "web"
    assert "one network does not reach another" in journey["outcome"]
    assert "oifname @bridges counter drop" in journey["outcome"]
    assert state["packets"][0]["mark"] == "lost"


def test_a_packet_lost_by_the_capture_is_not_reported_as_arrived() -> None:
    capture = Mock(dropped=1)
    with patch.object(outcome, "_is_final_hop", return_value=False):
        delivery = outcome.delivery_outcome(capture, [Mock()], [], is_traced=False)
    data = copy.deepcopy(RECORDED["forbidden"])
    data["flows"][0].update(delivery)
    assert packets_state(data)["journey"]["outcome"].startswith("Last seen at ")


@pytest.mark.parametrize("name", ["published", "forbidden"])
def test_drawing_and_text_say_the_same(name: str) -> None:
    state = packets_state(RECORDED[name])
    text, svg = describe(state), draw(state)
    drawn = " ".join(ElementTree.fromstring(svg).itertext())
    ElementTree.fromstring(path_svg(state["journey"]))
    for step in state["journey"]["steps"]:
        assert step["headers"]["target"] in drawn
        assert step["headers"]["target"] in text
    assert ("LOST HERE" in text) == (name == "forbidden")


def test_an_empty_recording_is_no_error() -> None:
    data = {**copy.deepcopy(RECORDED["forbidden"]), "flows": [], "running": True}
    state = packets_state(data)
    assert state["journey"] is None
    assert "Nothing was seen" in describe(state)
    ElementTree.fromstring(draw(state))


def test_without_a_recording_the_command_that_makes_one_is_named() -> None:
    with pytest.raises(NotFound) as caught:
        picture(FakeLab({"/v1/captures": []}).lab_client(), ["web"])
    assert "%lab capture web" in str(caught.value.hint)


def test_the_host_gets_its_reply_from_the_published_port_that_it_called() -> None:
    data = copy.deepcopy(RECORDED["published"])
    flows = {flow["id"]: flow for flow in data["flows"]}
    request = flows[packets_state(data)["chosen"]]
    origin = request["hops"][2] | {"kind": "made", "direction": "made"}
    request["hops"] = [origin, *request["hops"][3:]]
    del flows[request["answer"]]["hops"][3:]
    first, *_, last = packets_state(data)["journey"]["steps"]
    assert last["headers"]["source"].endswith(":8080")
    assert last["headers"]["target"] == first["headers"]["source"]
    assert "no capture can see this step</text>" in draw(packets_state(data))
