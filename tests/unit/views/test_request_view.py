"""The request view: a way told from packets, and what is missing between a Service and pods."""

import re
from types import SimpleNamespace

import pytest

from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, HTTP_ROUTES
from labkit.client.diagnosis.kube_facts import cluster_of
from labkit.client.diagnosis.kube_services import no_endpoints
from labkit.views.common.diagram import NET
from labkit.views.common.frames import describe, still
from labkit.views.request.picture import read, request_story
from labkit.views.request.state import (
    MissingLink,
    endpoints_of,
    legs_of,
    missing_link,
    outcome_of,
    services_at,
)
from tests.unit.cluster.kube.slices import slice_of

WEB, NGINX, API = "10.244.1.2", "10.244.0.4", "10.244.0.3"
NAMES = {WEB: "web-x", NGINX: "nginx-y", API: "api-z"}


def hop(location, direction, source, target):
    kind = "container" if "/" in location else "host"
    headers = {"ip": {"src": source, "dst": target}, "l4": {"src_port": 4000, "dst_port": 80}}
    return {"place": {"name": location, "kind": kind}, "direction": direction, "headers": headers,
            "changes": [], "at_ns": 0}  # fmt: skip


def flow(at, *hops, opening="GET / HTTP/1.1", flags=("PSH", "ACK"), protocol="TCP"):
    return {"started_ns": at, "hops": hops, "payload": {"opening": opening}, "answer": None,
            "tcp_flags": list(flags), "protocol": protocol, "arrived": True}  # fmt: skip


def test_a_request_through_an_ingress_has_two_legs():
    service = {
        "metadata": {"namespace": "edge", "name": "door"},
        "spec": {"clusterIPs": ["10.96.1.1"]},
    }
    probe = flow(0, hop("one", "out", "10.244.0.1", API), hop("one/api-z", "in", "10.244.0.1", API))
    first = flow(
        1,
        hop("one/api-z", "out", API, "10.96.1.1"),
        hop("one", "in", API, "10.96.1.1"),
        hop("one", "out", API, NGINX),
        hop("one/nginx-y", "in", API, NGINX),
    )
    second = flow(
        2,
        hop("one/nginx-y", "out", NGINX, WEB),
        hop("one", "in", NGINX, WEB),
        hop("two", "in", NGINX, WEB),
        hop("two/web-x", "in", NGINX, WEB),
    )
    legs = legs_of([probe, first, second, {**probe, "started_ns": 3}], set())
    assert legs == [first, second]
    story = request_story(legs, services_at([service]), NAMES)
    captions = [frame.say for frame in story["frames"]]
    assert captions == [
        "api-z sends to the address of Service edge/door: GET / HTTP/1.1",
        (
            "10.96.1.1:80 stands for Service edge/door. A rule on one replaces it with the "
            "address of nginx-y (DNAT)."
        ),
        "nginx-y reads the host and path, and proxies the request to web-x.",
        "one forwards the packet to web-x.",
        "two forwards the packet to web-x.",
        "web-x receives the request.",
    ]
    assert "through a proxy" in describe(story)
    assert "<svg" in still(story, lines=6)


def test_a_request_follows_a_route_that_rewrites_its_path():
    def route(name, backend, accepted):
        conditions = [{"type": "Accepted", "status": accepted}]
        return {
            "metadata": {"namespace": "default", "name": name},
            "spec": {"rules": [{"backendRefs": [{"name": backend}]}]},
            "status": {"parents": [{"parentRef": {"name": "edge"}, "conditions": conditions}]},
        }

    metadata = {
        "namespace": "default",
        "name": "edge-nginx",
        "labels": {GATEWAY_NAME_LABEL: "edge"},
    }
    sent = hop("one/api-z", "out", API, "10.96.1.1"), hop("one/nginx-y", "in", API, NGINX)
    proxied = hop("one/nginx-y", "out", NGINX, WEB), hop("one/web-x", "in", NGINX, WEB)
    flows = [flow(1, *sent, opening="GET /shop HTTP/1.1"), flow(2, *proxied)]
    slices = slice_of("edge-nginx", NGINX, ports=[{"port": 80}]) | slice_of("web", WEB)
    slices = slice_of("all", WEB, API) | slices
    routes = [route("shop", "web", "True"), route("old", "web", "False"), route("x", "api", "True")]
    responses = {
        "services": [{"metadata": metadata, "spec": {"clusterIPs": ["10.96.1.1"]}}],
        "pods": [],
        SLICES: list(slices.values()),
        HTTP_ROUTES: routes,
        "captures": [{"id": "1", "kind": "pods"}],
        "flows": {"flows": flows, "names": NAMES},
    }
    story = read(SimpleNamespace(json=lambda _, path: responses[path.rpartition("/")[2]]), [])
    assert story["frames"][2].say == (
        "The proxy of Gateway default/edge follows HTTPRoute shop to Service default/web, "
        "and rewrites the path to /."
    )
    assert "through Gateway default/edge" in describe(story)
    assert all(text in still(story, lines=0) for text in (">HTTPRoute shop<", "Endpoints now: 1"))


