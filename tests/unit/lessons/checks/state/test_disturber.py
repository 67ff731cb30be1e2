"""The changes that a check may make, as requests of the Docker Engine API and of the lab's."""

import pytest

from labkit.base.errors import NotFound, SystemFailure
from labkit.lessons.checks.state.world import World
from tests.support.fake_lab import FakeLab

SERVICE = {"Version": {"Index": 12}, "Spec": {"Name": "web", "TaskTemplate": {"ForceUpdate": 1}}}
UPDATE = "POST /services/web/update"


def test_a_restart_stops_all_containers_before_it_starts_them_and_ignores_missing_ones():
    docker = FakeLab({"POST /containers/.+": NotFound("no such container")})
    docker.on("POST", "/containers/db/start", SystemFailure("port is already allocated"))
    World(docker.bounded_client()).disturber.restart("db", "web")
    assert [request.route.removeprefix("POST /containers/") for request in docker.requests] == [
        "db/stop",
        "web/stop",
        "db/start",
        "web/start",
    ]


def test_replacing_tasks_increments_force_update_at_the_current_version():
    docker = FakeLab({"/services/web": SERVICE, UPDATE: {}})
    World(docker.bounded_client()).disturber.replace_tasks("web")
    [update] = docker.received(UPDATE)
    assert update.query == {"version": "12"}
    assert update.json == {"Name": "web", "TaskTemplate": {"ForceUpdate": 2}}


def test_only_an_update_out_of_sequence_is_repeated(monkeypatch):
    monkeypatch.setattr("time.sleep", lambda _: None)
    errors = iter([SystemFailure("rpc error: update out of sequence"), SystemFailure("disk full")])
    docker = FakeLab({"/services/web": SERVICE, UPDATE: lambda _: next(errors)})
    with pytest.raises(SystemFailure, match="disk full"):
        World(docker.bounded_client()).disturber.replace_tasks("web")


def test_a_cluster_node_is_started_and_joined_and_later_removed_with_its_object():
    routes = ("POST /v1/nodes", "POST /v1/kube/join", "POST /v1/kube/delete-object")
    lab = FakeLab(dict.fromkeys(routes) | {"DELETE /v1/nodes": NotFound("no such node")})
    disturber = World(None, lab.bounded_client()).disturber
    disturber.add_cluster_node("extra")
    disturber.delete_pod("web", "shop")
    disturber.remove_cluster_node("extra")
    assert [(request.route, request.json) for request in lab.requests] == [
        ("POST /v1/nodes", {"names": ["extra"]}),
        ("POST /v1/kube/join", {"node": "extra"}),
        ("POST /v1/kube/delete-object", {"key": "pods/shop/web"}),
        ("DELETE /v1/nodes", {"names": ["extra"]}),
        ("POST /v1/kube/delete-object", {"key": "nodes/extra"}),
    ]
