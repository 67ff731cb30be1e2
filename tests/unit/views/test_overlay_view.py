"""The overlay view: what it tells of one recorded request from node to node."""

from __future__ import annotations

import copy
import json
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from labkit.views.overlay.pane_scene import pane_scene
from labkit.views.overlay.picture import describe, draw, ladder_svg
from labkit.views.overlay.scene import overlay_scene
from labkit.views.overlay.state import overlay_state

RECORDED: dict[str, Any] = json.loads(
    Path(__file__).with_name("overlay_recorded.json").read_text(encoding="utf-8")
)


def test_the_outer_headers_name_their_size() -> None:
    assert "node to node, 50 extra bytes" in draw(overlay_state(RECORDED))


def test_a_request_goes_from_node_to_node_and_its_answer_the_same_way_back() -> None:
    journey = overlay_state(RECORDED)["journey"]
    assert [(station["owner"], station["name"]) for station in journey["stations"]] == [
        ("near", "eth0"),
        *(("manager-1", name) for name in ("NAT", "bridge", "VTEP", "eth0")),
        *(("worker-2", name) for name in ("eth0", "VTEP", "bridge")),
        ("web.2", "eth0"),
    ]
    outbound = [step["at"] for step in journey["steps"] if step["way"] == "there"]
    back = [step["at"] for step in journey["steps"] if step["way"] == "back"]
    assert outbound == list(range(9))
    assert back == [8, 7, 6, 5, 4, 3, 2, 1, 0]
    assert (journey["summary"], journey["answer"]) == ("GET / HTTP/1.1", "HTTP/1.1 200 OK")


def test_a_reply_within_one_node_is_at_the_bridge_when_the_bridge_forwards_it() -> None:
    data = copy.deepcopy(RECORDED)
    for flow in data["flows"]:
        flow["hops"] = [hop for hop in flow["hops"] if hop["kind"] not in ("vtep", "underlay")]
        node = next(hop["place"] for hop in flow["hops"] if hop["kind"] == "bridge")
        for hop in flow["hops"][1:-1]:
            hop["place"] = node
    journey = overlay_state(data)["journey"]
    names = [journey["stations"][step["at"]]["name"] for step in journey["steps"]]
    assert names == ["eth0", "NAT", "bridge", "eth0"] * 2


def test_the_view_opens_on_the_encapsulated_packet() -> None:
    journey = overlay_state(RECORDED)["journey"]
    assert journey["start"] == 4
    assert journey["steps"][4]["layers"][0]["outer"]


def test_the_narrow_scene_has_every_station_and_no_small_text() -> None:
    journey = overlay_state(RECORDED)["journey"]
    scene = pane_scene(journey, 600)
    assert len(scene["steps"]) == len(journey["steps"])
    texts = list(ElementTree.fromstring(f"<g>{''.join(scene['parts'])}</g>").iter("text"))
    assert {"near", "NAT", "VTEP", "web.2", "VNI 4098"} <= {text.text for text in texts}
    assert min(float(text.get("font-size")) for text in texts) == 12


def test_headers_are_added_for_the_underlay_only() -> None:
    journey = overlay_state(RECORDED)["journey"]
    for step in journey["steps"]:
        outer = [layer["name"] for layer in step["layers"] if layer["outer"]]
        is_between = journey["stations"][step["at"]]["kind"] == "underlay"
        assert outer == (["Ethernet", "IP", "UDP", "VXLAN"] if is_between else [])


def test_the_virtual_address_is_rewritten_and_the_tables_say_why() -> None:
    state = overlay_state(RECORDED)
    selected = state["journey"]["steps"][1]
    assert {layer["name"] for layer in selected["layers"] if layer["new"]} == {"Ethernet", "IP"}
    assert "virtual IP of web" in selected["say"]
    assert "reverses the NAT" in state["journey"]["steps"][-2]["say"]
    here, remote = state["tables"]
    assert [service["name"] for service in here["services"] if service["used"]] == ["web"]
    assert [entry["name"] for entry in here["entries"] if entry["used"]] == ["web.2"]
    assert [entry["name"] for entry in remote["entries"] if entry["used"]] == ["manager-1"]


def scene_texts(data: dict[str, Any]) -> list[dict[str, list[str]]]:
    """Return, for each step, the texts of each part of the scene."""
    scene = overlay_scene(overlay_state(data)["journey"])
    texts = [list(ElementTree.fromstring(f"<g>{part}</g>").itertext()) for part in scene["parts"]]
    return [{placed.key: texts[placed.part] for placed in step} for step in scene["steps"]]


def test_the_large_packet_gains_and_loses_its_outer_headers() -> None:
    steps = scene_texts(RECORDED)
    assert [number for number, step in enumerate(steps) if "outer" in step] == [4, 5, 12, 13]
    assert {"192.168.99.103", "to worker-2", "4789", "4098"} <= set(steps[4]["outer"])
    assert steps[3]["inner"] == steps[4]["inner"] == steps[6]["inner"]
    assert "to web (VIP)" in steps[0]["inner"]
    assert {"10.0.1.4", "to web.2", "was 10.0.1.2"} <= set(steps[1]["inner"])
    assert [number for number, step in enumerate(steps) if "rewritten" in step["heading"]] == [
        1,
        16,
    ]
    assert {"Node manager-1", "near", "worker-1", "web.1", "Underlay network"} <= set(
        steps[0]["topology"]
    )


def test_names_in_the_scene_stay_text() -> None:
    data = json.loads(json.dumps(RECORDED).replace("near", "<b>&"))
    assert "<b>&" in scene_texts(data)[0]["topology"]


