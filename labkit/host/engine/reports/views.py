"""The data for labkit's own views: the lifecycle state machine, timelines and process owners."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.dockerapi.container_states import STATES, TRANSITIONS
from labkit.base.errors import NotFound
from labkit.base.types import JsonDict
from labkit.host.engine.model.container import Container
from labkit.host.engine.reports.listing import status_text

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.timelines import Timelines


def _owners(container: Container) -> list[JsonDict]:
    container_info = {
        "id": container.id,
        "name": container.name,
        "image": container.definition.image,
    }
    rows: list[JsonDict] = []
    if container.shim is None:
        return rows
    rows.append({"pid": container.shim.pid, "owner": {"kind": "shim", **container_info}})
    exec_pids = set()
    for process in container.execs.values():
        if process.shim is not None:
            rows.append({"pid": process.shim.pid, "owner": {"kind": "shim", **container_info}})
            rows.append({"pid": process.pid, "owner": {"kind": "exec", **container_info}})
            exec_pids.add(process.pid)
    rows.extend(
        {"pid": pid, "owner": {"kind": "container", **container_info}}
        for pid in container.shim.pids()
        if pid not in exec_pids
    )
    return rows


def _workload(container: Container) -> JsonDict:
    labels = container.config.labels or {}
    entry = {
        "id": container.id,
        "kind": "container",
        "name": container.name,
        "started_at_ns": container.state.started_at_ns,
    }
    if pod := labels.get("io.kubernetes.pod.name"):
        return entry | {
            "kind": "pod",
            "name": pod,
            "namespace": labels.get("io.kubernetes.pod.namespace", ""),
            "container": labels.get("io.kubernetes.container.name", ""),
        }
    if task := labels.get("com.docker.swarm.task.name"):
        name = task.removesuffix(f".{labels.get('com.docker.swarm.task.id')}")
        return entry | {"kind": "task", "name": name}
    return entry


class Views:
    """The containers of one host, as the notebook's views show them."""

    def __init__(self, containers: ContainerTable, timelines: Timelines) -> None:
        self._containers = containers
        self._timelines = timelines

    def lifecycle(self) -> JsonDict:
        """Return the transition table and each container's state and history."""
        return {
            "states": list(STATES),
            "transitions": [
                {"from": row.source, "to": row.target, "action": row.action} for row in TRANSITIONS
            ],
            "containers": [
                {
                    "id": container.id,
                    "name": container.name,
                    "image": container.definition.image,
                    "state": container.state.status,
                    "status": status_text(container),
                    "exit_code": container.state.exit_code,
                    "history": [
                        {"state": change.state, "at_ns": change.at_ns, "action": change.action}
                        for change in container.history
                    ],
                }
                for container in self._containers.by_id.values()
            ],
        }

    def timeline(self, reference: str) -> JsonDict:
        """Return the timeline of a container's last start, even if it has been removed."""
        key = reference.removeprefix("/")
        try:
            identifier = self._containers.find(key).id
        except NotFound:
            identifier = self._find_removed(key)
        stored = self._timelines.by_id.get(identifier)
        if stored is None:
            raise NotFound(
                f"no timeline for container {reference}: it has not been started since the "
                "engine started"
            )
        return {**stored, "steps": stored["steps"]()}

    def _find_removed(self, key: str) -> str:
        """Return the ID of the newest removed container with this ID, ID prefix or name."""
        for identifier, stored in reversed(self._timelines.by_id.items()):
            container_info = stored["container"]
            if container_info["name"] == key or (key and str(container_info["id"]).startswith(key)):
                return identifier
        raise NotFound(f"No such container: {key}")

    def exec_timeline(self, exec_id: str) -> JsonDict:
        """Return the timeline of an exec's start."""
        stored = self._timelines.by_id.get(exec_id)
        if stored is None:
            raise NotFound(f"No such exec instance: {exec_id}")
        return {**stored, "steps": stored["steps"]()}

    def workloads(self) -> list[JsonDict]:
        """Return each running container with the pod or Swarm task that its labels name."""
        return [_workload(each) for each in self._containers.by_id.values() if each.shim]

    def process_owners(self) -> list[JsonDict]:
        """Return every process that belongs to a container, with its role."""
        return [row for container in self._containers.by_id.values() for row in _owners(container)]
