"""Health in Kubernetes: the comparison of any object's spec with its status, probes and events.

It follows the API's conventions instead of kinds, so that it also holds for custom resources.
`health` has the terms.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from typing import NamedTuple

from labkit.base.kubeapi.pod_containers import (
    STARTING_REASONS,
    PodContainer,
    containers_of,
)
from labkit.base.kubeapi.pods import has_ended, is_available, is_ready, is_terminating, phase
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.client.diagnosis.findings import ago, quoted
from labkit.client.diagnosis.health import Difference, is_on_probation, is_recent
from labkit.client.diagnosis.helm_releases import release_differences, release_of
from labkit.client.diagnosis.kube_facts import (
    WORKLOADS,
    Cluster,
    describe_command,
    event_time_s,
    name_of,
    why_unready,
)
from labkit.client.diagnosis.kube_waits import claim_users
from labkit.client.diagnosis.model import listed
from labkit.cluster.kube import volumes

_AWAITED = re.compile(r".*(Ready|Available|Healthy|Synced)|Established|Programmed|ScalingActive")
"""The conditions that are wanted True, and take a while to become so."""
_DECIDED = re.compile(r"(Names)?Accepted|ResolvedRefs|AbleToScale|Progressing")
"""The conditions that are wanted True, and are False only by a controller's verdict."""
_UNWANTED = re.compile(
    r".*(Failed|Failure|Error|Pressure|Unavailable)|FailureTarget|Degraded|Stalled|Denied"
    r"|Conflicted|PodResizePending"
)
"""The conditions that are wanted False."""
_WARNING_S, _WARNING_REPEATS = 30, 3


class ProbeFailure(NamedTuple):
    """A probe whose latest run has failed. `message` is as in the kubelet's event."""

    container: str
    kind: str
    message: str
    has_passed: bool
    """True if it has passed since the container's start."""
    is_stopping: bool
    """True if the kubelet is stopping the container because of it."""


def object_differences(cluster: Cluster, obj: Json) -> list[Difference]:
    """Return the ways in which an object of any kind is not as its spec wants it."""
    title = f"{obj['kind']} {name_of(obj)}"
    describe = describe_command(obj)
    if is_terminating(obj):
        is_due = is_recent(seconds_of(obj["metadata"]["deletionTimestamp"]))
        return [Difference(f"{title} is Terminating", describe, is_due)]
    if not isinstance(obj.get("status", {}), dict) or not isinstance(obj.get("spec", {}), dict):
        return []  # a custom resource need not follow the conventions
    if obj["kind"] == "Secret" and release_of(obj):
        return list(release_differences(cluster, obj))
    if obj["kind"] == "Pod":
        differences = list(_pod(cluster, obj, describe))
    else:
        differences = list(_replicas(cluster, obj, title, describe))
        differences += _progress(cluster, obj, title, describe)
    differences += _conditions(obj, title, describe, awaits=not differences)
    return differences or list(_warnings(cluster, obj, title, describe))


def is_starting(cluster: Cluster, obj: Json) -> bool:
    """Return whether an object differs from its spec, but only because it is on its way."""
    differences = object_differences(cluster, obj)
    return bool(differences) and all(difference.is_converging for difference in differences)


def _changed_s(obj: Json) -> float:
    """Return when an object was created, or last written other than through its status."""
    writes = obj["metadata"].get("managedFields") or ()
    times = [write.get("time") for write in writes if write.get("subresource") != "status"]
    return max(map(seconds_of, [obj["metadata"].get("creationTimestamp"), *times]))


def _conditions_of(status: Json) -> list[Json]:
    """Return the conditions of a status, and of its parts, such as a Gateway's listeners."""
    parts = [status]
    for value in status.values():
        if isinstance(value, list):
            parts += [item for item in value if isinstance(item, dict)]
    conditions: list[Json] = []
    for part in parts:
        if isinstance(part.get("conditions"), list):
            conditions += [item for item in part["conditions"] if isinstance(item, dict)]
    return conditions


