"""The judge of a person who does the work of the ReplicaSet controller and the scheduler.

The controller's `reconcile` and the scheduler's filters decide. Their preferences do not count:
any surplus Pod may be deleted, and any node that passes the filters may be chosen.
"""

from __future__ import annotations

from typing import NamedTuple

from labkit.base.kubeapi.pods import is_active, is_terminating, node_of
from labkit.base.types import Json
from labkit.cluster.control import Object, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.controllers.owners import claim_children
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.scheduler.controller import Scheduler, explain_scheduling

_FILTERS = {
    "NodeUnschedulable": "is closed to new Pods",
    "TaintToleration": "has a mark that keeps this Pod away",
    "NodeAffinity": "lacks the labels that this Pod asks for",
    "NodePorts": "has no free port for this Pod",
    "NodeResourcesFit": "has no room for this Pod",
    "VolumeBinding": "cannot reach this Pod's volume",
    "PodAffinity": "has the wrong neighbours for this Pod",
}
"""Why a filter of the scheduler rejects a node, in plain words."""
_NODE_TAINTS = {
    "node.kubernetes.io/out-of-service": "is out of service",
    "node.kubernetes.io/unreachable": "does not answer",
    "node.kubernetes.io/not-ready": "is not ready",
    "node-role.kubernetes.io/control-plane": "is reserved for the control plane",
}


class Judgement(NamedTuple):
    """Whether the control plane could have made a move, and why."""

    is_right: bool
    reason: str
    """A plain sentence. A second line may have Kubernetes' own words."""
    write: Write | None = None
    """The Pod that the controller would create."""


def indexed_view() -> View:
    """Return an empty view with the indexes that the judge needs."""
    view = View()
    for controller in (ReplicaSetController, Scheduler):
        for kind, indexes in controller.indexes.items():
            for name, index in indexes.items():
                view.index(kind, name, index)
    return view


def judge_create(view: View, replica_set: Object, now: float) -> Judgement:
    """Judge the creation of one Pod for a ReplicaSet."""
    count = _count(view, replica_set)
    for write in ReplicaSetController().reconcile(view, replica_set.key, now).writes:
        if write.based_on == NEW:
            return Judgement(True, f"{count}.", write)
    reason = f"{count}, so it needs no new one."
    if any(not node_of(pod.value) for pod in counted_pods(view, replica_set)):
        reason += " A Pending Pod counts too: it only needs a node."
    return Judgement(False, reason)


def judge_delete(view: View, replica_set: Object, pod: Object, now: float) -> Judgement:
    """Judge the deletion of a Pod, in the state before it."""
    count = _count(view, replica_set)
    if pod.key not in [counted.key for counted in counted_pods(view, replica_set)]:
        return Judgement(False, "The ReplicaSet did not count that Pod, and would leave it alone.")
    outcome = ReplicaSetController().reconcile(view, replica_set.key, now)
    if any(event.reason == "SuccessfulDelete" for event in outcome.events):
        return Judgement(True, f"{count}, so any of them could go.")
    return Judgement(False, f"{count}, so none was surplus.")


def judge_bind(view: View, pod: Json, node: str) -> Judgement:
    """Judge the choice of a node for a Pod."""
    name = pod["metadata"]["name"]
    if is_terminating(pod):
        return Judgement(False, f"{name} is Terminating, and needs no node.")
    if node_of(pod):
        return Judgement(False, f"{name} is already on {node_of(pod)}. A Pod never changes nodes.")
    evaluation = explain_scheduling(view, pod)
    if evaluation["waits"]:
        return Judgement(False, f"{name} cannot have a node yet: {evaluation['waits']}.")
    results = {result["node"]: result for result in evaluation["nodes"]}
    if node not in results:
        return Judgement(False, f"The cluster has no node {node}.")
    if rejecting := results[node]["filter"]:
        reasons = ", ".join(results[node]["reasons"])
        taints = (plain for key, plain in _NODE_TAINTS.items() if key in reasons)
        plain = next(taints, _FILTERS.get(rejecting, "does not suit this Pod"))
        exact = f"The scheduler's filter {rejecting} rejects {node}: {reasons}."
        return Judgement(False, f"{node} {plain}, so choose another node.\n{exact}")
    return Judgement(True, f"{node} passes all of the scheduler's filters.")


def counted_pods(view: View, replica_set: Object) -> list[Object]:
    """Return the Pods that the controller counts as replicas."""
    pods, _ = claim_children(view, replica_set, "pods")
    return [pod for pod in pods if is_active(pod.value)]


def _count(view: View, replica_set: Object) -> str:
    name, desired = replica_set.value["metadata"]["name"], replica_set.value["spec"]["replicas"]
    return f"ReplicaSet {name} wanted {desired} and counted {len(counted_pods(view, replica_set))}"
