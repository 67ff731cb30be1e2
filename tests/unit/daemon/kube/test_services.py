"""What Services mean for a node: where their addresses lead, what their names are."""

import asyncio
from ipaddress import IPv4Address

import pytest

from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.cluster.control import View, Write
from labkit.cluster.kube.apiserver.admission import drop_stale_node_ports
from labkit.cluster.kube.controllers.endpoints import EndpointsController
from labkit.cluster.kube.controllers.load_balancer import (
    LoadBalancerController,
    announcing_nodes,
    load_balancer_ip,
)
from labkit.cluster.kube.simulation import admitted
from labkit.daemon.kube.proxy.cluster_dns import ClusterDns, ClusterNames
from labkit.daemon.kube.proxy.services import (
    has_endpoints_for,
    host_ports,
    published_ports,
    services_of,
    source_ip_ports,
)
from labkit.host.network.dns import wire
from labkit.host.network.dns.server import make_sockets
from labkit.host.network.firewall.services import Backend, Frontend
from tests.support.simulation import simulate
from tests.unit.cluster.kube.slices import slice_of


def service(**spec):
    spec = {"selector": {"app": "web"}, "clusterIPs": ["10.96.7.7"], **spec}
    metadata = {"name": "web", "namespace": "default"}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def pod(name, address, *, ready=True, app="web"):
    condition = {"type": "Ready", "status": str(ready)}
    port = {"containerPort": 8080, "name": "http"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "uid": name, "labels": {"app": app}},
        "spec": {"nodeName": "n", "containers": [{"name": "c", "ports": [port]}]},
        "status": {"phase": "Running", "podIP": address, "conditions": [condition]},
    }


def endpoints(view):
    """After the controller has looked at every service."""
    for write in EndpointsController().reconcile(view, "services/default/web", 0).writes:
        if write.key.startswith("endpoints/"):
            return write.value["subsets"]
    return None


