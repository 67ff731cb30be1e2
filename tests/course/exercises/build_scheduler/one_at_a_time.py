"""One Binding or one write for each call, with field selectors and floats."""

import itertools
import re

from labkit.controller import NEW, KubeError, Write

FACTORS = {"": 1, "m": 1 / 1000, "Ki": 1024, "Mi": 1024**2, "Gi": 1024**3}
UNFINISHED = "status.phase!=Failed,status.phase!=Succeeded"


def number(text):
    digits, suffix = re.fullmatch(r"([\d.]+)(\D*)", text).groups()
    return float(digits) * FACTORS[suffix]


def specs(api, selector):
    for pod in api.get(f"/api/v1/pods?fieldSelector={selector}")["items"]:
        yield {**pod["spec"], "metadata": pod["metadata"]}


def rate(api, spec, node):
    """Return a node's score, or -1."""
    if not spec.get("nodeSelector", {}).items() <= node["metadata"].get("labels", {}).items():
        return -1
    for taint in node["spec"].get("taints", []):
        for entry in spec["tolerations"]:
            same = [entry.get(field, taint[field]) == taint[field] for field in ("key", "effect")]
            is_any = entry.get("operator") == "Exists"
            if all(same) and (is_any or entry.get("value") == taint.get("value")):
                break
        else:
            if taint["effect"].startswith("No"):
                return -1
    together = [spec, *specs(api, f"spec.nodeName={node['metadata']['name']},{UNFINISHED}")]
    requests = [c["resources"].get("requests", {}) for s in together for c in s["containers"]]
    points = 0
    for kind in ("cpu", "memory"):
        total = number(node["status"]["allocatable"][kind])
        used = sum(number(amounts.get(kind, "0")) for amounts in requests)
        if used > total:
            return -1
        points += (total - used) * 100 // total
    return points // 2


def schedule(api):
    waiting = specs(api, "spec.schedulerName=my-scheduler,spec.nodeName=")
    for spec in sorted(waiting, key=lambda spec: -spec.get("priority", 0)):
        nodes = api.get("/api/v1/nodes")["items"]
        points, name = max((rate(api, spec, node), node["metadata"]["name"]) for node in nodes)
        if points >= 0:
            path = f"/api/v1/namespaces/{spec['metadata']['namespace']}/bindings"
            try:
                api.post(path, {"metadata": spec["metadata"], "target": {"name": name}})
            except KubeError as error:
                print("refused:", error)
            return


def reconcile(view, key, now):
    if not (podset := view.value(key)):
        return []
    _, namespace, name = key.split("/")
    uid, spec, alive = podset["metadata"]["uid"], podset["spec"], []
    for pod in view.every("pods"):
        metadata, phase = pod.value["metadata"], pod.value.get("status", {}).get("phase")
        is_over = metadata.get("deletionTimestamp") or phase in ("Failed", "Succeeded")
        if metadata.get("ownerReferences", [{}])[0].get("uid") == uid and not is_over:
            alive.append(pod.key)
    if len(alive) > spec["replicas"]:
        return [Write(alive[0], None)]
    if len(alive) < spec["replicas"]:
        names = (f"{name}-{index}" for index in itertools.count(1))
        free = next(n for n in names if not view.get(f"pods/{namespace}/{n}"))
        owner = {"apiVersion": "labkit.example/v1", "kind": "PodSet", "name": name, "uid": uid}
        spec["template"]["metadata"].update(name=free, ownerReferences=[owner])
        return [Write(f"pods/{namespace}/{free}", spec["template"], NEW)]
    if podset.get("status", {}).get("replicas") != len(alive):
        return [Write(key, {"status": {"replicas": len(alive)}})]
    return []
