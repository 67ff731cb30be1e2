"""The requirements on the project's manifests and chart."""

from __future__ import annotations

import secrets
import shlex
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any
from urllib.parse import urlencode

from labkit.base.polling import wait_until
from labkit.lessons.checks.checks import Verdict, check, eventually, expect, expect_all
from labkit.lessons.checks.expectations import expect_output
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.reachability import other_sources
from labkit.practice.project.image_checks import expect_page
from labkit.practice.project.kubernetes import ChartTrial, KubeTrial, containers_in, values_of
from labkit.practice.project.processes import server_processes
from labkit.practice.project.service_checks import REDIS_PING, expect_no_loss
from labkit.practice.project.trial import PORT, START_S, require

GATEWAY_IMAGE = "nginx"
_HOST = "poll.test"
_DRAIN_S = 3
_DELETIONS_WITHOUT_HOOK = 3
_ROLLOUT = "rollout status deployment/web --timeout=150s"
_GATEWAYS = "gateways.gateway.networking.k8s.io"
_ROUTES = "httproutes.gateway.networking.k8s.io"


@check(title="The manifests in k8s describe web and redis")
def has_manifests(trial: KubeTrial) -> bool:
    trial.load()
    return True


@check(title="The chart renders manifests for web and redis")
def has_chart(trial: ChartTrial) -> bool:
    return has_manifests(trial)


@check(title="The cluster accepts them, and the Service web answers on port 80")
def service_answers(trial: KubeTrial) -> Verdict:
    trial.deploy()
    hint = "Each Service must select only its own Pods, and each of those must answer."
    return expect_page(trial) and trial.expect_available(trial.url, hint)


# -- rollouts ------------------------------------------------------------------------------------


@check(title="A Pod of web keeps answering for a few seconds after its deletion")
def drains(trial: KubeTrial) -> Verdict | bool:
    # Without a hook, either the application waits or a busy machine was late with SIGTERM.
    # Only the first happens every time.
    has_hook = any(values_of(trial.workloads["web"], "preStop"))
    for _ in range(1 if has_hook else _DELETIONS_WITHOUT_HOOK):
        verdict = expect_drained(_requests_during_deletion(trial))
        if not verdict:
            return verdict
    return True


def _requests_during_deletion(trial: KubeTrial) -> list[tuple[int, str]]:
    """Delete a Pod of web, and return each request's second of the shutdown and its result."""
    trial.kubectl(_ROLLOUT)
    pod = trial.pods("web")[0]

    def answers() -> Verdict:
        return expect_output(trial.visit(f"timeout 3 wget -qO- {_url(pod)}/"))

    eventually(answers, START_S)
    with trial.record_requests(f"{_url(pod)}/") as requests:
        trial.kubectl(f"delete pod {pod['metadata']['name']} --wait=false")
        if not wait_until(lambda: bool(_stop_times(trial, pod)), START_S, every_s=0.3):
            raise CannotJudge("the kubelet did not begin to stop the Pod", hint="check again")
        stopped_at = min(_stop_times(trial, pod))
        time.sleep(_DRAIN_S + 1.5)
    return [(second - stopped_at, result) for second, result in requests]


def _stop_times(trial: KubeTrial, pod: dict[str, Any]) -> list[int]:
    """Return when the kubelet began to stop a Pod's containers, which a busy machine delays."""
    return [
        int(datetime.fromisoformat(event["lastTimestamp"]).timestamp())
        for event in trial.world.objects("events", trial.namespace)
        if event.get("message", "").startswith("Stopping container")
        and event["involvedObject"].get("uid") == pod["metadata"]["uid"]
    ]


