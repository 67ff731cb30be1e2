"""The requirements on a rollout in Kubernetes."""

from __future__ import annotations

import json
import shlex
import time
from datetime import datetime
from typing import Any

from labkit.base.polling import wait_until
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.expectations import expect_output
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import containers_in, name_of, values_of
from labkit.practice.project.requirement import requirement
from labkit.practice.project.runner import require
from labkit.practice.project.traffic import (
    disturb,
    expect_no_loss,
    expect_passed,
    measure,
    record_requests,
)
from labkit.practice.project.trial import START_S

_DRAIN_S = 3
_DELETIONS_WITHOUT_HOOK = 3
_NOBODY = 65534


@requirement("A Pod of web keeps answering for a few seconds after its deletion", only="poll")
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
    trial.wait_for_rollout("web")
    pod = trial.pods("web")[0]

    def answers() -> Verdict:
        return expect_output(trial.visit(f"timeout 3 wget -qO- {_url(trial, pod)}/"))

    eventually(answers, START_S)
    with record_requests(trial, f"{_url(trial, pod)}/") as requests:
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


@requirement("No request fails when a Pod of {service} is deleted", only="own")
def survives_deletion(trial: KubeTrial) -> Verdict:
    # Behind a proxy, `load` could not send the requests that reach a Pod after its deletion.
    service = trial.service_of(trial.app.service)
    request = ["--path", trial.app.health, "--port", str(trial.port_of(service)["port"])]
    request += ["--host", trial.host] if trial.entry == trial.app.service else []
    place = [f"service/{name_of(service)}", "-n", trial.namespace]
    return expect_passed(disturb(trial, [*place, *request, "--disturb", "delete"]))


@requirement("No request fails during a rollout")
def rolls_out(trial: KubeTrial) -> Verdict:
    services = list(dict.fromkeys((trial.app.service, trial.entry)))
    trial.wait_for_rollout(*services)
    with measure(trial, trial.load_subject, trial.namespace) as load:
        trial.kubectl(f"rollout restart {' '.join(map(trial.reference, services))}")
        trial.wait_for_rollout(*services)
        with recording():
            trial.page()  # without a probe, the rollout ends before the new Pods listen
    hint = "An old Pod must serve until a new one is ready, and then finish its requests."
    if not all(any(values_of(trial.workloads[name], "readinessProbe")) for name in services):
        hint = "A Pod without a readiness probe gets requests before it listens."
    return expect_no_loss(load, hint)


@requirement("A release that cannot reach Redis gets no requests", only="poll")
def holds_back_release_without_redis(trial: KubeTrial) -> Verdict:
    hint = "A readiness probe must request /healthz: an open port proves too little."
    if "/healthz" in str(list(values_of(trial.workloads["web"], "readinessProbe"))):
        hint = "The application's /healthz must fail unless it reaches the Redis in REDIS_HOST."
    return _expect_held_back(trial, "set env deployment/web REDIS_HOST=127.0.0.1", hint)


@requirement("A release of {service} that runs, but does not serve, gets no requests", only="own")
def holds_back_silent_release(trial: KubeTrial) -> Verdict:
    workload = trial.workloads[trial.app.service]
    containers = [
        {
            "name": container["name"],
            "image": "busybox",
            "imagePullPolicy": "IfNotPresent",
            "command": ["sleep", "1h"],
            "args": None,
            "securityContext": {"runAsUser": _NOBODY},
        }
        for container in containers_in(workload, ["containers"])
        if trial.built_as(container["image"]) == trial.image
    ]
    patch = shlex.quote(json.dumps({"spec": {"template": {"spec": {"containers": containers}}}}))
    hint = f"Give {trial.app.service} a readiness probe, such as one for {trial.app.health}."
    return _expect_held_back(trial, f"patch {trial.reference(trial.app.service)} -p {patch}", hint)


def _expect_held_back(trial: KubeTrial, change: str, hint: str) -> Verdict:
    """Run the kubectl command `change`, which releases something that cannot serve."""

    def new_pods() -> list[dict[str, Any]]:
        pods = trial.pods(trial.app.service)
        return [p for p in pods if p["metadata"]["uid"] not in old and p["status"].get("podIP")]

    def has_started() -> Verdict:
        pods = new_pods()
        require(pods, "none has started", "a Pod of the new release")
        if not trial.app.is_poll:
            is_running = pods[0]["status"]["phase"] == "Running"
            return expect(is_running, expected="it runs", found="it does not")
        health = trial.fetch(_url(trial, pods[0]) + trial.app.health)
        has_crashed = any(values_of(pods[0]["status"], "restartCount"))
        has_answered = not health.exit_code or "server returned" in health.stderr
        return expect(has_answered or has_crashed, expected="an answer", found=health.output)

    def is_ready() -> Verdict:
        ready = [pod for pod in new_pods() if set(values_of(pod["status"], "ready")) == {True}]
        return expect(ready, expected="a ready Pod", found=len(ready))

    pods = trial.pods(trial.app.service)
    old = {pod["metadata"]["uid"] for pod in pods}
    probe: dict[str, Any] = next(values_of(pods, "readinessProbe"), {})
    probe_s = probe.get("initialDelaySeconds", 0) + probe.get("periodSeconds", 0) + 2
    with measure(trial, trial.load_subject, trial.namespace) as load:
        trial.kubectl(change)
        eventually(has_started, START_S)
        became_ready = eventually(is_ready, min(probe_s, START_S)).passed
    if not became_ready:
        return expect_no_loss(load, "The old Pods must serve until a new one is ready.")
    return expect(False, expected="its Pod stays unready", found="it became ready", hint=hint)


def _url(trial: KubeTrial, pod: dict[str, Any]) -> str:
    return f"http://{pod['status'].get('podIP')}:{trial.app.port}"
