"""The status of Gateways and HTTPRoutes, behind the API server. tests/lab sends the requests."""

import base64

import pytest

from labkit.base.kubeapi.gateway_api import (
    CONTROLLER_NAME,
    GATEWAY_CLASSES,
    GATEWAYS,
    HTTP_ROUTES,
    REFERENCE_GRANTS,
)
from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.kube.apiserver.printers.table import cells_of
from labkit.cluster.kube.ingress.manifests import DEPLOYMENT, SECRET
from labkit.commands.lab.gateway_crds import definitions
from tests.unit.cluster.kube.control_plane import ControlPlane

pytestmark = pytest.mark.long

GATEWAY, ROUTE = f"{GATEWAYS}/default/edge", f"{HTTP_ROUTES}/default/shop"
SERVICE = "services/default/edge-nginx"
HTTP = "{name: http, port: 80, protocol: HTTP, hostname: '*.test'}"
PARENT, TO_WEB = "parentRefs: [{name: edge}]", "backendRefs: [{name: web, port: 80}]"
ACCEPTED = {"Accepted": "Accepted", "ResolvedRefs": "ResolvedRefs"}


@pytest.fixture
async def plane():
    async with ControlPlane.open() as plane:
        for definition in definitions():
            path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
            assert await plane.answer(await plane.client.post(path, json=definition)) == []
        await create(plane, f"{GATEWAY_CLASSES}/nginx", f"controllerName: {CONTROLLER_NAME}")
        await plane.create("services/default/web", "spec: {ports: [{port: 80}]}")
        yield plane


async def create(plane, key, spec):
    resource = plane.cluster.registry.catalog.of_key(key)
    header = f"apiVersion: {resource.api_version}, kind: {resource.kind}"
    assert await plane.create(key, f"{header}, spec: {{{spec}}}") == []


async def create_gateway(plane, listeners=HTTP, more=""):
    await create(plane, GATEWAY, f"gatewayClassName: nginx, listeners: [{listeners}], {more}")


def reasons(status):
    return {condition["type"]: condition["reason"] for condition in status["conditions"]}


def route_reasons(plane, key=ROUTE):
    [parent] = plane.view.value(key)["status"]["parents"]
    return reasons(parent)


def nginx_config(plane):
    return base64.b64decode(plane.view.value(SECRET)["data"]["nginx.conf"]).decode()


async def test_a_gateway_gets_an_address_and_is_not_programmed_while_nginx_is_not_ready(plane):
    assert plane.view.get(DEPLOYMENT) is None
    await create_gateway(plane)
    gateway = plane.view.value(GATEWAY)
    assert reasons(gateway["status"]) == {"Accepted": "Accepted", "Programmed": "Pending"}
    address = gateway["status"]["addresses"][0]["value"]
    resource = plane.cluster.registry.catalog.of_key(GATEWAY)
    assert cells_of(resource, gateway)[:4] == ["edge", "nginx", address, "False"]
    await plane.patch(GATEWAY, "spec: {gatewayClassName: other}")
    assert plane.view.get("services/default/edge-nginx") is None
    assert cells_of(resource, plane.view.value(GATEWAY))[2:4] == [None, "Unknown"]


async def test_a_gateway_leaves_the_users_service_of_its_name_alone(plane):
    await plane.create("services/default/edge-nginx", "spec: {ports: [{port: 81}]}")
    before = plane.view.get("services/default/edge-nginx")
    await create_gateway(plane)
    assert reasons(plane.view.value(GATEWAY)["status"])["Programmed"] == "AddressNotAssigned"
    await plane.delete(GATEWAY)
    assert plane.view.get(before.key) == before


async def test_each_listener_says_why_it_is_not_served(plane):
    listeners = {
        "port: 1, protocol: TCP": ("Accepted", "UnsupportedProtocol"),
        "port: 2, protocol: HTTPS": ("Accepted", "UnsupportedValue"),
        "port: 4, protocol: HTTP": ("Conflicted", "HostnameConflict"),
        "protocol: HTTP, port: 4": ("Conflicted", "HostnameConflict"),
        "port: 5, protocol: HTTPS, tls: {certificateRefs: [name: missing]}": (
            "ResolvedRefs",
            "InvalidCertificateRef",
        ),
        "port: 6, protocol: HTTPS, tls: {certificateRefs: [{name: a, namespace: kube-system}]}": (
            "ResolvedRefs",
            "RefNotPermitted",
        ),
    }
    specs = [f"{{name: l{index}, {fields}}}" for index, fields in enumerate(listeners)]
    await create_gateway(plane, ", ".join([*specs, HTTP]))
    status = plane.view.value(GATEWAY)["status"]
    assert reasons(status)["Accepted"] == "ListenersNotValid"
    for listener, (kind, reason) in zip(status["listeners"], listeners.values(), strict=False):
        assert (reasons(listener)[kind], reasons(listener)["Programmed"]) == (reason, "Invalid")
    assert nginx_config(plane).count("error_page") == 1


