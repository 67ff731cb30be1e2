"""The describer for nodes: conditions, capacity, pods and allocated resources."""

from __future__ import annotations

from collections.abc import Sequence
from fractions import Fraction

from labkit.base.kubeapi.pod_resources import pod_totals
from labkit.base.kubeapi.quantity import exact, format_quantity
from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import (
    PrefixWriter,
    format_age,
    format_bool,
    format_timestamp,
)

_ROLE = "node-role.kubernetes.io/"
_INFO = (
    ("Machine ID", "machineID"),
    ("System UUID", "systemUUID"),
    ("Boot ID", "bootID"),
    ("Kernel Version", "kernelVersion"),
    ("OS Image", "osImage"),
    ("Operating System", "operatingSystem"),
    ("Architecture", "architecture"),
    ("Container Runtime Version", "containerRuntimeVersion"),
    ("Kubelet Version", "kubeletVersion"),
    ("Kube-Proxy Version", "kubeProxyVersion"),
)


def describe_node(ask: ApiGetter, node: Json) -> str:
    """Describe a node as `kubectl describe node` does."""
    metadata, spec, status = node["metadata"], node.get("spec") or {}, node.get("status") or {}
    labels = metadata.get("labels") or {}
    text = PrefixWriter()
    text.field(0, "Name", metadata["name"])
    roles = sorted(name.removeprefix(_ROLE) for name in labels if name.startswith(_ROLE))
    text.field(0, "Roles", ",".join(roles) or "<none>")
    text.labels(0, "Labels", labels)
    text.annotations(metadata.get("annotations"))
    text.field(0, "CreationTimestamp", format_timestamp(metadata["creationTimestamp"]))
    _show_taints(text, spec.get("taints") or ())
    text.field(0, "Unschedulable", format_bool(spec.get("unschedulable")))
    _show_lease(text, ask, metadata["name"])
    _show_conditions(text, status.get("conditions") or ())
    _show_machine(text, status)
    if spec.get("podCIDR"):
        text.field(0, "PodCIDR", spec["podCIDR"])
    if spec.get("podCIDRs"):
        text.field(0, "PodCIDRs", ",".join(spec["podCIDRs"]))
    if spec.get("providerID"):
        text.field(0, "ProviderID", spec["providerID"])
    selector = f"spec.nodeName={metadata['name']},status.phase!=Succeeded,status.phase!=Failed"
    pods = list(ask("/api/v1/pods", fieldSelector=selector).get("items") or ())
    _show_pods(text, pods, status.get("allocatable") or status.get("capacity") or {})
    show_events(text, ask, node)
    return str(text)


def _show_taints(text: PrefixWriter, taints: Sequence[Json]) -> None:
    lines = []
    for taint in taints:
        value = f"={taint['value']}" if taint.get("value") else ""
        lines.append(f"{taint['key']}{value}:{taint['effect']}")
    text.field(0, "Taints", "\n\t".join(sorted(lines)) or "<none>")


def _show_conditions(text: PrefixWriter, conditions: Sequence[Json]) -> None:
    if not conditions:
        return
    text.line(0, "Conditions:")
    names = ("Type", "Status", "LastHeartbeatTime", "LastTransitionTime", "Reason", "Message")
    text.line(1, "\t".join(names))
    text.line(1, "\t".join("-" * len(name) for name in names))
    for item in conditions:
        heartbeat = format_timestamp(item.get("lastHeartbeatTime"))
        transition = format_timestamp(item.get("lastTransitionTime"))
        row = (item["type"], item["status"], heartbeat, transition, item.get("reason", ""))
        text.line(1, " \t".join((*row, item.get("message", ""))))


def _show_machine(text: PrefixWriter, status: Json) -> None:
    text.line(0, "Addresses:")
    text.fields(1, [(item["type"], item["address"]) for item in status.get("addresses") or ()])
    for key in ("capacity", "allocatable"):
        if status.get(key):
            text.line(0, f"{key.capitalize()}:")
            text.fields(1, sorted(status[key].items()))
    text.line(0, "System Info:")
    info = status.get("nodeInfo") or {}
    text.fields(1, [(title, info.get(field, "")) for title, field in _INFO])


def _show_lease(text: PrefixWriter, ask: ApiGetter, name: str) -> None:
    path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
    leases = ask(path, fieldSelector=f"metadata.name={name}").get("items") or ()
    spec = leases[0]["spec"] if leases else {}
    text.line(0, "Lease:")
    text.field(1, "HolderIdentity", spec.get("holderIdentity") or "<unset>")
    text.field(1, "AcquireTime", format_timestamp(spec.get("acquireTime")))
    text.field(1, "RenewTime", format_timestamp(spec.get("renewTime")))


def _pod_resource(pod: Json, section: str, name: str) -> Fraction:
    """Return a pod's effective request or limit of a resource, with the pod overhead."""
    overhead = exact(str((pod["spec"].get("overhead") or {}).get(name, "0")))
    return pod_totals(pod["spec"], section).get(name, 0) + overhead


def _show_pods(text: PrefixWriter, pods: Sequence[Json], allocatable: Json) -> None:
    def with_percentage(amount: Fraction, name: str) -> str:
        capacity = exact(str(allocatable.get(name, "0")))
        share = int(amount * 100 / capacity) if capacity else 0
        return f"{format_quantity(amount, binary=name != 'cpu')} ({share}%)"

    text.field(0, "Non-terminated Pods", f"({len(pods)} in total)")
    names = ("Namespace", "Name", "CPU Requests", "CPU Limits", "Memory Requests",
             "Memory Limits", "Age")  # fmt: skip
    text.line(1, "\t".join((names[0], f"{names[1]}\t", *names[2:])))
    text.line(1, "\t".join(("-" * 9, "----\t", *("-" * len(name) for name in names[2:]))))
    for pod in pods:
        metadata = pod["metadata"]
        amounts = [with_percentage(_pod_resource(pod, section, name), name)
                   for name in ("cpu", "memory") for section in ("requests", "limits")]  # fmt: skip
        row = (
            metadata["namespace"],
            f"{metadata['name']}\t",
            *amounts,
            format_age(metadata["creationTimestamp"]),
        )
        text.line(1, "\t".join(row))
    text.line(0, "Allocated resources:")
    text.line(1, "(Total limits may be over 100 percent, i.e., overcommitted.)")
    text.line(1, "Resource\tRequests\tLimits")
    text.line(1, "--------\t--------\t------")
    huge = sorted(name for name in allocatable if name.startswith("hugepages-"))
    for name in ("cpu", "memory", "ephemeral-storage", *huge):
        sums = (sum((_pod_resource(pod, section, name) for pod in pods), Fraction(0))
                for section in ("requests", "limits"))  # fmt: skip
        text.line(1, "\t".join((name, *(with_percentage(amount, name) for amount in sums))))
