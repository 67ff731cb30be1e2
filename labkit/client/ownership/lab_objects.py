"""The lab's own objects, which are boxes, nodes, the swarm and the cluster."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from typing import Any

from labkit.base.errors import Conflict, LabkitError, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.client.engine_api import EngineApi, LabApi
from labkit.client.ownership.engine_objects import (
    POD_LABEL,
    SERVICE_LABEL,
    Engine,
    is_anonymous,
    labels_of,
)
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection

_BUILT_IN_NETWORKS = ("bridge", "host", "none", "ingress", "docker_gwbridge")
_RECOVERY_TIMEOUT_S = 45.0
"""The time for an election after nodes were started. Docker's takes up to 20 s a round."""


def node_engine(node: str, paths: LabPaths) -> Engine:
    """Return the engine of a node of the lab. The lab host is `default`."""
    socket = (
        paths.docker_socket if node == "default" else paths.run / "nodes" / node / "docker.sock"
    )
    return Engine(EngineApi(Selection(paths), f"unix://{socket}"))


def foreign_swarm_objects(manager: Engine, recorded: list[OwnershipEntry]) -> list[str]:
    """Return the names of the services, secrets, configs and networks of other owners."""
    filters = {"network": {"filters": {"scope": ["swarm"]}}}
    return [
        f"{kind} {value.get('Spec', value)['Name']}"
        for kind in ("service", "secret", "config", "network")
        for value in manager.list_all(kind, **filters.get(kind, {}))
        if not value.get("Ingress") and not manager.owns(recorded, kind, value)
    ]


def _foreign_images(node: Engine, recorded: list[OwnershipEntry]) -> list[str]:
    """Return the names of the images that neither the owner, a registry nor the lab host has."""
    host, foreign = node_engine("default", node.client.selection.paths), []
    known = {entry.id for entry in recorded}
    with closing(host.client):
        known |= {image["Id"] for image in host.list_all("image", all=True)}
    for image in node.list_all("image"):
        if image["Id"] not in known and not image.get("RepoDigests"):
            tags = [tag for tag in image.get("RepoTags") or () if tag != "<none>:<none>"]
            foreign.append(f"image {tags[0] if tags else image['Id'].partition(':')[2][:12]}")
    return foreign


def _when_recovered(list_foreign: Callable[[], list[str]], command: str) -> list[str]:
    """Return the list as soon as a control plane answers. One that never does is not empty."""
    deadline = time.monotonic() + _RECOVERY_TIMEOUT_S
    while time.monotonic() < deadline:
        with suppress(LabkitError):
            return list_foreign()
        time.sleep(0.2)
    return [_unlisted(command)]


def _unlisted(command: str) -> str:
    return f"objects that cannot be listed while it is down (`{command}` deletes them too)"


class Lab:
    """The lab's API without the ownership rule, for the code that applies the rule."""

    def __init__(self, paths: LabPaths) -> None:
        self.paths = paths

    def send(self, method: str, path: str, body: Any = None) -> Any:
        """Send a request and return the decoded response."""
        with closing(LabApi(Selection(self.paths), timeout_s=None)) as client:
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

    def foreign_on_node(self, recorded: list[OwnershipEntry], node: str) -> list[str]:
        """Return the names of the objects on the owner's node that the owner did not create.

        A node that is down is started for this. If that fails, it may hold anything.
        """
        try:
            has_engine = self._start(node)
            return self._foreign_on_engine(recorded, node) if has_engine else []
        except LabkitError as error:
            return [f"whatever is on {node}, which cannot be inspected ({error.message})"]

    def _start(self, name: str) -> bool:
        """Make a node run, and return whether it has an engine. A hollow one has none."""
        for node in self.send("GET", "/v1/nodes"):
            if node["name"] == name:
                if node["status"] != "running":
                    action = "unpause" if node["status"] == "paused" else "start"
                    self.send("POST", f"/v1/nodes/{name}/{action}")
                return bool(node["docker_socket"])
        return False

    def _heal(self) -> None:
        """End a partition, which may keep a control plane from answering."""
        if self.send("GET", "/v1/chaos")["wires"]:
            self.send("POST", "/v1/chaos", {"action": "heal"})

    def _foreign_on_engine(self, recorded: list[OwnershipEntry], node: str) -> list[str]:
        engine, foreign, task_volumes = node_engine(node, self.paths), [], set()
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
            foreign += _foreign_images(engine, recorded)
        return [f"{name} on {node}" for name in foreign]

    def foreign_in_swarm(
        self, recorded: list[OwnershipEntry], swarm: Mapping[str, Any]
    ) -> list[str]:
        """Return the names of the swarm's members and objects that the owner did not create."""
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
        return foreign or _when_recovered(lambda: self._ask_leader(recorded), "labkit swarm down")

    def _ask_leader(self, recorded: list[OwnershipEntry]) -> list[str]:
        self._heal()
        swarm = self.swarm()
        if all(node["kind"] == "hollow" for node in swarm.get("nodes", ())):
            return []  # it has no Docker API through which to create anything
        if not swarm["leader"]:
            raise Unavailable("the swarm has no leader")
        engine = node_engine(swarm["leader"], self.paths)
        with closing(engine.client):
            return foreign_swarm_objects(engine, recorded)

    def foreign_in_cluster(self, recorded: list[OwnershipEntry]) -> list[str]:
        """Return the names of the cluster's nodes and objects that the owner did not create.

        A cluster that is down may hold anything. The exception is an upstream control plane that
        the owner has taken apart: its etcd is among its node's files, which go to the trash.
        """
        from labkit.client.ownership.kube_objects import lab_cluster

        cluster = lab_cluster(self.paths)
        if cluster is None:
            return [_unlisted("labkit kube delete")]
        inventory = self.inventory()
        ids = {entry.id for entry in recorded}
        foreign = []
        for name in inventory["cluster_nodes"]:
            is_own = inventory["nodes"].get(name) in ids
            foreign += self.foreign_on_node(recorded, name) if is_own else [f"node {name}"]

        def list_objects() -> list[str]:
            self._heal()
            try:
                return cluster.foreign(recorded, cluster.everything())
            except LabkitError:
                changed = {entry.id for entry in recorded if entry.kind == "change"}
                if inventory["cluster"] in changed and self.send("GET", "/v1/kube").get("upstream"):
                    return []
                raise

        with closing(cluster.client):
            return foreign or _when_recovered(list_objects, "labkit kube delete")
