"""The rules by which a placement is judged: the part of kube-scheduler that the learner builds."""

from __future__ import annotations

from dataclasses import dataclass
from fractions import Fraction

from labkit.base.kubeapi.pod_resources import format_amount, pod_totals
from labkit.base.kubeapi.pods import has_ended, is_active, node_of
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import JsonDict
from labkit.cluster.kube.scheduler.preemption import priority
from labkit.cluster.kube.taints import tolerates
from labkit.practice.scheduler.program import SchedulerMistake

SCHEDULER_NAME = "my-scheduler"
_RESOURCES = ("cpu", "memory")
_SCORE_TOLERANCE = 2  # a solution may round, as kube-scheduler does
_HINTS = {
    "unknown pod": "The path of a Binding has the Pod's own namespace and name, from `metadata`.",
    "unknown node": "`target.name` is the `metadata.name` of an item of `/api/v1/nodes`. The API "
    "server does not check it.",
    "foreign": f"Take only the Pods whose `spec.schedulerName` is `{SCHEDULER_NAME}`.",
    "bound": "A Pod is bound once. Skip those with a `spec.nodeName`: the phase is `Pending` until "
    "the containers have started.",
    "selector": "Keep only the nodes whose labels include the Pod's `nodeSelector`. If none is "
    "left, do not bind the Pod.",
    "taint": "Keep only the nodes whose taints the Pod tolerates.",
    "cpu": "Compare the Pod's CPU request with the node's `status.allocatable`. `500m` is 0.5.",
    "memory": "Memory must fit too. Compare in bytes: `Ki` is 1024, `Mi` 1024², `Gi` 1024³.",
    "score": "Of the nodes that pass the filters, take the one with the highest score: the "
    "emptiest by requests, not by the number of Pods.",
    "priority": "Sort the waiting Pods by `spec.priority`, the highest first.",
    "waiting": "List the Pods of all namespaces with `/api/v1/pods`, and post a Binding for each "
    "that waits for you, as stage 1 describes.",
}


def name_of(obj: JsonDict) -> str:
    return str(obj["metadata"]["name"])


@dataclass(frozen=True)
class Placement:
    """The nodes by name and the Pods by key, at one moment. Its checks raise SchedulerMistake."""

    nodes: dict[str, JsonDict]
    pods: dict[str, JsonDict]

    def check_pod(self, key: str) -> None:
        """Check that a Pod is the learner's to bind."""
        pod = self.pods.get(key)
        if pod is None:
            raise _mistake("unknown pod", key, f"It tries to bind {key}, which does not exist.")
        attempt = f"It tries to bind {name_of(pod)}"
        if node_of(pod):
            raise _mistake("bound", key, f"{attempt}, which is on {node_of(pod)} already.")
        if (scheduler := pod["spec"]["schedulerName"]) != SCHEDULER_NAME:
            raise _mistake("foreign", key, f"{attempt}, which waits for {scheduler}.")

    def check_choice(self, key: str, node: str, *, is_scored: bool) -> None:
        """Check that binding a Pod to a node is a right next step."""
        pod = self.pods[key]
        action = f"It bound {name_of(pod)} to {node}"
        if node not in self.nodes:
            raise _mistake("unknown node", key, f"{action}, but there is no such node.")
        if misfit := self._misfit(pod, node):
            raise _mistake(misfit[0], key, f"{action}, {misfit[1]}.")
        for other in self._schedulable().values():
            if priority(other) > priority(pod):
                reason = f"while {name_of(other)}, which has a higher priority, was waiting"
                raise _mistake("priority", key, f"{action} {reason}.")
        scores = {name: self._score(pod, name) for name in self._feasible_nodes(pod)}
        best = max(scores, key=scores.__getitem__)
        if is_scored and scores[node] < scores[best] - _SCORE_TOLERANCE:
            reason = f"which scored {scores[node]:.0f}, but {best} scored {scores[best]:.0f}"
            raise _mistake("score", key, f"{action}, {reason}.")

    def check_complete(self) -> None:
        """Check that no Pod is left that could be bound."""
        for key, pod in self._schedulable().items():
            node = self._feasible_nodes(pod)[0]
            raise _mistake("waiting", key, f"{name_of(pod)} still waits, but fits on {node}.")

    def _schedulable(self) -> dict[str, JsonDict]:
        pods = {}
        for key, pod in self.pods.items():
            is_ours = pod["spec"]["schedulerName"] == SCHEDULER_NAME
            if is_ours and is_active(pod) and not node_of(pod) and self._feasible_nodes(pod):
                pods[key] = pod
        return pods

    def _feasible_nodes(self, pod: JsonDict) -> list[str]:
        return [node for node in self.nodes if not self._misfit(pod, node)]

    def _misfit(self, pod: JsonDict, node: str) -> tuple[str, str] | None:
        """Return the rule that keeps a Pod off a node, and the reason."""
        labels = self.nodes[node]["metadata"].get("labels", {})
        for key, value in pod["spec"].get("nodeSelector", {}).items():
            if labels.get(key) != value:
                return "selector", f"which lacks the label {key}={value}"
        for taint in self.nodes[node]["spec"].get("taints", []):
            is_tolerated = tolerates(pod["spec"].get("tolerations", []), taint)
            if taint["effect"] != "PreferNoSchedule" and not is_tolerated:
                return "taint", f"whose taint {taint['key']} the Pod does not tolerate"
        for resource in _RESOURCES:
            amounts = self._free(node, resource), _request(pod, resource)
            if amounts[0] < amounts[1]:
                free, request = (format_amount(a, is_binary=resource != "cpu") for a in amounts)
                return resource, f"which had {free} of {resource} free for a request of {request}"
        return None

    def _allocatable(self, node: str, resource: str) -> Fraction:
        return exact(self.nodes[node]["status"]["allocatable"][resource])

    def _free(self, node: str, resource: str) -> Fraction:
        pods = [pod for pod in self.pods.values() if node_of(pod) == node and not has_ended(pod)]
        return self._allocatable(node, resource) - sum(_request(pod, resource) for pod in pods)

    def _score(self, pod: JsonDict, node: str) -> float:
        shares = []
        for resource in _RESOURCES:
            remaining = self._free(node, resource) - _request(pod, resource)
            shares.append(remaining / self._allocatable(node, resource))
        return float(100 * sum(shares) / len(shares))


def _request(pod: JsonDict, resource: str) -> Fraction:
    return pod_totals(pod["spec"], "requests").get(resource, Fraction())


def _mistake(rule: str, pod: str, message: str) -> SchedulerMistake:
    return SchedulerMistake(message, _HINTS[rule], rule=rule, pod=pod)
