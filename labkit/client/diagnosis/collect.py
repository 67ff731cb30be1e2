"""The reading of facts from the selected engine and cluster, and from the lab."""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Mapping, Sequence
from functools import cache, cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from labkit.base.errors import LabkitError, NotFound
from labkit.base.files.text_files import read_text
from labkit.base.network.socket_probe import (
    Attempt,
    Listener,
    read_listeners,
    socket_kind,
    try_connection,
)
from labkit.base.types import Json
from labkit.client import Client, ConnectFailed, LabClient
from labkit.client.diagnosis.browser_connection import Machine
from labkit.client.diagnosis.docker_facts import (
    Container,
    Definition,
    Engines,
    Service,
    services_of,
)
from labkit.client.diagnosis.file_facts import Files, parse_files
from labkit.client.diagnosis.hops import Nodes
from labkit.client.diagnosis.model import Destination, Sockets
from labkit.client.lesson_labs import spare_ports
from labkit.client.node_contexts import node_address
from labkit.client.selection import Selection
from labkit.client.targets.selection import DEFAULT_NODE, ClusterTarget, selected_cluster

if TYPE_CHECKING:
    from labkit.client.diagnosis.kube_facts import Cluster
    from labkit.client.diagnosis.kube_kinds import Kinds
    from labkit.cluster.control import View

_CONTAINER_NAME = "io.kubernetes.container.name"
_TIMEOUT_S = 10.0
_MANAGER_TIMEOUT_S, _BUSY_MANAGER_TIMEOUT_S = 1.0, 4.0
APPLICATION_RESOURCES = (
    "nodes", "namespaces", "configmaps", "secrets", "persistentvolumes", "persistentvolumeclaims",
    "deployments.apps", "statefulsets.apps", "daemonsets.apps", "replicasets.apps",
    "replicationcontrollers", "cronjobs.batch", "jobs.batch", "pods", "services",
    "ingresses.networking.k8s.io", "networkpolicies.networking.k8s.io",
    "gateways.gateway.networking.k8s.io", "httproutes.gateway.networking.k8s.io",
    "horizontalpodautoscalers.autoscaling", "poddisruptionbudgets.policy",
)  # fmt: skip
"""The resources that the rules read, dependencies first. Any other is listed when it is needed."""
_COMPOSE_FILES_MAX = 8
_COMPOSE_FILE_BYTES_MAX = 256 * 1024


