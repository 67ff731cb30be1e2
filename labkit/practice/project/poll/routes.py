"""The poll's own requirements on its route."""

from __future__ import annotations

import shlex
import time

from labkit.lessons.checks.checks import Verdict, eventually, expect, expect_all
from labkit.lessons.checks.state.commands import recording
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.requirement import requirement
from labkit.practice.project.route_checks import (
    GATEWAY_IMAGE,
    Listener,
    gateway_listeners,
    has_route,
    named_hosts,
    rejections_of,
)
from labkit.practice.project.trial import START_S
from labkit.practice.project.writes import Votes

_HOST = "poll.test"


def _answers(trial: KubeTrial, listener: Listener, host: str, path: str) -> bool:
    header = shlex.quote(f"Host:{host}")
    return not trial.fetch(f"http://{listener}{path}", f"--header {header}").exit_code


@requirement(
    f"A Gateway on port 80 sends requests for {_HOST} to web",
    in_files=has_route,
)
def routes_votes(trial: KubeTrial) -> Verdict:
    trial.provide_images([GATEWAY_IMAGE])
    # A route is also rejected for a moment if it was created before its Service.
    settled_at = time.monotonic() + START_S / 4
    routed: list[Listener] = []

    def on_port_80() -> list[Listener]:
        return [listener for listener in gateway_listeners(trial) if listener.port == 80]

    def is_routed() -> Verdict:
        listeners, rejections, found = on_port_80(), rejections_of(trial), "another answer"
        hint = (
            f"An HTTPRoute names the Gateway in parentRefs, {_HOST} in hostnames, and the "
            "Service with its port 80 in backendRefs."
        )
        if not listeners:
            found = "no Gateway has an address and an HTTP listener on port 80"
            hint = "A Gateway needs that listener, and the gatewayClassName nginx."
        routed.extend(item for item in listeners if _answers(trial, item, _HOST, "/votes"))
        return expect(
            routed,
            expected=f"web answers for {_HOST}",
            found="\n".join(rejections) or found,
            hint=hint,
            final=bool(rejections) and time.monotonic() > settled_at,
        )

    if not (verdict := eventually(is_routed, START_S * 1.5)):
        return verdict
    header = f"--header Host:{_HOST}"
    hint = "Every item of backendRefs gets a share of the requests, so each must lead to web."
    if not (verdict := trial.expect_available(f"{header} http://{routed[0]}/votes", hint)):
        return verdict
    votes = Votes(trial)
    before, has_page = votes.totals(), False
    for listener in on_port_80():
        has_page |= _answers(trial, listener, _HOST, "/")
        trial.fetch(
            f"http://{listener}/", f"{header} --post-data {shlex.quote(votes.form(before))}"
        )
    return expect(
        has_page and votes.totals() != before,
        expected=f"a visitor of {_HOST} can open the page and vote",
        found="the vote did not arrive" if has_page else "/votes answers, but / does not",
        hint="A rule without `matches` takes every path and method.",
    )


@requirement("Requests for other host names do not reach web")
def routes_only_its_host(trial: KubeTrial) -> Verdict:
    others = {"other.test", f"www.{_HOST}", "poll.example", *named_hosts(trial)}
    requests = [
        (listener, host.replace("*", "any"))
        for listener in gateway_listeners(trial)
        for host in sorted(others - {_HOST})
    ]
    paths = ("/", "/votes", "/healthz")
    with recording():
        return expect_all(
            requests,
            lambda request: not any(_answers(trial, *request, path) for path in paths),
            expected=f"web answers only for {_HOST}",
            describe=lambda request: f"it answers for {request[1]}",
            hint=f"Give each HTTPRoute `hostnames`, with only {_HOST}.",
        )