def last_transition_s(obj: Json) -> float:
    """Return when a condition of an object last changed, or else when it was created."""
    times = [item.get("lastTransitionTime") for item in _conditions_of(obj.get("status", {}))]
    return max(map(seconds_of, [obj["metadata"].get("creationTimestamp"), *times]))


def _conditions(obj: Json, title: str, describe: str, *, awaits: bool) -> Iterator[Difference]:
    """Yield the conditions that are not as wanted; without `awaits`, only the verdicts."""
    for condition in _conditions_of(obj.get("status", {})):
        kind, value = str(condition.get("type")), str(condition.get("status"))
        if obj["kind"] == "Pod" and _AWAITED.fullmatch(kind):
            continue  # `_pod` has compared its readiness, which a finished Pod does not need
        if condition.get("reason") in ("ScalingDisabled", "DeploymentPaused", "DeploymentResumed"):
            continue
        is_verdict = bool(_UNWANTED.fullmatch(kind) and value == "True")
        is_verdict |= bool(_DECIDED.fullmatch(kind) and value == "False")
        is_awaited = value != "True" and (_AWAITED.fullmatch(kind) or _DECIDED.fullmatch(kind))
        if is_verdict or (awaits and is_awaited):
            reason = condition.get("message") or condition.get("reason")
            text = f"{title} has {kind}={value}" + (f": {quoted(str(reason))}" if reason else "")
            yield Difference(text, describe, not is_verdict and is_recent(_changed_s(obj)))


def _progress(cluster: Cluster, obj: Json, title: str, describe: str) -> Iterator[Difference]:
    """Yield what a controller has yet to do for an object."""
    spec, status = obj.get("spec", {}), obj.get("status", {})
    is_new = is_recent(_changed_s(obj))
    observed, generation = status.get("observedGeneration"), obj["metadata"].get("generation")
    # An autoscaler counts no generations.
    if isinstance(observed, int) and generation and observed < generation:
        yield Difference(f"no controller has acted on the last change of {title}", describe, is_new)
    state = status.get("phase")
    if obj["kind"] == "PersistentVolumeClaim" and _awaits_first_user(cluster, obj):
        return
    if state in ("Pending", "Failed", "Lost", "Error", "Unknown"):
        yield Difference(f"{title} is {state}", describe, state == "Pending" and is_new)
    is_balanced = obj["kind"] == "Service" and spec.get("type") == "LoadBalancer"
    if is_balanced and not status.get("loadBalancer"):
        yield Difference(
            f"no load balancer has given {title} an external address", describe, is_new
        )
    if obj["kind"] == "CronJob":
        yield from _skipped_runs(cluster, obj, title, describe)
    elif obj["kind"] == "Job":
        yield from _idle_job(cluster, obj, title, describe)


def _awaits_first_user(cluster: Cluster, claim: Json) -> bool:
    is_pending = claim.get("status", {}).get("phase") == "Pending"
    is_delayed = volumes.waits_for_first_consumer(volumes.storage_class(cluster.view, claim))
    return is_pending and is_delayed and not claim_users(cluster, claim)


def _skipped_runs(cluster: Cluster, job: Json, title: str, describe: str) -> Iterator[Difference]:
    status = job.get("status", {})
    if not status.get("active") or job["spec"].get("suspend"):
        return
    skips = [event for event in cluster.events_of(job) if event["reason"] == "JobAlreadyActive"]
    if any(event_time_s(skip) > seconds_of(status.get("lastScheduleTime")) for skip in skips):
        text = (
            f"{title} skips its runs until Job {status['active'][0]['name']} ends or is "
            "deleted (concurrencyPolicy: Forbid). That Job keeps its own copy of the template"
        )
        yield Difference(text, describe)


def _idle_job(cluster: Cluster, job: Json, title: str, describe: str) -> Iterator[Difference]:
    status = job.get("status", {})
    has_verdict = any(condition["status"] == "True" for condition in _conditions_of(status))
    if has_verdict or status.get("active") or job.get("spec", {}).get("suspend"):
        return
    active_s = max([_changed_s(job), *map(last_transition_s, cluster.owned_pods(job))])
    yield Difference(f"{title} has not completed, and runs no Pod", describe, is_recent(active_s))


