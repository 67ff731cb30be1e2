"""The addresses of LoadBalancer Services.

It follows "type: LoadBalancer" in kubernetes.io/docs/concepts/services-networking/service, with the
events and the layer 2 mode of MetalLB.
"""

import pytest

from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.cluster.kube.apiserver.unenforceable import SOURCE_RANGES_ANNOTATION
from labkit.cluster.kube.controllers.load_balancer import (
    LoadBalancerController,
    announcing_nodes,
    load_balancer_ip,
)
from labkit.cluster.kube.kubelet.hollow import HOLLOW_LABEL
from tests.unit.cluster.kube.controllers.kit import Store

WEB, API = "services/default/web", "services/default/api"
FIRST, SECOND = "192.168.111.1", "192.168.111.2"


@pytest.fixture
def store():
    store = Store(LoadBalancerController())
    store.create(WEB, "spec: {type: LoadBalancer}")
    return store


def test_each_service_gets_an_address_and_keeps_it(store):
    store.create(API, "spec: {type: LoadBalancer}")
    store.delete(WEB)
    assert store[API]["status"] == {"loadBalancer": {"ingress": [{"ip": SECOND, "ipMode": "VIP"}]}}
    assert store.messages("IPAllocated") == [f'Assigned IP ["{ip}"]' for ip in (FIRST, SECOND)]


@pytest.mark.parametrize("requested", [FIRST, "192.0.2.1"])
def test_an_address_that_is_taken_or_outside_the_pool_is_refused(store, requested):
    store.create(API, f"spec: {{type: LoadBalancer, loadBalancerIP: {requested}}}")
    assert load_balancer_ip(store[API]) == ""
    assert requested in store.messages("AllocationFailed")[0]


@pytest.mark.parametrize(
    ("change", "address"), [("type: ClusterIP", ""), (f"loadBalancerIP: {SECOND}", SECOND)]
)
def test_an_address_that_is_given_up_goes_to_the_service_that_waits_for_it(store, change, address):
    store.create(API, f"spec: {{type: LoadBalancer, loadBalancerIP: {FIRST}}}")
    store.patch(WEB, f"spec: {{{change}}}")
    assert [load_balancer_ip(store[key]) for key in (WEB, API)] == [address, FIRST]


@pytest.mark.parametrize(
    "ranges",
    [
        "spec: {{loadBalancerSourceRanges: [{}]}}",
        "metadata: {{annotations: {{" + SOURCE_RANGES_ANNOTATION + ": '{}'}}}}",
    ],
)
def test_a_service_has_no_address_while_it_limits_its_clients(store, ranges):
    store.patch(WEB, ranges.format("203.0.113.0/24"))
    assert load_balancer_ip(store[WEB]) == ""
    assert "NetworkPolicy" in store.messages("AllocationFailed")[0]
    store.create(API, "spec: {type: LoadBalancer}")
    assert [load_balancer_ip(store[key]) for key in (WEB, API)] == ["", FIRST]
    store.patch(WEB, ranges.format("203.0.113.0/24, 0.0.0.0/0"))
    assert load_balancer_ip(store[WEB]) == SECOND


def test_a_service_of_another_class_is_left_to_its_controller(store):
    store.create(API, "spec: {type: LoadBalancer, loadBalancerClass: a.test/b}")
    assert load_balancer_ip(store[API]) == ""
    store.patch(API, "status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}")
    assert load_balancer_ip(store[API]) == "192.0.2.1"


@pytest.mark.parametrize(("policy", "node"), [("Cluster", "c"), ("Local", "d")])
def test_a_ready_real_node_announces_the_address(store, policy, node):
    for name in "abcd":
        store.create(
            f"nodes/{name}", f"status: {{conditions: [{{type: Ready, status: '{name != 'a'}'}}]}}"
        )
    store.patch("nodes/b", f"metadata: {{labels: {{{HOLLOW_LABEL}: 'true'}}}}")
    store.create(
        f"{SLICES}/default/web",
        "metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4, "
        "endpoints: [{addresses: [10.0.0.2], nodeName: d}]",
    )
    store.patch(WEB, f"spec: {{externalTrafficPolicy: {policy}}}")
    assert announcing_nodes(store.view) == {FIRST: node}
