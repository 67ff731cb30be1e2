"""What checks learn about a swarm, and whose fault it is when there is none."""

from __future__ import annotations

from typing import Any

import pytest

from labkit.base.errors import Unavailable
from labkit.lessons.checks.checks import Check, evaluate, expect
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.world import World
from tests.support.fake_lab import FakeLab

NODES = [
    {
        "ID": "n1",
        "Spec": {"Role": "manager", "Availability": "active", "Labels": {"disk": "fast"}},
        "Description": {"Hostname": "north"},
        "Status": {"State": "ready"},
        "ManagerStatus": {"Leader": True, "Reachability": "reachable"},
    },
    {
        "ID": "n2",
        "Spec": {"Role": "worker", "Availability": "drain"},
        "Description": {"Hostname": "east"},
        "Status": {"State": "down"},
    },
]
WEB = {
    "ID": "s1",
    "Spec": {
        "Name": "web",
        "Mode": {"Replicated": {"Replicas": 2}},
        "TaskTemplate": {"Placement": {"Constraints": ["node.role==worker"]}},
    },
}
WEBSHOP = {"ID": "s2", "Spec": {"Name": "webshop", "Mode": {"Global": {}}, "TaskTemplate": {}}}


def task(number: int, state: str, desired_state: str, **more: Any) -> dict[str, Any]:
    status = {"State": state}
    return {
        "ID": f"t{number}",
        "Slot": 1,
        "Spec": {},
        "Status": status,
        "DesiredState": desired_state,
    } | more


TASKS = [
    task(1, "running", "running", NodeID="n1"),
    task(2, "running", "shutdown", NodeID="n2", Spec={"RestartPolicy": {"Condition": "none"}}),
    task(3, "pending", "running"),
]


def world(**responses: Any) -> World:
    engine = FakeLab({f"/{name}": response for name, response in responses.items()})
    return World(engine.bounded_client(), None)


def swarm() -> World:
    return world(nodes=NODES, services=[WEBSHOP, WEB], tasks=TASKS)


def test_nodes_have_names_roles_and_labels() -> None:
    north, east = swarm().nodes()
    assert (north.name, north.role, north.ready, north.leads) == ("north", "manager", True, True)
    assert (east.name, east.role, east.ready, east.leads) == ("east", "worker", False, False)
    assert (north.labels, east.labels) == ({"disk": "fast"}, {})
    assert east.availability == "drain"


def test_a_service_is_found_by_its_whole_name() -> None:
    """Docker's filter also finds names that only begin so."""
    web = swarm().service("web")
    assert (web.id, web.replicas, web.constraints) == ("s1", 2, ["node.role==worker"])
    with pytest.raises(Missing, match="a service named we,"):
        swarm().service("we")


def test_a_task_of_a_lost_machine_does_not_count_as_running() -> None:
    tasks = swarm().tasks("web")
    assert [(item.node, item.running) for item in tasks] == [
        ("north", True),
        ("east", False),
        ("", False),
    ]
    assert [item.restart_condition for item in tasks] == ["any", "none", "any"]


@pytest.mark.parametrize(
    ("info", "expected"),
    [
        ({"LocalNodeState": "inactive", "ControlAvailable": False}, "no manager on this engine"),
        ({"LocalNodeState": "active", "ControlAvailable": True}, "most managers are lost"),
        ({"LocalNodeState": "locked", "ControlAvailable": False}, "most managers are lost"),
    ],
)
def test_a_check_fails_without_a_manager_or_a_leader(info: Any, expected: str) -> None:
    lab = world(nodes=Unavailable("no leader"), info={"Swarm": info})
    check = Check("one", lambda w: expect(w.nodes(), expected=1, found=1), "nodes")
    result = evaluate(check, lab)
    assert (result.state, result.losses[0].found) == ("failed", expected)


def test_an_unreachable_engine_makes_the_check_broken_and_not_failed() -> None:
    gone = Unavailable("cannot reach the lab")
    check = Check("one", lambda w: expect(w.nodes(), expected=1, found=1), "nodes")
    assert evaluate(check, world(nodes=gone, info=gone)).state == "broken"


def test_a_global_service_has_no_replica_count() -> None:
    assert swarm().service("webshop").replicas == 0


def test_a_task_has_an_id_a_slot_and_an_image() -> None:
    tasks = [task(1, "new", "running", Slot=3, Spec={"ContainerSpec": {"Image": "nginx:1"}})]
    (only,) = world(nodes=NODES, services=[WEB], tasks=tasks).tasks("web")
    assert (only.id, only.slot, only.image, only.state) == ("t1", 3, "nginx:1", "new")