def _replicas(cluster: Cluster, obj: Json, title: str, describe: str) -> Iterator[Difference]:
    """Yield the difference between the wanted replicas and those that are current and ready."""
    spec, status = obj.get("spec", {}), obj.get("status", {})
    wanted = spec.get("replicas", status.get("desiredNumberScheduled"))
    # A built-in workload leaves out a count of zero, and a custom resource may have no counts.
    is_counted = obj["kind"] in (*WORKLOADS.values(), "ReplicaSet") or "readyReplicas" in status
    if not (isinstance(wanted, int) and is_counted):
        return
    ready = status.get("readyReplicas", status.get("numberReady", 0))
    total = status.get("replicas", status.get("currentNumberScheduled", 0))
    updated = status.get("updatedReplicas", status.get("updatedNumberScheduled", 0))
    pods = [pod for pod in cluster.owned_pods(obj) if not has_ended(pod)]
    min_ready_s = spec.get("minReadySeconds", 0)
    waiting = [pod for pod in pods if not is_available(pod, min_ready_s, time.time())]
    if _rolls_out(obj) and total > updated:
        text = f"the rollout of {title} is unfinished, with {updated} new and {total - updated} old"
        text += " Pods"
        if unready := [name_of(pod) for pod in pods if not is_ready(pod)]:
            text += f"; not ready: {listed(unready)}"
    elif ready != wanted:
        text = f"{title} has {ready} of {wanted} Pods ready"
    elif min_ready_s and waiting:
        text = f"a Pod of {title} is available only after {min_ready_s} s (minReadySeconds)"
    else:
        return
    # A Pod that is on its way has its own comparison, which says when it is overdue.
    is_busy = bool(waiting) or any(map(is_terminating, pods))
    active_s = max([_changed_s(obj), *map(last_transition_s, pods)])
    yield Difference(text, describe, is_busy or is_recent(active_s, min_ready_s), is_effect=True)


def _rolls_out(workload: Json) -> bool:
    """Return whether a workload's controller replaces all Pods of an old template by itself."""
    strategy = workload["spec"].get("updateStrategy")
    if workload["kind"] not in ("Deployment", "StatefulSet", "DaemonSet"):
        return False
    is_held = strategy and strategy.get("rollingUpdate", {}).get("partition")
    return not (is_held or (strategy and strategy.get("type") == "OnDelete"))


def _warnings(cluster: Cluster, obj: Json, title: str, describe: str) -> Iterator[Difference]:
    """Yield a recent warning, unless a later event or a change of a condition has outdated it."""
    events = [event for event in cluster.events_of(obj) if event.get("reason") != "Unhealthy"]
    if not events:
        return
    latest = max(events, key=lambda event: (event_time_s(event), event.get("type") != "Warning"))
    at_s = event_time_s(latest)
    is_current = last_transition_s(obj) < at_s and time.time() - at_s < _WARNING_S
    if latest.get("type") == "Warning" and is_current:
        text = f"{title} got the warning {latest.get('reason')} {ago(at_s)}"
        text += f": {quoted(latest.get('message', ''))}"
        yield Difference(text, describe, (latest.get("count") or 1) < _WARNING_REPEATS)


# -- Pods ----------------------------------------------------------------------------------------


def has_just_restarted(container: PodContainer) -> bool:
    """Return whether a Pod's container runs again after an exit, and is on probation."""
    ended = container.last_termination
    if not (ended and container.is_running):
        return False
    run_s = seconds_of(ended.get("finishedAt")) - seconds_of(ended.get("startedAt"))
    return is_on_probation(container.started_s, run_s, container.restarts)