def expect_drained(requests: list[tuple[int, str]]) -> Verdict:
    """Judge requests by the second of the Pod's shutdown in which each was sent.

    Only a late request that is answered proves a hook. The time until one fails does not: it
    may have waited for its timeout.
    """
    early = [result for second, result in requests if second < _DRAIN_S]
    late = [result for second, result in requests if second >= _DRAIN_S]
    has_hook = "answered" in late
    if not has_hook and "failed" not in early and (_DRAIN_S, "failed") not in requests:
        raise CannotJudge("the machine was too busy to send requests in time", hint="check again")
    failed = [second for second, result in requests if result == "failed"]
    return expect(
        has_hook and "failed" not in early,
        expected=f"answers for more than {_DRAIN_S} s",
        found=f"{len(failed)} of {len(requests)} requests failed, the first after "
        f"{max(0, min(failed, default=0))} s",
        hint="Nodes learn late that a Pod is going. A preStop hook that sleeps for 5 seconds, "
        "within the grace period, covers that.",
    )


@check(title="No request fails during a rollout")
def rolls_out(trial: KubeTrial) -> Verdict:
    trial.kubectl(_ROLLOUT)
    with trial.measure("deployment/web", trial.namespace) as load:
        trial.kubectl("rollout restart deployment/web")
        trial.kubectl(_ROLLOUT)
        with recording():
            trial.page()  # without a probe, the rollout ends before the new Pods listen
    hint = "An old Pod must serve until a new one is ready, and then finish its requests."
    if not any(values_of(trial.workloads["web"], "readinessProbe")):
        hint = "A Pod without a readiness probe gets requests before it listens."
    return expect_no_loss(load, hint)


@check(title="A release that cannot reach Redis gets no requests")
def holds_back_bad_release(trial: KubeTrial) -> Verdict:
    def new_pods() -> list[dict[str, Any]]:
        pods = trial.pods("web")
        return [p for p in pods if p["metadata"]["name"] not in old and p["status"].get("podIP")]

    def has_started() -> Verdict:
        pods = new_pods()
        require(pods, "none has started", "a Pod of the new release")
        health = trial.fetch(f"{_url(pods[0])}/healthz")
        has_crashed = any(values_of(pods[0]["status"], "restartCount"))
        has_answered = not health.exit_code or "server returned" in health.stderr
        return expect(has_answered or has_crashed, expected="an answer", found=health.output)

    def is_ready() -> Verdict:
        ready = [pod for pod in new_pods() if set(values_of(pod["status"], "ready")) == {True}]
        return expect(ready, expected="a ready Pod", found=len(ready))

    old = {pod["metadata"]["name"] for pod in trial.pods("web")}
    probe: dict[str, Any] = next(values_of(trial.pods("web"), "readinessProbe"), {})
    probe_s = probe.get("initialDelaySeconds", 0) + probe.get("periodSeconds", 0) + 2
    with trial.measure("deployment/web", trial.namespace) as load:
        trial.kubectl("set env deployment/web REDIS_HOST=127.0.0.1")
        eventually(has_started, START_S)
        became_ready = eventually(is_ready, min(probe_s, START_S)).passed
    if not became_ready:
        return expect_no_loss(load, "The old Pods must serve until a new one is ready.")
    hint = "A readiness probe must request /healthz: an open port proves too little."
    if "/healthz" in str(probe):
        hint = "The application's /healthz must fail unless it reaches the Redis in REDIS_HOST."
    return expect(False, expected="its Pod stays unready", found="it became ready", hint=hint)


def _url(pod: dict[str, Any]) -> str:
    return f"http://{pod['status'].get('podIP')}:{PORT}"


# -- routes --------------------------------------------------------------------------------------