class Facts:
    """The state at one moment. Each part is read once, when it is first needed."""

    def __init__(
        self,
        selection: Selection,
        engine: Client | None = None,
        lab: LabClient | None = None,
    ) -> None:
        self.selection, self.help = selection, selection.help
        self._clients = contextlib.ExitStack()
        self.engine = engine or self._owned(Client.selected(selection))
        self._lab = lab or self._owned(LabClient(selection))
        self._sockets: dict[tuple[str, str], Sockets | None] = {}
        self._started: dict[str, dict[str, Container]] = {}
        self._listed: set[str] = set()
        self._engines = {self.engine.lab_node or DEFAULT_NODE: self.engine}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._clients.close()

    def _owned(self, client: Client) -> Client:
        self._clients.callback(client.close)
        return client

    def _from_lab(self, path: str, /, **query: Any) -> Any:
        return self._lab.json("GET", path, query=query, timeout_s=_TIMEOUT_S)

    @cached_property
    def _inventory(self) -> Json:
        try:
            return dict(self._from_lab("/v1/diagnosis/nodes"))
        except ConnectFailed:  # a lab that is down has nothing that runs
            return {"nodes": {}, "links": [], "closed_ports": [], "has_cluster": False}

    @property
    def _nodes(self) -> Nodes:
        return Nodes(self._inventory["nodes"], self._inventory["links"])

    def observe(self, node: str, identifier: str) -> Sockets | None:
        """Return the sockets of one of the lab's containers or Pods, if it runs."""
        if (node, identifier) not in self._sockets:
            self._sockets[node, identifier] = None
            with contextlib.suppress(LabkitError):
                fields = self._from_lab("/v1/diagnosis/sockets", node=node, id=identifier)
                fields["listeners"] = [Listener(*row) for row in fields["listeners"]]
                self._sockets[node, identifier] = Sockets(**fields)
        return self._sockets[node, identifier]

    def engine_of(self, node: str) -> Client:
        """Return the client of a node's engine."""
        if node not in self._engines:
            address = None if node == DEFAULT_NODE else node_address(node, self.selection.paths)
            self._engines[node] = self._owned(Client(self.selection, address))
        return self._engines[node]

    def _optional(self, name: str, **query: Any) -> Any:
        """Return the lab's facts, or none for another engine or a lab that does not respond."""
        with contextlib.suppress(LabkitError):
            return self._from_lab(f"/v1/diagnosis/{name}", **query)
        return {}

    @cached_property
    def _outbound(self) -> dict[str, Sequence[Json]]:
        return dict(self._optional("outbound"))

    def outbound(self, identifier: str) -> Sequence[Json] | None:
        """Return the attempts that the lab has recorded for a container or Pod."""
        return self._outbound.get(identifier)

    def files(self, container: Container, paths: Sequence[str]) -> Files:
        """Return a container's mounts and processes, and these paths with their parents."""
        response = self._optional("files", node=container.node, id=container.id, path=list(paths))
        return parse_files(response) if response else Files()

    def env_files(self, container: Container) -> Json:
        """Return what labkit's client has recorded of a container's `--env-file`."""
        return dict(self._optional("env-files", node=container.node, id=container.id))

    def offline_managers(self) -> list[str]:
        """Return the package managers to which the lab's index could offer only its cache."""
        return list(self._optional("packages")) if self.engine.lab_node else []

    def _pod_containers(self, pod: Json) -> Mapping[str, Container]:
        uid, node = pod["metadata"].get("uid", ""), pod["spec"].get("nodeName", "")
        if node and uid not in self._started:
            rows = sorted(self._optional("pod", node=node, id=uid), key=lambda row: row["Created"])
            containers = [Container(details, node) for details in rows]
            self._started[uid] = {item.label(_CONTAINER_NAME): item for item in containers}
        return self._started.get(uid, {})

    def attempt(self, node: str, identifier: str, to: Destination) -> Attempt:
        """Connect from a container or Pod, or without one from this machine. Raises LabkitError."""
        if not identifier:
            with socket.socket(*socket_kind(to.host, to.protocol)) as sock:
                return try_connection(sock, to.host, to.port, to.url)
        query = {"host": to.host, "port": to.port, "protocol": to.protocol, "url": to.url}
        return Attempt(**self._from_lab("/v1/diagnosis/attempt", node=node, id=identifier, **query))

    @cached_property
    def machine(self) -> Machine:
        """This machine's side of the lab's published ports."""
        if not self.engine.lab_node:
            return Machine()
        sockets = Sockets(read_listeners(os.getpid()))
        return Machine(sockets, self._inventory["closed_ports"], spare_ports(self.selection.paths))

    @cached_property
    def engines(self) -> Engines:
        """All engines of the lab, or the other engine that is selected."""
        if not self.engine.lab_node:
            return self._other_engine()
        containers, managers = [], []
        networks: dict[tuple[str, str], Json] = {}
        for node, row in self._nodes.rows.items():
            containers += [Container(details, node) for details in row.get("containers", ())]
            networks |= {(node, network["Name"]): network for network in row.get("networks", ())}
            if row["is_manager"] and row["status"] == "running":
                managers.append(node)
        # The manager with the fewest faulty links is on the majority's side of a partition.
        managers.sort(key=lambda node: sum(link["from"] == node for link in self._nodes.links))
        services, manager = None, DEFAULT_NODE
        # Where nothing was broken on purpose, a slow manager must not pass for a lost quorum.
        is_intact = all(row["status"] == "running" for row in self._nodes.rows.values())
        is_intact = is_intact and not self._nodes.links
        timeout_s = _BUSY_MANAGER_TIMEOUT_S if is_intact else _MANAGER_TIMEOUT_S
        for node in managers[:2]:
            if services is None:
                manager = node
                services = _read_services(self.engine_of(node), timeout_s)
        is_unseen = services is None
        return Engines(
            containers,
            networks,
            services or (),
            self._nodes,
            self.observe,
            is_unseen,
            lambda: self.machine.sockets,
            manager,
            cache(_read_definitions),
            self.outbound,
            cache(self._tunnels),
        )

    def _tunnels(self) -> Sequence[Json]:
        with contextlib.suppress(LabkitError):
            return list(self._from_lab("/v1/tunnels"))
        return ()

    def forget_engines(self) -> None:
        """Make the next use of `engines` read them again."""
        del self._inventory, self.engines

    @property
    def has_swarm(self) -> bool:
        """Whether the lab has a swarm, even if none of its managers answers."""
        return bool(self.engine.lab_node and self._inventory.get("has_swarm"))

    @property
    def blind_spots(self) -> list[str]:
        """What exists in the lab but could not be listed, each with the reason."""
        engines, spots = self.engines, []
        if engines.is_swarm_unseen and self.has_swarm:
            spots.append("the swarm’s services, which no manager has listed")
        for node, row in engines.nodes.rows.items():
            if "containers" not in row and row["status"] != "running":
                spots.append(f"the containers of {node}, which is {row['status']}")
        return spots

    def is_locked(self, manager: str) -> bool:
        """Return whether a manager reports that it waits for the swarm's unlock key."""
        with contextlib.suppress(LabkitError, OSError):
            info = self.engine_of(manager).json("GET", "/info", timeout_s=_MANAGER_TIMEOUT_S)
            return bool(info["Swarm"]["LocalNodeState"] == "locked")
        return False

    def known_managers(self, manager: str) -> list[str]:
        """Return the addresses that a manager counts as managers, which needs no quorum."""
        with contextlib.suppress(LabkitError, OSError):
            info = self.engine_of(manager).json("GET", "/info", timeout_s=_BUSY_MANAGER_TIMEOUT_S)
            return [
                item["Addr"].rpartition(":")[0] for item in info["Swarm"]["RemoteManagers"] or ()
            ]
        return []

    def _other_engine(self) -> Engines:
        def get(path: str, **query: Any) -> Any:
            return self.engine.json("GET", path, query=query, timeout_s=_TIMEOUT_S)

        containers = []
        for row in get("/containers/json", all=True):
            with contextlib.suppress(NotFound):
                containers.append(Container(get(f"/containers/{row['Id']}/json")))
        networks = {(DEFAULT_NODE, network["Name"]): network for network in get("/networks")}
        services = _read_services(self.engine, _TIMEOUT_S)
        return Engines(containers, networks, services or (), is_swarm_unseen=services is None)

    @cached_property
    def cluster_target(self) -> ClusterTarget | None:
        """The selected cluster, unless it is the lab's and does not run."""
        target = selected_cluster(self.selection)
        if target is None or (target.is_lab and not self._inventory["has_cluster"]):
            return None
        self._clients.callback(target.client.close)
        return target

    @property
    def namespace(self) -> str:
        """The namespace of the current context."""
        target = self.cluster_target
        return (target.client.context.namespace if target else "") or "default"

    def objects(self, resource: str) -> list[Json]:
        """Return the cluster's objects of one resource. Raises LabkitError."""
        target = self.cluster_target
        if target is None:
            return []
        if target.is_lab:
            return list(self._from_lab(f"/v1/kube/objects/{resource}"))
        from labkit.client.targets.workload_history import list_objects

        return list(list_objects(target.client, resource))

    @cached_property
    def cluster(self) -> Cluster | None:
        """The selected cluster's objects that bear on connections."""
        if self.cluster_target is None:
            return None
        from labkit.base.kubeapi.endpoint_slices import SLICES
        from labkit.base.kubeapi.gateway_api import GATEWAY_RESOURCES, GATEWAYS
        from labkit.client.diagnosis.kube_facts import INGRESSES, WORKLOADS, Cluster
        from labkit.cluster.control import View
        from labkit.cluster.kube.network_policy import KIND as POLICIES

        # Before the Pods: a restart between the two would otherwise show in neither.
        probes = dict(self._optional("probes")) if self.cluster_target.is_lab else {}
        view = View()
        load = partial(self._load, view)
        load("pods", "services", "namespaces", "nodes", SLICES, POLICIES, INGRESSES, *WORKLOADS)
        if not self.cluster_target.is_lab:
            return Cluster(view, is_lab=False)
        load("configmaps")
        with contextlib.suppress(NotFound):  # the Gateway API is not installed
            load(*GATEWAY_RESOURCES)
        if view.count(INGRESSES) or view.count(GATEWAYS):
            load("secrets")  # a route whose certificate or password file is missing is not served
        entrances = self._from_lab("/v1/kube")["entrances"]
        return Cluster(
            view,
            self._nodes,
            self.observe,
            entrances,
            outbound=self.outbound,
            started=self._pod_containers,
            probes=probes.get,
        )

    @cached_property
    def whole_cluster(self) -> Cluster | None:
        """`cluster`, with the objects that bear on its workloads too."""
        return self.cluster_with(*APPLICATION_RESOURCES, "events", "storageclasses.storage.k8s.io")

    @cached_property
    def kinds(self) -> Kinds:
        """The kinds that the selected cluster serves, as far as its definitions can be read."""
        from labkit.client.diagnosis.kube_kinds import DEFINITIONS, Kinds

        with contextlib.suppress(LabkitError, OSError):
            return Kinds(self.objects(DEFINITIONS))
        return Kinds()

    @property
    def stored_resources(self) -> list[str]:
        """Every resource whose objects the cluster stores, without the events about them."""
        resources = self.kinds.resources.values()
        stored = [item.name for item in resources if "watch" in item.verbs and item.kind != "Event"]
        return list(dict.fromkeys([*APPLICATION_RESOURCES, *stored]))

    def cluster_with(self, *resources: str) -> Cluster | None:
        """Return `cluster` with the objects of these resources too, if they can be listed."""
        cluster = self.cluster
        if cluster is None:
            return None
        for resource in resources:
            try:
                self._load(cluster.view, resource)
            except NotFound:
                pass  # it is not installed
            except LabkitError:
                cluster.unreadable.append(resource)
        return cluster

    def _load(self, view: View, *resources: str) -> None:
        from labkit.client.diagnosis.kube_facts import key_of

        for resource in resources:
            if resource in self._listed:
                continue
            objects = self._list(resource)
            self._listed.add(resource)
            for obj in objects:
                # The items of a list lack their kind.
                view.put(key_of(resource, obj), {"kind": self.kinds.kind_of(resource), **obj}, 1)

    def _list(self, resource: str) -> list[Json]:
        """Return a resource's objects. Those that the lab does not store come from its API."""
        from labkit.client.targets.workload_history import list_objects

        definition, target = self.kinds.resources[resource], self.cluster_target
        assert target is not None
        is_stored = "watch" in definition.verbs and resource != "events.events.k8s.io"
        if target.is_lab and is_stored:
            return self.objects(resource)
        return list(list_objects(target.client, resource, definition))