def probe_failures(cluster: Cluster, pod: Json, container: PodContainer) -> list[ProbeFailure]:
    """Return the probes of a running container whose latest run has failed, the gravest first."""
    if not container.is_running:
        return []
    rows = cluster.probes(pod["metadata"]["uid"])
    if rows is None:
        failures = list(_probe_failures_in_events(cluster, pod, container))
    else:
        failures = [ProbeFailure(**row) for row in rows if row["container"] == container.name]
    return sorted(failures, key=lambda failure: (not failure.is_stopping, failure.kind))


def _probe_failures_in_events(
    cluster: Cluster, pod: Json, container: PodContainer
) -> Iterator[ProbeFailure]:
    """Yield what another cluster's events show. A kubelet records no success, and drops repeats."""
    events = sorted(cluster.events_of(pod, container.name), key=event_time_s)
    events = [event for event in events if event_time_s(event) > container.started_s]
    for kind in ("startup", "readiness", "liveness"):
        probe, prefix = container.spec.get(f"{kind}Probe"), f"{kind.capitalize()} probe "
        warnings = [event for event in events if event.get("message", "").startswith(prefix)]
        if not (probe and warnings) or (kind == "startup" and container.status.get("started")):
            continue
        is_stopping = any(f"failed {kind} probe" in event.get("message", "") for event in events)
        is_fresh = time.time() - event_time_s(warnings[-1]) < 2 * probe.get("periodSeconds", 10)
        is_failing = is_fresh if kind == "liveness" else not container.is_ready
        if is_stopping or is_failing:
            yield ProbeFailure(container.name, kind, warnings[-1]["message"], False, is_stopping)


def is_refusal(message: str) -> bool:
    """Return whether a probe's result is one that a program does not cause by starting slowly."""
    return bool(re.search(r"probe errored|statuscode: 4|not found|HTTP response to HTTPS", message))


def may_be_starting(failure: ProbeFailure, container: PodContainer) -> bool:
    """Return whether a probe may fail only because its program has not finished starting."""
    if failure.has_passed or failure.is_stopping or is_refusal(failure.message):
        return False
    delay_s = container.spec[f"{failure.kind}Probe"].get("initialDelaySeconds", 0)
    return failure.kind == "startup" or is_recent(container.started_s, delay_s)


def _pod(cluster: Cluster, pod: Json, describe: str) -> Iterator[Difference]:
    """Compare a Pod with this: it is ready, passes its probes and stays up, or it has succeeded."""
    name = name_of(pod)
    if phase(pod) == "Succeeded":
        return
    if not is_ready(pod):
        yield Difference(f"Pod {name} {why_unready(pod)}", describe, _is_on_its_way(cluster, pod))
    for container in containers_of(pod):
        title = f"the {container.role} {container.name} of {name}"
        for failure in probe_failures(cluster, pod, container):
            text = f"the latest {failure.kind} probe of {title} has not passed"
            text += f": {quoted(failure.message)}"
            yield Difference(text, describe, may_be_starting(failure, container))
        if has_just_restarted(container):
            text = f"{title} was restarted {ago(container.started_s)}"
            yield Difference(text, describe, is_converging=True)


def _is_on_its_way(cluster: Cluster, pod: Json) -> bool:
    """Return whether a Pod that is not ready is within the time that its start may take."""
    if has_ended(pod):
        return False
    events = sorted(cluster.events_of(pod), key=event_time_s)
    reasons = [event.get("reason") for event in events]
    is_pulling = "Pulling" in reasons[-1:] and "Failed" not in reasons
    began_s, allowance_s = last_transition_s(pod), 0
    for container in containers_of(pod):
        is_held_up = container.waiting_reason not in ("", *STARTING_REASONS)
        if is_held_up or container.termination.get("exitCode"):
            return False
        began_s = max(began_s, container.started_s)
        delay_s = container.spec.get("readinessProbe", {}).get("initialDelaySeconds", 0)
        if startup := container.spec.get("startupProbe"):
            delay_s += startup.get("initialDelaySeconds", 0)
            delay_s += startup["periodSeconds"] * startup["failureThreshold"]
        allowance_s = max(allowance_s, delay_s)
    return is_pulling or is_recent(began_s, allowance_s)
