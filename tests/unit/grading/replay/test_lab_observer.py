"""A replay reads transitions from each cluster that the lab has (docs/grading.md)."""

import pytest

from labkit.base.errors import NotFound, Unavailable
from labkit.grading.replay.observer import LabObserver
from tests.support.fake_lab import FakeLab, Response

ELECTION = "the managers elect a leader"
WORKER = {"/info": {"Swarm": {"ControlAvailable": False}}}
MANAGER = {"/info": {"Swarm": {"ControlAvailable": True}}, "/services": [], "/tasks": []}


def lab_with(**activity):
    idle = {"containers": [], "last_fault": None, "nodes": {"default": "running"}}
    clusters = dict.fromkeys(("has_swarm", "has_raft", "has_kubernetes"), False)
    return FakeLab({"/v1/activity": idle | clusters | activity})


def names(observer):
    return [transition.name for transition in observer.observe()]


def observer_of(lab, engine_routes=None):
    return LabObserver(FakeLab(engine_routes).bounded_client(), lab.bounded_client())


def test_a_lab_without_a_cluster_costs_one_request():
    lab = lab_with()
    observer = observer_of(lab)
    assert (names(observer), observer.has_cluster, len(lab.requests)) == ([], False, 1)


def test_the_labs_own_managers_are_read_from_its_raft_state():
    lab = lab_with(has_raft=True)
    lab.routes["/v1/raft"] = [{"id": 1, "up": True, "role": "candidate"}]
    assert names(observer_of(lab)) == [ELECTION]


@pytest.mark.parametrize(
    ("routes", "expected"),
    [
        (WORKER, []),
        ({**MANAGER, "/nodes": []}, []),
        ({**MANAGER, "/nodes": Unavailable("The swarm does not have a leader")}, [ELECTION]),
        ({"/info": TimeoutError()}, [ELECTION]),
    ],
    ids=["no-manager", "idle", "no-leader", "busy"],
)
def test_a_manager_that_cannot_list_nodes_is_electing(routes, expected):
    observer = observer_of(lab_with(has_swarm=True), routes)
    assert (names(observer), observer.has_cluster) == (expected, True)


def test_a_swarm_is_read_from_a_manager_until_its_quorum_is_lost():
    managers = [
        {
            "ID": name,
            "Description": {"Hostname": name},
            "Spec": {"Role": "manager"},
            "Status": {"State": "ready"},
            "ManagerStatus": {"Reachability": "reachable"},
        }
        for name in ("north", "east", "west")
    ]
    power = dict.fromkeys(("default", "north", "east", "west"), "running")
    lab = lab_with(has_swarm=True, nodes=power)
    lab.on("POST", "/v1/engines/west", Response(tunnel=FakeLab({**MANAGER, "/nodes": managers})))
    lab.on("POST", "/v1/engines/(north|east)", NotFound("no such engine"))
    observer = observer_of(lab, WORKER)
    assert names(observer) == []
    power["north"] = "killed"
    assert names(observer) == ["the swarm learns the state of north"]
    power["east"] = "killed"
    assert names(observer) == []


@pytest.mark.parametrize(("namespace", "expected"), [("shop", ["pod web (1) starts"]), ("x", [])])
def test_a_pod_is_awaited_only_if_its_config_map_is_in_its_namespace(namespace, expected):
    pod = {
        "metadata": {"name": "web", "namespace": "shop", "uid": "1"},
        "spec": {"nodeName": "north", "containers": [], "volumes": [{"configMap": {"name": "c"}}]},
        "status": {"phase": "Pending"},
    }
    lab = lab_with(has_kubernetes=True)
    lab.routes["/v1/kube/pods"] = [pod]
    lab.routes["/v1/kube/objects/configmaps"] = [
        {"metadata": {"namespace": namespace, "name": "c"}}
    ]
    for kind in ("deployments", "statefulsets", "daemonsets"):
        lab.routes[f"/v1/kube/objects/{kind}.apps"] = []
    observer = observer_of(lab)
    assert (names(observer), observer.has_cluster) == (expected, True)
