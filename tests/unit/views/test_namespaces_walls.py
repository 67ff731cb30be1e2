"""The namespaces view in a narrow pane: its walls, its changes and its second container."""

from __future__ import annotations

from typing import Any
from xml.etree import ElementTree

from labkit.views.common.frames import ShapePool
from labkit.views.namespaces.changes import Changes
from labkit.views.namespaces.guest import guest_actions
from labkit.views.namespaces.state import namespaces_state
from labkit.views.namespaces.walls import draw_walls
from tests.unit.views.view_examples import namespaces_example


def named(state: dict[str, Any], *names: str) -> list[dict[str, Any]]:
    return [group for name in names for group in state["groups"] if group["name"] == name]


def rooms(state: dict[str, Any], *names: str) -> dict[str, list[list[str]]]:
    """Return the texts of each room, from left to right, by the kind of namespace."""
    pool, texts = ShapePool(), {}
    placements, _, _ = draw_walls(state, named(state, *names), pool, 600)
    for placed in placements[1:]:
        room = ElementTree.fromstring(f"<g>{pool.parts[placed.part]}</g>")
        texts.setdefault(placed.key.split(":")[1], []).append(list(room.itertext()))
    return texts


def test_a_box_has_a_wall_only_where_it_has_its_own_namespace() -> None:
    plan = rooms(namespaces_state(namespaces_example()), "mine")
    assert [kind for kind in plan if len(plan[kind]) == 2] == ["uts", "pid"]
    host, box = plan["pid"]
    assert host[0].startswith("PID 841:")
    assert box[0].startswith("PID 1:")


def test_two_containers_with_one_network_are_in_one_room() -> None:
    plan = rooms(namespaces_state(namespaces_example()), "sidecar", "web")
    assert (len(plan["net"]), len(plan["pid"]), len(plan["user"])) == (2, 3, 1)


def test_a_room_of_columns_that_are_not_neighbours_names_the_first() -> None:
    plan = rooms(namespaces_state(namespaces_example()), "web", "mine")
    assert plan["net"][-1] == ["same as the host"]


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
