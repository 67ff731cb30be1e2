"""The scheduler's immutable summary of a node and its pods, like kube-scheduler's NodeInfo."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

from labkit.base.kubeapi.metadata import controller_uid_of
from labkit.base.kubeapi.pods import has_ended
from labkit.base.kubeapi.quantity import millis
from labkit.base.types import Json

Amounts: TypeAlias = Mapping[str, int]
Port: TypeAlias = tuple[str, str, int]

_DEFAULT_REQUESTS = {"cpu": 100, "memory": 200 * 1024 * 1024 * 1000}
"""The requests that scoring assumes for a pod that specifies none."""


@dataclass(frozen=True, slots=True)
class NodeInfo:
    """A node and the resources that its pods request. Amounts are in thousandths."""

    name: str
    node: Json
    labels: Mapping[str, str]
    taints: Sequence[Json]
    allocatable: Amounts
    used: Amounts
    leaning: Amounts
    """The requests for scoring: like `used`, but with defaults for pods that request nothing."""
    pods: int
    ports: frozenset[Port] = frozenset()
    siblings: Mapping[str, int] = field(default_factory=dict)
    """The number of pods on the node for each controller."""

    def with_pod(
        self, amounts: Amounts, lean: Amounts, ports: frozenset[Port], sibling: str
    ) -> NodeInfo:
        """Return the node with one more pod."""
        siblings = self.siblings
        if sibling:
            siblings = {**siblings, sibling: siblings.get(sibling, 0) + 1}
        # `replace` would be three times slower, and this runs for every scheduled pod.
        return NodeInfo(
            self.name,
            self.node,
            self.labels,
            self.taints,
            self.allocatable,
            _sum(self.used, amounts) if amounts else self.used,
            _sum(self.leaning, lean),
            self.pods + 1,
            self.ports | ports if ports else self.ports,
            siblings,
        )


def _sum(left: Amounts, right: Amounts) -> dict[str, int]:
    return {**left, **{name: left.get(name, 0) + count for name, count in right.items()}}


def pod_requests(spec: Json) -> dict[str, int]:
    """Return a pod's effective requests: the sum of its containers, or an init container's if
    larger, unless the pod sets them itself.
    """
    total: dict[str, int] = {}
    for container in spec.get("containers") or ():
        total = _sum(total, _requests(container))
    sidecars: dict[str, int] = {}
    init_max: dict[str, int] = {}
    for container in spec.get("initContainers") or ():
        requests = _requests(container)
        if container.get("restartPolicy") == "Always":
            sidecars = _sum(sidecars, requests)
            requests = sidecars
        else:
            requests = _sum(sidecars, requests)
        init_max = {
            name: max(init_max.get(name, 0), requests.get(name, 0))
            for name in init_max.keys() | requests
        }
    total = _sum(total, sidecars)
    total = {
        name: max(total.get(name, 0), init_max.get(name, 0)) for name in total.keys() | init_max
    }
    if "resources" in spec:
        total |= _requests(spec)
    return _sum(total, {name: millis(text) for name, text in (spec.get("overhead") or {}).items()})


def _requests(container: Json) -> dict[str, int]:
    resources = container.get("resources") or {}
    quantities = {**(resources.get("limits") or {}), **(resources.get("requests") or {})}
    return {name: millis(text) for name, text in quantities.items()}


def non_zero_requests(amounts: Amounts) -> dict[str, int]:
    """Return the CPU and memory requests for scoring, with defaults for missing ones."""
    return {name: amounts.get(name) or default for name, default in _DEFAULT_REQUESTS.items()}


def host_ports(spec: Json) -> frozenset[Port]:
    """Return the host ports of a pod as (address, protocol, number)."""
    return frozenset(
        (port.get("hostIP") or "0.0.0.0", port.get("protocol") or "TCP", int(port["hostPort"]))  # noqa: S104
        for container in spec.get("containers") or ()
        for port in container.get("ports") or ()
        if port.get("hostPort")
    )


def node_info_of(node: Json, pods: Iterable[Json]) -> NodeInfo:
    """Build the NodeInfo of a node with the pods that are bound to it."""
    status, metadata = node.get("status") or {}, node["metadata"]
    allocatable = status.get("allocatable") or status.get("capacity") or {}
    info = NodeInfo(
        name=metadata["name"],
        node=node,
        labels=metadata.get("labels") or {},
        taints=node.get("spec", {}).get("taints") or (),
        allocatable={name: millis(text) for name, text in allocatable.items()},
        used={},
        leaning={},
        pods=0,
    )
    for pod in pods:
        info = with_bound_pod(info, pod)
    return info


def with_bound_pod(room: NodeInfo, pod: Json) -> NodeInfo:
    """Return a NodeInfo with one more bound pod. A finished pod does not count."""
    if has_ended(pod):
        return room
    amounts = pod_requests(pod["spec"])
    return room.with_pod(
        amounts, non_zero_requests(amounts), host_ports(pod["spec"]), controller_uid_of(pod)
    )
