"""The updates sent to one kubelet: its pods, the objects they reference, and pod routes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import Json
from labkit.cluster.control import Update, View
from labkit.cluster.control.controller import Event
from labkit.cluster.kube.controllers.load_balancer import announcing_nodes
from labkit.cluster.kube.kubelet.hollow import HOLLOW_LABEL, on_node
from labkit.cluster.kube.kubelet.status import readiness_gates
from labkit.cluster.kube.kubelet.volume_files import referenced_objects
from labkit.cluster.kube.network_policy import (
    PodPolicyGroup,
    affects_policies,
    policy_groups_of,
    to_json,
)
from labkit.cluster.kube.system_pods import COREFILE_KEY

_BROADCAST_RESOURCES = ("services", SLICES, "persistentvolumes")
"""Resources sent to every node: each one proxies every Service and may mount any volume."""


def address_of(node: Json) -> str:
    """Return a node's InternalIP, its address on the underlay."""
    addresses = (node.get("status") or {}).get("addresses") or ()
    return next(
        (item.get("address") or "" for item in addresses if item.get("type") == "InternalIP"), ""
    )


def routes(view: View, node: str) -> dict[str, str]:
    """Return the address of every other real node, by its pod CIDR."""
    return {
        other.value["spec"]["podCIDR"]: address_of(other.value)
        for other in view.every("nodes")
        if other.key != f"nodes/{node}"
        and address_of(other.value)
        and (other.value.get("spec") or {}).get("podCIDR")
        and HOLLOW_LABEL not in labels_of(other.value)
    }


class NodeSet:
    """The changes for one node that have not been sent to it yet."""

    def __init__(
        self, view: View, node: str, on_invalid: Callable[[Event], None] | None = None
    ) -> None:
        """`on_invalid` receives a warning about each NetworkPolicy rule that cannot be used."""
        self._on_invalid = on_invalid
        self._view = view
        self._node = node
        self._pods: dict[str, str] = {}
        """The key of each pod that was sent to the node, by uid."""
        self._referenced: frozenset[str] = frozenset()
        self._changed_pods: dict[str, Json | None] = {}
        self._objects: dict[str, Json | None] = {}
        self._routes: dict[str, str] | None = None
        self._sent_lb_addresses: list[str] | None = None
        """The load balancer addresses last assigned to the node."""
        self._sent_policies: list[PodPolicyGroup] | None = None
        """The NetworkPolicy rules last sent to the node."""
        self._warnings: set[Event] = set()
        self._policies_dirty = True
        self._is_full_sync = True
        for pod in view.by("pods", "node", node):
            self._add_pod(pod.value)
        self._update_references()
        for kind in _BROADCAST_RESOURCES:
            self._objects |= {obj.key: obj.value for obj in view.every(kind)}

    def changed(self, update: Update) -> bool:
        """Record an update, and return whether it affects the node."""
        kind = update.key.partition("/")[0]
        if policies_affected := affects_policies(self._view, update):
            self._policies_dirty = True
        if kind == "pods":
            return self._pod_changed(update) or policies_affected
        if kind == "nodes":
            if routes(self._view, self._node) != self._routes:
                self._routes = None
            return self._routes is None or self._lb_addresses() != self._sent_lb_addresses
        if update.key in self._referenced or kind in _BROADCAST_RESOURCES:
            self._objects[update.key] = update.now.value if update.now is not None else None
            return True
        return policies_affected

    def _pod_changed(self, update: Update) -> bool:
        before = update.before.value if update.before is not None else None
        now = update.now.value if update.now is not None else None
        is_changed = False
        if before is not None and before["metadata"]["uid"] in self._pods:
            uid = before["metadata"]["uid"]
            if now is None or now["metadata"]["uid"] != uid:
                del self._pods[uid]
                self._changed_pods[uid] = None
                is_changed = True
        is_on_node = now is not None and self._node in on_node(now)
        if (
            is_on_node
            and now is not None
            and (before is None or not _is_same_for_kubelet(before, now))
        ):
            self._add_pod(now)
            is_changed = True
        if is_changed:
            self._update_references()
        return is_changed

    def _add_pod(self, pod: Json) -> None:
        metadata = pod["metadata"]
        self._pods[metadata["uid"]] = f"pods/{metadata['namespace']}/{metadata['name']}"
        self._changed_pods[metadata["uid"]] = pod

    def _update_references(self) -> None:
        """Queue newly referenced objects, and the removal of those no longer referenced."""
        referenced = {COREFILE_KEY}
        for key in self._pods.values():
            pod = self._view.value(key)
            if pod is None:
                continue
            namespace = pod["metadata"]["namespace"]
            referenced |= {f"{kind}/{namespace}/{name}" for kind, name in referenced_objects(pod)}
        for key in referenced - self._referenced:
            obj = self._view.value(key)
            if obj is not None:
                self._objects[key] = obj
        for key in self._referenced - referenced:
            self._objects[key] = None
        self._referenced = frozenset(referenced)

    def _lb_addresses(self) -> list[str]:
        return [
            address for address, node in announcing_nodes(self._view).items() if node == self._node
        ]

    def take(self) -> dict[str, Any]:
        """Return the unsent changes as a message, and mark them as sent."""
        message: dict[str, Any] = {
            "revision": self._view.revision,
            "whole": self._is_full_sync,
            "pods": self._changed_pods,
            "objects": self._objects,
        }
        if self._changed_pods:  # the kubelet admits pods against the Node as it is now
            message["node"] = self._view.value(f"nodes/{self._node}")
        if self._routes is None:
            self._routes = message["routes"] = routes(self._view, self._node)
        if self._is_full_sync or self._objects or self._sent_lb_addresses != self._lb_addresses():
            self._sent_lb_addresses = message["carries"] = self._lb_addresses()
        if self._policies_dirty:
            self._policies_dirty = False
            warnings: list[Event] = []
            guards = policy_groups_of(self._view, self._node, warnings)
            if self._on_invalid is not None:
                for warning in set(warnings) - self._warnings:
                    self._on_invalid(warning)
            self._warnings = set(warnings)
            if guards != self._sent_policies:
                self._sent_policies, message["guards"] = guards, to_json(guards)
        self._changed_pods, self._objects, self._is_full_sync = {}, {}, False
        return message


_IGNORED_METADATA = ("resourceVersion", "managedFields", "generation")


def _is_same_for_kubelet(before: Json, now: Json) -> bool:
    """Return whether two versions of a pod differ only in what its kubelet does not read."""
    if before["spec"] != now["spec"] or readiness_gates(before) != readiness_gates(now):
        return False
    old, new = before["metadata"], now["metadata"]
    return all(old.get(name) == new.get(name) for name in old.keys() | new.keys()
               if name not in _IGNORED_METADATA)  # fmt: skip
