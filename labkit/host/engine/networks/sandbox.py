"""A container's network sandbox, as in libnetwork: joining networks at start, leaving at exit.

A join happens while the container's process is held just before its exec. Addresses are allocated
in memory, one call to the worker creates the links, routes and DNS sockets, and the rows are
written at the same time; then the process is released. After a crash, recovery removes links
without a row and recreates links that have a row but are missing.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, LabkitError, SystemFailure
from labkit.host.engine.networks import host_files
from labkit.host.engine.networks import port_bindings as networking_ports
from labkit.host.engine.networks.dns import (
    ContainerNames,
    dns_names,
    register_dns_names,
    runs_own_dns,
    unregister_dns_names,
)
from labkit.host.engine.networks.endpoints import (
    allocate,
    attachment,
    endpoint_rows,
    gateways,
    main_endpoint,
    network_of,
    release_endpoint,
)
from labkit.host.engine.networks.gateway import add_gateway_endpoint, is_listed
from labkit.host.engine.networks.links import linked
from labkit.host.network.namespaces import open_namespace
from labkit.host.network.outbound import OutboundLog, filtered_socket, has_capacity
from labkit.host.network.pod_network import POD_ADDRESS
from labkit.records.labs.labs import CHAPTER_LABEL

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.records import Records, Write
    from labkit.host.engine.core.tasks import Tasks
    from labkit.host.engine.model.container import Container
    from labkit.host.engine.model.ports import ShimPort
    from labkit.host.engine.networks.connectivity import ExternalConnectivity
    from labkit.host.engine.networks.model import Network
    from labkit.host.engine.networks.port_bindings import Publisher
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.network.bridge_driver import BridgeDriver


_LOG = logging.getLogger("labkit.network")
_LINGER_S = 1.0


class NetworkSandboxes:
    """The service that joins containers to their networks and removes them again."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        networks: NetworkTable,
        paths: HostPaths,
        plumbing: BridgeDriver | None,
        publisher: Publisher | None,
        records: Records,
        tasks: Tasks,
        way_out: ExternalConnectivity,
    ) -> None:
        self._containers = containers
        self._events = events
        self._networks = networks
        self._paths = paths
        self._plumbing = plumbing
        self._publisher = publisher
        self._records = records
        self._tasks = tasks
        self._uplink = way_out
        way_out.on_new_resolvers = self._replace_resolvers

    def _replace_resolvers(self, old: tuple[str, ...], new: tuple[str, ...]) -> None:
        for container in self._containers.by_id.values():
            if container.state.is_running and not container.host.dns:
                host_files.replace_resolvers(self._paths.container_dir(container.id), old, new)

    async def emit(self, action: str, network: Network, container: str) -> None:
        """Emit a network event for a container that connects or disconnects."""
        attributes = {"name": network.name, "type": network.driver, "container": container}
        await self._events.emit("network", action, network.id, attributes)

    def needs_joining(self, container: Container) -> bool:
        """Return whether the process must be held until its networks are set up."""
        mode = container.host.network_mode
        return (
            self._plumbing is not None
            and mode not in ("host", "none")
            and not container.config.network_disabled
            and not mode.startswith("container:")
        )

    def connector(self, container: Container) -> Callable[[int], Awaitable[None]] | None:
        """Return `join` bound to the container if it needs network setup, else None."""
        if container.host.network_mode == "host" and self._plumbing is not None:
            self.write_files(container)  # it joins nothing, but needs today's name servers
        return partial(self.join, container) if self.needs_joining(container) else None

    async def join(self, container: Container, namespace: int) -> None:
        """Join a container that is not running yet to all its networks, or to none on failure.

        `namespace` is a descriptor of its network namespace. The rows are committed together with
        the start; after a crash, links without a row are removed and created again. The caller
        holds the container's lock.
        """
        endpoints = self._networks.endpoints_of(container.id)
        add_gateway_endpoint(self._networks, container.id)
        plumbing = self._plumbing
        assert plumbing is not None
        pairs = [(network_of(self._networks, item), item) for item in endpoints.values()]
        veths: list[str] = []
        try:
            for number, (network, endpoint) in enumerate(pairs):
                if network.removing:
                    raise Conflict(f"network {network.name} is being removed")
                endpoint.live = allocate(container, network, endpoint, number)
                network.endpoints[container.id] = endpoint
            await self.publish(container)
            attachments = [
                attachment(network, endpoint.live, endpoint.settings)
                for network, endpoint in pairs
                if endpoint.live is not None
            ]
            rules = [
                rule
                for item in endpoints.values()
                for rule in networking_ports.recorded_rules(item)
            ]
            has_dns = any(network.has_dns for network, _ in pairs)
            attaching = asyncio.ensure_future(plumbing.attach(
                namespace, attachments, gateways(self._networks, container.id),
                with_dns=has_dns, dns_aside=runs_own_dns(container), hosts_ports=rules,
            ))  # fmt: skip
            await asyncio.sleep(0)  # let the worker start; write the files meanwhile
            try:
                self.write_files(container)
            except BaseException:
                # Wait for the worker, so that _undo_join knows which links to remove.
                veths, sockets = await attaching
                if sockets is not None:
                    sockets.close()
                raise
            veths, sockets = await attaching
            for (_, endpoint), name in zip(pairs, veths, strict=True):
                assert endpoint.live is not None
                endpoint.live.host_name = name
            if sockets is not None:
                self.start_dns(container, sockets)
            events = [
                self._events.make(
                    "network", "connect", network.id,
                    {"name": network.name, "type": network.driver, "container": container.id},
                )
                for network, _ in pairs
            ]  # fmt: skip
            self._records.write_soon(
                *self._endpoint_rows(container), *(self._events.insert_statement(e) for e in events)
            )
        except BaseException as error:
            await self._undo_join(container, veths)
            if isinstance(error, SystemFailure) and not error.message.startswith(
                "failed to set up"
            ):
                raise SystemFailure(
                    f"failed to set up container networking: {error.message}", hint=error.hint
                ) from error
            raise
        for network, endpoint in pairs:
            register_dns_names(network, endpoint)
        self._events.publish(*events)

    def _endpoint_rows(self, container: Container) -> list[Write]:
        """Return the rows of a container's endpoints; none for a build step, which is not
        stored.
        """
        if self._containers.by_id.get(container.id) is not container:
            return []
        return endpoint_rows(container.id, self._networks.endpoints_of(container.id))

    async def publish(self, container: Container) -> None:
        main = main_endpoint(self._networks, container.id)
        publisher = self._publisher
        if main is None or publisher is None or not main[0].bridge:
            return
        network, endpoint = main
        endpoint.ports = await publisher.publish(container, endpoint, network)

    async def _undo_join(self, container: Container, veths: list[str]) -> None:
        """Undo a join that failed."""
        rules = [
            rule
            for endpoint in self._networks.endpoints_of(container.id).values()
            for rule in networking_ports.recorded_rules(endpoint)
        ]
        if self._plumbing is not None:
            with contextlib.suppress(LabkitError, OSError):
                await self._plumbing.detach(veths, rules)
        if self._publisher is not None:
            await self._publisher.release(container.id)
        stop_dns(container)
        for endpoint in self._networks.endpoints_of(container.id).values():
            release_endpoint(self._networks, endpoint)

    def record_outbound(self, container: Container, shim: ShimPort) -> None:
        """Record what a container or Pod connects to, if the kernel allows it."""
        is_pod = POD_ADDRESS in (container.config.labels or ())
        has_network = self.needs_joining(container) or (
            is_pod and container.host.network_mode == "none"
        )
        # In a restart loop, the cause is in the runs before this one.
        log = container.outbound if container.state.status == "restarting" else None
        stop_recording(container)
        container.outbound = None
        if self._plumbing is None or not has_network or not has_capacity():
            return
        for endpoint in self._networks.endpoints_of(container.id).values():
            network = self._networks.by_id.get(endpoint.network_id)
            if network is not None and network.driver in ("macvlan", "ipvlan"):
                return  # only the namespace's end frees its address, and the socket delays that
        with contextlib.suppress(LabkitError, OSError):
            namespace = open_namespace(shim.init_pid)
            try:
                sock = self._plumbing.worker.run_nowait(namespace, filtered_socket)
            finally:
                os.close(namespace)
            container.outbound = log or OutboundLog()
            container.outbound.start(sock)

    def start_dns(self, container: Container, sockets: Any) -> None:
        from labkit.host.network.dns.server import DnsServer

        names = ContainerNames(container, self._networks, self._plumbing, self._uplink)
        stop_dns(container)
        container.resolver = DnsServer(sockets, names, names.forward)

    def write_files(self, container: Container) -> None:
        """Write the container's hosts and resolv.conf for its current networks."""
        addresses: list[str] = []
        has_names = False
        for endpoint in self._networks.endpoints_of(container.id).values():
            network = self._networks.by_id.get(endpoint.network_id)
            if endpoint.live is not None and network is not None and is_listed(endpoint):
                addresses += [str(address) for address in endpoint.live.addresses]
                has_names = has_names or network.has_dns
        lab = self._paths.lab
        view = host_files.NetworkView(
            addresses=tuple(addresses),
            links=tuple(self._links(container)),
            host_gateway=self._networks.host_gateway(),
            has_resolver=has_names,
            resolvers=self._uplink.resolvers if has_names else self._uplink.update_resolvers(),
            is_lesson=lab.own != lab or CHAPTER_LABEL in (container.config.labels or ()),
        )
        host_files.write_host_files(
            self._paths.container_dir(container.id), container.config, container.host, view
        )

    def _links(self, container: Container) -> list[tuple[str, str]]:
        """Return (address, names) for each container linked on the default bridge."""
        entries: list[tuple[str, str]] = []
        for other, alias, address in linked(self._containers, self._networks, container.definition):
            if not address:
                raise Conflict(
                    f"Cannot link to a non running container: /{other.name} AS "
                    f"/{container.name}/{alias}"
                )
            names = dict.fromkeys((alias, other.config.hostname, other.name))
            entries.append((address, " ".join(names)))
        return entries

    async def leave(self, container: Container) -> None:
        """Remove an exited container from all its networks and release its addresses.

        Its links are destroyed with its namespace, and carry no traffic until then.
        """
        endpoints = self._networks.endpoints_of(container.id)
        live = [endpoint for endpoint in endpoints.values() if endpoint.live is not None]
        stop_dns(container)
        stop_recording(container)
        if not live:
            return
        rules = [rule for endpoint in live for rule in networking_ports.recorded_rules(endpoint)]
        veths = [endpoint.live.host_name for endpoint in live if endpoint.live is not None]
        if self._plumbing is not None:
            with contextlib.suppress(LabkitError, OSError):
                await self._plumbing.disable_ports(veths, rules)
        if self._publisher is not None:
            await self._publisher.release(container.id)
        networks = [self._networks.by_id.get(endpoint.network_id) for endpoint in live]
        for endpoint in live:
            release_endpoint(self._networks, endpoint)
        events = [
            self._events.make(
                "network", "disconnect", network.id,
                {"name": network.name, "type": network.driver, "container": container.id},
            )
            for network in networks
            if network is not None
        ]  # fmt: skip
        # The container has left even if the disk is full; the caller must go on cleaning up.
        with contextlib.suppress(SystemFailure):
            await self._records.write(
                *self._endpoint_rows(container), *(self._events.insert_statement(e) for e in events)
            )
        self._events.publish(*events)
        if self._plumbing is not None and any(veths):
            self._tasks.spawn(self._remove_lingering_links(veths), f"links of {container.name}")

    async def _remove_lingering_links(self, veths: list[str]) -> None:
        """Remove veth pairs that outlive their container because its namespace is still open."""
        await asyncio.sleep(_LINGER_S)
        plumbing = self._plumbing
        if plumbing is not None and not self._tasks.closing:
            with contextlib.suppress(LabkitError, OSError):
                await plumbing.detach(veths)

    def remove_endpoints(self, container: str) -> None:
        """Delete the endpoints of a removed container."""
        self._networks.by_container.pop(container, None)

    async def update_dns_names(self, container: Container) -> None:
        """Register a renamed container's new DNS names on its networks."""
        changed = False
        for endpoint in self._networks.endpoints_of(container.id).values():
            network = self._networks.by_id.get(endpoint.network_id)
            if network is not None and endpoint.live is not None and network.has_dns:
                unregister_dns_names(network, endpoint)
                endpoint.live.dns_names = dns_names(container, endpoint)
                register_dns_names(network, endpoint)
                changed = True
        if changed:
            await self._records.write(
                *endpoint_rows(container.id, self._networks.endpoints_of(container.id))
            )

    async def restore(self, container: Container, shim: ShimPort) -> None:
        """Reconcile a running container's network with the database after an engine restart.

        Missing links are recreated; Networks.open has already removed those of an unrecorded
        connect. The DNS server and the published ports are started again.
        """
        self.record_outbound(container, shim)
        plumbing = self._plumbing
        if plumbing is None or not self.needs_joining(container):
            return
        endpoints = self._networks.endpoints_of(container.id)
        if not any(endpoint.live is not None for endpoint in endpoints.values()):
            namespace = open_namespace(shim.init_pid)
            try:
                await self.join(container, namespace)
            finally:
                os.close(namespace)
            return
        existing_links = await plumbing.link_names()
        namespace = open_namespace(shim.init_pid)
        try:
            for name, endpoint in tuple(endpoints.items()):
                network = self._networks.by_id.get(endpoint.network_id)
                if network is None or endpoint.live is None:
                    release_endpoint(self._networks, endpoint)
                    continue
                network.endpoints[container.id] = endpoint
                if endpoint.live.host_name and endpoint.live.host_name not in existing_links:
                    veths, _ = await plumbing.attach(
                        namespace, [attachment(network, endpoint.live, endpoint.settings)], []
                    )
                    endpoint.live.host_name = veths[0]
                    _LOG.info("recreated the endpoint on %s of container %s", name, container.name)
                register_dns_names(network, endpoint)
            has_names = any(
                self._networks.by_id[item.network_id].has_dns
                for item in endpoints.values()
                if item.live is not None
            )
            await plumbing.set_gateways(namespace, gateways(self._networks, container.id))
            if has_names:
                with contextlib.suppress(OSError):
                    self.start_dns(
                        container,
                        await plumbing.dns_sockets(namespace, aside=runs_own_dns(container)),
                    )
        finally:
            os.close(namespace)
        if self._publisher is not None:
            for endpoint in endpoints.values():
                for problem in await self._publisher.resume(container.id, endpoint):
                    _LOG.warning("container %s: %s", container.name, problem)
        await self._records.write(*endpoint_rows(container.id, endpoints))


def stop_dns(container: Container) -> None:
    if container.resolver is not None:
        container.resolver.close()
        container.resolver = None


def stop_recording(container: Container) -> None:
    if container.outbound is not None:
        container.outbound.stop()
