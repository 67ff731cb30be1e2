"""A ledger for each node, a heap, random ties, and a generator that also deletes failed Pods."""

from __future__ import annotations

import contextlib
import copy
import heapq
import random
from collections import Counter
from dataclasses import dataclass, field

from labkit.checks import parse_quantity
from labkit.controller import NEW, KubeError, Write

ENDED = {"Succeeded", "Failed"}


def demand(pod):
    total = Counter()
    for container in pod["spec"]["containers"]:
        for kind, text in container.get("resources", {}).get("requests", {}).items():
            total[kind] += parse_quantity(text)
    return total


def covers(toleration, taint):
    pattern = {"key": taint["key"], "effect": taint["effect"], **toleration}
    fields = ["key", "effect"] + ["value"] * (pattern.get("operator") != "Exists")
    return all(pattern.get(name) == taint.get(name) for name in fields)


@dataclass
class Ledger:
    node: dict
    used: Counter = field(default_factory=Counter)

    def loads(self, pod):
        after, offer = self.used + demand(pod), self.node["status"]["allocatable"]
        return [after[kind] / parse_quantity(offer[kind]) for kind in ("cpu", "memory")]

    def accepts(self, pod):
        spec, labels = self.node["spec"], self.node["metadata"]["labels"]
        taints = [t for t in spec.get("taints", []) if t["effect"] in ("NoSchedule", "NoExecute")]
        for toleration in pod["spec"].get("tolerations", []):
            taints = [taint for taint in taints if not covers(toleration, taint)]
        is_selected = labels | pod["spec"].get("nodeSelector", {}) == labels
        is_open = not taints and not spec.get("unschedulable")
        return is_selected and is_open and max(self.loads(pod)) <= 1


def schedule(api):
    ledgers = {node["metadata"]["name"]: Ledger(node) for node in api.get("/api/v1/nodes")["items"]}
    heap = []
    for index, pod in enumerate(api.get("/api/v1/pods")["items"]):
        match pod["spec"]:
            case {"nodeName": node}:
                if pod["status"]["phase"] not in ENDED:
                    ledgers[node].used += demand(pod)
            case {"schedulerName": "my-scheduler"}:
                heapq.heappush(heap, (-pod["spec"]["priority"], -index, pod))
    while heap:
        pod = heapq.heappop(heap)[-1]
        names = [name for name, ledger in ledgers.items() if ledger.accepts(pod)]
        random.Random(len(heap)).shuffle(names)
        for node in sorted(names, key=lambda name: sum(ledgers[name].loads(pod)))[:1]:
            ledgers[node].used += demand(pod)
            path = "/api/v1/namespaces/{namespace}/pods/{name}/binding".format(**pod["metadata"])
            with contextlib.suppress(KubeError):
                metadata = {name: pod["metadata"][name] for name in ("name", "uid")}
                api.post(path, {"metadata": metadata, "target": {"name": node}})


def reconcile(view, key, now):
    if (parent := view.get(key)) is None:
        return
    podset, count = parent.value, 0
    owner = {name: podset["metadata"][name] for name in ("name", "uid")}
    owner |= {name: podset[name] for name in ("apiVersion", "kind")}
    for pod in view.every("pods"):
        metadata = pod.value["metadata"]
        if owner in metadata.get("ownerReferences", []) and "deletionTimestamp" not in metadata:
            has_ended = pod.value.get("status", {}).get("phase") in ENDED
            count += not has_ended
            if has_ended or count > podset["spec"]["replicas"]:
                yield Write(pod.key, None, pod.revision)
    keys = [f"pods/{podset['metadata']['namespace']}/{owner['name']}-{n}" for n in range(20)]
    free = [pod_key for pod_key in keys if view.value(pod_key) is None]
    for pod_key in free[: max(0, podset["spec"]["replicas"] - count)]:
        manifest = copy.deepcopy(podset["spec"]["template"])
        manifest["metadata"] |= {"name": pod_key.split("/")[2], "ownerReferences": [owner]}
        yield Write(pod_key, manifest, NEW)
    if podset.setdefault("status", {}).get("replicas") != count:
        podset["status"]["replicas"] = count
        yield Write(key, podset, parent.revision)


if __name__ == "__main__":
    raise SystemExit("labkit calls these functions")
