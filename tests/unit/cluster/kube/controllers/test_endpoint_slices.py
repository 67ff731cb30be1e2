"""The EndpointSlice, mirroring and Endpoints controllers, behind the API server."""

import re

import pytest

from labkit.base.kubeapi.endpoint_slices import SLICES, endpoints_in
from labkit.cluster.control import View, Write
from labkit.cluster.kube.controllers.endpoint_slices import EndpointSliceController
from labkit.cluster.kube.controllers.owners import controller_reference
from labkit.cluster.kube.service_pods import slice_objects_of, slices_of
from labkit.cluster.kube.simulation import admitted
from labkit.cluster.kube.upgrade import upgrade_objects
from labkit.daemon.kube.controlplane.node_updates import NodeSet
from labkit.daemon.kube.proxy.services import services_of
from tests.support.simulation import simulate
from tests.unit.cluster.kube.slices import slice_of

WEB, ENDPOINTS = "services/default/web", "endpoints/default/web"
MANAGED_BY = "endpointslice.kubernetes.io/managed-by"
SELECTING = "spec: {selector: {app: web}, ports: [{port: 80, targetPort: http}]}"
SUBSET = "{addresses: [{ip: 192.0.2.%d}], ports: [{port: %d}]}"


def pod(number, port=8080):
    container = {"name": "c", "image": "x", "ports": [{"name": "http", "containerPort": port}]}
    conditions = [{"type": "Ready", "status": "True"}]
    value = {
        "metadata": {"name": f"p{number}", "namespace": "default", "labels": {"app": "web"}},
        "spec": {"containers": [container], "schedulerName": "none"},
        "status": {"phase": "Running", "podIP": f"10.244.0.{number}", "conditions": conditions},
    }
    return Write(f"pods/default/p{number}", value, 0)


async def commit(plane, *writes):
    await plane.cluster.commit(writes)
    await plane.settle()


def backends(plane):
    """Return where a node's kube-proxy sends the connections to the Service `web`."""
    objects = {key: obj for key, obj in NodeSet(plane.view, "n").take()["objects"].items() if obj}
    [web] = [entry for entry in services_of(objects) if entry.name.startswith("default/web:")]
    return sorted(f"{address}:{port}" for address, port in web.backends)


async def test_a_slice_has_a_generated_name_and_lives_as_long_as_its_service(plane):
    await plane.create(WEB, SELECTING)
    [placeholder] = slices_of(plane.view, "default/web")
    assert re.fullmatch(r"web-\w{5}", placeholder["metadata"]["name"])
    assert placeholder["metadata"]["labels"][MANAGED_BY] == "endpointslice-controller.k8s.io"
    await commit(plane, pod(2))
    [filled] = slices_of(plane.view, "default/web")
    assert filled["metadata"]["uid"] == placeholder["metadata"]["uid"]
    await plane.delete(f"{SLICES}/default/{filled['metadata']['name']}")
    assert backends(plane) == ["10.244.0.2:8080"]
    await plane.delete(WEB)
    assert slices_of(plane.view, "default/web") == []
    assert plane.view.get(ENDPOINTS) is None


async def test_a_service_that_is_deleted_in_the_foreground_gets_no_new_slice(plane):
    await plane.create(WEB, SELECTING)
    await commit(plane, pod(2))
    [owned] = slice_objects_of(plane.view, "default/web")
    await plane.patch(WEB, "metadata: {finalizers: [example.test/hold]}")
    await plane.delete(WEB)
    await plane.delete(owned.key)
    await plane.settle()
    assert plane.view.get(WEB) is not None
    assert slices_of(plane.view, "default/web") == []


async def test_a_named_port_resolves_for_each_pod(plane):
    await plane.create(WEB, SELECTING)
    await commit(plane, pod(2), pod(3, 9090), pod(4))
    assert backends(plane) == ["10.244.0.2:8080", "10.244.0.3:9090", "10.244.0.4:8080"]
    assert len(slices_of(plane.view, "default/web")) == 2
    await plane.delete("pods/default/p3")
    assert len(slices_of(plane.view, "default/web")) == 1


