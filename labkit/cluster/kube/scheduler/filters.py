"""The scheduler's filter plugins, in kube-scheduler's order and with its messages."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.cluster.kube.scheduler.node_info import NodeInfo
from labkit.cluster.kube.scheduler.requirements import PodRequirements
from labkit.cluster.kube.selectors import matches_node_terms
from labkit.cluster.kube.taints import tolerates
from labkit.cluster.scheduler import Filter

RESOLVABLE = frozenset({"NodePorts", "NodeResourcesFit", "PodAffinity"})
"""The filters that preemption can make pass."""


def _unschedulable(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    """Reject a cordoned node, unless the pod tolerates that, as those of a DaemonSet do."""
    if not (node.node.get("spec") or {}).get("unschedulable"):
        return ()
    taint = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
    return () if tolerates(pod.tolerations, taint) else ("node(s) were unschedulable",)


def _name(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    """Reject every node but the one that the pod names."""
    is_match = pod.node_name == node.name
    return () if is_match else ("node(s) didn't match the requested node name",)


def _taints(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    """Reject a node with a NoSchedule or NoExecute taint that the pod does not tolerate."""
    for taint in node.taints:
        if taint.get("effect") in ("NoSchedule", "NoExecute") and not tolerates(
            pod.tolerations, taint
        ):
            taint_text = f"{taint.get('key')}: {taint.get('value') or ''}"
            return (f"node(s) had untolerated taint {{{taint_text}}}",)
    return ()


def _affinity(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    """Reject a node whose labels miss the pod's nodeSelector or its required node affinity."""
    fits = all(node.labels.get(key) == value for key, value in pod.selector.items())
    if fits and (pod.terms is None or matches_node_terms(pod.terms, node.node)):
        return ()
    return ("node(s) didn't match Pod's node affinity/selector",)


def _ports(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    """Reject a node on which another pod has one of this pod's host ports."""
    wildcard = "0.0.0.0"  # noqa: S104
    for address, protocol, number in pod.ports:
        for used_address, used_protocol, used_number in node.ports:
            if (protocol, number) == (used_protocol, used_number) and (
                address == used_address or wildcard in (address, used_address)
            ):
                return ("node(s) didn't have free ports for the requested pod ports",)
    return ()


def _resources(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    """Reject a node that has too little left. `used` adds up requests, not what is really used."""
    reasons = []
    max_pods = node.allocatable.get("pods", 110_000)  # all amounts are in thousandths
    if (node.pods + 1) * 1000 > max_pods:
        reasons.append("Too many pods")
    for name, requested in pod.amounts.items():
        if requested > node.allocatable.get(name, 0) - node.used.get(name, 0):
            reasons.append(f"Insufficient {name}")
    return reasons


def _inter_pod_affinity(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    return pod.nearness.filter_reasons(node) if pod.nearness is not None else ()


def _volumes(pod: PodRequirements, node: NodeInfo) -> Sequence[str]:
    """Reject a node from which one of the pod's volumes cannot be reached."""
    for constraint in pod.volumes:
        if not any(
            terms is None or matches_node_terms(terms, node.node) for terms in constraint.from_
        ):
            return (constraint.refusal,)
    return ()


def _always(_pod: PodRequirements) -> bool:
    return True


FILTERS: tuple[Filter[PodRequirements, NodeInfo], ...] = (
    Filter("NodeUnschedulable", _always, _unschedulable),
    Filter("NodeName", lambda pod: bool(pod.node_name), _name),
    Filter("TaintToleration", _always, _taints),
    Filter("NodeAffinity", lambda pod: bool(pod.selector) or pod.terms is not None, _affinity),
    Filter("NodePorts", lambda pod: bool(pod.ports), _ports),
    Filter("NodeResourcesFit", _always, _resources),
    Filter("VolumeBinding", lambda pod: bool(pod.volumes), _volumes),
    Filter("PodAffinity", lambda pod: pod.nearness is not None, _inter_pod_affinity),
)
