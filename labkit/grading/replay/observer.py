"""Polling of a sandbox's lab for the transitions that are under way."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.grading.replay.transitions import (
    ELECTION_S,
    Transition,
    engine_transitions,
    kubernetes_transitions,
    mounted_objects,
    raft_transitions,
    swarm_transitions,
)
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient

_WORKLOADS = ("deployments.apps", "statefulsets.apps", "daemonsets.apps")


class LabObserver:
    """A reader of a lab's transitions. Without a cluster, an observation is one request."""

    def __init__(self, docker: BoundedHttpClient, lab: BoundedHttpClient) -> None:
        self._docker = docker
        self._lab = lab
        self._managers: list[str] = []
        self.has_cluster = False
        self.stretch: Callable[[], float] = lambda: 1.0

    def observe(self) -> list[Transition]:
        """Return the transitions. A lab that is down has none: the checks report that."""
        transitions: list[Transition] = []
        try:
            activity = self._lab.get("/v1/activity")
            self.has_cluster = activity["has_swarm"] or activity["has_kubernetes"]
            transitions += engine_transitions(activity)
            if activity["has_raft"]:
                transitions += raft_transitions(self._lab.get("/v1/raft"))
            if activity["has_swarm"]:
                transitions += self._swarm(activity)
            if activity["has_kubernetes"]:
                pods = self._lab.get("/v1/kube/pods")
                workloads = {name: self._lab.get(f"/v1/kube/objects/{name}") for name in _WORKLOADS}
                missing = self._missing({key for pod in pods for key in mounted_objects(pod)})
                transitions += kubernetes_transitions(
                    pods, workloads, time.time(), missing, self.stretch()
                )
        except LabkitError as error:
            if isinstance(error.__cause__, TimeoutError):  # a busy lab has not settled
                transitions.append(Transition("the lab responds", ELECTION_S))
        return transitions

    def _missing(self, objects: set[tuple[str, str, str]]) -> set[tuple[str, str, str]]:
        return objects - {
            (resource, item["metadata"]["namespace"], item["metadata"]["name"])
            for resource in {resource for resource, _, _ in objects}
            for item in self._lab.get(f"/v1/kube/objects/{resource}")
        }

    def _swarm(self, activity: JsonDict) -> Iterator[Transition]:
        """Yield the swarm's transitions as the first manager that responds reports them."""
        running = [name for name, status in activity["nodes"].items() if status == "running"]
        lost = sum(activity["nodes"].get(name, "running") != "running" for name in self._managers)
        if lost and 2 * lost >= len(self._managers):
            return  # without a quorum, requests only time out
        is_electing = False
        for name in running:
            engine = self._docker if name == "default" else self._lab.behind(f"/v1/engines/{name}")
            try:
                if not engine.get("/info")["Swarm"].get("ControlAvailable"):
                    continue
                is_electing = True
                nodes, services, tasks = map(engine.get, ("/nodes", "/services", "/tasks"))
            except LabkitError as error:
                is_electing |= isinstance(error.__cause__, TimeoutError)
                continue
            self._managers = [
                node.get("Description", {}).get("Hostname", "")
                for node in nodes
                if node.get("ManagerStatus")
            ]
            yield from swarm_transitions(nodes, services, tasks, activity)
            return
        if is_electing:
            yield Transition("the managers elect a leader", ELECTION_S)
