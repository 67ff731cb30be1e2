"""The requirements on the project's Gateway and routes."""

from __future__ import annotations

import shlex
import time
from dataclasses import replace
from typing import NamedTuple

from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, GATEWAYS, HTTP_ROUTES
from labkit.base.kubeapi.metadata import labels_of
from labkit.lessons.checks.checks import Verdict, eventually, expect, expect_all
from labkit.lessons.checks.state.commands import recording
from labkit.load.exchange import Target
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import name_of, of_kind, values_of
from labkit.practice.project.requirement import requirement
from labkit.practice.project.runner import Unmet, require
from labkit.practice.project.trial import START_S
from labkit.practice.project.writes import MarkedWrites, Votes

GATEWAY_IMAGE = "nginx"
_POLL_HOST = "poll.test"


class _Listener(NamedTuple):
    gateway: str
    address: str
    port: int

    def __str__(self) -> str:
        return f"{self.address}:{self.port}"


def _has_route(trial: KubeTrial) -> bool:
    for kind in ("Gateway", "HTTPRoute"):
        require(of_kind(trial.objects, kind), f"there is no {kind}", "a Gateway and an HTTPRoute")
    return True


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
    "A Gateway takes the application's requests",
    in_files=_has_route,
    only="own",
    is_gate=True,
)
def routes_requests(trial: KubeTrial) -> Verdict | bool:
    def has_listener() -> Verdict:
        return expect(
            _listeners(trial),
            expected="a Gateway with an address and an HTTP listener",
            found="there is none",
            hint="In the lab, its gatewayClassName must be nginx.",
        )

    trial.provide_images([GATEWAY_IMAGE])
    if not (verdict := eventually(has_listener, START_S)):
        return verdict
    listener, app = _listeners(trial)[0], trial.app
    host = next(iter(_named_hosts(trial)), trial.host).replace("*", "any")
    if not (app.write and app.read):
        header = shlex.quote(f"Host:{host}")
        hint = f"A rule must send {app.health} to {trial.entry}."
        return trial.expect_available(f"--header {header} http://{listener}{app.health}", hint)
    write, read = (
        replace(request, headers=tuple(h for h in request.headers if h[0].lower() != "host"))
        for request in (app.write, app.read)
    )
    ledger = MarkedWrites(trial, write, read)
    ledger.target = lambda: _entrance(trial, listener, host)
    try:
        ledger.write()
    except Unmet as error:
        return expect(
            False,
            expected=f"{error.expected} through the Gateway, for the host {host}",
            found="\n".join([*_rejections(trial), error.found]),
            hint=f"A rule must send {write.path} and {read.path} to the Service of {trial.entry}.",
        )
    return True


def _entrance(trial: KubeTrial, listener: _Listener, host: str) -> Target:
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
