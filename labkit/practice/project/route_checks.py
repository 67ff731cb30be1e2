"""The requirements on the project's Gateway and routes, or on its Ingress."""

from __future__ import annotations

import shlex
import time
from typing import NamedTuple

from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, GATEWAYS, HTTP_ROUTES
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import JsonDict
from labkit.cluster.kube.ingress.manifests import NAMESPACE as INGRESS_NAMESPACE
from labkit.lessons.checks.checks import Verdict, eventually, expect, expect_all
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load.application import FILE
from labkit.load.exchange import Target
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import name_of, of_kind, values_of
from labkit.practice.project.requirement import requirement
from labkit.practice.project.runner import Unmet, require
from labkit.practice.project.trial import START_S
from labkit.practice.project.writes import MarkedWrites, Votes, scenario_of

GATEWAY_IMAGE = "nginx"
_INGRESSES = "ingresses.networking.k8s.io"
_POLL_HOST = "poll.test"


class _Listener(NamedTuple):
    gateway: str
    """The Gateway's name, or "" for the controller that serves all Ingresses."""
    address: str
    port: int

    def __str__(self) -> str:
        return f"{self.address}:{self.port}"


def _has_route(trial: KubeTrial) -> bool:
    for kind in ("Gateway", "HTTPRoute"):
        require(of_kind(trial.objects, kind), f"there is no {kind}", "a Gateway and an HTTPRoute")
    return True


def _has_route_or_ingress(trial: KubeTrial) -> bool:
    return bool(of_kind(trial.objects, "Ingress")) or _has_route(trial)


def _ingress_rules(trial: KubeTrial) -> list[JsonDict]:
    return [rule for item in trial.live(_INGRESSES) for rule in item["spec"].get("rules") or ()]


def _ingress_listeners(trial: KubeTrial) -> list[_Listener]:
    statuses = [ingress.get("status") for ingress in trial.live(_INGRESSES)]
    return [_Listener("", address, 80) for address in values_of(statuses, "ip")]


def _named_hosts(trial: KubeTrial) -> list[str]:
    specs = [obj["spec"] for obj in trial.live(HTTP_ROUTES) + trial.live(GATEWAYS)]
    names = [name for names in values_of(specs, "hostnames") for name in names]
    return names + list(values_of(specs, "hostname"))


def _listeners(trial: KubeTrial) -> list[_Listener]:
    """Return each Gateway's HTTP listeners."""
    listeners = []
    for gateway in trial.live(GATEWAYS):
        items = gateway["spec"]["listeners"]
        ports = sorted({item["port"] for item in items if item["protocol"] == "HTTP"})
        for address in gateway.get("status", {}).get("addresses") or ():
            listeners += [_Listener(name_of(gateway), address["value"], port) for port in ports]
    return listeners


def _rejections(trial: KubeTrial) -> list[str]:
    if not of_kind(trial.objects, "HTTPRoute"):
        return []
    return [
        f"the HTTPRoute has {condition['type']}=False: {condition.get('message', '')}"
        for conditions in values_of(trial.live(HTTP_ROUTES), "conditions")
        for condition in conditions
        if condition["status"] == "False"
    ]


def _answers(trial: KubeTrial, listener: _Listener, host: str, path: str) -> bool:
    header = shlex.quote(f"Host:{host}")
    return not trial.fetch(f"http://{listener}{path}", f"--header {header}").exit_code


