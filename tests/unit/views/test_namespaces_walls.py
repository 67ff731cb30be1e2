"""The namespaces view's picture of one process: its walls, its changes and its second container."""

from __future__ import annotations

import re
from typing import Any
from xml.etree import ElementTree

import pytest

from labkit.views.common.frames import ShapePool
from labkit.views.namespaces.changes import Changes
from labkit.views.namespaces.guest import guest_actions
from labkit.views.namespaces.state import namespaces_state
from labkit.views.namespaces.walls import draw_walls
from tests.unit.views.view_examples import namespaces_example


def named(state: dict[str, Any], *names: str) -> list[dict[str, Any]]:
    return [group for name in names for group in state["groups"] if group["name"] == name]


def drawn(state: dict[str, Any], name: str) -> dict[str, list[str]]:
    """Return the texts of each part of the picture around one process, by its key."""
    pool, (group,) = ShapePool(), named(state, name)
    texts = {}
    for placed in draw_walls(state, group, [group], pool, (600, 390)).placements:
        part = ElementTree.fromstring(f"<g>{pool.parts[placed.part]}</g>")
        texts[re.sub(r":\d+$", "", placed.key)] = list(part.itertext())
    return texts


def with_root(place: str, pid: int = 841) -> dict[str, Any]:
    data = namespaces_example()
    data["host"]["root"] = {"place": "host", "names": ["boot", "srv"]}
    for process in data["processes"]:
        if process["owner"]["kind"] == "box":
            process["root"] = {"place": place, "names": ["bin", "<b>"]}
            process["pid"] += pid - 841
    return namespaces_state(data)


def test_a_box_has_a_wall_only_where_it_has_its_own_namespace() -> None:
    picture = drawn(namespaces_state(namespaces_example()), "mine")
    assert [key for key in picture if key.startswith("room:")] == ["room:uts", "room:pid"]
    assert picture["host pid"][1].startswith("841:")
    assert picture["room:pid"][1].startswith("1:")


def test_a_namespace_of_two_containers_names_the_other() -> None:
    picture = drawn(namespaces_state(namespaces_example()), "sidecar")
    assert picture["room:net"][:2] == ["Shared with", "web"]
    assert picture["room:pid"][0] == "Own processes"


@pytest.mark.parametrize(
    ("place", "names", "way"),
    [
        ("host", "boot srv", []),
        ("below", "bin <b>", ["lies within"]),
        ("apart", "bin <b>", ["✕ no way", "between"]),
    ],
)
def test_the_root_directory_shows_its_way_to_the_hosts(
    place: str, names: str, way: list[str]
) -> None:
    picture = drawn(with_root(place), "mine")
    assert (picture["root directory"][1], picture["way"]) == (names, way)


def test_an_escape_is_told_but_a_new_box_of_the_same_name_has_not_escaped() -> None:
    def change(*states: dict[str, Any]) -> str:
        changes = Changes()
        told = [changes.update(state, named(state, "mine"), 0) for state in states][-1]
        return told["say"] if told else ""

    assert "No wall was built" in change(with_root("host"), with_root("below"))
    assert "the host’s root directory again" in change(with_root("below"), with_root("host"))
    assert "again" not in change(with_root("below"), with_root("host", pid=5000))


def test_a_new_wall_is_marked_with_the_call_that_made_it() -> None:
    data, changes = namespaces_example(), Changes()
    state = namespaces_state(data)
    assert changes.update(state, named(state, "mine"), 0) is None
    for process in data["processes"]:
        if process["pid"] == 841:
            process["namespaces"] = {**process["namespaces"], "net": 77}
    state = namespaces_state(data)
    change = changes.update(state, named(state, "mine"), 1)
    assert change == {
        "keys": ["room:net:77"],
        "say": 'The box mine called unshare("net"), so the kernel gave it its own network.',
        "group": "box:b1",
    }
    assert changes.update(state, named(state, "mine"), 9) == change


def test_a_new_container_is_marked_where_it_shares() -> None:
    state, changes = namespaces_state(namespaces_example()), Changes()
    changes.update(state, named(state, "web"), 0)
    change = changes.update(state, named(state, "web", "sidecar"), 1)
    assert change["say"].endswith("share the network with web.")
    assert [key.split(":")[1] for key in change["keys"]] == ["net"]


def test_a_users_own_container_named_guest_is_not_offered_for_removal() -> None:
    def guest(command: str) -> dict[str, Any]:
        return {"kind": "container", "name": "guest", "processes": [{"command": command}]}

    assert guest_actions("web", [guest("postgres")]) == []
    assert [each["command"] for each in guest_actions("web", [guest("sleep 2d")])] == [
        "docker rm -f guest"
    ]
    assert "--network container:web" in guest_actions("web", [])[0]["command"]
