"""The static twins: well-formed drawings and texts that say the same as the picture."""

from __future__ import annotations

import copy
import errno
import xml.etree.ElementTree as ElementTree
from typing import Any

import pytest

from labkit import views as widgets
from labkit.base.errors import NotFound
from labkit.client.selection import Selection
from labkit.jupyter.magics.explain import RecordedRequests, timeline_state
from labkit.views.common.svg import Drawing, fit, text_on
from labkit.views.lifecycle import picture
from labkit.views.lifecycle.picture import lifecycle_state
from labkit.views.lifecycle.view import RecentTransitions
from labkit.views.namespaces import picture as namespaces_picture
from labkit.views.namespaces.state import namespaces_state
from labkit.views.timeline.view import TimelineView
from tests.support.fake_lab import FakeLab, Response
from tests.unit.views.view_examples import (
    HOST,
    LIFECYCLE,
    OWN,
    namespaces_example,
    timeline_steps,
)


def text_of(svg: str) -> str:
    root = ElementTree.fromstring(svg)
    assert root.tag.endswith("svg")
    return " ".join("".join(node.itertext()) for node in root.iter() if node.tag.endswith("}text"))


def group(state: dict[str, Any], name: str) -> dict[str, Any]:
    return next(group for group in state["groups"] if group["name"] == name)


def test_a_tile_marks_its_namespace_as_own_host_or_shared() -> None:
    state = namespaces_state(namespaces_example())
    assert [group["name"] for group in state["groups"]] == ["mine", "sidecar", "web"]
    tiles = {tile["kind"]: tile for tile in group(state, "mine")["tiles"]}
    assert tiles["uts"]["state"] == "own"
    assert tiles["net"]["state"] == "host"
    assert tiles["net"]["inode"] == HOST["net"]
    tiles = {tile["kind"]: tile for tile in group(state, "web")["tiles"]}
    assert tiles["net"]["state"] == "shared"
    assert tiles["net"]["with"] == ["sidecar"]
    assert tiles["net"]["word"] == "sidecar’s"
    sidecar = group(state, "sidecar")
    assert tiles["net"]["colour"] in [tile["colour"] for tile in sidecar["tiles"]]
    assert tiles["net"]["colour"] not in (sidecar["colour"], group(state, "web")["colour"])
    assert group(state, "web")["own"] == 6


def test_a_process_has_its_number_outside_and_inside() -> None:
    state = namespaces_state(namespaces_example())
    processes = group(state, "web")["processes"]
    assert [(p["pid"], p["inside"], p["depth"]) for p in processes] == [(905, 1, 0), (911, 7, 1)]
    helper, shell = group(state, "mine")["processes"]
    assert helper["differs"] == ["pid", "uts"]
    assert shell["differs"] == []
    assert [p["pid"] for p in state["host"]["processes"]] == [1, 812, 815, 902, 930]


def test_unshare_changes_exactly_one_tile() -> None:
    data = namespaces_example()
    before = group(namespaces_state(data), "mine")
    for process in data["processes"]:
        if process["pid"] == 841:
            process["namespaces"]["net"] = 4026539999
    after = group(namespaces_state(data), "mine")
    changed = [
        b["kind"]
        for a, b in zip(before["tiles"], after["tiles"], strict=True)
        if a["inode"] != b["inode"]
    ]
    assert changed == ["net"]
    assert after["own"] == before["own"] + 1


def test_a_group_keeps_its_colour_while_others_come_and_go() -> None:
    memory: dict[str, str] = {}
    data = namespaces_example()
    first = namespaces_state(data, memory)
    without_box = copy.deepcopy(data)
    without_box["processes"] = [p for p in data["processes"] if p["owner"]["kind"] != "box"]
    second = namespaces_state(without_box, memory)
    assert group(first, "web")["colour"] == group(second, "web")["colour"]
    assert len({group["colour"] for group in first["groups"]}) == 3


def test_a_process_without_readable_namespaces_is_still_drawn() -> None:
    data = namespaces_example()
    for process in data["processes"]:
        process["namespaces"] = {}
    state = namespaces_state(data)
    assert all(group["tiles"] == [] for group in state["groups"])
    text_of(namespaces_picture.draw(state))
    namespaces_picture.describe(state)


def test_the_namespaces_drawing_and_text_name_everything() -> None:
    state = namespaces_state(namespaces_example())
    drawn, description = text_of(namespaces_picture.draw(state)), namespaces_picture.describe(state)
    for word in ("web", "sidecar", "mine", "905", "911", "eth0", "172.17.0.2", "ext4"):
        assert word in drawn
        assert word in description
    for detail in (str(OWN["pid"]), str(HOST["user"]), "163"):
        assert detail in description
    assert "net 4026532504 shared with sidecar" in description
    assert "1 box and 2 containers" in description


def test_an_empty_lab_shows_a_message() -> None:
    data = {"host": {"name": "default", "namespaces": HOST}, "processes": [], "others": 3}
    state = namespaces_state(data)
    assert "No container and no box" in text_of(namespaces_picture.draw(state))
    assert "no container and no box" in namespaces_picture.describe(state)


def test_markup_in_a_command_cannot_leave_its_text() -> None:
    data = namespaces_example()
    data["processes"][5]["args"] = ["sh", "-c", "</text><script>alert(1)</script>&"]
    svg = namespaces_picture.draw(namespaces_state(data))
    assert "<script>" not in svg
    text_of(svg)


def test_every_row_of_the_table_is_an_arrow_in_the_lifecycle() -> None:
    state = lifecycle_state(LIFECYCLE)
    drawn = {
        (arrow["from"] or None, arrow["to"], action)
        for arrow in state["arrows"]
        for action in arrow["actions"]
    }
    assert drawn == {(t["from"], t["to"], t["action"]) for t in LIFECYCLE["transitions"]}
    texts = text_of(picture.draw(state))
    for name in (*LIFECYCLE["states"], "quotes", "bold_hopper", "auto-restart"):
        assert name in texts


