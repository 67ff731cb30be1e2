"""The data for the compose view: applications made of several containers.

Any Compose client groups containers with labels (`com.docker.compose.…`). This module reads them
back and adds what no client has: the bytes through each interface, and the TCP connections between
containers.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.compose_labels import parse_dependencies
from labkit.base.types import JsonDict
from labkit.host.engine.reports.connections import MACHINE_KEY, Connections
from labkit.host.engine.reports.inspection import published_ports
from labkit.host.engine.reports.processes import interface_counters

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.model.container import Container
    from labkit.host.engine.networks.model import Network
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.engine.reports.connections import Connections
    from labkit.host.engine.storage.volumes import Volumes


_PREFIX = "com.docker.compose."


async def compose_view(
    containers: ContainerTable,
    networks: NetworkTable,
    volumes: Volumes,
    connections: Connections,
    projects: Iterable[str] = (),
) -> JsonDict:
    """Return the containers, networks and volumes of these projects, or of all projects.

    An image built by Compose also has the project label. A container run from it outside Compose
    has no container number, so it is not counted as part of the project.
    """
    selected_projects = set(projects)

    def project_of(labels: Mapping[str, str] | None) -> str:
        name = (labels or {}).get(f"{_PREFIX}project", "")
        return name if not selected_projects or name in selected_projects else ""

    members = [
        container
        for container in containers.by_id.values()
        if project_of(container.config.labels)
        and f"{_PREFIX}container-number" in (container.config.labels or {})
    ]
    observed, called_ports = await asyncio.to_thread(_observe, connections, members)
    connections.retain(
        {container.id for container in containers.by_id.values() if container.state.is_live}
    )
    project_networks = [
        network for network in networks.by_id.values() if project_of(network.labels)
    ]
    for container in members:
        for endpoint in networks.endpoints_of(container.id).values():
            network = networks.get(endpoint.network_id)
            if network is not None and network not in project_networks:
                project_networks.append(network)
    return {
        "taken_at_ns": time.time_ns(),
        "called": sorted(called_ports & _published_ports(networks, members)),
        "containers": [
            _container_json(networks, container, observed.get(container.id, {}))
            for container in members
        ],
        "networks": [_network_json(project_network) for project_network in project_networks],
        "volumes": [
            {
                "name": volume.name,
                "project": project_of(volume.labels),
                "key": volume.labels.get(f"{_PREFIX}volume", ""),
                "users": len(volumes.users_of(volume.name)),
            }
            for volume in map(volumes.get, volumes.names())
            if project_of(volume.labels)
        ],
    }


def _published_ports(networks: NetworkTable, containers: Iterable[Container]) -> set[int]:
    return {
        int(binding["HostPort"])
        for container in containers
        for bindings in published_ports(networks, container).values()
        for binding in bindings or ()
    }


def _network_json(network: Network) -> JsonDict:
    return {
        "id": network.id,
        "name": network.name,
        "project": network.labels.get(f"{_PREFIX}project", ""),
        "key": network.labels.get(f"{_PREFIX}network", ""),
        "driver": network.driver,
        "internal": network.internal,
        "subnets": [str(pool.subnet) for pool in network.pools],
    }


def _container_json(networks: NetworkTable, container: Container, observed: JsonDict) -> JsonDict:
    labels = container.config.labels or {}
    state = container.state
    counters = observed.get("interfaces", {})
    endpoints = networks.endpoints_of(container.id).values()
    return {
        "id": container.id,
        "name": container.name,
        "project": labels[f"{_PREFIX}project"],
        "service": labels.get(f"{_PREFIX}service", container.name),
        "number": labels.get(f"{_PREFIX}container-number", ""),
        "one_off": labels.get(f"{_PREFIX}oneoff", "").lower() == "true",
        "depends_on": parse_dependencies(labels.get(f"{_PREFIX}depends_on", "")),
        "image": container.definition.image,
        "state": state.status,
        "exit_code": state.exit_code,
        "was_stopped": state.manually_stopped and not state.oom_killed,
        "error": state.error,
        "restarts": state.restart_count,
        "health": state.health,
        "ports": published_ports(networks, container),
        "network_mode": container.host.network_mode,
        "networks": [
            {
                "network": endpoint.network_id,
                "address": str(endpoint.live.v4 or endpoint.live.v6 or "") if endpoint.live else "",
                "received": _bytes(counters, endpoint.live, "rx_bytes"),
                "sent": _bytes(counters, endpoint.live, "tx_bytes"),
            }
            for endpoint in endpoints
        ],
        "mounts": [
            {
                "kind": mount.kind,
                "name": mount.name,
                "anonymous": mount.anonymous,
                "source": "" if mount.kind == "tmpfs" else mount.source,
                "target": mount.target,
                "writable": mount.writable,
            }
            for mount in container.definition.mounts
        ],
        "listens": sorted(observed.get("listens", ())),
        "talks": [
            {"address": address, "port": port} for address, port in observed.get("talks", ())
        ],
        "heard": [
            {"address": address, "port": port} for address, port in observed.get("heard", ())
        ],
    }


def _bytes(counters: JsonDict, live: Any, key: str) -> int:
    return int(counters.get(live.interface, {}).get(key, 0)) if live else 0


# -- kernel counters and connections --------------------------------------------------------------


def _observe(
    connections: Connections, containers: Iterable[Container]
) -> tuple[dict[str, JsonDict], set[int]]:
    """Return each running container's counters and connections, and the ports called locally.

    A client that fetches a page closes first, so its TIME_WAIT entry shows the port it called.
    """
    observed, total_packets = {}, 0
    for container in containers:
        if container.shim is None or not container.state.is_live:
            continue
        pid = container.shim.init_pid
        counters = interface_counters(pid)
        traffic = sum(
            interface["rx_packets"] + interface["tx_packets"] for interface in counters.values()
        )
        observed[container.id] = {
            "interfaces": counters,
            **connections.of((container.id, pid), pid, traffic),
        }
        total_packets += traffic
    called_ports = (
        connections.of(MACHINE_KEY, os.getpid(), total_packets)["here"] if observed else set()
    )
    return observed, called_ports