async def test_each_route_says_why_it_is_not_served(plane):
    def with_filter(text):
        return f"{PARENT}, rules: [{{filters: [{{{text}}}], {TO_WEB}}}]"

    def with_header(name, value):
        modifier = f'requestHeaderModifier: {{set: [{{name: "{name}", value: "{value}"}}]}}'
        return with_filter(f"type: RequestHeaderModifier, {modifier}")

    unsupported = "Accepted", "UnsupportedValue"
    routes = {
        "parentRefs: [{name: edge, sectionName: web}]": ("Accepted", "NoMatchingParent"),
        f"{PARENT}, hostnames: [shop.example]": ("Accepted", "NoMatchingListenerHostname"),
        f"{PARENT}, rules: [matches: [path: {{type: RegularExpression, value: /e}}]]": unsupported,
        f'{PARENT}, rules: [matches: [path: {{value: "/evil\\" {{"}}]]': unsupported,
        f"{PARENT}, rules: [{{filters: [{{type: CORS, cors: {{}}}}], {TO_WEB}}}]": unsupported,
        with_filter("type: URLRewrite"): unsupported,
        with_header("evil; x", "a"): unsupported,
        with_header("a", "evil\\r\\nb: c"): unsupported,
        with_header("Content-Length", "0"): unsupported,
        f"{PARENT}, rules: [backendRefs: [{{name: web, port: 81}}]]": (
            "ResolvedRefs",
            "BackendNotFound",
        ),
        f"{PARENT}, rules: [backendRefs: [{{name: web, kind: Pod}}]]": (
            "ResolvedRefs",
            "InvalidKind",
        ),
    }
    await create_gateway(plane)
    for index, (spec, (kind, reason)) in enumerate(routes.items()):
        await create(plane, f"{ROUTE}{index}", spec)
        assert route_reasons(plane, f"{ROUTE}{index}")[kind] == reason, spec
    assert "evil" not in nginx_config(plane)
    assert plane.view.value(GATEWAY)["status"]["listeners"][0]["attachedRoutes"] == 2


async def test_a_host_name_with_a_line_break_is_refused(plane):
    with pytest.raises(AssertionError, match="hostname in body should match"):
        await create_gateway(plane, '{name: a, port: 3, protocol: HTTP, hostname: "a\\n"}')
    with pytest.raises(AssertionError, match=r"hostnames\[0\] in body should match"):
        await create(plane, ROUTE, f'{PARENT}, hostnames: ["evil.test\\n"]')


async def test_a_rule_with_an_unknown_filter_fails_its_requests_and_the_others_work(plane):
    await create_gateway(plane)
    guarded = (
        "matches: [path: {value: /admin}], filters: [{type: ExtensionRef, extensionRef: {a: b}}]"
    )
    await create(plane, ROUTE, f"{PARENT}, rules: [{{{guarded}, {TO_WEB}}}, {{{TO_WEB}}}]")
    assert route_reasons(plane) == {**ACCEPTED, "PartiallyInvalid": "UnsupportedValue"}
    config = nginx_config(plane)
    assert config.index("set $target @rule0_0") < config.index("set $target @rule1_0")
    assert "location @rule0_0 { return 500; }" in config


async def test_another_namespace_needs_the_listeners_consent_and_a_reference_grant(plane):
    await create_gateway(plane)
    await plane.create("namespaces/team")
    key, backend = f"{HTTP_ROUTES}/team/shop", "{name: web, namespace: default, port: 80}"
    parent = "{name: edge, namespace: default}"
    await create(plane, key, f"parentRefs: [{parent}], rules: [backendRefs: [{backend}]]")
    refused = {"Accepted": "NotAllowedByListeners", "ResolvedRefs": "RefNotPermitted"}
    assert route_reasons(plane, key) == refused
    allowed = "allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {a: b}}}}"
    await plane.patch(GATEWAY, f"spec: {{listeners: [{HTTP[:-1]}, {allowed}}}]}}")
    assert route_reasons(plane, key) == refused
    await plane.patch("namespaces/team", "metadata: {labels: {a: b}}")
    source = "{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: team}"
    grant = f"{REFERENCE_GRANTS}/default/team"
    await create(plane, grant, f"from: [{source}], to: [{{group: '', kind: Service, name: api}}]")
    assert route_reasons(plane, key) == {**ACCEPTED, "ResolvedRefs": "RefNotPermitted"}
    await plane.patch(grant, "spec: {to: [{group: '', kind: Service}]}")
    assert route_reasons(plane, key) == ACCEPTED
    await plane.delete(GATEWAY)
    assert plane.view.value(key)["status"]["parents"] == []


