"""The scheduler's score plugins: free and balanced resources, spreading and preferences."""

from __future__ import annotations

from labkit.cluster.kube.scheduler.filters import FILTERS
from labkit.cluster.kube.scheduler.node_info import NodeInfo
from labkit.cluster.kube.scheduler.requirements import PodRequirements
from labkit.cluster.kube.selectors import matches_node_terms
from labkit.cluster.kube.taints import tolerates
from labkit.cluster.scheduler import Policy, Score, weighted


def _utilization(pod: PodRequirements, node: NodeInfo) -> list[float]:
    """Return the shares of the node's CPU and memory that would be requested with the pod on it."""
    shares = []
    for name in ("cpu", "memory"):
        total = node.allocatable.get(name, 0)
        requested = node.leaning.get(name, 0) + pod.leaning.get(name, 0)
        shares.append(min(1.0, requested / total) if total else 1.0)
    return shares


def _least_used(pod: PodRequirements, node: NodeInfo) -> float:
    """Prefer the node with the most CPU and memory left, once the pod is on it."""
    return 100 * (1 - sum(_utilization(pod, node)) / 2)


def _balanced(pod: PodRequirements, node: NodeInfo) -> float:
    """Prefer the node on which equal shares of CPU and memory would be requested."""
    cpu, memory = _utilization(pod, node)
    return 100 * (1 - abs(cpu - memory) / 2)


def _few_siblings(pod: PodRequirements, node: NodeInfo) -> float:
    """Prefer the node with the fewest pods of this pod's controller, such as its ReplicaSet."""
    return 100 / (1 + node.siblings.get(pod.sibling, 0)) if pod.sibling else 100


def _taints(pod: PodRequirements, node: NodeInfo) -> float:
    """Prefer the node with the fewest PreferNoSchedule taints that the pod does not tolerate."""
    soft = [taint for taint in node.taints if taint.get("effect") == "PreferNoSchedule"]
    untolerated = sum(not tolerates(pod.tolerations, taint) for taint in soft)
    return 100 / (1 + untolerated)


def _preferred(pod: PodRequirements, node: NodeInfo) -> float:
    """Score a node by the weights of the preferred node affinity terms that it matches."""
    if not pod.preferred:
        return 0
    matched_weight = sum(
        int(term.get("weight", 1))
        for term in pod.preferred
        if matches_node_terms([term.get("preference") or {}], node.node)
    )
    return min(
        100, 100 * matched_weight / sum(int(term.get("weight", 1)) for term in pod.preferred)
    )


def _inter_pod_affinity(pod: PodRequirements, node: NodeInfo) -> float:
    return max(-100.0, min(100.0, pod.nearness.score(node))) if pod.nearness else 0


def _assume(pod: PodRequirements, node: NodeInfo) -> NodeInfo:
    return node.with_pod(pod.amounts, pod.leaning, pod.ports, pod.sibling)


SCORES: tuple[Score[PodRequirements, NodeInfo], ...] = (
    Score("NodeResourcesFit", 1, _least_used),
    Score("NodeResourcesBalancedAllocation", 1, _balanced),
    Score("PodTopologySpread", 2, _few_siblings),
    Score("TaintToleration", 3, _taints),
    Score("NodeAffinity", 2, _preferred),
    Score("InterPodAffinity", 2, _inter_pod_affinity),
)

POLICY: Policy[PodRequirements, NodeInfo] = Policy(
    filters=FILTERS, rank=weighted(SCORES), take=_assume
)