async def test_a_slice_holds_100_endpoints_and_a_pod_changes_only_its_own(plane):
    await commit(plane, *map(pod, range(2, 152)))
    await plane.create(WEB, SELECTING)
    before = slice_objects_of(plane.view, "default/web")
    assert sorted(len(obj.value["endpoints"]) for obj in before) == [50, 100]
    await plane.delete("pods/default/p10")
    assert sum(plane.view.get(obj.key).revision != obj.revision for obj in before) == 1


async def test_a_written_slice_carries_traffic_beside_the_generated_one(plane):
    fields = (
        "metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4, "
        "ports: [{port: 81}], endpoints: [{addresses: [192.0.2.7]}]"
    )
    assert await plane.create(f"{SLICES}/default/web", fields) == []
    await plane.create(WEB, SELECTING)
    await commit(plane, pod(2))
    assert backends(plane) == ["10.244.0.2:8080", "192.0.2.7:81"]
    await plane.delete(WEB)
    assert plane.view.get(f"{SLICES}/default/web") is not None


async def test_endpoints_written_before_their_service_stay_and_are_mirrored(plane):
    await plane.create(ENDPOINTS, f"subsets: [{SUBSET % (7, 81)}, {SUBSET % (8, 82)}]")
    assert slices_of(plane.view, "default/web") == []
    await plane.create(WEB, "spec: {ports: [{port: 80}]}")
    assert backends(plane) == ["192.0.2.7:81", "192.0.2.8:82"]
    label = "endpointslice.kubernetes.io/skip-mirror"
    await plane.patch(ENDPOINTS, f"metadata: {{labels: {{{label}: 'true'}}}}")
    assert backends(plane) == []
    await plane.delete(WEB)
    assert plane.view.get(ENDPOINTS) is None


@pytest.mark.parametrize("is_mirrored", [False, True])
async def test_the_slice_of_an_earlier_release_is_taken_over_without_a_gap(plane, is_mirrored):
    await plane.create(
        ENDPOINTS, "subsets: [{addresses: [{ip: 10.244.0.2}], ports: [{port: 8080}]}]"
    )
    await commit(plane, pod(2))
    await plane.create(WEB, "spec: {ports: [{port: 80}]}" if is_mirrored else SELECTING)
    [stored] = slice_of("web", "10.244.0.2", ports=[{"port": 8080}]).values()
    stored["metadata"]["ownerReferences"] = [controller_reference(plane.view.value(WEB))]
    stored["metadata"]["labels"][MANAGED_BY] = (
        "endpointslicemirroring-controller.k8s.io" if is_mirrored else "endpointslice-controller"
    )
    seen = []
    plane.cluster.subscribe(lambda _: seen.append(backends(plane)))
    [generated] = slice_objects_of(plane.view, "default/web")
    old_view, key = View(), f"{SLICES}/default/web"
    old_view.put(key, stored, 1)
    for changed in upgrade_objects(old_view):
        stored = changed[key]
    await commit(plane, Write(key, stored, 0), Write(generated.key, None))
    [current] = slices_of(plane.view, "default/web")
    assert current["metadata"]["generateName"] == "web-"
    assert current["metadata"]["labels"] == generated.value["metadata"]["labels"]
    assert {tuple(addresses) for addresses in seen} == {("10.244.0.2:8080",)}


@pytest.mark.parametrize("seed", range(8))
def test_slices_follow_their_pods_under_faults(seed):
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}]}
    metadata = {"name": "web", "namespace": "default"}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}
    world = simulate(
        {"manager": lambda: {"endpoint-slice-controller": EndpointSliceController()}},
        seed,
        admit=admitted,
        events=[
            (0.0, lambda _: [pod(2, 9090)]),
            (1.0, lambda _: [Write(WEB, service, 0)]),
            (1.1, lambda _: [pod(3), pod(4)]),
            (2.0, lambda _: [Write("pods/default/p2", None)]),
        ],
        seconds=5.0,
    )
    [endpoint_slice] = slices_of(world.truth, "default/web")
    assert [endpoint.pod for endpoint in endpoints_in([endpoint_slice])] == ["p3", "p4"]
