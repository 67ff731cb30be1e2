"""Objects for the simulator of Kubernetes, and nodes on which every pod becomes well."""

from __future__ import annotations

from typing import ClassVar

from labkit.base.kubeapi import pods
from labkit.base.kubeapi.timestamps import seconds_of, stamp
from labkit.cluster.control import Outcome, Write, merged
from labkit.cluster.control.controller import NEW


def labelled(name):
    return {"matchLabels": {"app": name}}


def template(name, image="one"):
    return {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "c", "image": image}], "terminationGracePeriodSeconds": 1},
    }


def deployment(name, replicas=3, image="one", **spec):
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": labelled(name),
            "template": template(name, image),
            "progressDeadlineSeconds": 600,
            "revisionHistoryLimit": 10,
            **spec,
        },
    }


def create(resource, value):
    namespace = value["metadata"].get("namespace")
    middle = f"{namespace}/" if namespace else ""
    return lambda view: [Write(f"{resource}/{middle}{value['metadata']['name']}", value, NEW)]


def change(key, **fields):
    def act(view):
        stored = view.get(key)
        return [Write(key, merged(stored.value, fields), stored.revision)]

    return act


def node_for(pod):
    """The one that it asks for by name, as a DaemonSet's do."""
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    for rule in affinity.values():
        return rule["nodeSelectorTerms"][0]["matchFields"][0]["values"][0]
    return "node"


class Wellbeing:
    """Binds pods, runs them, makes them ready after a while, and buries them after their grace.

    Pods whose image is "broken" never become ready; those of "done" and "fail" end by themselves.
    """

    indexes: ClassVar = {}

    def __init__(self, ready_s=0.5):
        self.ready_s = ready_s

    def keys(self, view, update):
        return [update.key] if update.key.startswith("pods/") else []

    def reconcile(self, view, key, now):
        stored = view.get(key)
        if stored is None:
            return []
        pod = stored.value
        if pods.is_terminating(pod):
            end = seconds_of(pod["metadata"]["deletionTimestamp"])
            if now < end:
                return Outcome((), end)
            if pod["metadata"].get("finalizers"):
                return [Write(key, {"metadata": {"deletionGracePeriodSeconds": 0}})]
            return [Write(key, None, stored.revision)]
        if not pods.node_of(pod):
            spec = {**pod["spec"], "nodeName": node_for(pod)}
            return [Write(key, {**pod, "spec": spec}, stored.revision)]
        status = pod.get("status") or {}
        if pods.phase(pod) == "Pending":
            return [Write(key, {"status": {"phase": "Running", "startTime": stamp(now), "t": now}})]
        if pods.phase(pod) == "Running" and not pods.is_ready(pod):
            image = pod["spec"]["containers"][0]["image"]
            if image == "broken":
                return []
            at = status.get("t", 0) + self.ready_s
            if now < at:
                return Outcome((), at)
            if ends := {"done": "Succeeded", "fail": "Failed"}.get(image):
                return [Write(key, {"status": {"phase": ends}})]
            ready = {"type": "Ready", "status": "True", "lastTransitionTime": stamp(now)}
            return [Write(key, {"status": {"conditions": [ready]}})]
        return []
