"""docker_gwbridge: external connectivity for containers that are only on overlay networks.

An overlay's bridge leads only to the other nodes. A container without another network that has a
gateway is therefore connected to this bridge automatically. Listings do not show that endpoint.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.host.engine.model.host_config import EndpointConfig
from labkit.host.engine.networks.model import GATEWAY_BRIDGE, Endpoint

if TYPE_CHECKING:
    from labkit.host.engine.networks.table import NetworkTable


GATEWAY_BODY: dict[str, Any] = {
    "Name": GATEWAY_BRIDGE,
    "Driver": "bridge",
    "Options": {
        "com.docker.network.bridge.enable_icc": "false",
        "com.docker.network.bridge.enable_ip_masquerade": "true",
        "com.docker.network.bridge.name": GATEWAY_BRIDGE,
    },
}
"""The body of the /networks/create request that creates docker_gwbridge."""


def is_listed(endpoint: Endpoint) -> bool:
    """Return whether `docker inspect` lists this endpoint."""
    return endpoint.network_name != GATEWAY_BRIDGE


def needs_gateway_bridge(networks: NetworkTable, container: str) -> bool:
    """Return whether all of a container's non-internal networks are overlays, and it has one."""
    external = [
        network
        for endpoint in networks.endpoints_of(container).values()
        if is_listed(endpoint)
        and (network := networks.get(endpoint.network_id or endpoint.network_name)) is not None
        and not network.internal
    ]
    return bool(external) and all(network.driver == "overlay" for network in external)


def new_gateway_endpoint(networks: NetworkTable, container: str) -> Endpoint | None:
    """Return a new docker_gwbridge endpoint if the container needs one and has none."""
    bridge = networks.get(GATEWAY_BRIDGE)
    is_connected = GATEWAY_BRIDGE in networks.endpoints_of(container)
    if bridge is None or is_connected or not needs_gateway_bridge(networks, container):
        return None
    return Endpoint(container, bridge.name, bridge.id, EndpointConfig())


def add_gateway_endpoint(networks: NetworkTable, container: str) -> None:
    """Add a docker_gwbridge endpoint to a container that is about to start, if it needs one."""
    endpoint = new_gateway_endpoint(networks, container)
    if endpoint is not None:
        networks.endpoints_of(container)[endpoint.network_name] = endpoint
