"""The kube-proxy and cluster DNS of one node."""

from __future__ import annotations

import asyncio
import ipaddress
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, TypeAlias

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.admission.services import SERVICE_CIDR
from labkit.cluster.kube.controllers.load_balancer import LOAD_BALANCER_POOL
from labkit.cluster.kube.system_pods import CLUSTER_DNS_IP, COREFILE_KEY, logs_queries
from labkit.daemon.kube.proxy.cluster_dns import ClusterDns, ClusterNames
from labkit.daemon.kube.proxy.component_log import ComponentLog
from labkit.daemon.kube.proxy.services import (
    PublishedPort,
    has_endpoints_for,
    host_ports,
    published_ports,
    services_of,
    source_ip_ports,
)
from labkit.host.network.dns.server import Forwarder, make_sockets
from labkit.host.network.firewall.services import Service, ServiceTable
from labkit.host.network.gratuitous_arp import announce_addresses
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.netlink.rtnetlink import add_route, index_of
from labkit.host.network.netlink.sockets import NetlinkSocket
from labkit.host.network.pod_network import preserve_client_addresses

Publish: TypeAlias = Callable[[Sequence[PublishedPort]], Awaitable[None]]

# RTN_LOCAL in linux/rtnetlink.h.
_LOCAL = 2
_LOGGED_CHANGES_MAX = 5


class KubeProxy:
    """The kube-proxy and DNS server of one node. `space` is its network namespace descriptor."""

    def __init__(
        self,
        node: str,
        space: int,
        outside: Forwarder,
        publish: Publish,
        node_dir: Path | None = None,
    ) -> None:
        """Create the proxy. `outside` resolves external DNS names, and `publish` makes Services
        reachable from the machine. The logs go to `node_dir`.
        """
        self._node = node
        self._netns = space
        self._outside = outside
        self._publish = publish
        self._node_dir = node_dir
        self._worker = NamespaceWorker()
        self._table = ServiceTable("kube", (SERVICE_CIDR, LOAD_BALANCER_POOL))
        self._names = ClusterNames()
        self._server: ClusterDns | None = None
        self._lock = asyncio.Lock()
        self._applied_services: list[Service] | None = None
        self._source_ip_ports: frozenset[int] = frozenset()
        self._lb_addresses: set[ipaddress.IPv4Address] | None = None
        self._published_ports: Sequence[PublishedPort] = ()
        self._ports: list[Service] = []
        self._is_synced = False

    async def open(self) -> None:
        """Start the DNS server and route the Service CIDR locally.

        The local route makes a Service without endpoints refuse connections at once. Raises
        NetlinkError and OSError.
        """

        def set_up() -> Any:
            with NetlinkSocket() as sock:
                sock.send([add_route(str(SERVICE_CIDR), index=index_of("lo"), route_type=_LOCAL)])
            return make_sockets(CLUSTER_DNS_IP)

        sockets = await self._worker.run(self._netns, set_up)
        self._server = ClusterDns(sockets, self._names, self._outside)
        self._log(
            "kube-dns", f"[INFO] serving cluster.local on {CLUSTER_DNS_IP}:53 for {self._node}"
        )
        self._log("kube-proxy", f"Routing {SERVICE_CIDR} with nftables on {self._node}")

    def _log(self, component: str, message: str) -> None:
        if self._node_dir is not None:
            ComponentLog(self._node_dir, component).write(message)

    async def replace(self, objects: Mapping[str, Json]) -> None:
        """Replace the Services, slices and Corefile; update the rules. Raises NetlinkError."""
        self._is_synced = False
        self._names.objects = objects
        is_logging = logs_queries(objects.get(COREFILE_KEY) or {})
        if self._server is not None and is_logging != (self._server.log is not None):
            self._server.log = partial(self._log, "kube-dns") if is_logging else None
            self._log(
                "kube-dns", f"[INFO] Reloading complete: log is {'on' if is_logging else 'off'}"
            )
        await self._sync_rules()
        ports, published = source_ip_ports(objects), published_ports(objects, self._node)
        if ports != self._source_ip_ports:
            before = self._source_ip_ports
            await self._worker.run(self._netns, lambda: preserve_client_addresses(ports, before))
            self._source_ip_ports = ports
        if published != self._published_ports:
            self._published_ports = published
            await self._publish(published)
        self._is_synced = True

    def routes_to(self, pods: Sequence[Json]) -> bool:
        """Return whether the rules in force lead from these pods' Services to them."""
        return self._is_synced and has_endpoints_for(self._names.objects, pods)

    async def open_ports(self, pods: Iterable[tuple[Json, str]]) -> None:
        """Update the hostPort rules for the node's pods, each given with its IP address."""
        ports = list(host_ports(pods))
        if ports != self._ports:
            self._ports = ports
            await self._sync_rules()

    async def set_load_balancer_addresses(self, addresses: Iterable[str]) -> None:
        """Replace the load balancer addresses that this node serves."""
        desired = {ipaddress.IPv4Address(address) for address in addresses}
        if desired != self._lb_addresses:
            # An earlier kubelet may have left any of them.
            before = (
                set(LOAD_BALANCER_POOL.hosts())
                if self._lb_addresses is None
                else self._lb_addresses
            )
            await self._worker.run(self._netns, lambda: announce_addresses(desired, before))
            self._lb_addresses = desired

    async def _sync_rules(self) -> None:
        async with self._lock:
            services = [*services_of(self._names.objects, self._node), *self._ports]
            if services != self._applied_services:
                await self._worker.run(self._netns, lambda: self._table.replace(services))
                unchanged = set(self._applied_services or ())
                self._applied_services = services
                changes = [
                    f"{service.name} has {len(service.backends)} endpoints"
                    for service in services
                    if service not in unchanged
                ]
                summary = f"Synced the rules of {len(services)} ports"
                self._log("kube-proxy", "; ".join([summary, *changes[:_LOGGED_CHANGES_MAX]]))

    async def close(self) -> None:
        """Stop the DNS server. The proxy rules remain in place."""
        if self._server is not None:
            self._server.close()
        await asyncio.to_thread(self._worker.close)
