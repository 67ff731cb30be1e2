"""The kubelet's admission of new pods, which also covers pods that bypass the scheduler.

It is in this package because, as in Kubernetes, it reuses the scheduler's filters.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.actions import ActionFailure
from labkit.cluster.kube.scheduler.filters import FILTERS
from labkit.cluster.kube.scheduler.node_info import NodeInfo, node_info_of, with_bound_pod
from labkit.cluster.kube.scheduler.requirements import requirements_of
from labkit.cluster.kube.taints import tolerates

_CRITICAL_PRIORITY = 2_000_000_000
_STANDARD_RESOURCES = ("pods", "cpu", "memory", "ephemeral-storage")
_SAFE_SYSCTLS = frozenset(
    {
        "kernel.shm_rmid_forced",
        "net.ipv4.ip_local_port_range",
        "net.ipv4.ip_local_reserved_ports",
        "net.ipv4.ip_unprivileged_port_start",
        "net.ipv4.ping_group_range",
        "net.ipv4.tcp_fin_timeout",
        "net.ipv4.tcp_keepalive_intvl",
        "net.ipv4.tcp_keepalive_probes",
        "net.ipv4.tcp_keepalive_time",
        "net.ipv4.tcp_rmem",
        "net.ipv4.tcp_syncookies",
        "net.ipv4.tcp_wmem",
    }
)


def sysctl_name(name: str) -> str:
    """Return a sysctl's name with dots as separators; it may be written with slashes."""
    return name.translate(str.maketrans("./", "/.")) if re.match(r"[^.]*/", name) else name


def rejections(
    new_pods: Iterable[Json], admitted: Iterable[Json], node: Json | None
) -> dict[str, ActionFailure]:
    """Admit pods to a node, the oldest first, and return why any is rejected, by uid.

    Without the Node object, only the pods themselves are checked.
    """
    info, failures = node_info_of(node or {"metadata": {"name": ""}}, admitted), {}
    for pod in sorted(new_pods, key=lambda pod: pod["metadata"].get("creationTimestamp") or ""):
        if failure := _unsupported(pod) or (_misfit(pod, info) if node else None):
            failures[pod["metadata"]["uid"]] = failure
        else:
            info = with_bound_pod(info, pod)
    return failures


def _unsupported(pod: Json) -> ActionFailure | None:
    spec = pod["spec"]
    for sysctl in (spec.get("securityContext") or {}).get("sysctls") or ():
        name = sysctl_name(sysctl["name"])
        namespace, field = ("net", "hostNetwork") if name.startswith("net.") else ("ipc", "hostIPC")
        if name not in _SAFE_SYSCTLS:
            return ActionFailure("SysctlForbidden", f'forbidden sysctl: "{name}" not allowlisted')
        if spec.get(field):
            message = f'forbidden sysctl: "{name}" not allowed with host {namespace} enabled'
            return ActionFailure("SysctlForbidden", message)
    if labels_of(pod).get("kubernetes.io/os", "linux") != "linux":
        message = "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label"
        return ActionFailure("PodOSSelectorNodeLabelDoesNotMatch", message)
    if (spec.get("os") or {}).get("name", "linux") != "linux":
        message = "Failed to admit pod as the OS field doesn't match node OS"
        return ActionFailure("PodOSNotSupported", message)
    return None


def _misfit(pod: Json, node: NodeInfo) -> ActionFailure | None:
    requirements = requirements_of(pod)
    # A real kubelet evicts other pods to make room for a critical one; this one overcommits.
    is_critical = (pod["spec"].get("priority") or 0) >= _CRITICAL_PRIORITY
    requests = {} if is_critical else {"pods": 1000, **requirements.amounts}
    in_use = {**node.used, "pods": node.pods * 1000}
    for name in dict.fromkeys((*_STANDARD_RESOURCES, *requests)):
        if name not in requests or name not in node.allocatable:
            continue
        requested, used, capacity = (
            amounts.get(name, 0) // (1 if name == "cpu" else 1000)
            for amounts in (requests, in_use, node.allocatable)
        )
        if requested + used > capacity:
            amounts = f"requested: {requested}, used: {used}, capacity: {capacity}"
            return ActionFailure(
                f"OutOf{name}", f"Node didn't have enough resource: {name}, {amounts}"
            )
    for name, applies, check in FILTERS:
        if name in ("NodeAffinity", "NodePorts") and applies(requirements):
            for reason in check(requirements, node):
                return ActionFailure(name, f"Predicate {name} failed: {reason}")
    for taint in node.taints:
        if taint.get("effect") == "NoExecute" and not tolerates(requirements.tolerations, taint):
            reason = "node(s) had taints that the pod didn't tolerate"
            return ActionFailure("TaintToleration", f"Predicate TaintToleration failed: {reason}")
    return None