def _read_services(manager: Client, timeout_s: float) -> list[Service] | None:
    try:
        services, tasks, networks, nodes = (
            manager.json("GET", path, timeout_s=timeout_s)
            for path in ("/services", "/tasks", "/networks", "/nodes")
        )
    except (LabkitError, OSError):
        return None
    names = {node["ID"]: node.get("Description", {}).get("Hostname", "") for node in nodes}
    for task in tasks:
        task["NodeName"] = names.get(task.get("NodeID"), "")
    return services_of(services, tasks, networks)


def _read_definitions(container: Container) -> dict[str, Definition]:
    """Return the services in the files that a container's label names, or none if uncertain."""
    import yaml

    from labkit.base.files.yaml_loader import load_document

    definitions: dict[str, Definition] = {}
    label = container.label("com.docker.compose.project.config_files")
    for path in map(Path, label.split(",", _COMPOSE_FILES_MAX)):
        try:
            # An image can set the label too, so it may name a pipe or a huge file.
            if not path.is_file() or not 0 < path.stat().st_size <= _COMPOSE_FILE_BYTES_MAX:
                return {}
            document = load_document(read_text(path))
        except (OSError, ValueError, LabkitError, yaml.YAMLError):
            return {}
        services = document.get("services", {}) if isinstance(document, dict) else None
        if not isinstance(services, dict) or "include" in document:
            return {}
        for name, service in services.items():
            has_profile = isinstance(service, dict) and bool(service.get("profiles"))
            if has_profile or str(name).lower() not in definitions:
                definitions[str(name).lower()] = Definition(str(name), path.name, has_profile)
    return definitions
