"""The request view follows a Service or a route only if it leads to nothing but Pods."""

import pytest

from labkit.base.errors import Conflict
from labkit.base.kubeapi.gateway_api import GATEWAYS
from labkit.client.diagnosis.kube_facts import cluster_of, key_of
from labkit.client.diagnosis.service_backends import backend_pods, other_backends, resolve_alias
from labkit.cluster.kube.controllers.gateway_service import service_key
from labkit.views.request.sending import plan_request
from labkit.views.subjects import Subject
from tests.unit.cluster.kube.slices import slice_of


def named(name, **spec):
    return {"metadata": {"name": name, "namespace": "default"}, "spec": spec}


POD = named("web") | {"status": {"podIP": "10.244.0.2"}}
INSIDE, MIXED = named("inside", type="ClusterIP"), named("mixed", type="ClusterIP")


@pytest.fixture
def cluster():
    listeners = [
        {"name": "plain", "port": 80, "protocol": "HTTP"},
        {"name": "secure", "port": 443, "protocol": "HTTPS", "hostname": "shop.test"},
    ]
    gateway = named("edge", listeners=listeners)
    proxy = named("edge-nginx", ports=[{"port": port, "protocol": "TCP"} for port in (80, 443)])
    proxy["status"] = {"loadBalancer": {"ingress": [{"ip": "192.168.111.2"}]}}
    objects = {key_of("services", service): service for service in (INSIDE, MIXED)}
    objects |= {key_of(GATEWAYS, gateway): gateway, service_key(gateway): proxy}
    objects |= slice_of("inside", "10.244.0.2") | slice_of("mixed", "10.244.0.2", "192.0.2.7")
    cluster = cluster_of([POD])
    for key, obj in objects.items():
        cluster.view.put(key, obj, 1)
    return cluster


def route_to(*backends):
    rules = [{"backendRefs": [{"name": name} for name in backends]}]
    route = named("shop", parentRefs=[{"name": "edge", "sectionName": "secure"}], rules=rules)
    return Subject("HTTPRoute", "shop", "httproute/shop", obj=route)


def test_manual_endpoints_are_followed_only_if_all_are_pods(cluster):
    assert backend_pods(cluster, INSIDE) == [POD]
    assert other_backends(cluster, INSIDE) is None
    assert other_backends(cluster, MIXED).explanation.endswith("not Pods: 192.0.2.7.")


def test_an_alias_is_followed_only_to_a_service_of_the_cluster(cluster):
    alias = named("db", type="ExternalName", externalName="inside.default.svc.cluster.local")
    assert resolve_alias(cluster, alias) == INSIDE
    alias["spec"] |= {"externalName": "inside.default.test", "selector": {"app": "web"}}
    assert other_backends(cluster, resolve_alias(cluster, alias)).names == ["inside.default.test"]


def test_a_route_is_requested_at_the_listener_that_it_names(cluster):
    request = plan_request(cluster, route_to("inside"), 0)
    assert (request["host"], request["port"], request["tls"]) == ("shop.test", 443, True)


def test_no_request_takes_a_rule_of_which_any_backend_is_outside(cluster):
    with pytest.raises(Conflict, match="leads to Pods"):
        plan_request(cluster, route_to("inside", "mixed"), 0)
