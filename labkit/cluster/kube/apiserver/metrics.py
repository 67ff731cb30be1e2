"""The latest resource usage of pods and nodes, as the metrics API (metrics-server) serves it.

Kubelets report the usage of each container. It is kept in `View.load` under the key of the pod or
node, and is never written to the store.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Object, View

GROUP = "metrics.k8s.io"
_PODS = "pods.metrics.k8s.io"


class Usage(NamedTuple):
    """The resource usage of a pod or node over a window that ended at `at`."""

    at: float
    window_s: float
    containers: Mapping[str, tuple[int, int]]
    """The CPU in nanocores and the memory in bytes, by container."""

    @property
    def total(self) -> tuple[int, int]:
        """The CPU and memory of all containers together."""
        used = self.containers.values()
        return sum(amounts[0] for amounts in used), sum(amounts[1] for amounts in used)


def metrics_objects(view: View, resource: str, prefix: str) -> Iterator[Object]:
    """Yield the PodMetrics or NodeMetrics objects whose keys start with `prefix`."""
    kind = "pods" if resource == _PODS else "nodes"
    key_prefix = kind + prefix.removeprefix(resource) if prefix else f"{kind}/"
    for key in sorted(view.load):
        obj = view.get(key) if key.startswith(key_prefix) else None
        if obj is None:
            continue
        usage: Usage = view.load[key]
        metadata = obj.value["metadata"]
        value: dict[str, Any] = {
            "kind": "PodMetrics" if kind == "pods" else "NodeMetrics",
            "apiVersion": f"{GROUP}/v1beta1",
            "metadata": {
                field: metadata[field]
                for field in ("name", "namespace", "creationTimestamp", "labels")
                if field in metadata
            },
            "timestamp": stamp(usage.at),
            "window": f"{usage.window_s:.3f}s",
        }
        if kind == "pods":
            value["containers"] = [
                {"name": name, "usage": _amounts(used)} for name, used in usage.containers.items()
            ]
        else:
            value["usage"] = _amounts(usage.total)
        # Table rows are cached by revision, so each report needs a new one.
        yield Object(resource + key.removeprefix(kind), value, int(usage.at), obj.created)


def _amounts(used: tuple[int, int]) -> dict[str, str]:
    return {"cpu": f"{used[0]}n", "memory": f"{used[1] // 1024}Ki"}


def stats_summary(
    node: str,
    node_usage: Sequence[int],
    pods: Iterable[Json],
    pod_usage: Mapping[str, Mapping[str, Sequence[int]]],
    now: float,
) -> JsonDict:
    """Return a kubelet's Summary. A usage is nanocores and bytes; `pod_usage` is by pod uid."""

    def stats(usage: Sequence[int]) -> JsonDict:
        return {
            "cpu": {"time": stamp(now), "usageNanoCores": usage[0]},
            "memory": {"time": stamp(now), "workingSetBytes": usage[1]},
        }

    return {
        "node": {"nodeName": node, **(stats(node_usage) if node_usage else {})},
        "pods": [
            {
                "podRef": {field: pod["metadata"][field] for field in ("name", "namespace", "uid")},
                "containers": [{"name": name, **stats(used)} for name, used in containers.items()],
            }
            for pod in pods
            if (containers := pod_usage.get(pod["metadata"]["uid"]))
        ],
    }


def node_summary(view: View, node: str) -> JsonDict:
    """Return the Summary of the usage that a node has last reported."""
    usage = view.load.get(f"nodes/{node}")
    if usage is None:
        return {"node": {"nodeName": node}, "pods": []}
    pods = [pod for pod in view.every("pods") if pod.value["spec"].get("nodeName") == node]
    by_uid = {
        pod.value["metadata"]["uid"]: view.load[pod.key].containers
        for pod in pods
        if pod.key in view.load
    }
    return stats_summary(node, usage.containers[""], (pod.value for pod in pods), by_uid, usage.at)