@requirement(
    f"A Gateway on port 80 sends requests for {_POLL_HOST} to web",
    in_files=_has_route,
    only="poll",
    is_gate=True,
)
def routes_votes(trial: KubeTrial) -> Verdict:
    trial.provide_images([GATEWAY_IMAGE])
    # A route is also rejected for a moment if it was created before its Service.
    settled_at = time.monotonic() + START_S / 4
    routed: list[_Listener] = []

    def on_port_80() -> list[_Listener]:
        return [listener for listener in _listeners(trial) if listener.port == 80]

    def is_routed() -> Verdict:
        listeners, rejections, found = on_port_80(), _rejections(trial), "another answer"
        hint = (
            f"An HTTPRoute names the Gateway in parentRefs, {_POLL_HOST} in hostnames, and the "
            "Service with its port 80 in backendRefs."
        )
        if not listeners:
            found = "no Gateway has an address and an HTTP listener on port 80"
            hint = "A Gateway needs that listener, and the gatewayClassName nginx."
        routed.extend(item for item in listeners if _answers(trial, item, _POLL_HOST, "/votes"))
        return expect(
            routed,
            expected=f"web answers for {_POLL_HOST}",
            found="\n".join(rejections) or found,
            hint=hint,
            final=bool(rejections) and time.monotonic() > settled_at,
        )

    if not (verdict := eventually(is_routed, START_S * 1.5)):
        return verdict
    header = f"--header Host:{_POLL_HOST}"
    hint = "Every item of backendRefs gets a share of the requests, so each must lead to web."
    if not (verdict := trial.expect_available(f"{header} http://{routed[0]}/votes", hint)):
        return verdict
    votes = Votes(trial)
    before, has_page = votes.totals(), False
    for listener in on_port_80():
        has_page |= _answers(trial, listener, _POLL_HOST, "/")
        trial.fetch(
            f"http://{listener}/", f"{header} --post-data {shlex.quote(votes.form(before))}"
        )
    return expect(
        has_page and votes.totals() != before,
        expected=f"a visitor of {_POLL_HOST} can open the page and vote",
        found="the vote did not arrive" if has_page else "/votes answers, but / does not",
        hint="A rule without `matches` takes every path and method.",
    )


@requirement(
    "A Gateway or an Ingress takes the application's requests",
    in_files=_has_route_or_ingress,
    only="own",
    is_gate=True,
)
def routes_requests(trial: KubeTrial) -> Verdict | bool:
    has_route = bool(of_kind(trial.objects, "HTTPRoute"))
    listeners = _listeners if has_route else _ingress_listeners
    kind, class_key = (
        ("Gateway", "gatewayClassName") if has_route else ("Ingress", "ingressClassName")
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
    hosts = _named_hosts(trial) if has_route else values_of(_ingress_rules(trial), "host")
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
            found="\n".join([*_rejections(trial), error.found]),
            hint=f"A rule must send the requests of {FILE} to the Service of {trial.entry}.",
        )
    return True


def _entrance(trial: KubeTrial, listener: _Listener, host: str) -> Target:
    if not listener.gateway:
        for service in trial.world.objects("services", INGRESS_NAMESPACE):
            if listener.address in values_of(service.get("status"), "ip"):
                return trial.entrance(service, listener.port, host)
        raise CannotJudge("the lab's Ingress controller has no Service", hint="check again")
    for service in trial.live("services"):
        if labels_of(service).get(GATEWAY_NAME_LABEL) == listener.gateway:
            return trial.entrance(service, listener.port, host)
    raise Unmet("it has none", f"a Service for the Gateway {listener.gateway}")


@requirement("Requests for other host names do not reach {clients}")
def routes_one_host(trial: KubeTrial) -> Verdict:
    if not trial.app.is_poll:
        return _expect_named_hosts(trial)
    others = {"other.test", f"www.{_POLL_HOST}", "poll.example", *_named_hosts(trial)}
    requests = [
        (listener, host.replace("*", "any"))
        for listener in _listeners(trial)
        for host in sorted(others - {_POLL_HOST})
    ]
    paths = ("/", "/votes", "/healthz")
    with recording():
        return expect_all(
            requests,
            lambda request: not any(_answers(trial, *request, path) for path in paths),
            expected=f"web answers only for {_POLL_HOST}",
            describe=lambda request: f"it answers for {request[1]}",
            hint=f"Give each HTTPRoute `hostnames`, with only {_POLL_HOST}.",
        )


def _expect_named_hosts(trial: KubeTrial) -> Verdict:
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
