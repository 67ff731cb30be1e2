"""The requirements on a rollout in Kubernetes."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable
from typing import Any

from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.commands import recording
from labkit.load.application import FILE
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import containers_in, name_of, values_of
from labkit.practice.project.requirement import NotApplicable, requirement
from labkit.practice.project.runner import require
from labkit.practice.project.traffic import (
    disturb,
    expect_no_loss,
    expect_passed,
    measure,
)
from labkit.practice.project.trial import START_S

_NOBODY = 65534


@requirement("No request fails when a Pod of {service} is deleted")
def survives_deletion(trial: KubeTrial) -> Verdict:
    if not trial.app.health:
        raise NotApplicable(f"it needs a path that answers without a login, as `health` in {FILE}")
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


@requirement("A release of {service} that runs, but does not serve, gets no requests")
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
    hint = f"Give {trial.app.service} a readiness probe, such as one for {trial.words['health']}."
    change = f"patch {trial.reference(trial.app.service)} -p {patch}"
    return expect_held_back(trial, change, lambda pod: pod["status"]["phase"] == "Running", hint)


def expect_held_back(
    trial: KubeTrial, change: str, is_started: Callable[[dict[str, Any]], bool], hint: str
) -> Verdict:
    """Run the kubectl command `change`, which releases something that cannot serve."""

    def new_pods() -> list[dict[str, Any]]:
        pods = trial.pods(trial.app.service)
        return [p for p in pods if p["metadata"]["uid"] not in old and p["status"].get("podIP")]

    def has_started() -> Verdict:
        pods = new_pods()
        require(pods, "none has started", "a Pod of the new release")
        return expect(is_started(pods[0]), expected="it runs", found="it does not")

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
