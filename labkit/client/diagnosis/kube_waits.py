"""Why a Pod, a claim or a rollout waits: the controllers' reasons, and the facts behind them."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from labkit.base.kubeapi.conditions import condition
from labkit.base.kubeapi.pods import has_ended, is_built_in, is_ready, is_terminating, node_of
from labkit.base.kubeapi.quantity import millis
from labkit.base.types import Json
from labkit.client.diagnosis.findings import (
    Finding,
    Severity,
    quoted,
    unix_time,
)
from labkit.client.diagnosis.kube_facts import (
    BUDGETS,
    CLAIMS,
    Cluster,
    describe_command,
    kubectl,
    label_text,
    labels_of,
    name_of,
    namespace_of,
    subject_of,
)
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.kube_messages import explain_refusal
from labkit.client.diagnosis.model import listed
from labkit.cluster.kube import volumes
from labkit.cluster.kube.scheduler.node_info import pod_requests

_GRACE_S = 5


def condition_message(obj: Json, kind: str, status: str) -> str:
    """Return the message of a condition that has this status, or ""."""
    current = condition(obj.get("status"), kind)
    if current is None or current.get("status") != status:
        return ""
    return current.get("message") or current.get("reason") or kind


def last_warning(cluster: Cluster, obj: Json, *reasons: str) -> str:
    """Return the message of an object's latest warning, of any reason if none is given."""
    events = [item for item in cluster.events_of(obj) if item.get("type") == "Warning"]
    events = [item for item in events if not reasons or item.get("reason") in reasons]
    latest = max(events, key=lambda item: item.get("lastTimestamp") or "", default={})
    return str(latest.get("message", ""))


def unscheduled(cluster: Cluster, pod: Json) -> Iterator[Finding]:
    """Yield why the scheduler has given a Pod no node."""
    name, spec, nodes = name_of(pod), pod["spec"], cluster.all("nodes")
    subject, describe = subject_of(pod), describe_command(pod)
    message = condition_message(pod, "PodScheduled", "False").partition(" preemption:")[0]
    if not message:
        scheduler = spec.get("schedulerName", "default-scheduler")
        text = f"Pod {name} is Pending, and its scheduler, {scheduler}, has not looked at it"
        severity = Severity.UNSETTLED if scheduler == "default-scheduler" else Severity.FAULT
        yield subject.finding(severity, KubeKind.UNSCHEDULED, text, describe)
        return
    facts = [
        _shortage(cluster, pod, resource)
        for resource in ("cpu", "memory")
        if nodes and f"Insufficient {resource}" in message  # the user may not see any nodes
    ]
    if nodes and "node affinity/selector" in message:
        for key, value in (spec.get("nodeSelector") or {}).items():
            if all(labels_of(node).get(key) != value for node in nodes):
                facts.append(f"no node has the label {key}={value} of its nodeSelector")
    for node in nodes[:10]:
        if "were unschedulable" in message and node["spec"].get("unschedulable"):
            facts.append(f"{name_of(node)} is cordoned, which `kubectl uncordon` undoes")
        elif "untolerated taint" in message and node["spec"].get("taints"):
            taints = listed(
                f"{taint['key']}={taint.get('value', '')}:{taint['effect']}".replace("=:", ":")
                for taint in node["spec"]["taints"]
            )
            facts.append(f"{name_of(node)} has the taint {taints}, which needs a toleration")
    if gates := spec.get("schedulingGates"):
        facts.append(
            f"it waits until {listed(gate['name'] for gate in gates)} is removed from them"
        )
    if "free ports" in message:
        facts.append("a hostPort allows one such Pod on each node")
    text = "; ".join([f"Pod {name} is Pending, and the scheduler says {quoted(message)}", *facts])
    command = f"{describe}; kubectl describe nodes" if facts else describe
    if "unbound immediate PersistentVolumeClaims" in message:
        command = f"{kubectl(pod)} describe pvc"
    yield subject.fault(KubeKind.UNSCHEDULED, text, command)


def _shortage(cluster: Cluster, pod: Json, resource: str) -> str:
    unit, divisor = ("CPUs", 1000) if resource == "cpu" else ("MiB", 1000 * 2**20)
    free = {
        name_of(node): millis(node["status"].get("allocatable", {}).get(resource, "0"))
        for node in cluster.all("nodes")
    }
    for other in cluster.all("pods"):
        if node_of(other) in free and not (has_ended(other) or is_built_in(other)):
            free[node_of(other)] -= pod_requests(other["spec"]).get(resource, 0)
    requested = round(pod_requests(pod["spec"]).get(resource, 0) / divisor, 3)
    return (
        f"it requests {requested:.12g} {unit}, and other Pods’ requests leave at most "
        f"{max([0, *free.values()]) / divisor:g} on a node"
    )


def claim_users(cluster: Cluster, claim: Json) -> list[str]:
    pods = cluster.all("pods", namespace_of(claim))
    return [name_of(pod) for pod in pods if name_of(claim) in volumes.claim_names_of(pod)]