def test_a_packet_that_the_underlay_loses_ends_there() -> None:
    data = copy.deepcopy(RECORDED)
    flow = data["flows"][0]
    del flow["hops"][6:]
    flow |= {"arrived": False, "lost_at": flow["hops"][-1]["where"], "why": ""}
    data["flows"] = [flow]
    state = overlay_state(data)
    assert [step["lost"] for step in state["journey"]["steps"]] == [False] * 4 + [True]
    assert state["journey"]["start"] == 4
    assert "LOST HERE" in describe(state)
    assert scene_texts(data)[-1]["marker"] == ["✗ lost"]
    assert state["packets"][0]["mark"] == "lost"


def test_an_encrypted_packet_is_shown_before_and_after_the_tunnel() -> None:
    data = copy.deepcopy(RECORDED)
    for flow in data["flows"]:
        for hop in flow["hops"]:
            if hop["kind"] == "underlay":
                hop |= {"kind": "seal", "interface": "seal0"}
    steps = overlay_state({**data, "dropped": 7})["journey"]["steps"]
    captions = " ".join(step["say"] for step in steps)
    assert "is encrypted by a process" in captions
    assert "has decrypted it" in captions
    assert "7 were dropped" in " ".join(overlay_state({**data, "dropped": 7})["facts"])


def test_kernel_encryption_is_shown_at_both_ends() -> None:
    """It shows such a packet only where it has come in and is decrypted."""
    data = copy.deepcopy(RECORDED)
    for flow in data["flows"]:
        flow["hops"] = [
            {**hop, "kind": "seal"} if hop["kind"] == "underlay" else hop
            for hop in flow["hops"]
            if (hop["kind"], hop["direction"]) != ("underlay", "out")
        ]
    journey = overlay_state(data)["journey"]
    ends = [station["owner"] for station in journey["stations"] if station["name"] == "IPsec"]
    assert len(set(ends)) == 2
    captions = [step["say"] for step in journey["steps"]]
    at = next(at for at, sentence in enumerate(captions) if "by the kernel" in sentence)
    assert "has decrypted it" in captions[at + 1]
    assert "without its encryption" in scene_texts(data)[at]["heading"][0]


def test_the_view_counts_the_packets_before_the_followed_ones() -> None:
    data = copy.deepcopy(RECORDED)
    for number, flow in enumerate(data["flows"]):
        flow["id"] = number
    assert "earlier" not in " ".join(overlay_state(data)["facts"])
    for flow in data["flows"]:
        flow["id"] += 1200
    assert "1200 earlier packets are not shown" in overlay_state(data)["facts"]


def test_drawing_and_text_say_the_same() -> None:
    state = overlay_state(RECORDED)
    text = describe(state)
    for svg in (draw(state), ladder_svg(state)):
        drawn = " ".join(ElementTree.fromstring(svg).itertext())
        for word in ("192.168.99.103", "VNI 4098", "GET / HTTP/1.1", "web.2"):
            assert word in drawn
            assert word in text


def test_a_chosen_reply_is_shown_as_the_reply_to_its_request() -> None:
    data = json.loads(Path(__file__).with_name("overlay_recorded.json").read_text())
    reply = next(flow for flow in data["flows"] if "200 OK" in flow["payload"]["opening"])
    journey = overlay_state(data, reply["id"])["journey"]
    assert journey["summary"].startswith("GET /")
    assert journey["steps"][journey["start"]]["way"] == "back"
    alone = overlay_state(data | {"flows": [reply]})["journey"]
    assert {step["way"] for step in alone["steps"]} == {"back"}


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"why": "10.0.1.4 refused it"}, "but 10.0.1.4 refused it."),
        ({"why": "the rest of its path was not captured", "unobserved": True}, "Last seen at"),
    ],
)
def test_a_refused_or_unobserved_packet_is_no_success(fields: Any, expected: str) -> None:
    data = {**RECORDED, "flows": [flow | fields for flow in RECORDED["flows"]]}
    assert expected in overlay_state(data)["journey"]["outcome"]


def refused_by_the_mesh() -> dict[str, Any]:
    """Return a capture at a node that has no task for its published TCP and UDP port 53."""
    data = copy.deepcopy(RECORDED)
    template = data["flows"][0] | {"payload": {"bytes": 0, "opening": ""}}
    hop = next(hop for hop in template["hops"] if hop["kind"] == "underlay") | {"outer": None}
    table = next(table for table in data["tables"] if table["node"] == hop["place"]["name"])
    table["ports"] = [{"port": 53, "protocol": name, "tasks": []} for name in ("udp", "tcp")]

    def flow(number, flag, source, target):
        headers = {
            "ip": {"src": source[0], "dst": target[0]},
            "l4": {"src_port": source[1], "dst_port": target[1]},
        }
        return template | {"id": number, "tcp_flags": [flag], "hops": [hop | {"headers": headers}]}

    client, node = ("192.168.99.1", 4000), (table["host"], 53)
    return data | {"flows": [flow(0, "SYN", client, node), flow(1, "RST", node, client)]}


def test_a_tcp_request_does_not_use_the_udp_port_of_the_same_number() -> None:
    (table,) = overlay_state(refused_by_the_mesh())["tables"]
    assert [row["address"] for row in table["services"] if row["used"]] == [":53/tcp"]


def test_a_nodes_own_reset_is_not_the_reply_of_a_task() -> None:
    steps = overlay_state(refused_by_the_mesh())["journey"]["steps"]
    assert steps[-1]["say"].startswith("manager-1 itself resets the connection.")
