"""The disturbances of a Swarm service."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.client import Client, LabClient
from labkit.client.errors import ApiError
from labkit.client.targets.disturbances.probes import DOCKER_RETRIES, health_tolerance_s
from labkit.client.targets.disturbances.versions import Version
from labkit.client.targets.disturbances.workload import (
    ClusterWorkload,
    NotApplicable,
    Plan,
    Release,
    field_of,
    require_images,
)
from labkit.load.record import Replica
from labkit.load.swarm_subject import task_name

_ATTEMPTS = 5
_FORCE_UPDATE = ("TaskTemplate", "ForceUpdate")
_CONTAINER = ("TaskTemplate", "ContainerSpec")
_IMAGE = (*_CONTAINER, "Image")


class Service(ClusterWorkload):
    """A service in one of the lab's swarms or in another. `client` reaches a manager."""

    def __init__(self, client: Client, name: str, lab: LabClient | None, sender: str) -> None:
        super().__init__("swarm" if lab else client.address, lab, sender, client.selection.paths)
        self._client, self._name = client, name

    def close(self) -> None:
        self._client.close()

    def plan_delete(self, _replicas: Sequence[Replica]) -> Plan:
        raise NotApplicable("Swarm has no command that deletes a task")

    def plan_scale(self, replicas: Sequence[Replica]) -> Plan:
        self._require_replicated()
        return super().plan_scale(replicas)

    def plan_stop(self, _replicas: Sequence[Replica]) -> Callable[[], None]:
        self._require_replicated()
        return lambda: self._scale(0)

    def _require_replicated(self) -> None:
        if "Replicated" not in self._service()["Spec"]["Mode"]:
            raise NotApplicable("a global service cannot be scaled")

    def plan_drain(self, replicas: Sequence[Replica]) -> Plan:
        name = self._busiest_node(replicas, self._nodes_with_data())
        nodes = self._nodes()
        node = nodes.pop(name)
        states = [
            (item["Spec"]["Availability"], item["Status"]["State"]) for item in nodes.values()
        ]
        if ("active", "ready") not in states:
            raise NotApplicable("no other node accepts tasks")
        what, path = f"the availability of {name}", f"/nodes/{node['ID']}"
        return Plan(f"drain {name}", lambda: self._set(what, path, ("Availability",), "drain"))

    def plan_rollout(self, _replicas: Sequence[Replica]) -> Plan:
        service = self._service()
        counter = (field_of(service["Spec"], _FORCE_UPDATE) or 0) + 1
        what, path = f"the specification of {self._name}", f"/services/{service['ID']}"
        return Plan("replace every task", lambda: self._set(what, path, _FORCE_UPDATE, counter))

    def plan_replace(self, replicas: Sequence[Replica]) -> Callable[[], object]:
        return self.plan_rollout(replicas).perform

    def plan_release(self, version: Version, workloads: Mapping[str, Sequence[Replica]]) -> Release:
        require_images(version, "Swarm")
        images: dict[str, str] = {}
        for name in workloads:
            spec = self._client.json("GET", f"/services/{name}")["Spec"]
            is_job = any(mode.endswith("Job") for mode in spec["Mode"])  # going back would rerun it
            if not is_job and (image := version.image_for(field_of(spec, _IMAGE))):
                images[name] = image

        def update() -> None:
            for name, image in images.items():
                path = f"/services/{self._client.json('GET', f'/services/{name}')['ID']}"
                self._set(f"the image of {name}", path, _IMAGE, image)

        def check() -> str:
            for name, image in images.items():
                service = self._client.json("GET", f"/services/{name}")
                if field_of(service["Spec"], _IMAGE) != image:
                    return f"Swarm has rolled {name} back, because tasks of {image} failed"
            return ""

        return Release([], list(images), update, check)

    def tolerance_s(self, replicas: Sequence[Replica]) -> float:
        """Include the grace period, because only a task that has ended shows why."""
        if not replicas:
            return 0.0
        check = field_of(self._service()["Spec"], (*_CONTAINER, "Healthcheck"))
        if engine := self.engine_of(replicas[0]):  # only the container has the image's check too
            with closing(engine):
                container = engine.json("GET", f"/containers/{replicas[0].container}/json")
            check = container["Config"].get("Healthcheck")
        seconds = health_tolerance_s(check)
        return seconds and seconds + replicas[0].grace_s

    def probe_kills(self) -> Counter[str]:
        query = {"filters": json.dumps({"service": [self._name]})}
        return Counter(
            task_name(self._name, task)
            for task in self._client.json("GET", "/tasks", query=query)
            if task["Status"]["State"] in ("failed", "complete") and self._was_unhealthy(task)
        )

    def _was_unhealthy(self, task: JsonDict) -> bool:
        """Return whether Swarm has stopped a task for its health check.

        The task says so only if its exit code is not 0. Otherwise its container still shows it.
        """
        if "unhealthy container" in task["Status"].get("Err", ""):
            return True
        identifier = field_of(task, ("Status", "ContainerStatus", "ContainerID"))
        nodes = [name for name, node in self._nodes().items() if node["ID"] == task.get("NodeID")]
        if not (identifier and nodes and (engine := self.engine_of(Replica("", nodes[0])))):
            return False
        with closing(engine), suppress(LabkitError):  # the container or its node is gone
            container = engine.json("GET", f"/containers/{identifier}/json")
            failures = field_of(container, ("State", "Health", "FailingStreak")) or 0
            retries = field_of(container, ("Config", "Healthcheck", "Retries")) or DOCKER_RETRIES
            return bool(failures >= retries)
        return False

    def _scale(self, count: int) -> None:
        path = f"/services/{self._service()['ID']}"
        self._set(f"the replicas of {self._name}", path, ("Mode", "Replicated", "Replicas"), count)

    def _service(self) -> JsonDict:
        return dict(self._client.json("GET", f"/services/{self._name}"))

    def _nodes(self) -> dict[str, JsonDict]:
        nodes = self._client.json("GET", "/nodes")
        return {node["Description"].get("Hostname", ""): node for node in nodes}

    def _nodes_with_data(self) -> dict[str, str]:
        """Return the nodes from which a task would move away, and leave its volume behind."""
        query = {"filters": json.dumps({"desired-state": ["running"]})}
        identifiers = set()
        for task in self._client.json("GET", "/tasks", query=query):
            mounts = field_of(task, ("Spec", "ContainerSpec", "Mounts")) or ()
            if any(mount.get("Type") == "volume" for mount in mounts):
                identifiers.add(task.get("NodeID"))
        names = [name for name, node in self._nodes().items() if node["ID"] in identifiers]
        return dict.fromkeys(names, "has a task's volume")

    def _vital(self) -> dict[str, str]:
        nodes, vital = self._nodes(), self._nodes_with_data()
        managers = [name for name, node in nodes.items() if node["Spec"]["Role"] == "manager"]
        if len(managers) < 3:
            vital |= dict.fromkeys(managers, "the swarm needs as a manager")
        return {self._client.json("GET", "/info")["Name"]: "sends the requests"} | vital

    def _is_node_ready(self, name: str) -> bool:
        return field_of(self._nodes(), (name, "Status", "State")) in ("ready", None)

    def _set(self, what: str, path: str, field: Sequence[str], value: object) -> None:
        before = field_of(self._client.json("GET", path)["Spec"], field)
        self.journal.add("field", what, path=path, field=field, before=before, after=value)
        self._replace(path, field, before, value)

    def _undo(self, entry: JsonDict) -> None:
        if self._client.request("GET", entry["path"], check=False).status != 404:
            self._replace(entry["path"], entry["field"], entry["after"], entry["before"])

    def _replace(self, path: str, field: Sequence[str], old: object, new: object) -> None:
        """Set a field of an object's specification, if it still has the value `old`."""
        for attempts_left in reversed(range(_ATTEMPTS)):
            obj = self._client.json("GET", path)
            if field_of(obj["Spec"], field) != old:
                return
            field_of(obj["Spec"], field[:-1])[field[-1]] = new
            query = {"version": obj["Version"]["Index"]}
            try:
                self._client.request("POST", f"{path}/update", query=query, json=obj["Spec"])
            except ApiError as error:
                if not attempts_left or "out of sequence" not in error.message:
                    raise