def unbound_claim(cluster: Cluster, claim: Json) -> Iterator[Finding]:
    """Yield why a PersistentVolumeClaim has no volume."""
    phase, class_name = claim["status"].get("phase", "Pending"), volumes.class_of(claim)
    if phase == "Bound":
        return
    lead = f"the claim {name_of(claim)} is {phase}"
    command = f"{kubectl(claim)} describe pvc {name_of(claim)}"
    storage_class = volumes.storage_class(cluster.view, claim)
    warning, requested = last_warning(cluster, claim), claim["spec"].get("volumeName")
    is_delayed = volumes.waits_for_first_consumer(storage_class) and not (warning or requested)
    if is_delayed:
        cause = f"its class, {class_name}, binds it only when a Pod that uses it is scheduled"
        cause += " (WaitForFirstConsumer)"
        if not claim_users(cluster, claim):
            cause += ", and no Pod uses it yet"
    elif requested:
        cause = f"it asks for the PersistentVolume {requested}"
    elif class_name and storage_class is None:
        classes = listed(map(name_of, cluster.all(volumes.CLASSES)))
        cause = f"no StorageClass {class_name} exists to create a volume (the classes: {classes})"
    elif storage_class:
        cause = f"{storage_class['provisioner']} has created no volume for it"
        cause += f": {quoted(warning)}" if warning else ""
    else:
        cause = "it has no StorageClass, so it needs an existing PersistentVolume that fits"
    offers = []
    for volume in cluster.all("persistentvolumes"):
        state, is_same_class = volume["status"].get("phase"), volumes.class_of(volume) == class_name
        lead_in = f"PersistentVolume {name_of(volume)}"
        if requested not in (None, "", name_of(volume)):
            continue
        if state == "Available" and not volumes.is_candidate(volume, claim):
            reason = volumes.mismatch(volume, claim) or "the selector does not match"
            offers.append((not is_same_class, f"{lead_in} does not fit ({reason})"))
        elif state != "Available" and not is_delayed and not volumes.mismatch(volume, claim):
            holder = volume["spec"].get("claimRef", {}).get("name")
            offers.append((False, f"{lead_in} is {state}, and its claimRef names {holder}"))
    text = "; ".join([f"{lead}: {cause}", *(offer for _, offer in sorted(offers)[:3])])
    severity = Severity.NOTE if is_delayed else Severity.FAULT
    command += "; kubectl get storageclass,pv"
    yield subject_of(claim).finding(severity, KubeKind.UNBOUND_CLAIM, text, command)


def stuck_deletion(cluster: Cluster, resource: str, obj: Json, title: str) -> Iterator[Finding]:
    """Yield what the deletion of an object waits for."""
    metadata = obj["metadata"]
    is_overdue = time.time() - unix_time(metadata["deletionTimestamp"]) > _GRACE_S
    severity = Severity.FAULT if is_overdue else Severity.UNSETTLED
    command = describe_command(obj)
    if resource == CLAIMS and (users := claim_users(cluster, obj)):
        severity = Severity.FAULT
        text = f"{title} is Terminating for as long as Pod {listed(users)} uses it"
    elif finalizers := metadata.get("finalizers"):
        text = f"{title} is Terminating until its finalizers are removed: {listed(finalizers)}"
        # The whole object would show a Secret's values.
        command = (
            f"{kubectl(obj)} get {resource} {name_of(obj)} -o jsonpath={{.metadata.finalizers}}"
        )
    elif message := condition_message(obj, "NamespaceFinalizersRemaining", "True"):
        text = f"{title} is Terminating: {quoted(message)}"
    elif resource == "pods":
        text = f"{title} is Terminating, until its node reports that its processes have ended"
    else:
        return
    yield subject_of(obj).finding(severity, KubeKind.DELETION_WAITS, text, command)


def old_replicas(workload: Json) -> int:
    """Return how many Pods of a workload have an earlier template."""
    if workload["kind"] in ("ReplicaSet", "ReplicationController"):
        return 0
    status = workload.get("status", {})
    total = status.get("replicas", status.get("currentNumberScheduled", 0))
    return int(total - status.get("updatedReplicas", status.get("updatedNumberScheduled", 0)))


def refusal_remedy(workload: Json, message: str) -> str:
    """Return the end of a sentence on why a workload's controller may not create a Pod, or ""."""
    advice = explain_refusal(message)
    return f". See {advice.replace('`kubectl', f'`{kubectl(workload)}')}" if advice else ""


