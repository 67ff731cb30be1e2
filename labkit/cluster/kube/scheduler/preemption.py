"""Preemption: choosing the pods to evict so that a pod of higher priority can be scheduled."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from labkit.base.kubeapi.pods import is_active, is_terminating
from labkit.base.types import Json
from labkit.cluster.control import Object
from labkit.cluster.kube.scheduler.filters import FILTERS, RESOLVABLE
from labkit.cluster.kube.scheduler.node_info import NodeInfo, node_info_of
from labkit.cluster.kube.scheduler.requirements import PodRequirements


class PreemptionCandidate(NamedTuple):
    """A node, and the pods that must be evicted from it."""

    node: str
    victims: Sequence[Object]


def priority(pod: Json) -> int:
    """Return a pod's priority."""
    return int(pod["spec"].get("priority") or 0)


def _failed_filter(
    pod: PodRequirements, node: NodeInfo, names: frozenset[str] | None = None
) -> str:
    for plugin in FILTERS:
        if (
            (names is None or plugin.name in names)
            and plugin.concerns(pod)
            and plugin.refuses(pod, node)
        ):
            return plugin.name
    return ""


def find_victims(
    pod: Json, wish: PodRequirements, nodes: Iterable[tuple[NodeInfo, Sequence[Object]]]
) -> PreemptionCandidate | None:
    """Return the node with the fewest and lowest-priority victims, or None if none would do.

    Terminating pods count as gone, so a candidate may have no victims: the pod only has to wait.
    """
    pod_priority = priority(pod)
    best: tuple[tuple[int, int, int, str], PreemptionCandidate] | None = None
    for node, node_pods in nodes:
        lower = [
            obj for obj in node_pods if is_active(obj.value) and priority(obj.value) < pod_priority
        ]
        has_terminating = any(is_terminating(obj.value) for obj in node_pods)
        if not lower and not has_terminating:
            continue
        if _failed_filter(wish, node) not in RESOLVABLE:
            continue  # no eviction removes a taint, for example
        staying = [obj for obj in node_pods if is_active(obj.value) and obj not in lower]
        without_victims = node_info_of(node.node, (obj.value for obj in staying))
        if _failed_filter(wish, without_victims):
            continue  # the pod would not fit even without all those of lower priority
        victims = []
        # Reprieve the pods of highest priority first, as long as the new pod still fits.
        for obj in sorted(lower, key=lambda obj: (-priority(obj.value), obj.created)):
            with_reprieved = node_info_of(node.node, (other.value for other in (*staying, obj)))
            if _failed_filter(wish, with_reprieved):
                victims.append(obj)
            else:
                staying.append(obj)
        candidate = PreemptionCandidate(node.name, victims)
        worst = max((priority(obj.value) for obj in victims), default=-(2**31))
        total = sum(priority(obj.value) for obj in victims)
        # The best node has the least important victims, and then the fewest.
        rank = (worst, total, len(victims), node.name)
        if best is None or rank < best[0]:
            best = rank, candidate
    return best[1] if best is not None else None


def preemption_message(pod: Json, total: int, filters: Mapping[str, int]) -> str:
    """Return the part of kube-scheduler's message that explains why preemption does not help."""
    if pod["spec"].get("preemptionPolicy") == "Never":
        return "preemption: not eligible due to preemptionPolicy=Never."
    resolvable = sum(count for name, count in filters.items() if name in RESOLVABLE)
    parts = []
    if resolvable:
        parts.append(f"{resolvable} No preemption victims found for incoming pod")
    if total > resolvable:
        parts.append(f"{total - resolvable} Preemption is not helpful for scheduling")
    return f"preemption: 0/{total} nodes are available: {', '.join(sorted(parts))}."
