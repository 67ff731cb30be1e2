"""The IP addresses of one host's containers and pods."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.host.engine.core.container_table import network_owner_of
from labkit.host.network.pod_network import POD_ADDRESS

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.model.container import Container
    from labkit.host.engine.networks.table import NetworkTable


def labels_of(container: Container) -> dict[str, str]:
    """Return the container's labels, or an empty dictionary."""
    return container.config.labels or {}


def display_name(container: Container) -> str:
    """Return the container's name, or the pod's name for a pod's sandbox container."""
    return labels_of(container).get("io.kubernetes.pod.name") or container.name


class ContainerAddresses:
    """The current IP addresses of one host's containers."""

    def __init__(self, containers: ContainerTable, networks: NetworkTable) -> None:
        self._containers = containers
        self._networks = networks

    def of(self, container: Container, network: str = "") -> frozenset[str]:
        """Return a container's addresses, only those on `network` if it is connected to that."""
        if address := labels_of(container).get(POD_ADDRESS):
            return frozenset([address])
        network_owner = network_owner_of(self._containers, container.definition)
        endpoints = self._networks.endpoints_of(network_owner.id)
        selected = [endpoints[network]] if network in endpoints else endpoints.values()
        return frozenset(
            str(address)
            for endpoint in selected
            if endpoint.live is not None
            for address in endpoint.live.addresses
        )

    def pods(self) -> dict[str, Container]:
        """Return the sandbox container of each pod on this host, by pod IP."""
        return {
            address: container
            for container in self._containers.by_id.values()
            if (address := labels_of(container).get(POD_ADDRESS, "")) and container.state.is_live
            if container.host.network_mode != "host"
        }
