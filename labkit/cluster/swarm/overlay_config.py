"""The overlay configuration that is sent to each node.

Most of it is the same for all nodes, so it is computed once after each change.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.swarm.endpoints import Stage, stage_of
from labkit.cluster.swarm.objects import EMPTY, Network, Task
from labkit.cluster.swarm.overlay_keys import keys_of
from labkit.cluster.swarm.overlays import VXLAN_PORT, ingress_network, published
from labkit.cluster.swarm.tasks import cluster_of


class _Overlay(NamedTuple):
    """The state of one overlay network, shared by all its nodes."""

    network: Network
    own: Mapping[str, str]
    """The address that a node has there, by the node's id."""
    places: Mapping[str, tuple[str, str]]
    """The node ID and host address of each overlay address."""
    shared: Json


class OverlaySets:
    """A cache of the per-node overlay configurations of one view."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._overlays: dict[str, _Overlay] = {}
        self._members: dict[str, set[str]] = {}
        """Networks by node."""
        self._everywhere: set[str] = set()
        self._is_fresh = False

    def changed(self) -> None:
        """Invalidate the cache."""
        self._is_fresh = False

    def of(self, node_id: str, now: float) -> dict[str, Any]:
        """Return a node's configuration by network: address, peers, names, services, ports and
        keys.
        """
        if not self._is_fresh:
            self._rebuild()
        configs = {}
        for identifier in sorted(self._everywhere | self._members.get(node_id, set())):
            overlay = self._overlays.get(identifier)
            node_address = overlay.own.get(node_id) if overlay is not None else None
            if overlay is None or not node_address:
                continue
            configs[identifier] = {
                **overlay.shared,
                "address": node_address,
                "peers": {address: host for address, (node, host) in overlay.places.items()
                          if node != node_id},
                "keys": keys_of(overlay.network.secret, now),
            }  # fmt: skip
        return configs

    def _rebuild(self) -> None:
        view = self._view
        self._is_fresh = True
        self._overlays, self._members, self._everywhere = {}, {}, set()
        if not view.count("networks"):
            return
        tasks: dict[str, list[tuple[Task, Json]]] = {}
        for stored in view.every("tasks"):
            task: Task = stored.value
            if not task.networks or not task.node_id or task.status.state.is_over:
                continue
            for item in task.networks:
                identifier = item["Network"]["ID"]
                self._members.setdefault(task.node_id, set()).add(identifier)
                tasks.setdefault(identifier, []).append((task, item))
        mesh = ingress_network(view)
        if mesh is not None and published(view):
            self._everywhere = {mesh.id}
        for identifier in self._everywhere | set(tasks):
            network: Network | None = view.value(f"networks/{identifier}")
            if network is not None:
                self._overlays[identifier] = _overlay(view, network, tasks.get(identifier, ()))


def _overlay(view: View, network: Network, tasks: Iterable[tuple[Task, Json]]) -> _Overlay:
    hosts = {node.value.id: str(node.value.address) for node in view.every("nodes")}
    node_ips: dict[str, str] = {}
    locations: dict[str, tuple[str, str]] = {}
    prefix = f"claims/address:{network.id}:"
    for claim in view.every("claims", prefix):
        kind, _, owner = claim.value.owner.partition("/")
        if kind == "nodes":
            address = node_ips[owner] = claim.key.removeprefix(prefix)
            locations[address] = owner, hosts.get(owner, "")
    balanced = _virtual_ips(view, network.id)
    names: dict[str, list[str]] = {}  # a service resolves only while it has a running task
    backends: dict[str, list[str]] = {address: [] for address in balanced.values()}
    stages: dict[str, list[Any]] = {}
    for task, item in tasks:
        address = item["Addresses"][0].partition("/")[0]
        locations[address] = task.node_id, hosts.get(task.node_id, "")
        stages[address] = [task.id, int(stage_of(task))]
        if stage_of(task) is Stage.SERVING:
            _register_task(names, backends, balanced.get(task.service_id), task, item, address)
    is_mesh = bool(network.spec.get("Ingress"))
    cluster = cluster_of(view)
    shared = {
        "name": network.spec["Name"],
        "ports": _ports(view, names) if is_mesh else [],
        "vni": network.vni,
        "port": cluster.data_path_port if cluster is not None else VXLAN_PORT,
        "subnet": network.ipam["Subnet"],
        "internal": bool(network.spec.get("Internal")),
        "gateway": network.ipam["Gateway"],
        "options": dict(network.spec.get("Options") or EMPTY),
        "attachable": bool(network.spec.get("Attachable")),
        "ingress": is_mesh,
        "labels": dict(network.spec.get("Labels") or EMPTY),
        "names": {} if is_mesh else {name: sorted(ips) for name, ips in sorted(names.items())},
        "services": {address: sorted(ips) for address, ips in sorted(backends.items())},
        "tasks": stages,
    }
    reachable = {
        address: location for address, location in sorted(locations.items()) if location[1]
    }
    return _Overlay(network, node_ips, reachable, shared)


def _register_task(
    names: dict[str, list[str]], backends: dict[str, list[str]], virtual: str | None, task: Task,
    item: Json, address: str,
) -> None:  # fmt: skip
    """Add a running task to DNS and to the backends of its service's virtual IP."""
    if not task.service_id:
        names.setdefault(task.service_name, []).append(address)
        return
    if virtual is not None:
        backends[virtual].append(address)
    service_names = dict.fromkeys((task.service_name, *(item.get("Aliases") or ())))
    for name in (task.name, *(f"tasks.{alias}" for alias in service_names)):
        names.setdefault(name, []).append(address)
    for name in service_names:
        ips = names.setdefault(name, [])
        if virtual is None or virtual not in ips:
            ips.append(virtual or address)


def _ports(view: View, names: dict[str, list[str]]) -> list[Json]:
    """Return the ingress ports with their backends; `names` is the ingress network's DNS table."""
    return [
        {
            "protocol": port.get("Protocol") or "tcp",
            "port": port["PublishedPort"],
            "target": port["TargetPort"],
            "tasks": sorted(names.get(f"tasks.{service.name}", ())),
        }
        for service, port in published(view)
    ]


def _virtual_ips(view: View, network_id: str) -> dict[str, str]:
    """Return the virtual IPs on a network, by service ID."""
    return {
        service.value.id: item["Addr"].partition("/")[0]
        for service in view.every("services")
        for item in service.value.endpoint.get("VirtualIPs") or ()
        if item["NetworkID"] == network_id
    }
