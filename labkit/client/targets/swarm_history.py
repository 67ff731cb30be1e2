"""The data of the cluster view, from a swarm manager's Docker Engine API."""

from __future__ import annotations

import time

from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import JsonDict
from labkit.client import Client
from labkit.client.targets.source import Query
from labkit.cluster.swarm.specs import mode_of
from labkit.cluster.swarm.task_templates import template_image, template_version

_OVER = ("complete", "shutdown", "failed", "rejected", "remove", "orphaned")


class SwarmPoller:
    """A history of a swarm that starts at the first call: each call reports what has changed."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._rows: dict[str, JsonDict] = {}
        self._revision = 0
        self._cluster = ""

    def __call__(self, query: Query) -> JsonDict:
        """Return the response of GET /v1/views/cluster."""
        nodes, services, tasks = (
            self._client.json("GET", path) for path in ("/nodes", "/services", "/tasks")
        )
        cluster = self._client.json("GET", "/swarm")["ID"]
        names = {service["ID"]: service["Spec"]["Name"] for service in services}
        rows = {f"nodes/{node['ID']}": _node(node) for node in nodes}
        rows |= {f"services/{service['ID']}": _service(service) for service in services}
        rows |= {
            f"tasks/{task['ID']}": _task(task, names[task["ServiceID"]])
            for task in tasks
            if task.get("ServiceID") in names
        }
        is_current = query.get("after") == self._revision and cluster == self._cluster
        changed = [key for key in rows | self._rows if rows.get(key) != self._rows.get(key)]
        self._rows, self._cluster = rows, cluster
        self._revision += 1
        managers = {node["ID"]: node.get("ManagerStatus") or {} for node in nodes}
        return {
            "cluster": cluster,
            "base": None if is_current else rows,
            "changes": [[self._revision, key, rows.get(key)] for key in changed if is_current],
            "revision": self._revision,
            "now": time.time(),
            "leader": next((key for key, status in managers.items() if status.get("Leader")), ""),
            "lost": [
                key
                for key, status in managers.items()
                if status.get("Reachability") == "unreachable"
            ],
        }


def _resources(resources: JsonDict | None) -> JsonDict:
    return {
        "cpus": (resources or {}).get("NanoCPUs", 0) / 1e9,
        "memory": (resources or {}).get("MemoryBytes", 0),
    }


def _node(node: JsonDict) -> JsonDict:
    description = node.get("Description") or {}
    return {
        "name": description.get("Hostname") or node["ID"][:12],
        "role": node["Spec"]["Role"],
        "state": node["Status"]["State"],
        "availability": node["Spec"]["Availability"],
        "message": node["Status"].get("Message", ""),
        **_resources(description.get("Resources")),
        "at": seconds_of(node["UpdatedAt"]),
    }


def _service(service: JsonDict) -> JsonDict:
    spec, update = service["Spec"], service.get("UpdateStatus") or {}
    settings = next(iter(spec["Mode"].values()), None) or {}
    return {
        "name": spec["Name"],
        "image": template_image(spec["TaskTemplate"]),
        "mode": mode_of(spec),
        "wanted": settings.get("Replicas", settings.get("TotalCompletions", 1)),
        "version": _version(spec["TaskTemplate"]),
        "update": update.get("State", ""),
        "message": update.get("Message", ""),
        "at": seconds_of(service["UpdatedAt"]),
    }


def _task(task: JsonDict, service_name: str) -> JsonDict:
    return {
        "service": task["ServiceID"],
        "name": service_name,
        "slot": task.get("Slot", 0),
        "node": task.get("NodeID", ""),
        "image": template_image(task["Spec"]),
        "version": _version(task["Spec"]),
        "state": task["Status"]["State"],
        "wanted": task["DesiredState"] not in _OVER and task["Status"]["State"] not in _OVER,
        "error": task["Status"].get("Err", ""),
        **_resources((task["Spec"].get("Resources") or {}).get("Reservations")),
        "made": seconds_of(task["CreatedAt"]),
        "at": seconds_of(task["UpdatedAt"]),
    }


def _version(template: JsonDict) -> int:
    # Docker reports Runtime for a service's template, but not for its tasks.
    return template_version({**template, "Runtime": ""})