async def test_a_huge_route_is_refused_and_leaves_room_for_the_others(plane):
    await create_gateway(plane)
    hostnames = ", ".join(f"h{index}.test" for index in range(16))
    matches = ", ".join(f"path: {{value: /{index}{'!' * 390}}}" for index in range(64))
    await create(
        plane, f"{ROUTE}-big", f"{PARENT}, hostnames: [{hostnames}], rules: [matches: [{matches}]]"
    )
    await create(plane, ROUTE, f"{PARENT}, rules: [{TO_WEB}]")
    assert route_reasons(plane, f"{ROUTE}-big")["Accepted"] == "UnsupportedValue"
    assert route_reasons(plane) == ACCEPTED


async def test_the_service_of_a_gateway_follows_its_listeners_and_requested_address(plane):
    def ports():
        return [port["port"] for port in plane.view.value(SERVICE)["spec"]["ports"]]

    await create_gateway(plane, more="addresses: [{value: 192.168.111.50}]")
    assert ports() == [80]
    address = {"type": "IPAddress", "value": "192.168.111.50"}
    assert plane.view.value(GATEWAY)["status"]["addresses"] == [address]
    await plane.patch(
        GATEWAY, f"spec: {{listeners: [{HTTP}, {{name: b, port: 81, protocol: HTTP}}]}}"
    )
    assert ports() == [80, 81]
    await plane.patch(GATEWAY, "spec: {addresses: [{value: 192.0.2.1}]}")
    assert reasons(plane.view.value(GATEWAY)["status"])["Programmed"] == "AddressNotUsable"
    await plane.patch(GATEWAY, "spec: {addresses: null}")
    assert "loadBalancerIP" not in plane.view.value(SERVICE)["spec"]


async def test_a_gateway_is_programmed_when_nginx_is_ready_and_other_conditions_keep_their_time(
    plane,
):
    def times(status):
        return {item["type"]: item["lastTransitionTime"] for item in status["conditions"]}

    await create_gateway(plane)
    await create(plane, ROUTE, f"{PARENT}, rules: [{TO_WEB}]")
    created = stamp(plane.now)
    plane.now += 60
    [nginx] = [pod.key for pod in plane.view.every("pods")]
    ready = "phase: Running, podIP: 10.244.0.2, conditions: [{type: Ready, status: 'True'}]"
    await plane.patch(nginx, f"status: {{{ready}}}", "status")
    status = plane.view.value(GATEWAY)["status"]
    assert reasons(status) == {"Accepted": "Accepted", "Programmed": "Programmed"}
    assert times(status) == {"Accepted": created, "Programmed": stamp(plane.now)}
    assert times(status["listeners"][0])["Accepted"] == created
    assert times(plane.view.value(ROUTE)["status"]["parents"][0])["Accepted"] == created
    assert times(plane.view.value(f"{GATEWAY_CLASSES}/nginx")["status"])["Accepted"] == created


async def test_a_gateway_without_a_valid_listener_is_invalid_at_its_generation(plane):
    await create_gateway(plane)
    await plane.patch(GATEWAY, "spec: {listeners: [{name: tcp, port: 1, protocol: TCP}]}")
    assert [
        (item["status"], item["reason"], item["observedGeneration"])
        for item in plane.view.value(GATEWAY)["status"]["conditions"]
    ] == [("False", "ListenersNotValid", 2), ("False", "Invalid", 2)]


async def test_a_route_keeps_the_status_of_another_controller(plane):
    await create(plane, ROUTE, f"{PARENT}, rules: [{TO_WEB}]")
    foreign = {"parentRef": {"name": "other"}, "controllerName": "a.test/b", "conditions": []}
    assert await plane.patch(ROUTE, f"status: {{parents: [{foreign}]}}", "status") == []
    await create_gateway(plane)
    first, second = plane.view.value(ROUTE)["status"]["parents"]
    assert (first, reasons(second)) == (foreign, ACCEPTED)


@pytest.mark.release
async def test_256_listeners_and_a_path_of_400_characters_are_served(plane):
    for number, count in enumerate([64, 64, 64, 64, 1]):
        ports = range(1000 + 64 * number, 1000 + 64 * number + count)
        listeners = ", ".join(f"{{name: l{port}, port: {port}, protocol: HTTP}}" for port in ports)
        spec = f"gatewayClassName: nginx, listeners: [{listeners}]"
        await create(plane, f"{GATEWAY}{number}", spec)
    statuses = [plane.view.value(f"{GATEWAY}{number}")["status"] for number in range(5)]
    assert [reasons(status)["Accepted"] == "Accepted" for status in statuses] == [
        *[True] * 4,
        False,
    ]
    path = "/".ljust(400, "a")
    rule = f"{{matches: [{{path: {{value: {path}}}}}], {TO_WEB}}}"
    await create(plane, ROUTE, f"parentRefs: [{{name: edge3}}], rules: [{rule}]")
    assert route_reasons(plane) == ACCEPTED
    assert path in nginx_config(plane)