def test_ready_pods_serve_at_the_port_of_that_name():
    view = View()
    view.put("services/default/web", service(ports=[{"port": 80, "targetPort": "http"}]), 1)
    view.put("pods/default/a", pod("a", "10.244.0.2"), 2)
    view.put("pods/default/b", pod("b", "10.244.1.2", ready=False), 3)
    view.put("pods/default/c", pod("c", "10.244.1.3", app="other"), 4)
    terminating = pod("d", "10.244.1.4")
    terminating["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    view.put("pods/default/d", terminating, 5)
    [subset] = endpoints(view)
    assert [item["ip"] for item in subset["addresses"]] == ["10.244.0.2"]
    assert [item["ip"] for item in subset["notReadyAddresses"]] == ["10.244.1.2"]
    assert subset["ports"] == [{"port": 8080, "protocol": "TCP"}]


def test_cluster_ip_and_node_port_map_to_the_services_endpoints():
    ports = [{"port": 80, "nodePort": 30080, "protocol": "TCP"}]
    objects = {
        "services/default/web": service(ports=ports),
        **slice_of("web", "10.244.0.2", ports=[{"port": 8080}]),
    }
    inside, outside = services_of(objects)
    assert inside.frontends == {Frontend(IPv4Address("10.96.7.7"), "tcp", 80)}
    assert outside.frontends == {Frontend(None, "tcp", 30080)}
    assert inside.backends == outside.backends == (Backend(IPv4Address("10.244.0.2"), 8080),)


def test_external_traffic_policy_local_uses_only_the_nodes_own_pods():
    ports = [{"port": 80, "nodePort": 30080}]
    addresses = [
        {"ip": f"10.244.{number}.2", "nodeName": name} for number, name in enumerate(("one", "two"))
    ]
    objects = {
        "services/default/web": service(ports=ports, externalTrafficPolicy="Local"),
        **slice_of("web", *addresses, ports=[{"port": 80}]),
    }
    inside, outside = services_of(objects, "two")
    assert len(inside.backends) == 2
    assert outside.backends == (Backend(IPv4Address("10.244.1.2"), 80),)
    assert source_ip_ports(objects) == {80, 30080}
    assert [port.port for port in published_ports(objects, "two")] == [30080]
    assert not published_ports(objects, "three")


def test_a_host_port_maps_to_its_pod():
    obj = pod("a", "10.244.0.2")
    obj["spec"]["containers"][0]["ports"][0]["hostPort"] = 9090
    [mapping] = host_ports([(obj, "10.244.0.2"), (pod("b", ""), "")])
    assert mapping.frontends == {Frontend(None, "tcp", 9090)}
    assert mapping.backends == (Backend(IPv4Address("10.244.0.2"), 8080),)


def test_dns_resolves_services_and_the_pods_of_headless_services():
    names = ClusterNames()
    unready = {"ip": "10.244.0.4", "conditions": {"ready": False}}
    names.objects = {
        "services/default/web": service(),
        "services/default/db": service(clusterIPs=["None"]),
        **slice_of("db", {"ip": "10.244.0.2", "hostname": "db-0"}, "10.244.0.3", unready),
    }
    zone = "default.svc.cluster.local"
    assert names.addresses(f"web.{zone}") == [IPv4Address("10.96.7.7")]
    assert names.addresses(f"db.{zone}.") == [IPv4Address("10.244.0.2"), IPv4Address("10.244.0.3")]
    assert names.addresses(f"db-0.db.{zone}") == [IPv4Address("10.244.0.2")]
    assert names.addresses("10-244-0-9.default.pod.cluster.local") == [IPv4Address("10.244.0.9")]
    assert names.addresses(f"nope.{zone}") is None
    assert names.addresses("example.com") is None
    assert names.addresses(f"10-244-0-3.db.{zone}") == [IPv4Address("10.244.0.3")]
    assert names.name_of(IPv4Address("10.244.0.2")) == f"db-0.db.{zone}"
    assert names.name_of(IPv4Address("10.96.7.7")) == f"web.{zone}"


def ask(objects, name, kind=wire.A, outside=None):
    """What the cluster's name server says: (status, answers)."""
    names = ClusterNames()
    names.objects = objects
    data = wire.query(7, name, kind)
    question = wire.read_question(data)

    async def work():
        server = ClusterDns(make_sockets("127.0.0.1", 0), names, outside)
        try:
            return server.answer(question, 512) or await server._query_upstream(data, question)
        finally:
            server.close()

    message = wire.decode(asyncio.run(work()))
    return wire.RCODES[message.rcode], [(answer.name, answer.text) for answer in message.answers]


def test_dns_resolves_named_ports_and_external_name_services():
    zone = "default.svc.cluster.local"
    objects = {
        "services/default/web": service(ports=[{"name": "http", "port": 80}]),
        "services/default/db": service(clusterIPs=["None"]),
        **slice_of("db", "10.244.0.2", ports=[{"name": "http", "port": 8080}]),
        "services/default/near": service(type="ExternalName", externalName=f"web.{zone}"),
        "services/default/far": service(type="ExternalName", externalName="www.example.com"),
        "services/default/back": service(type="ClusterIP", externalName="www.example.com"),
    }
    assert ask(objects, f"_http._tcp.web.{zone}", wire.SRV) == (
        "NOERROR",
        [(f"_http._tcp.web.{zone}", f"0 100 80 web.{zone}")],
    )
    [(_, text)] = ask(objects, f"_http._tcp.db.{zone}", wire.SRV)[1]
    assert text == f"0 100 8080 10-244-0-2.db.{zone}"
    assert ask(objects, f"_dns._tcp.web.{zone}", wire.SRV) == ("NXDOMAIN", [])
    assert ask(objects, f"web.{zone}", wire.AAAA) == ("NOERROR", [])
    assert ask(objects, f"web.{zone}.{zone}") == ("NXDOMAIN", [])
    assert ask(objects, f"back.{zone}") == ("NOERROR", [(f"back.{zone}", "10.96.7.7")])
    near = [(f"near.{zone}", f"web.{zone}"), (f"web.{zone}", "10.96.7.7")]
    assert ask(objects, f"near.{zone}") == ("NOERROR", near)

    async def outside(data):
        question = wire.read_question(data)
        assert question.name == "www.example.com"
        return wire.answer(question, 0, [wire.address_record(IPv4Address("192.0.2.1"))])

    far = [(f"far.{zone}", "www.example.com"), ("www.example.com", "192.0.2.1")]
    assert ask(objects, f"far.{zone}", outside=outside) == ("NOERROR", far)


def test_terminating_endpoints_serve_only_while_no_other_is_ready():
    def terminating(ip, serving):
        return {"ip": ip, "conditions": {"ready": False, "serving": serving, "terminating": True}}

    objects = {"services/default/web": service(ports=[{"port": 80}])}
    ending = terminating("10.244.0.2", True), terminating("10.244.0.3", False)
    objects |= slice_of("web", *ending, ports=[{"port": 80}])
    assert next(services_of(objects)).backends == (Backend(IPv4Address("10.244.0.2"), 80),)
    objects |= slice_of("web", "10.244.0.4", ports=[{"port": 80}], suffix="other")
    assert next(services_of(objects)).backends == (Backend(IPv4Address("10.244.0.4"), 80),)


def balanced(name, **spec):
    spec = {"type": "LoadBalancer", "ports": [{"port": 80}], **spec}
    metadata = {"name": name, "namespace": "default"}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def test_each_balancer_has_an_address_of_its_own_under_faults():
    def put(name, **spec):
        return lambda _: [Write(f"services/default/{name}", balanced(name, **spec), 0)]

    def drop(view):
        key = "services/default/a"
        return [Write(key, {"spec": {"type": "ClusterIP"}}, None)]

    for seed in range(10):
        world = simulate(
            {"manager": lambda: {"service-controller": LoadBalancerController()}},
            seed,
            admit=admitted,
            events=[
                (0.0, put("a")),
                (0.0, put("b", loadBalancerIP="192.168.111.9")),
                (1.0, put("c")),
                (1.0, put("d", loadBalancerIP="192.168.111.9")),
                (5.0, drop),
            ],
        )
        addresses = {
            name: load_balancer_ip(world.truth.value(f"services/default/{name}")) for name in "abcd"
        }
        assert addresses["a"] == addresses["d"] == ""
        assert addresses["b"] == "192.168.111.9"
        assert addresses["c"].startswith("192.168.111.")
        assert addresses["c"] != addresses["b"]


def test_one_ready_node_announces_a_load_balancer_address():
    view = View()
    for number, name in enumerate(("one", "two", "three")):
        conditions = [{"type": "Ready", "status": str(name != "one")}]
        view.put(
            f"nodes/{name}",
            {"metadata": {"name": name}, "status": {"conditions": conditions}},
            number + 1,
        )
    status_patch = {"status": {"loadBalancer": {"ingress": [{"ip": "192.168.111.1"}]}}}
    view.put("services/default/a", balanced("a") | status_patch, 5)
    assert announcing_nodes(view) == {"192.168.111.1": "three"}
    view.put("services/default/a", balanced("a", externalTrafficPolicy="Local") | status_patch, 6)
    view.put(*slice_of("a", {"ip": "10.244.0.2", "nodeName": "two"}).popitem(), 7)
    assert announcing_nodes(view) == {"192.168.111.1": "two"}


def test_endpoints_follow_their_pods_under_faults():
    def remove(view):
        return [Write("pods/default/a", None, view.get("pods/default/a").revision)]

    def put(obj, kind):
        return lambda _: [Write(f"{kind}/default/{obj['metadata']['name']}", obj, 0)]

    for seed in range(10):
        world = simulate(
            {"manager": lambda: {"endpoint-controller": EndpointsController()}},
            seed,
            admit=admitted,
            events=[
                (0.0, put(pod("a", "10.244.0.2"), "pods")),
                (1.0, put(service(ports=[{"port": 80}]), "services")),
                (2.0, put(pod("b", "10.244.0.3"), "pods")),
                (9.0, remove),
            ],
        )
        [subset] = world.truth.value("endpoints/default/web")["subsets"]
        assert [item["ip"] for item in subset["addresses"]] == ["10.244.0.3"]


def test_changing_to_cluster_ip_drops_the_unchanged_node_ports():
    def typed(kind, port=30080):
        ports = [{"port": 80, **({"nodePort": port} if port else {})}]
        return {"spec": {"type": kind, "ports": ports}}

    assert drop_stale_node_ports(typed("NodePort"), typed("ClusterIP")) == typed("ClusterIP", None)
    assert drop_stale_node_ports(typed("LoadBalancer"), typed("ClusterIP")) == typed(
        "ClusterIP", None
    )
    for before, after in (
        (typed("NodePort"), typed("LoadBalancer")),
        (typed("NodePort"), typed("ClusterIP", 30090)),
        (typed("ClusterIP", None), typed("ClusterIP", 30080)),
    ):
        assert drop_stale_node_ports(before, after) == after


@pytest.mark.parametrize(
    ("namespace", "app", "address", "expected"),
    [
        ("default", "web", "10.244.0.2", True),
        ("default", "web", "10.244.0.3", False),  # listed, but not as ready
        ("default", "web", "10.244.0.4", False),
        ("default", "db", "10.244.0.4", True),
        ("other", "web", "10.244.0.4", True),
    ],
)
def test_a_selected_pod_needs_a_ready_endpoint_at_its_address(namespace, app, address, expected):
    objects = {
        "services/default/web": {"spec": {"selector": {"app": "web"}}},
        "services/default/manual": {"spec": {}},
        f"{SLICES}/default/web-1": {
            "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
            "addressType": "IPv4",
            "endpoints": [
                {"addresses": ["10.244.0.2"]},
                {"addresses": ["10.244.0.3"], "conditions": {"ready": False}},
            ],
        },
    }
    metadata = {"namespace": namespace, "labels": {"app": app}}
    pod = {"metadata": metadata, "status": {"podIP": address}}
    assert has_endpoints_for(objects, [pod]) is expected
