"""The in-memory table of a host's networks and their endpoints."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from labkit.base.dockerapi.ids import is_id_prefix
from labkit.base.errors import InvalidParameter, NotFound
from labkit.host.engine.networks.model import Endpoint, Network
from labkit.host.network.ipam import Subnet


class NetworkTable:
    """All networks of one host and their endpoints, as stored in the database."""

    def __init__(
        self,
        networks: Iterable[Mapping[str, Any]] = (),
        endpoints: Iterable[tuple[str, Mapping[str, Any]]] = (),
    ) -> None:
        self.by_id: dict[str, Network] = {}
        self.by_name: dict[str, str] = {}
        """Network IDs by name."""
        self.by_container: dict[str, dict[str, Endpoint]] = {}
        """Endpoints by container ID and network name, in connection order."""
        for row in networks:
            self.add(Network.from_json(row))
        for container, body in endpoints:
            endpoint = Endpoint.from_json(container, body)
            self.by_container.setdefault(container, {})[endpoint.network_name] = endpoint

    def add(self, network: Network) -> None:
        """Add a network to the table."""
        self.by_id[network.id] = network
        self.by_name[network.name] = network.id

    def remove(self, network: Network) -> None:
        """Remove a network from the table."""
        self.by_id.pop(network.id, None)
        self.by_name.pop(network.name, None)

    def endpoints(self) -> Iterator[Endpoint]:
        """Yield every endpoint of every container."""
        for endpoints in self.by_container.values():
            yield from endpoints.values()

    def subnets(self) -> list[Subnet]:
        """Return the subnets that are in use."""
        return [
            pool.subnet
            for network in self.by_id.values()
            if not network.config_only
            for pool in network.pools
        ]

    def find(self, reference: str) -> Network:
        """Return the network with this ID, name or unambiguous ID prefix. Raises NotFound."""
        if reference in self.by_id:
            return self.by_id[reference]
        if reference in self.by_name:
            return self.by_id[self.by_name[reference]]
        matches = (
            [key for key in self.by_id if key.startswith(reference)]
            if is_id_prefix(reference)
            else []
        )
        if len(matches) > 1:
            raise InvalidParameter(
                f"network {reference} is ambiguous ({len(matches)} matches found based "
                "on ID prefix)"
            )
        if not matches:
            raise NotFound(
                f"network {reference} not found", hint="`docker network ls` lists them all"
            )
        return self.by_id[matches[0]]

    def get(self, reference: str) -> Network | None:
        """Like `find`, but return None if there is no such network."""
        try:
            return self.find(reference)
        except NotFound:
            return None

    def host_gateway(self) -> str:
        """Return the address of `--add-host NAME:host-gateway`, or "" without a default bridge."""
        bridge = self.get("bridge")
        return "" if bridge is None else str(bridge.gateway(4) or "")

    def endpoints_of(self, container: str) -> dict[str, Endpoint]:
        """Return a container's endpoints by network name, in connection order."""
        return self.by_container.setdefault(container, {})

    def users_of(self, network: Network) -> list[str]:
        """Return the IDs of the containers, running or not, that are connected to a network."""
        return [
            container
            for container, endpoints in self.by_container.items()
            if any(endpoint.network_id == network.id for endpoint in endpoints.values())
        ]
