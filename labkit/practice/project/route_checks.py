"""The requirements on the project's Gateway and routes, or on its Ingress."""

from __future__ import annotations

import shlex
from typing import NamedTuple

from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, GATEWAYS, HTTP_ROUTES
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import JsonDict
from labkit.cluster.kube.ingress.manifests import NAMESPACE as INGRESS_NAMESPACE
from labkit.lessons.checks.checks import Verdict, eventually, expect, expect_all
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load.application import FILE
from labkit.load.exchange import Target
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import name_of, of_kind, values_of
from labkit.practice.project.requirement import requirement
from labkit.practice.project.runner import Unmet, require
from labkit.practice.project.trial import START_S
from labkit.practice.project.writes import MarkedWrites, scenario_of

GATEWAY_IMAGE = "nginx"
_INGRESSES = "ingresses.networking.k8s.io"


class Listener(NamedTuple):
    """An address at which a Gateway or the Ingress controller takes requests."""

    gateway: str
    """The Gateway's name, or "" for the controller that serves all Ingresses."""
    address: str
    port: int

    def __str__(self) -> str:
        return f"{self.address}:{self.port}"


def has_route(trial: KubeTrial) -> bool:
    """Raise Unmet unless the files have a Gateway and an HTTPRoute."""
    for kind in ("Gateway", "HTTPRoute"):
        require(of_kind(trial.objects, kind), f"there is no {kind}", "a Gateway and an HTTPRoute")
    return True


def _has_route_or_ingress(trial: KubeTrial) -> bool:
    return bool(of_kind(trial.objects, "Ingress")) or has_route(trial)


def _ingress_rules(trial: KubeTrial) -> list[JsonDict]:
    return [rule for item in trial.live(_INGRESSES) for rule in item["spec"].get("rules") or ()]


def _ingress_listeners(trial: KubeTrial) -> list[Listener]:
    statuses = [ingress.get("status") for ingress in trial.live(_INGRESSES)]
    return [Listener("", address, 80) for address in values_of(statuses, "ip")]


def named_hosts(trial: KubeTrial) -> list[str]:
    """Return the host names of the Gateways and their routes."""
    specs = [obj["spec"] for obj in trial.live(HTTP_ROUTES) + trial.live(GATEWAYS)]
    names = [name for names in values_of(specs, "hostnames") for name in names]
    return names + list(values_of(specs, "hostname"))


def gateway_listeners(trial: KubeTrial) -> list[Listener]:
    """Return each Gateway's HTTP listeners."""
    listeners = []
    for gateway in trial.live(GATEWAYS):
        items = gateway["spec"]["listeners"]
        ports = sorted({item["port"] for item in items if item["protocol"] == "HTTP"})
        for address in gateway.get("status", {}).get("addresses") or ():
            listeners += [Listener(name_of(gateway), address["value"], port) for port in ports]
    return listeners


def rejections_of(trial: KubeTrial) -> list[str]:
    """Return why the Gateways refuse a route."""
    if not of_kind(trial.objects, "HTTPRoute"):
        return []
    return [
        f"the HTTPRoute has {condition['type']}=False: {condition.get('message', '')}"
        for conditions in values_of(trial.live(HTTP_ROUTES), "conditions")
        for condition in conditions
        if condition["status"] == "False"
    ]


@requirement(
    "A Gateway or an Ingress takes the application's requests",
    in_files=_has_route_or_ingress,
    is_gate=True,
)
def routes_requests(trial: KubeTrial) -> Verdict | bool:
    is_gateway = bool(of_kind(trial.objects, "HTTPRoute"))
    listeners = gateway_listeners if is_gateway else _ingress_listeners
    kind, class_key = (
        ("Gateway", "gatewayClassName") if is_gateway else ("Ingress", "ingressClassName")
    )

    def has_listener() -> Verdict:
        return expect(
            listeners(trial),
            expected=f"the {kind} has an address, at which it listens for HTTP",
            found="there is none",
            hint=f"In the lab, its {class_key} must be nginx.",
        )

    trial.provide_images([GATEWAY_IMAGE])
    if not (verdict := eventually(has_listener, START_S)):
        return verdict
    listener, app, scenario = listeners(trial)[0], trial.app, scenario_of(trial)
    hosts = named_hosts(trial) if is_gateway else values_of(_ingress_rules(trial), "host")
    host = next(iter(hosts), trial.host).replace("*", "any")
    if not scenario:
        header = shlex.quote(f"Host:{host}")
        hint = f"A rule must send {app.health} to {trial.entry}."
        return trial.expect_available(f"--header {header} http://{listener}{app.health}", hint)
    ledger = MarkedWrites(trial, scenario.without_header("host"))
    ledger.target = lambda: _entrance(trial, listener, host)
    try:
        ledger.write()
    except Unmet as error:
        return expect(
            False,
            expected=f"{error.expected} through the {kind}, for the host {host}",
            found="\n".join([*rejections_of(trial), error.found]),
            hint=f"A rule must send the requests of {FILE} to the Service of {trial.entry}.",
        )
    return True


def _entrance(trial: KubeTrial, listener: Listener, host: str) -> Target:
    if not listener.gateway:
        for service in trial.world.objects("services", INGRESS_NAMESPACE):
            if listener.address in values_of(service.get("status"), "ip"):
                return trial.entrance(service, listener.port, host)
        raise CannotJudge("the lab's Ingress controller has no Service", hint="check again")
    for service in trial.live("services"):
        if labels_of(service).get(GATEWAY_NAME_LABEL) == listener.gateway:
            return trial.entrance(service, listener.port, host)
    raise Unmet("it has none", f"a Service for the Gateway {listener.gateway}")


@requirement("Requests for other host names do not reach the application")
def routes_one_host(trial: KubeTrial) -> Verdict:
    """A 404 of the application cannot be told from the Gateway's, so the objects decide."""
    if not of_kind(trial.objects, "HTTPRoute"):
        has_default = any(item["spec"].get("defaultBackend") for item in trial.live(_INGRESSES))
        return expect(
            not has_default and all(rule.get("host") for rule in _ingress_rules(trial)),
            expected="the Ingress takes only the application's host names",
            found="it takes every name",
            hint="Give each rule a `host`, and leave out `defaultBackend`.",
        )
    listeners = [item for gateway in trial.live(GATEWAYS) for item in gateway["spec"]["listeners"]]
    is_limited = all(listener.get("hostname") for listener in listeners)
    routes = [route for route in trial.live(HTTP_ROUTES) if any(values_of(route, "backendRefs"))]
    return expect_all(
        routes,
        lambda route: is_limited or route["spec"].get("hostnames"),
        expected="a route takes only the application's host names",
        describe=lambda route: f"{name_of(route)} takes every name",
        hint="Give each HTTPRoute `hostnames`.",
    )
