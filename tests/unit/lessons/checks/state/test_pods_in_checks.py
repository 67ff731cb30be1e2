"""A check asks for a pod as the cluster has it; what is missing fails in the student's words."""

import pytest

from labkit.base.errors import NotFound
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.world import World
from tests.support.fake_lab import FakeLab


def world_with(objects):
    response = NotFound("no Kubernetes cluster runs in this lab") if objects is None else objects
    return World(None, FakeLab({"/v1/kube/(pods|objects/services)": response}).bounded_client())


def pod(name, namespace="default"):
    return {"metadata": {"name": name, "namespace": namespace}, "spec": {}, "status": {}}


def test_a_pod_is_found_by_name_and_namespace():
    world = world_with([pod("web", "other"), pod("web")])
    assert world.pod("web")["metadata"]["namespace"] == "default"
    assert world.pod("web", "other")["metadata"]["namespace"] == "other"


@pytest.mark.parametrize(("pods", "lacks"), [(None, "a cluster"), ([], "a pod named web")])
def test_a_missing_object_fails_the_check(pods, lacks):
    with pytest.raises(Missing) as raised:
        world_with(pods).pod("web")
    assert raised.value.expected == lacks


def test_any_kind_of_object_is_found_the_same_way():
    world = world_with([pod("web"), pod("web", "other"), {"metadata": {"name": "wide"}}])
    assert world.object("services", "web", "other")["metadata"]["namespace"] == "other"
    assert [
        endpoint_slice["metadata"]["name"] for endpoint_slice in world.objects("services", "")
    ] == ["wide"]
    with pytest.raises(Missing) as raised:
        world.object("services", "db")
    assert raised.value.expected == "db among the services"
    with pytest.raises(Missing):
        world_with(None).objects("services")