@check(title=f"A Gateway on port 80 sends requests for {_HOST} to web")
def routes(trial: KubeTrial) -> Verdict:
    for kind in ("Gateway", "HTTPRoute"):
        is_defined = any(obj["kind"] == kind for obj in trial.objects)
        require(is_defined, f"there is no {kind}", "a Gateway and an HTTPRoute")
    trial.provide_images([GATEWAY_IMAGE])
    # A route is also rejected for a moment if it was created before its Service.
    settled_at = time.monotonic() + START_S / 4
    routed: list[str] = []

    def is_routed() -> Verdict:
        listeners = [listener for listener in _listeners(trial) if listener.endswith(":80")]
        rejections = []
        for conditions in values_of(trial.live(_ROUTES), "conditions"):
            for condition in conditions:
                if condition["status"] == "False":
                    message = condition.get("message", "")
                    rejections.append(f"the HTTPRoute has {condition['type']}=False: {message}")
        found = "another answer"
        hint = (
            f"An HTTPRoute names the Gateway in parentRefs, {_HOST} in hostnames, and the Service "
            "with its port 80 in backendRefs."
        )
        if not listeners:
            found = "no Gateway has an address and an HTTP listener on port 80"
            hint = "A Gateway needs that listener, and the gatewayClassName nginx."
        routed.extend(item for item in listeners if _reaches_web(trial, item, _HOST, "/votes"))
        return expect(
            routed,
            expected=f"web answers for {_HOST}",
            found="\n".join(rejections) or found,
            hint=hint,
            final=bool(rejections) and time.monotonic() > settled_at,
        )

    verdict = eventually(is_routed, START_S * 1.5)
    if not verdict.passed:
        return verdict
    hint = "Every item of backendRefs gets a share of the requests, so each must lead to web."
    verdict = trial.expect_available(f"--header Host:{_HOST} http://{routed[0]}/votes", hint)
    if not verdict.passed:
        return verdict
    before = trial.votes()
    vote = shlex.quote(urlencode({"choice": next(iter(before), "tea")}))
    has_page = False
    for listener in _listeners(trial):
        if listener.endswith(":80"):
            has_page |= _reaches_web(trial, listener, _HOST, "/")
            trial.fetch(f"http://{listener}/", f"--header Host:{_HOST} --post-data {vote}")
    return expect(
        has_page and trial.votes() != before,
        expected=f"a visitor of {_HOST} can open the page and vote",
        found="the vote did not arrive" if has_page else "/votes answers, but / does not",
        hint="A rule without `matches` takes every path and method.",
    )


@check(title="Requests for other host names do not reach web")
def routes_one_host(trial: KubeTrial) -> Verdict:
    specs = [obj["spec"] for obj in trial.live(_GATEWAYS) + trial.live(_ROUTES)]
    hosts = {"other.test", f"www.{_HOST}", "poll.example", *values_of(specs, "hostname")}
    hosts.update(*values_of(specs, "hostnames"))
    paths = {"/", "/votes", "/healthz"}
    requests = [
        (listener, host.replace("*", "any"))
        for listener in _listeners(trial)
        for host in sorted(hosts - {_HOST})
    ]
    with recording():
        return expect_all(
            requests,
            lambda request: not any(_reaches_web(trial, *request, path) for path in paths),
            expected=f"web answers only for {_HOST}",
            describe=lambda request: f"it answers for {request[1]}",
            hint=f"Give each HTTPRoute `hostnames`, with only {_HOST}.",
        )


def _listeners(trial: KubeTrial) -> list[str]:
    """Return the address and port of each Gateway's HTTP listeners."""
    listeners = []
    for gateway in trial.live(_GATEWAYS):
        ports = {
            item["port"] for item in gateway["spec"]["listeners"] if item["protocol"] == "HTTP"
        }
        for address in gateway.get("status", {}).get("addresses") or ():
            listeners += [f"{address['value']}:{port}" for port in sorted(ports)]
    return listeners


def _reaches_web(trial: KubeTrial, listener: str, host: str, path: str) -> bool:
    return not trial.fetch(f"http://{listener}{path}", f"--header Host:{host}").exit_code


# -- least privilege -----------------------------------------------------------------------------


@check(title="The root file systems are read-only")
def is_read_only(trial: KubeTrial) -> Verdict:
    return expect_all(
        server_processes(trial, "web", "redis"),
        lambda process: not process.has_writable_root,
        expected="/ is mounted read-only",
        describe=lambda process: f"it is writable for {process.label}",
        hint="Set readOnlyRootFilesystem in each container's securityContext.",
    )


