"""`docker network connect` and `disconnect`, for running and stopped containers."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, Forbidden, LabkitError, NotFound
from labkit.host.engine.model.go_json import read
from labkit.host.engine.model.host_config import EndpointConfig
from labkit.host.engine.networks import port_bindings as networking_ports
from labkit.host.engine.networks.dns import register_dns_names, runs_own_dns
from labkit.host.engine.networks.endpoints import (
    allocate,
    attachment,
    check_settings,
    endpoint_rows,
    gateways,
    release_endpoint,
)
from labkit.host.engine.networks.gateway import needs_gateway_bridge, new_gateway_endpoint
from labkit.host.engine.networks.model import GATEWAY_BRIDGE, Endpoint, Network
from labkit.host.network.namespaces import open_namespace

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.model.container import Container
    from labkit.host.engine.networks.port_bindings import Publisher
    from labkit.host.engine.networks.sandbox import NetworkSandboxes
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.network.bridge_driver import BridgeDriver


def _check_can_change(container: Container, network: Network, verb: str) -> None:
    mode = container.host.network_mode
    if mode.startswith("container:"):
        raise Forbidden(
            "container sharing network namespace with another container or host cannot be "
            "connected to any other network"
        )
    if mode == "host" or network.name == "host":
        if verb == "disconnect":
            raise Forbidden("container cannot be disconnected from host network or connected to "
                            "host network")  # fmt: skip
        raise Forbidden(
            "container sharing network namespace with another container or host cannot be "
            "connected to any other network"
            if mode == "host"
            else "container cannot be disconnected from host network or connected to host network"
        )
    if container.removing or container.state.status in ("removing", "dead"):
        raise Conflict(f"container {container.id} is marked for removal and cannot be {verb}ed")


class NetworkConnector:
    """The service that connects existing containers to networks and disconnects them."""

    def __init__(
        self,
        containers: ContainerTable,
        joining: NetworkSandboxes,
        networks: NetworkTable,
        plumbing: BridgeDriver | None,
        publisher: Publisher | None,
        records: Records,
    ) -> None:
        self._containers = containers
        self._sandboxes = joining
        self._networks = networks
        self._plumbing = plumbing
        self._publisher = publisher
        self._records = records

    async def connect(self, reference: str, body: Mapping[str, Any]) -> None:
        """Connect a container to a network (POST /networks/X/connect)."""
        network = self._networks.find(reference)
        settings = read(EndpointConfig, body.get("EndpointConfig") or {}, name="EndpointConfig")
        container = self._containers.find(str(body.get("Container") or ""))
        async with container.lock:
            _check_can_change(container, network, "connect")
            endpoints = self._networks.endpoints_of(container.id)
            if network.name in endpoints and container.state.is_live:
                raise Forbidden(
                    f"endpoint with name {container.name} already exists in network {network.name}"
                )
            check_settings(network, settings)
            if network.config_only:
                raise Forbidden(f"cannot attach to configuration-only network {network.name}")
            if "none" in endpoints and container.host.network_mode == "none":
                raise Forbidden(
                    "container cannot be connected to multiple networks with one of the networks "
                    "in private (none) mode"
                )
            endpoint = Endpoint(container.id, network.name, network.id, settings)
            if not container.state.is_live or self._plumbing is None:
                await self._records.write(*endpoint_rows(container.id, {network.name: endpoint}))
                endpoints[network.name] = endpoint
                return
            await self._connect_live(container, network, endpoint)
            gateway_endpoint = new_gateway_endpoint(self._networks, container.id)
            if gateway_endpoint is not None:
                bridge = self._networks.find(gateway_endpoint.network_id)
                await self._connect_live(container, bridge, gateway_endpoint)
        await self._sandboxes.emit("connect", network, container.id)

    async def _connect_live(
        self, container: Container, network: Network, endpoint: Endpoint
    ) -> None:
        endpoints = self._networks.endpoints_of(container.id)
        plumbing = self._plumbing
        assert plumbing is not None
        assert container.shim is not None
        used = {other.live.interface for other in endpoints.values() if other.live is not None}
        prefix = network.interface_prefix
        number = next(n for n in range(1 << 16) if f"{prefix}{n}" not in used)
        if network.removing:
            raise Conflict(f"network {network.name} is being removed")
        endpoint.live = allocate(container, network, endpoint, number)
        before = gateways(self._networks, container.id)
        endpoints[network.name] = endpoint
        network.endpoints[container.id] = endpoint
        namespace = open_namespace(container.shim.init_pid)
        veths: list[str] = []
        try:
            veths, sockets = await plumbing.attach(
                namespace,
                [attachment(network, endpoint.live, endpoint.settings)],
                [],
                with_dns=network.has_dns and container.resolver is None,
                dns_aside=runs_own_dns(container),
            )
            endpoint.live.host_name = veths[0]
            after = gateways(self._networks, container.id)
            if before != after:
                await plumbing.set_gateways(namespace, after)
            if sockets is not None:
                self._sandboxes.start_dns(container, sockets)
            if not any(other.ports for other in endpoints.values()):
                await self._publish_live(container)
            self._sandboxes.write_files(container)
            await self._records.write(*endpoint_rows(container.id, endpoints))
        except BaseException:
            with contextlib.suppress(LabkitError, OSError):
                await plumbing.detach(veths)
                await plumbing.set_gateways(namespace, before)
            release_endpoint(self._networks, endpoint)
            endpoints.pop(network.name, None)
            with contextlib.suppress(OSError):
                self._sandboxes.write_files(container)
            raise
        finally:
            os.close(namespace)
        register_dns_names(network, endpoint)

    async def _publish_live(self, container: Container) -> None:
        await self._sandboxes.publish(container)
        plumbing = self._plumbing
        assert plumbing is not None
        for endpoint in self._networks.endpoints_of(container.id).values():
            await plumbing.add_ports(networking_ports.recorded_rules(endpoint))

    async def disconnect(self, reference: str, body: Mapping[str, Any]) -> None:
        """Disconnect a container (POST /networks/X/disconnect). With Force it need not exist."""
        network = self._networks.find(reference)
        is_forced = bool(body.get("Force"))
        container_ref = str(body.get("Container") or "")
        try:
            container = self._containers.find(container_ref)
        except NotFound:
            if is_forced:
                await self._disconnect_stray(network, container_ref)
                return
            raise
        async with container.lock:
            _check_can_change(container, network, "disconnect")
            endpoints = self._networks.endpoints_of(container.id)
            if network.name not in endpoints:
                raise Forbidden(
                    f"container {container.id} is not connected to network {network.name}"
                    if not container.state.is_live
                    else f"container {container.id} is not connected to the network {network.name}"
                )
            endpoint = endpoints[network.name]
            was_live = endpoint.live is not None
            leaving = [(network, endpoint)]
            gateway_endpoint = endpoints.get(GATEWAY_BRIDGE)
            if gateway_endpoint is not None and network.name != GATEWAY_BRIDGE:
                # Take it out for a moment, to ask whether the remaining networks need the bridge.
                removed = endpoints.pop(network.name)
                if not needs_gateway_bridge(self._networks, container.id):
                    leaving.append(
                        (self._networks.find(gateway_endpoint.network_id), gateway_endpoint)
                    )
                endpoints[network.name] = removed
            for old_network, old_endpoint in leaving:
                if old_endpoint.live is not None:
                    await self._disconnect_live(container, old_endpoint)
                endpoints.pop(old_network.name, None)
            await self._records.write_irreversible(
                *(
                    ("DELETE FROM endpoints WHERE container = ? AND name = ?",
                     (container.id, old_network.name))
                    for old_network, _ in leaving
                ),
                *endpoint_rows(container.id, endpoints),
            )  # fmt: skip
            if was_live:
                self._sandboxes.write_files(container)
        if was_live:
            await self._sandboxes.emit("disconnect", network, container.id)

    async def _disconnect_stray(self, network: Network, id_prefix: str) -> None:
        for identifier, endpoint in tuple(network.endpoints.items()):
            if identifier.startswith(id_prefix) and identifier not in self._containers.by_id:
                live = release_endpoint(self._networks, endpoint)
                if live is not None and self._plumbing is not None:
                    await self._plumbing.detach([live.host_name])

    async def _disconnect_live(self, container: Container, endpoint: Endpoint) -> None:
        plumbing, shim = self._plumbing, container.shim
        assert plumbing is not None
        assert endpoint.live is not None
        rules, had_ports = networking_ports.recorded_rules(endpoint), bool(endpoint.ports)
        if endpoint.live.host_name:
            await plumbing.detach([endpoint.live.host_name], rules)
        namespace = None if shim is None else open_namespace(shim.init_pid)
        try:
            if namespace is not None and not endpoint.live.host_name:
                await plumbing.remove_inside(namespace, endpoint.live.interface)
            if had_ports and self._publisher is not None:
                await self._publisher.release(container.id)
            release_endpoint(self._networks, endpoint)
            if namespace is not None:
                await plumbing.set_gateways(namespace, gateways(self._networks, container.id))
        finally:
            if namespace is not None:
                os.close(namespace)
        # The ports led to the endpoint that has just gone; move them to a remaining network.
        if had_ports:
            with contextlib.suppress(LabkitError):
                await self._publish_live(container)