def test_the_engines_own_table_fits_the_picture() -> None:
    states = pytest.importorskip("labkit.base.dockerapi.container_states")
    table = [{"from": t.source, "to": t.target, "action": t.action} for t in states.TRANSITIONS]
    state = lifecycle_state({"states": list(states.STATES), "transitions": table, "containers": []})
    arrows = picture._ARROWS
    assert {(a["from"] or None, a["to"]) for a in state["arrows"]} <= set(arrows)


def test_a_state_the_table_gains_later_is_drawn_too() -> None:
    data = copy.deepcopy(LIFECYCLE)
    data["states"].append("resting")
    data["transitions"].append({"from": "running", "to": "resting", "action": "rest"})
    assert "resting" in text_of(picture.draw(lifecycle_state(data)))


def test_history_says_how_long_each_state_lasted() -> None:
    state = lifecycle_state(LIFECYCLE)
    steps = state["containers"][1]["steps"]
    assert [step["stayed"] for step in steps] == ["350ms", "12s", "7.6s", "10.1s", ""]
    assert "stop/exit → exited, stayed 7.6s" in picture.describe(state)


def test_a_container_lights_the_states_and_arrows_that_it_has_passed() -> None:
    state = lifecycle_state(LIFECYCLE)
    parts = picture.visited_parts(state["containers"][0])
    assert parts == [">created", "created", "created>running", "running"]
    drawn = ElementTree.fromstring(picture.draw(state)).findall(".//*[@data-part]")
    assert set(parts) < {part.get("data-part") for part in drawn}


def test_a_transition_is_announced_and_its_arrow_is_highlighted_for_a_moment() -> None:
    transitions, web = RecentTransitions(), {"id": "1", "name": "web", "state": "running"}
    assert transitions.follow([web], 0) == set()
    later = [{**web, "state": "exited"}, {"id": "2", "name": "db", "state": "created"}]
    taken = transitions.follow(later, 10)
    assert taken == {"running>exited", ">created"}
    assert transitions.follow(later, 11) == taken
    assert transitions.follow(later, 13) == set()
    assert transitions.sentence == "web has gone from running to exited."
    svg = ElementTree.fromstring(picture.draw(lifecycle_state(LIFECYCLE), taken=taken))
    assert {arrow.get("data-part") for arrow in svg.findall(".//*[@class='taken']")} == taken


def test_every_drawing_of_the_timeline_has_each_step_as_a_choice() -> None:
    steps = timeline_steps()
    steps[-1]["error"] = errno.ENOENT
    recorded = RecordedRequests(timeline={"steps": steps}, problem="the shim has ended")
    view = TimelineView(timeline_state("docker run x", recorded), Selection.from_environment().help)
    choices = view.state["choices"]
    assert len(choices) == len(steps)
    assert choices[str(len(steps) - 1)]["say"].endswith("failed: No such file or directory")
    for variant in view.state["variants"]:
        for svg in (variant["svg"], *(svg for _, svg in variant["narrower"])):
            rows = ElementTree.fromstring(svg).findall(".//*[@data-choice]")
            assert [row.get("data-choice") for row in rows] == list(choices)
            assert f"✕ {steps[-1]['name']}" in "".join(rows[-1].itertext())
            assert "The kernel’s steps are not known here" in svg
    view.close()


def test_the_timeline_drawing_and_text_hold_every_step() -> None:
    from labkit.views.timeline import picture as timeline

    recorded = RecordedRequests(timeline={"steps": timeline_steps()})
    state = timeline_state("docker run x", recorded)
    drawn = text_of(timeline.draw(state))
    description = timeline.describe(state)
    for step in timeline_steps():
        assert step["name"] in description
        assert step["name"] in drawn
    assert "PID 1." in description
    assert timeline.format_elapsed(1_234_567) == "1.23ms"
    assert timeline.format_elapsed(0) == "0ns"
    assert timeline.format_elapsed(999) == "999ns"


def test_views_are_named_and_unknown_ones_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    event = {"Type": "container", "Action": "start", "timeNano": 1, "Actor": {"ID": "f" * 64}}
    lab = FakeLab({"/v1/views/namespaces": namespaces_example(), "/v1/views/lifecycle": LIFECYCLE})
    lab.on("GET", "/events", Response(lines=[{**event, "time": 1}]))
    monkeypatch.setattr("labkit.client.Client.of_lab", lambda _: lab.client())
    for name in ("namespaces", "lifecycle", "events"):
        svg, text = widgets.render_static(name, lab.lab_client())
        text_of(svg)
        assert text
    with pytest.raises(NotFound, match="no view named"):
        widgets.render_static("nothing", lab.lab_client())
    with pytest.raises(NotFound, match="no view named"):
        widgets.make_view("nothing", lab.lab_client())


def test_long_text_is_truncated_and_text_colour_contrasts() -> None:
    assert fit("short", 200) == "short"
    assert fit("a very long command line", 60).endswith("…")
    assert text_on("#0072B2") == "#ffffff"
    assert text_on("#F0E442") == "#111111"


@pytest.mark.parametrize("odd", ["\x00", "\x1b[31m", "\ud800", "\uffff", "</text><script/>"])
def test_control_characters_and_markup_keep_the_svg_well_formed(odd: str) -> None:
    drawing = Drawing(100, f"title {odd}", f"said {odd}")
    drawing.text(0, 0, f"service {odd}")
    root = ElementTree.fromstring(drawing.document(50))
    assert not [node for node in root.iter() if "script" in node.tag]
    assert "service" in text_of(drawing.document(50))