@check(title="The containers have no capabilities, and cannot gain privileges")
def is_unprivileged(trial: KubeTrial) -> Iterator[Verdict]:
    processes = server_processes(trial, "web", "redis")
    yield expect_all(
        processes,
        lambda process: not process.has_capabilities,
        expected="no capabilities in the bounding set",
        describe=lambda process: f"{process.label} has some",
        hint="Drop ALL capabilities in each container's securityContext, and add none.",
    )
    yield expect_all(
        processes,
        lambda process: not process.can_gain_privileges,
        expected="no process can gain privileges",
        describe=lambda process: f"{process.label} can",
        hint="Set allowPrivilegeEscalation to false in each container's securityContext.",
    )


@check(title="The Pods have no token for the Kubernetes API")
def has_no_token(trial: KubeTrial) -> Verdict:
    token_secrets = {
        obj["metadata"]["name"]
        for obj in trial.objects
        if obj.get("type") == "kubernetes.io/service-account-token"
    }

    def has_token(pod: dict[str, Any]) -> bool:
        references = list(values_of(pod["spec"], "secret", "secretRef", "secretKeyRef"))
        has_secret = token_secrets.intersection(values_of(references, "name", "secretName"))
        return bool(has_secret) or any(values_of(pod["spec"], "serviceAccountToken"))

    return expect_all(
        trial.pods("web") + trial.pods("redis"),
        lambda pod: not has_token(pod),
        expected="no token in a volume or a variable",
        describe=lambda pod: f"{pod['metadata']['name']} has one",
        hint="Each Pod needs `automountServiceAccountToken: false`, and no token added by hand.",
    )


@check(title="Only web can connect to Redis")
def is_redis_isolated(trial: KubeTrial) -> Iterator[Verdict]:
    trial.running("redis")
    for pod in trial.pods("redis"):
        sources = other_sources(trial.world, pod, 6379, allowed=trial.pods("web"))
        ping = REDIS_PING.format(host=pod["status"].get("podIP"), port=6379)
        if not sources and trial.visit(ping).stdout:
            sources = ["the check's own Pod got an answer"]
        yield expect(
            not sources,
            expected="only the Pods of web can connect",
            found="\n".join(sources),
            hint="A NetworkPolicy must select Redis' Pod. Policies add up, and each item of "
            "`from` admits Pods on its own.",
        )


# -- the chart's values --------------------------------------------------------------------------


@check(title="The value `replicas` sets the number of Pods of web")
def has_replicas_value(trial: ChartTrial) -> Verdict:
    count = 1 if len(trial.pods("web")) > 1 else 2
    trial.upgrade(f"replicas={count}")
    replicas = trial.world.object("deployments.apps", "web", trial.namespace)["spec"]["replicas"]
    hint = "Use {{ .Values.replicas }}."
    return expect(replicas == count, expected=f"replicas: {count}", found=replicas, hint=hint)


@check(title="The value `greeting` sets the page's heading")
def has_greeting_value(trial: ChartTrial) -> Verdict:
    greeting = f"Hello-{secrets.token_hex(2)}"
    trial.upgrade(f"greeting={greeting}")
    trial.kubectl(_ROLLOUT)
    hint = "Pass it in the variable GREETING. Pods are replaced only if their template changes."
    if any(container.env.get("GREETING") == greeting for container in trial.containers("web")):
        hint = "The application must show the variable GREETING on its page."

    def is_shown() -> Verdict:
        expected = f"{greeting} on the page"
        return expect(greeting in trial.page(), expected=expected, found="it is not", hint=hint)

    return eventually(is_shown, START_S / 3)


@check(title="The value `image` sets the image of web")
def has_image_value(trial: ChartTrial) -> Verdict:
    image = "registry.example/poll:2"
    trial.values = f"--set image={image}"
    trial.load()
    images = [str(container.get("image")) for container in containers_in(trial.workloads["web"])]
    hint = "Use {{ .Values.image }} for the whole name, with its tag."
    return expect(image in images, expected=image, found=", ".join(images), hint=hint)