def test_every_endpoint_is_drawn_and_the_chosen_one_is_marked():
    def request(at, pod):
        sent = hop("one/api-z", "out", API, "10.96.1.1")
        return flow(at, sent, hop("one/web", "in", API, pod))

    flows = [request(1, WEB), request(2, NGINX), request(3, WEB)]
    services, legs = {"10.96.1.1": "default/web"}, legs_of(flows, set())
    objects = [
        *slice_of("other", WEB).values(),
        *slice_of("web", NGINX, WEB, {"ip": "10.244.9.9", "conditions": {"ready": False}}).values(),
    ]
    backends = endpoints_of(legs, flows, objects, services)
    counted = [(backend.address, backend.is_ready, backend.requests) for backend in backends]
    assert counted == [(NGINX, True, 1), (WEB, True, 2), ("10.244.9.9", False, 0)]
    svg = still(request_story(legs, services, NAMES, backends))
    for label in (">1 captured request<", ">chosen · 2 captured requests<", ">not ready"):
        assert svg.count(label) == 1


def test_a_packet_passes_through_nodes_and_only_the_replaced_address_is_pink():
    hops = (
        hop("one/api-z", "out", API, "10.96.1.1"),
        hop("one", "in", API, "10.96.1.1"),
        hop("one", "out", API, WEB),
        hop("two", "in", API, WEB),
        hop("two/web-x", "in", API, WEB),
    )
    story = request_story([flow(1, *hops)], {"10.96.1.1": "default/web"}, NAMES)
    path = story["parts"][story["frames"][0].things[0].part]
    labels = re.findall(r">([^<>]+)</text>", path)
    assert not [label for label in labels if label.startswith("Service")]
    on_first_node = labels[labels.index("Node one") : labels.index("Node two")]
    assert {"Rule for default/web", "10.96.1.1:80", f"→ {WEB}:80"} <= set(on_first_node)
    assert path.count(f'fill="{NET}"') == 1
    assert min(map(float, re.findall(r'font-size="([\d.]+)"', "".join(story["parts"])))) >= 12


def test_a_selector_that_matches_nothing_is_the_missing_link():
    metadata = {"namespace": "default", "name": "web"}
    service = {"kind": "Service", "metadata": metadata, "spec": {"selector": {"app": "wbe"}}}
    pod = {"metadata": {"namespace": "default", "name": "web-x", "labels": {"app": "web"}}}
    cluster = cluster_of([pod])
    assert "app=wbe, matches no Pod; web-x has app=web" in no_endpoints(cluster, service).text
    assert missing_link(cluster, service) == MissingLink(
        selector="app=wbe", pods=[], near=["app=web"]
    )
    service["spec"]["selector"] = {"app": "web"}
    assert "has no ready Pod" in no_endpoints(cluster, service).text
    assert missing_link(cluster, service).pods == ["web-x"]


def test_a_dropped_request_replaces_an_earlier_success_and_chooses_no_endpoint():
    sent = hop("one/api-z", "out", API, "10.96.1.1"), hop("one", "in", API, "10.96.1.1")
    success = flow(1, *sent, hop("one/web-x", "in", API, WEB))
    flows = [success, flow(2, *sent, opening="", flags=["SYN"])]
    services, legs = {"10.96.1.1": "default/web"}, legs_of(flows, {WEB, "10.96.1.1"})
    backends = endpoints_of(legs, flows, list(slice_of("web", WEB).values()), services)
    story = request_story(legs, services, NAMES, backends, outcome=outcome_of(legs[0], flows))
    assert [frame.say for frame in story["frames"]] == [
        "api-z sends to the address of Service default/web: a TCP connection to port 80",
        "one receives the packet.",
        "It was last seen on one. No reply was captured.",
    ]
    assert "chosen" not in still(story)


@pytest.mark.parametrize(
    ("protocol", "flags", "reply_flags", "expected"),
    [
        ("TCP", ["SYN"], ["SYN", "ACK"], ("The connection was accepted.", False)),
        ("TCP", ["SYN"], ["RST", "ACK"], ("The connection was refused.", True)),
        ("UDP", [], [], ("It was answered.", False)),
    ],
)
def test_a_request_that_is_not_http_ends_as_its_reply_shows(protocol, flags, reply_flags, expected):
    hops = hop("one/api-z", "out", API, WEB), hop("one/web-x", "in", API, WEB)
    back = hop("one/web-x", "out", WEB, API)
    back["headers"]["l4"] = {"src_port": 80, "dst_port": 4000}
    request = flow(1, *hops, opening="", flags=flags, protocol=protocol)
    flows = [request, flow(2, back, opening="", flags=reply_flags, protocol=protocol)]
    assert legs_of(flows, set()) == [request]
    assert outcome_of(request, flows)[:2] == expected
