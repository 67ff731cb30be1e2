"""The lab's own objects, which are boxes, nodes, the swarm and the cluster."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing, suppress
from typing import Any

from labkit.base.errors import Conflict, LabkitError
from labkit.base.paths import LabPaths
from labkit.client.engine_api import EngineApi, LabApi
from labkit.client.ownership.engine_objects import (
    POD_LABEL,
    SERVICE_LABEL,
    Engine,
    is_anonymous,
    labels_of,
)
from labkit.client.ownership.record import Entry

__all__ = ["Lab", "foreign_swarm_objects", "node_engine"]

_BUILT_IN_NETWORKS = ("bridge", "host", "none", "ingress", "docker_gwbridge")


def node_engine(node: str) -> Engine:
    """Return the engine of a node of the lab. The lab host is `default`."""
    paths = LabPaths.from_environment()
    socket = (
        paths.docker_socket if node == "default" else paths.run / "nodes" / node / "docker.sock"
    )
    return Engine(EngineApi(f"unix://{socket}"))


def foreign_swarm_objects(manager: Engine, recorded: list[Entry]) -> list[str]:
    """Return the names of the services, secrets, configs and networks of other owners."""
    filters = {"network": {"filters": {"scope": ["swarm"]}}}
    return [
        f"{kind} {value.get('Spec', value)['Name']}"
        for kind in ("service", "secret", "config", "network")
        for value in manager.list_all(kind, **filters.get(kind, {}))
        if not value.get("Ingress") and not manager.owns(recorded, kind, value)
    ]


class Lab:
    """The lab's API without the ownership rule, for the code that applies the rule."""

    def send(self, method: str, path: str, body: Any = None) -> Any:
        """Send a request and return the decoded response."""
        with closing(LabApi(timeout_s=None)) as client:
            return client.request(method, path, json=body).json()

    def inventory(self) -> Mapping[str, Any]:
        """Return the IDs of the `nodes` by name, those that are `running`, and the `cluster`."""
        return dict(self.send("GET", "/v1/inventory"))

    def swarm(self) -> Mapping[str, Any]:
        """Return the swarm's status, or an empty mapping if there is none."""
        try:
            status = self.send("GET", "/v1/swarm")
        except Conflict:
            return {}
        return {**status, "id": self.inventory()["swarm"] or status["id"]}

    def foreign_on_node(self, recorded: list[Entry], node: str) -> list[str]:
        """Return the names of the objects on a running node that the owner did not create."""
        if node not in self.inventory()["running"]:
            return []
        engine, foreign, task_volumes = node_engine(node), [], set()
        with closing(engine.client):
            for container in engine.list_all("container"):
                if {SERVICE_LABEL, POD_LABEL} & labels_of(container).keys():
                    task_volumes |= {mount.get("Name") for mount in container.get("Mounts") or ()}
                elif not engine.owns(recorded, "container", container):
                    foreign.append(f"container {container['Names'][0].lstrip('/')}")
            foreign += [
                f"volume {volume['Name']}"
                for volume in engine.list_all("volume")
                if not (is_anonymous(volume["Name"]) and volume["Name"] in task_volumes)
                and not engine.owns(recorded, "volume", volume)
            ]
            foreign += [
                f"network {network['Name']}"
                for network in engine.list_all("network", filters={"scope": ["local"]})
                if network["Name"] not in _BUILT_IN_NETWORKS
                and not engine.owns(recorded, "network", network)
            ]
        return [f"{name} on {node}" for name in foreign]

    def foreign_in_swarm(self, recorded: list[Entry], swarm: Mapping[str, Any]) -> list[str]:
        """Return the names of the swarm's members and objects that the owner did not create.

        A swarm without a quorum lists no objects.
        """
        inventory = self.inventory()
        ids = {entry.id for entry in recorded}
        joined = {entry.place for entry in recorded if entry.kind in ("membership", "swarm")}
        members = [node["name"] for node in swarm["nodes"] if node["status"] != "removed"]
        foreign = []
        for name in members:
            if inventory["nodes"].get(name) in ids:
                foreign += self.foreign_on_node(recorded, name)
            elif name not in joined:
                foreign.append(f"node {name}")
        if swarm["leader"] in ("default", *inventory["running"]):
            engine = node_engine(swarm["leader"])
            with closing(engine.client), suppress(LabkitError):
                foreign += foreign_swarm_objects(engine, recorded)
        return foreign

    def foreign_in_cluster(self, recorded: list[Entry]) -> list[str]:
        """Return the names of the cluster's nodes and objects that the owner did not create.

        A cluster that is down may hold anything, unless an owner has taken it down itself.
        """
        from labkit.client.ownership.kube_objects import lab_cluster

        inventory = self.inventory()
        ids = {entry.id for entry in recorded}
        foreign = []
        for name in inventory["cluster_nodes"]:
            is_own = inventory["nodes"].get(name) in ids
            foreign += self.foreign_on_node(recorded, name) if is_own else [f"node {name}"]
        if cluster := lab_cluster():
            with closing(cluster.client), suppress(LabkitError):
                return foreign + cluster.foreign(recorded, cluster.everything())
        if any((entry.kind, entry.id) == ("change", inventory["cluster"]) for entry in recorded):
            return foreign
        return [*foreign, "objects that cannot be listed while it is down"]
