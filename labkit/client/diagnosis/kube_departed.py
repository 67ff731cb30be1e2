"""The warnings of Pods that are gone. Events outlive their Pod, and are all that is left of it."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace

from labkit.base.types import Json
from labkit.client.diagnosis.findings import Finding, Severity, Subject, ago, quoted
from labkit.client.diagnosis.kube_facts import Cluster, event_time_s, kubectl, namespace_of
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.traffic import CURRENT_S

_HOOK_FAILED = "FailedPreStopHook"
_ENDINGS = (_HOOK_FAILED, "Evicted", "FailedKillPod", "ExceededGracePeriod")
"""The warnings on how a Pod ended. Any other that still matters recurs in the Pod's successor."""
_OWNER_REASONS = ("SuccessfulCreate", "SuccessfulDelete")


def departed_warnings(cluster: Cluster, namespace: str = "") -> list[Json]:
    """Return the recent warnings about Pods that no longer exist, the latest last."""
    existing = {pod["metadata"].get("uid") for pod in cluster.all("pods", namespace)}
    warnings = []
    for event in cluster.events(namespace):
        involved = event["involvedObject"]
        is_gone = involved.get("kind") == "Pod" and involved.get("uid") not in existing
        is_current = time.time() - event_time_s(event) < CURRENT_S
        if is_gone and is_current and event.get("type") == "Warning":
            warnings.append(event)
    return sorted(warnings, key=event_time_s)


def _names_pod_of(event: Json, warning: Json) -> bool:
    """Return whether an event is a controller's record of creating or deleting a warning's Pod."""
    is_named = warning["involvedObject"]["name"] in event.get("message", "").split()
    return is_named and event.get("reason") in _OWNER_REASONS


def unowned_endings(cluster: Cluster, namespace: str) -> Iterator[Json]:
    """Yield the warnings on the end of Pods that no controller has recorded as its own."""
    for warning in departed_warnings(cluster, namespace):
        if warning.get("reason") in _ENDINGS:
            events = cluster.events(namespace_of(warning))
            if not any(_names_pod_of(event, warning) for event in events):
                yield warning


def describe_warning(warning: Json) -> Finding:
    """Return a departed Pod's warning as an open point."""
    name = warning["involvedObject"]["name"]
    return Subject("Pod", name, namespace_of(warning)).doubt(
        KubeKind.EARLIER_POD_WARNING,
        f"an earlier Pod, {name}, got the warning {warning.get('reason')} "
        f"{ago(event_time_s(warning))}: {quoted(warning.get('message', ''))}",
        f"{kubectl(warning)} get events --field-selector involvedObject.name={name}",
    )


def departed_pods(cluster: Cluster, workload: Json) -> Iterator[Finding]:
    """Yield the latest warning of each reason that a workload's earlier Pods got, if it matters."""
    warnings = departed_warnings(cluster, namespace_of(workload))
    if workload["kind"] != "Job" or cluster.owned_pods(workload):
        warnings = [warning for warning in warnings if warning.get("reason") in _ENDINGS]
    owners = [workload, *cluster.owned("replicasets.apps", workload)]
    records = [(event, owner) for owner in owners for event in cluster.events_of(owner)]
    latest = {}
    for warning in warnings:
        for event, owner in records:
            if _names_pod_of(event, warning):
                latest[warning.get("reason")] = warning, owner
    deletions = [event for event, _ in records if event.get("reason") == "SuccessfulDelete"]
    for reason, (warning, owner) in latest.items():
        if reason != _HOOK_FAILED:
            yield describe_warning(warning)
        elif all(event_time_s(event) <= event_time_s(warning) for event in deletions):
            yield from _failed_hook(warning, owner, workload)


def _hooks(pod_spec: Json) -> list[Json]:
    containers = [*pod_spec.get("initContainers", ()), *pod_spec["containers"]]
    return [container.get("lifecycle", {}).get("preStop") for container in containers]


def _failed_hook(warning: Json, owner: Json, workload: Json) -> Iterator[Finding]:
    """Yield a hook's failure, unless the hook has been changed. Its repair makes it fail once."""
    before, now = owner["spec"]["template"]["spec"], workload["spec"]["template"]["spec"]
    if _hooks(before) != _hooks(now) or not any(_hooks(now)):
        return
    finding = replace(describe_warning(warning), kind=KubeKind.PRE_STOP_HOOK)
    text = f"{finding.text}. A container gets its stop signal as soon as its preStop hook fails"
    # Only a Deployment's ReplicaSet shows which template the Pod had.
    if owner is not workload and before == now:
        finding = replace(finding, severity=Severity.FAULT)
        yield finding.with_evidence(text=f"{text}, and the current Pods have the same hook")
    else:
        yield finding.with_evidence(text=f"{text}. The next rollout shows whether it still does")
