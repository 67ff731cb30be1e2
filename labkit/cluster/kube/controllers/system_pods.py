"""The controller that keeps the mirror pods of each real node's DNS server and kube-proxy."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.conditions import condition
from labkit.base.kubeapi.pods import is_built_in, is_terminating, node_of
from labkit.cluster.control import Update, View, Write, merged
from labkit.cluster.control.controller import NEW
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.system_pods import COMPONENTS, system_pod

_LEASES = "leases.coordination.k8s.io/kube-node-lease/"


class SystemPodController:
    """The controller for the nodes that have a kubelet, which is known by its Lease."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:  # noqa: ARG002
        key = update.key
        if key.startswith("nodes/") or (key.startswith(_LEASES) and update.before is None):
            return (key.rpartition("/")[2],)
        if key.startswith("pods/kube-system/") and update.before is not None:
            return (node_of(update.before.value),)
        return ()

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:  # noqa: ARG002
        node = view.value(f"nodes/{key}")
        if node is None or view.get(_LEASES + key) is None:
            return []
        status = node.get("status") or {}
        ready = condition(status, "Ready") or {}
        has_address = any(
            item.get("type") == "InternalIP" for item in status.get("addresses") or ()
        )
        if not has_address or not ready.get("lastTransitionTime"):
            return []
        writes = []
        for component in COMPONENTS:
            desired = system_pod(
                component,
                node,
                is_ready=ready["status"] == "True",
                since=ready["lastTransitionTime"],
            )
            pod = view.get(pod_key := f"pods/kube-system/{component}-{key}")
            if pod is None:
                writes.append(Write(pod_key, desired, NEW))
            elif not is_built_in(pod.value):
                continue
            elif is_terminating(pod.value):
                writes.append(Write(pod_key, None, pod.revision))
            elif merged(pod.value, fields := {"status": desired["status"]}) != pod.value:
                writes.append(Write(pod_key, fields))
        return writes