def stuck_workload(cluster: Cluster, workload: Json) -> Iterator[Finding]:
    """Yield why a workload's controller does not create or replace Pods."""
    spec, subject, command = workload["spec"], subject_of(workload), describe_command(workload)
    title = f"{subject.kind} {subject.name}"
    desired = spec.get("replicas", workload.get("status", {}).get("desiredNumberScheduled", 0))
    pods = [pod for pod in cluster.owned_pods(workload) if not has_ended(pod)]
    refusal = condition_message(workload, "ReplicaFailure", "True")
    if not refusal and len(pods) < desired and all(map(is_ready, pods)):
        refusal = last_warning(cluster, workload, "FailedCreate")
    service = spec.get("serviceName")
    if service and not cluster.view.get(f"services/{namespace_of(workload)}/{service}"):
        text = f"the Pods of {title} have no DNS names: its serviceName, {service}, is no Service"
        yield subject.note(KubeKind.MISSING_REFERENCE, text, f"{kubectl(workload)} get services")
    if refusal:
        text = f"{title} cannot create a Pod: {quoted(refusal)}{refusal_remedy(workload, refusal)}"
        events = f"{kubectl(workload)} get events --field-selector reason=FailedCreate"
        yield subject.fault(KubeKind.POD_REFUSED, text, events)
    elif spec.get("paused"):
        text = f"the rollout of {title} is paused, so changes of its template reach no Pod"
        text += " until `kubectl rollout resume`"
        severity = Severity.FAULT if old_replicas(workload) > 0 or not pods else Severity.NOTE
        yield subject.finding(severity, KubeKind.PAUSED, text, command)
    elif not desired:
        yield _without_replicas(workload, title)
    elif finding := _held_rollout(workload, pods, desired, title):
        yield finding


def _without_replicas(workload: Json, title: str) -> Finding:
    subject = subject_of(workload)
    if subject.kind != "DaemonSet":
        text = f"{title} is scaled to 0 replicas"
        return subject.note(KubeKind.NO_REPLICAS, text, describe_command(workload))
    selector = label_text(workload["spec"]["template"]["spec"].get("nodeSelector") or {})
    text = (
        f"{title} has no Pods: no node fits its nodeSelector ({selector}), affinity and tolerations"
    )
    return subject.doubt(KubeKind.NO_REPLICAS, text, "kubectl describe nodes")


def _held_rollout(workload: Json, pods: Sequence[Json], desired: int, title: str) -> Finding | None:
    """Return the setting for which a controller leaves Pods as they are, or None."""
    spec, subject, has_old = workload["spec"], subject_of(workload), old_replicas(workload) > 0
    strategy = spec.get("updateStrategy") or spec.get("strategy") or {}
    rolling, severity = strategy.get("rollingUpdate", {}), Severity.DOUBT
    if has_old and strategy.get("type") == "OnDelete":
        text = (
            f"{title} has Pods of an old template: its updateStrategy is OnDelete, so they stay "
            "until you delete them"
        )
    elif has_old and (partition := rolling.get("partition")):
        text = (
            f"{title} keeps the old template below its partition, {partition}, until you lower that"
        )
    elif subject.kind == "Deployment" and has_old and rolling and not all(map(node_of, pods)):
        severity = Severity.NOTE
        text = (
            f"{title} removes an old Pod only within maxUnavailable, which is "
            f"{rolling.get('maxUnavailable', 0)} of {desired}, rounded down. If the new Pod needs "
            "an old one’s place, raise that"
        )
    elif subject.kind == "StatefulSet" and (blocking := _unready_old_pods(workload, pods)):
        text = (
            f"{blocking[0]} still has an earlier template, and {title} waits even for an old Pod "
            "to be ready. If it cannot become so, delete that Pod"
        )
    elif len(pods) < desired and spec.get("podManagementPolicy") == "OrderedReady":
        severity = Severity.NOTE
        text = f"{title} creates each Pod only when the one before it is ready"
    else:
        return None
    return subject.finding(severity, KubeKind.ROLLOUT_HELD, text, describe_command(workload))


def _unready_old_pods(stateful_set: Json, pods: Sequence[Json]) -> list[str]:
    revision = stateful_set.get("status", {}).get("updateRevision")
    old = [pod for pod in pods if labels_of(pod).get("controller-revision-hash") != revision]
    return [name_of(pod) for pod in old if revision and not (is_ready(pod) or is_terminating(pod))]


def refused_drain(cluster: Cluster, node: Json) -> Iterator[Finding]:
    """Yield the budgets that keep Pods on a cordoned node."""
    if not node.get("spec", {}).get("unschedulable"):
        return
    for budget in cluster.all(BUDGETS):
        status, covered = budget.get("status", {}), cluster.pods_behind(BUDGETS, budget)
        on_node = [pod for pod in covered if node_of(pod) == name_of(node)]
        held = [name_of(pod) for pod in on_node if is_ready(pod) and not is_terminating(pod)]
        if held and not status.get("disruptionsAllowed"):
            yield subject_of(node).doubt(
                KubeKind.EVICTION_REFUSED,
                f"a drain of {name_of(node)} cannot evict {listed(held)}: PodDisruptionBudget "
                f"{name_of(budget)} requires {status.get('desiredHealthy', 0)} of its Pods to be "
                f"ready, and has {status.get('currentHealthy', 0)}. It needs another ready replica "
                "elsewhere, or a lower requirement",
                f"{kubectl(budget)} get pdb {name_of(budget)}",
            )
