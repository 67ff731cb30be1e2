"""The objects of scenarios in the lab's cluster, kept apart from the learner's own.

Their Nodes have no machines, so they have the same sizes on every computer, and start nothing.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.base.types import JsonDict
from labkit.client.controller.api import MERGE_PATCH, collection_path, define_pod_sets
from labkit.controller import RESOURCE, KubeError
from labkit.lessons.checks.state.kube_api import LabKubeApi
from labkit.practice.scheduler.rules import name_of
from labkit.practice.scheduler.scenarios import NAMESPACES, PRIORITIES, SchedulerScenario

_LABEL = "labkit.example/trial"
"""The label of a trial's cluster-scoped objects. Its value is the trial's start time and ID."""
_TAINT = {"key": _LABEL, "effect": "NoSchedule"}
"""Keeps the default scheduler off the trial's nodes."""
_NAMESPACES, _NODES = "/api/v1/namespaces", "/api/v1/nodes"
_CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"
_ABANDONED_S = 120
_AT_ONCE = {"gracePeriodSeconds": 0}


class TrialCluster:
    """One trial's objects. Their names end with `suffix`, so two trials can run at once."""

    def __init__(self, api: LabKubeApi) -> None:
        self.api = api
        self.suffix = f"-trial-{secrets.token_hex(2)}"
        self.namespaces = [name + self.suffix for name in NAMESPACES]
        self._id = f"{int(time.time())}{self.suffix}"

    def open(self) -> None:
        for name in NAMESPACES:
            self._create(_NAMESPACES, name, {})
            with suppress(KubeError):  # the cluster's controller may have been faster
                path = collection_path("serviceaccounts", name + self.suffix)
                self.api.request("POST", path, body={"metadata": {"name": "default"}})
        for name, value in PRIORITIES.items():
            self._create(_CLASSES, name, {"value": value})

    def close(self) -> None:
        """Delete the trial's objects, and those of any trial that was killed."""
        for path in (_NAMESPACES, _NODES, _CLASSES):
            for obj in self.api.get(f"{path}?labelSelector={_LABEL}")["items"]:
                trial = obj["metadata"]["labels"][_LABEL]
                start = trial.partition("-")[0]
                is_abandoned = start.isdecimal() and int(start) < time.time() - _ABANDONED_S
                if trial == self._id or is_abandoned:
                    with suppress(KubeError):  # another trial may have been faster
                        if path == _NAMESPACES:
                            self._delete_pods(name_of(obj))
                        self.api.request("DELETE", f"{path}/{name_of(obj)}")

    def load(self, scenario: SchedulerScenario) -> None:
        """Replace the previous scenario's objects."""
        if scenario.pod_sets:
            define_pod_sets(self.api)
        for namespace in self.namespaces:
            if scenario.pod_sets:
                self.api.request("DELETE", collection_path(RESOURCE, namespace))
            self._delete_pods(namespace)
        self.api.request("DELETE", _NODES, {"labelSelector": f"{_LABEL}={self._id}"})
        for number, node in enumerate(scenario.nodes, 1):
            spec = {**node["spec"], "taints": [*node["spec"]["taints"], _TAINT]}
            self._create(_NODES, f"node-{number}", {**node, "spec": spec})
        for pod in scenario.pods:
            spec = dict(pod["spec"])
            for field in spec.keys() & {"nodeName", "priorityClassName"}:
                spec[field] += self.suffix
            path = self._create_namespaced("pods", {**pod, "spec": spec})
            if pod["status"]:
                status = {"status": pod["status"]}
                self.api.request("PATCH", f"{path}/status", body=status, content=MERGE_PATCH)
        for pod_set in scenario.pod_sets:
            self._create_namespaced(RESOURCE, pod_set)

    def visible(self, resource: str, obj: JsonDict) -> JsonDict | None:
        """Return one of the trial's objects as its scenario describes it, or None for any other."""
        if resource != "nodes":
            return obj if obj["metadata"]["namespace"] in self.namespaces else None
        if obj["metadata"].get("labels", {}).get(_LABEL) != self._id:
            return None
        taints = [taint for taint in obj["spec"]["taints"] if taint["key"] != _LABEL]
        return dict(merge_patched(obj, {"spec": {"taints": taints or None}}))

    def _delete_pods(self, namespace: str) -> None:
        self.api.request("DELETE", collection_path("pods", namespace), body=_AT_ONCE)

    def _create(self, path: str, name: str, obj: JsonDict) -> None:
        metadata = {"name": name + self.suffix, "labels": {_LABEL: self._id}}
        self.api.request("POST", path, body=merge_patched(obj, {"metadata": metadata}))

    def _create_namespaced(self, resource: str, obj: JsonDict) -> str:
        """Create an object, and return its path."""
        namespace = obj["metadata"]["namespace"] + self.suffix
        path = collection_path(resource, namespace)
        body = merge_patched(obj, {"metadata": {"namespace": namespace}})
        self.api.request("POST", path, body=body)
        return f"{path}/{name_of(obj)}"


@contextmanager
def trial_cluster(api: LabKubeApi) -> Iterator[TrialCluster]:
    """Yield a TrialCluster, and delete its objects afterwards."""
    cluster = TrialCluster(api)
    try:
        cluster.open()
        yield cluster
    finally:
        cluster.close()
