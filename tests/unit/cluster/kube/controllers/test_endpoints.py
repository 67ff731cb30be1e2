"""What Endpoints and EndpointSlices say about a pod.

It follows kubernetes.io/docs/concepts/services-networking/endpoint-slices and the API reference.
"""

import pytest

from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.cluster.kube.controllers.endpoint_slices import (
    EndpointSliceController,
    EndpointSliceMirroringController,
)
from labkit.cluster.kube.controllers.endpoints import EndpointsController
from tests.unit.cluster.kube.controllers.kit import Store, pod_spec

WEB, ENDPOINTS, POD = "services/default/web", "endpoints/default/web", "pods/default/p"


def serve(fields="ports: [{port: 80, targetPort: 8080}]"):
    store = Store(EndpointsController(), EndpointSliceController())
    store.create(
        WEB, f"metadata: {{labels: {{team: a}}}}, spec: {{selector: {{app: a}}, {fields}}}"
    )
    store.create(
        POD, f"metadata: {{labels: {{app: a}}}}, {pod_spec()}, status: {{podIP: 10.0.0.2}}"
    )
    store.run(POD)
    return store


def test_endpoints_list_a_ready_pod_with_its_target_port():
    store = serve()
    target = {
        "kind": "Pod",
        "namespace": "default",
        "name": "p",
        "uid": store[POD]["metadata"]["uid"],
    }
    assert store[ENDPOINTS]["subsets"] == [
        {
            "addresses": [{"ip": "10.0.0.2", "nodeName": "n", "targetRef": target}],
            "ports": [{"port": 8080, "protocol": "TCP"}],
        }
    ]
    assert store[ENDPOINTS]["metadata"]["labels"]["team"] == "a"


@pytest.mark.parametrize(
    ("is_ready", "is_deleted", "publishes", "fields", "is_ready_endpoint"),
    [
        (False, False, False, ["notReadyAddresses"], False),
        (False, False, True, ["addresses"], True),
        (True, True, False, [], False),
        (True, True, True, ["addresses"], True),
    ],
)
def test_an_unready_or_terminating_pod_gets_traffic_only_if_the_service_publishes_it(
    is_ready, is_deleted, publishes, fields, is_ready_endpoint
):
    store = serve(f"ports: [{{port: 80}}], publishNotReadyAddresses: {publishes}")
    store.run(POD, ready=is_ready)
    if is_deleted:
        store.delete(POD)
    subsets = store[ENDPOINTS].get("subsets", ())
    assert [field for subset in subsets for field in subset if field != "ports"] == fields
    [key] = store.list(SLICES)
    [endpoint] = store[key]["endpoints"]
    assert endpoint["conditions"] == {
        "ready": is_ready_endpoint,
        "serving": is_ready,
        "terminating": is_deleted,
    }


@pytest.mark.parametrize(
    ("fields", "is_listed"),
    [("ports: [{port: 80, targetPort: http}]", False), ("clusterIP: None", True)],
)
def test_a_pod_without_ports_is_listed_only_by_a_service_without_ports(fields, is_listed):
    assert bool(serve(fields)[ENDPOINTS].get("subsets")) is is_listed


def test_a_new_pod_joins_the_slice_that_has_room():
    store = serve()
    store.create(
        f"{POD}2", f"metadata: {{labels: {{app: a}}}}, {pod_spec()}, status: {{podIP: 10.0.0.3}}"
    )
    assert [len(store[key]["endpoints"]) for key in store.list(SLICES)] == [2]


def test_managed_endpoints_without_a_service_are_deleted():
    store = Store(EndpointsController())
    managed = "endpoints.kubernetes.io/managed-by: endpoint-controller"
    store.create(ENDPOINTS, f"metadata: {{labels: {{{managed}}}}}")
    assert ENDPOINTS not in store


def test_mirroring_keeps_readiness_and_hostnames():
    store = Store(EndpointSliceMirroringController())
    store.create(WEB, "spec: {ports: [{port: 80}]}")
    ready = "addresses: [{ip: 192.0.2.1, hostname: a}]"
    store.create(ENDPOINTS, f"subsets: [{{{ready}, notReadyAddresses: [{{ip: 192.0.2.2}}]}}]")
    [key] = store.list(SLICES)
    assert store[key]["addressType"] == "IPv4"
    assert store[key]["endpoints"] == [
        {"addresses": ["192.0.2.1"], "conditions": {"ready": True}, "hostname": "a"},
        {"addresses": ["192.0.2.2"], "conditions": {"ready": False}},
    ]
