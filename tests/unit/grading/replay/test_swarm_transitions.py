"""What a replay awaits in engines and swarms (docs/grading.md, "How a notebook is replayed").

The objects follow the Docker Engine API, and the task states Docker's "Swarm task states".
"""

import pytest

from labkit.grading.replay.transitions import (
    engine_transitions,
    raft_transitions,
    swarm_transitions,
)

AWAITED, POSSIBLE, SETTLED = "awaited", "awaited by a failing check", "settled"
SPEC = {"ContainerSpec": {"Image": "web:2"}}


def verdict(transitions):
    certainties = {transition.is_certain for transition in transitions}
    return AWAITED if True in certainties else POSSIBLE if certainties else SETTLED


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ({}, POSSIBLE),
        ({"is_starting": True}, AWAITED),
        ({"health": "starting"}, AWAITED),
        ({"health": "unhealthy"}, POSSIBLE),
    ],
)
def test_a_container_is_awaited_while_it_starts_or_its_health_is_unknown(state, expected):
    container = {"id": "c1", "name": "web", "is_starting": False, "health": "", **state}
    assert verdict(engine_transitions({"containers": [container], "last_fault": None})) == expected


def test_a_cluster_may_still_react_to_an_injected_fault():
    activity = {"containers": [], "last_fault": {"action": "kill north", "at": 5}}
    assert verdict(engine_transitions(activity)) == POSSIBLE


@pytest.mark.parametrize(
    ("second", "third", "expected"),
    [
        ({}, {}, SETTLED),
        ({}, {"up": False}, SETTLED),
        ({"term": 1}, {"up": False}, AWAITED),
        ({"leader": None}, {"leader": None}, AWAITED),
        ({"leader": None}, {"paused": True}, AWAITED),
        ({"up": False}, {"up": False}, SETTLED),
    ],
)
def test_an_election_is_awaited_until_a_majority_follows_one_leader(second, third, expected):
    follower = {"up": True, "term": 2, "leader": 1, "role": "follower"}
    changes = ({"role": "leader"}, second, third)
    members = [{**follower, "id": id_, **change} for id_, change in enumerate(changes, 1)]
    assert verdict(raft_transitions(members)) == expected


def node(state="ready", role="worker", reachability=None):
    return {
        "ID": "n1",
        "Description": {"Hostname": "north"},
        "Spec": {"Role": role},
        "Status": {"State": state},
        "ManagerStatus": reachability and {"Reachability": reachability},
    }


@pytest.mark.parametrize(
    ("member", "power", "expected"),
    [
        (node(), "running", SETTLED),
        (node("unknown"), "running", AWAITED),
        (node(), "killed", AWAITED),
        (node("down"), "killed", SETTLED),
        (node("down"), "running", POSSIBLE),
        (node(role="manager", reachability="reachable"), "running", SETTLED),
        (node(role="manager"), "running", AWAITED),
        (node(reachability="reachable"), "running", AWAITED),
        (node("down", "manager", "unreachable"), "killed", SETTLED),
    ],
)
def test_a_node_is_awaited_until_its_state_and_role_are_known(member, power, expected):
    activity = {"nodes": {"north": power}, "containers": []}
    assert verdict(swarm_transitions([member], [], [], activity)) == expected


def task(state="running", desired="running", *, container="c1", error="", **more):
    status = {"State": state, "Err": error, "ContainerStatus": {"ContainerID": container}}
    placed = {"ServiceID": "s1", "NodeID": "n1", "Slot": 1, "Spec": SPEC}
    return {**placed, "DesiredState": desired, "Status": status, **more}


def crashes(**more):
    return [task("failed", "shutdown", **more)] * 3


UNSCHEDULABLE = task("pending", error="no suitable node")
RESTARTING = task("ready", "ready")
SERVICES = {
    "converged": ([task()], {}, SETTLED),
    "scaled up": ([task()], {"replicas": 2}, AWAITED),
    "two slots filled": ([task(), task(Slot=2)], {"replicas": 2}, SETTLED),
    "only another service's task": ([task(ServiceID="s2")], {}, AWAITED),
    "starting": ([task("preparing")], {}, AWAITED),
    "pending": ([task("pending")], {}, AWAITED),
    "fits no node": ([UNSCHEDULABLE], {}, SETTLED),
    "stopping": ([task(desired="shutdown")], {}, AWAITED),
    "stopped": ([task("shutdown", "shutdown")], {}, SETTLED),
    "cannot stop on a lost node": ([task(desired="shutdown", NodeID="lost")], {}, SETTLED),
    "to be moved from a lost node": ([task(NodeID="lost")], {}, AWAITED),
    "its container died": ([task(container="dead")], {}, AWAITED),
    "updating": ([task()], {"update": "updating"}, AWAITED),
    "rolling back": ([task()], {"update": "rollback_started"}, AWAITED),
    "update paused": ([task()], {"update": "paused"}, SETTLED),
    "update fits no node": ([UNSCHEDULABLE], {"update": "updating"}, SETTLED),
    "crash loop": ([*crashes(), RESTARTING], {}, POSSIBLE),
    "crash loop in an update": ([*crashes(), RESTARTING], {"update": "updating"}, AWAITED),
    "crashes of the old image": ([*crashes(Spec={"ContainerSpec": {}}), RESTARTING], {}, AWAITED),
    "a crash in each slot": (
        [*(task("failed", "shutdown", Slot=slot) for slot in (1, 2, 3)), RESTARTING],
        {},
        AWAITED,
    ),
    "a global task's crash on each node": (
        [*(task("failed", "shutdown", Slot=None, NodeID=id_) for id_ in "abc"), RESTARTING],
        {},
        AWAITED,
    ),
}


@pytest.mark.parametrize(("tasks", "options", "expected"), SERVICES.values(), ids=SERVICES)
def test_a_service_is_awaited_while_it_can_converge(tasks, options, expected):
    mode = {"Replicated": {"Replicas": options.get("replicas", 1)}}
    service = {
        "ID": "s1",
        "Spec": {"Name": "web", "TaskTemplate": SPEC, "Mode": mode},
        "UpdateStatus": {"State": options.get("update")},
    }
    activity = {"nodes": {"north": "running"}, "containers": [{"id": "c1"}]}
    assert verdict(swarm_transitions([node()], [service], tasks, activity)) == expected
