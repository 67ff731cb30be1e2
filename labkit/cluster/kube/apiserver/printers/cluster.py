"""Table rows for nodes, namespaces, events, configuration, RBAC, quotas and metrics."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from labkit.base.kubeapi.conditions import condition, is_condition_true
from labkit.base.kubeapi.duration import human_duration
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.quantity import amount, millis
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.printers.cells import (
    NONE,
    UNKNOWN,
    age,
    name_of,
    since,
    spec_of,
    status_of,
)


def _node(node: Json) -> list[Any]:
    spec, status = spec_of(node), status_of(node)
    ready = condition(status, "Ready")
    states = [
        "Unknown"
        if ready is None
        else "Ready"
        if is_condition_true(status, "Ready")
        else "NotReady"
    ]
    if spec.get("unschedulable"):
        states.append("SchedulingDisabled")
    prefix = "node-role.kubernetes.io/"
    node_labels = labels_of(node)
    roles = {name.removeprefix(prefix) for name in node_labels if name.startswith(prefix)}
    roles |= {node_labels.get("kubernetes.io/role", "")}
    info = status.get("nodeInfo") or {}
    kernel, architecture = info.get("kernelVersion") or UNKNOWN, info.get("architecture")
    return [
        name_of(node),
        ",".join(states),
        ",".join(sorted(roles - {""})) or NONE,
        age(node),
        info.get("kubeletVersion", ""),
        _address(status, "InternalIP"),
        _address(status, "ExternalIP"),
        info.get("osImage") or UNKNOWN,
        f"{kernel} ({architecture})" if architecture else kernel,
        info.get("containerRuntimeVersion") or UNKNOWN,
    ]


def _address(status: Json, kind: str) -> str:
    addresses = (
        address.get("address")
        for address in status.get("addresses") or ()
        if address.get("type") == kind
    )
    return next(addresses, None) or NONE


def _event(event: Json) -> list[Any]:
    involved_object, source = event.get("involvedObject") or {}, event.get("source") or {}
    first = event.get("firstTimestamp") or event.get("eventTime")
    series = event.get("series") or {}
    last = series.get("lastObservedTime") or event.get("lastTimestamp") or first
    kind = str(involved_object.get("kind", "")).lower()
    component = source.get("component") or event.get("reportingComponent") or ""
    host = source.get("host") or event.get("reportingInstance") or ""
    return [
        since(last),
        event.get("type", ""),
        event.get("reason", ""),
        f"{kind}/{involved_object['name']}" if involved_object.get("name") else kind,
        involved_object.get("fieldPath", ""),
        f"{component}, {host}" if host else component,
        str(event.get("message", "")).strip(),
        since(first),
        series.get("count") or event.get("count") or 1,
        name_of(event),
    ]


def _metrics_row(amounts: Sequence[Json], obj: Json) -> list[Any]:
    """Return a metrics row, with CPU in millicores and memory in Ki."""
    cpu = sum(millis(usage["cpu"]) for usage in amounts)
    memory = sum(amount(usage["memory"]) for usage in amounts)
    return [name_of(obj), f"{cpu}m", f"{memory // 1024}Ki", obj["window"]]


def _subjects(binding: Json) -> list[str]:
    subjects = binding.get("subjects") or ()
    users = [subject.get("name", "") for subject in subjects if subject.get("kind") == "User"]
    groups = [subject.get("name", "") for subject in subjects if subject.get("kind") == "Group"]
    accounts = [
        f"{subject.get('namespace', '')}/{subject.get('name', '')}"
        for subject in subjects
        if subject.get("kind") == "ServiceAccount"
    ]
    return [", ".join(users), ", ".join(groups), ", ".join(accounts)]


def _binding(binding: Json) -> list[Any]:
    role = binding.get("roleRef") or {}
    return [
        name_of(binding),
        f"{role.get('kind')}/{role.get('name')}",
        age(binding),
        *_subjects(binding),
    ]


def _signing_request(csr: Json) -> list[Any]:
    spec, status = spec_of(csr), status_of(csr)
    decision = (
        "Denied"
        if is_condition_true(status, "Denied")
        else "Approved"
        if is_condition_true(status, "Approved")
        else ""
    )
    states = [decision or "Pending"]
    if is_condition_true(status, "Failed"):
        states.append("Failed")
    if status.get("certificate"):
        states.append("Issued")
    duration_s = spec.get("expirationSeconds")
    return [
        name_of(csr),
        age(csr),
        spec.get("signerName") or NONE,
        spec.get("username", ""),
        human_duration(duration_s) if duration_s is not None else NONE,
        ",".join(states),
    ]


def _quota(quota: Json) -> list[Any]:
    status = status_of(quota)
    used = status.get("used") or {}
    requests: list[str] = []
    limits: list[str] = []
    for name, hard in sorted((status.get("hard") or {}).items()):
        text = f"{name}: {used.get(name, '0')}/{hard}"
        (limits if name.startswith("limits.") else requests).append(text)
    return [name_of(quota), ", ".join(requests), ", ".join(limits), age(quota)]


def _priority_class(priority_class: Json) -> list[Any]:
    is_default = bool(priority_class.get("globalDefault"))
    return [
        name_of(priority_class),
        priority_class.get("value", 0),
        is_default,
        age(priority_class),
        priority_class.get("preemptionPolicy", ""),
    ]


def _counted(field: str) -> Any:
    return lambda obj: [name_of(obj), len(obj.get(field) or ()), age(obj)]


def _api_service(api_service: Json) -> list[Any]:
    service = spec_of(api_service).get("service")
    target = f"{service.get('namespace')}/{service.get('name')}" if service else "Local"
    available = condition(status_of(api_service), "Available") or {}
    state = available.get("status", "Unknown")
    return [
        name_of(api_service),
        target,
        state if state == "True" else f"{state} ({available.get('reason', '')})",
        age(api_service),
    ]


ROWS = {
    "nodes": _node,
    "events": _event,
    "namespaces": lambda it: [name_of(it), status_of(it).get("phase", ""), age(it)],
    "serviceaccounts": lambda it: [name_of(it), age(it)],
    "secrets": lambda it: [name_of(it), it.get("type", ""), len(it.get("data") or ()), age(it)],
    "configmaps": lambda it: [
        name_of(it),
        len(it.get("data") or ()) + len(it.get("binaryData") or ()),
        age(it),
    ],
    "rolebindings.rbac.authorization.k8s.io": _binding,
    "clusterrolebindings.rbac.authorization.k8s.io": _binding,
    "certificatesigningrequests.certificates.k8s.io": _signing_request,
    "leases.coordination.k8s.io": lambda it: [
        name_of(it),
        spec_of(it).get("holderIdentity", ""),
        age(it),
    ],
    "resourcequotas": _quota,
    "priorityclasses.scheduling.k8s.io": _priority_class,
    "runtimeclasses.node.k8s.io": lambda it: [name_of(it), it.get("handler", ""), age(it)],
    "mutatingwebhookconfigurations.admissionregistration.k8s.io": _counted("webhooks"),
    "validatingwebhookconfigurations.admissionregistration.k8s.io": _counted("webhooks"),
    "apiservices.apiregistration.k8s.io": _api_service,
    "nodes.metrics.k8s.io": lambda it: _metrics_row([it["usage"]], it),
    "pods.metrics.k8s.io": lambda it: _metrics_row([one["usage"] for one in it["containers"]], it),
}
