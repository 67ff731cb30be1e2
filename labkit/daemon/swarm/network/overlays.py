"""A node's overlay networks: engine networks joined by VXLAN (libnetwork's overlay driver)."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import ipaddress
import logging
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, LabkitError, NotFound, Unavailable, Unsupported
from labkit.base.tasks import supervise
from labkit.base.types import Json, JsonDict
from labkit.cluster.swarm.overlays import MTU, MTU_OPTION, VXLAN_PORT
from labkit.daemon.swarm.network.encryption import OverlayEncryptor
from labkit.daemon.swarm.network.gossip import EndpointGossip
from labkit.daemon.swarm.network.mesh_ports import MeshPorts
from labkit.host.engine.networks.gateway import GATEWAY_BODY
from labkit.host.engine.networks.model import Network
from labkit.host.network.firewall.services import Backend, Frontend, Service, ServiceTable
from labkit.host.network.ipam import Pool
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.overlay.esp import OVERLAY_MTU as SEALED_MTU
from labkit.host.network.overlay.esp import tunnel_address
from labkit.host.network.overlay.vxlan import (
    device_of,
    read_tunnel,
    remove_tunnel,
    sync_bridge_addresses,
    sync_tunnel,
)

if TYPE_CHECKING:
    from labkit.daemon.docker_host.host import Host


def inspect_overlay(overlay: Mapping[str, Any], own: str, *, verbose: bool) -> JsonDict:
    """Return an overlay's peers and, with `verbose`, its services and their tasks.

    `overlay` is the state from a manager; `own` is this node's underlay address.
    """
    peers: Mapping[str, str] = overlay["peers"]
    peer_ips = sorted({own, *peers.values()})
    config = {"Subnet": overlay["subnet"], "Gateway": overlay["gateway"]}
    result: JsonDict = {
        # The engine's own IPAM data would show the node's bridge address as the gateway.
        "IPAM": {"Driver": "default", "Options": None, "Config": [config]},
        "Peers": [{"Name": _peer_name(peer_ip), "IP": peer_ip} for peer_ip in peer_ips],
    }
    if not verbose:
        return result
    names: Mapping[str, list[str]] = overlay["names"]
    services: JsonDict = {}
    for key in names:
        service = key.removeprefix("tasks.")
        tasks = [
            {
                "Name": name,
                "EndpointID": "",
                "EndpointIP": address,
                "Info": {"Host IP": peers.get(address, own)},
            }
            for name, (address, *_) in names.items()
            if key.startswith("tasks.") and name.startswith(f"{service}.")
        ]
        if tasks:  # an alias has no tasks
            vips = [ip for ip in names.get(service, ()) if ip in overlay["services"]]
            services[service] = {"VIP": vips[0] if vips else "", "Ports": [], "Tasks": tasks}
    return {**result, "Services": services}


def _peer_name(address: str) -> str:
    """Return a twelve-digit name derived from a node's address."""
    return hashlib.sha256(address.encode()).hexdigest()[:12]


_LOG = logging.getLogger("labkit.agents")
_WIRE_MTU, _LEAST_MTU = 1500, 68
"""The MTU of the underlay, and the minimum MTU of IPv4."""
_NETWORK_READY_TIMEOUT_S = 20.0
_RETRY_DELAY_S = 1.0
Peers = dict[ipaddress.IPv4Address, ipaddress.IPv4Address]


class Overlays:
    """The overlay networks of one node. `address` is its underlay address."""

    def __init__(
        self,
        host: Host,
        address: str,
        mesh_ports: MeshPorts,
    ) -> None:
        """Create the manager; `mesh_ports` proxies published ports on the machine's loopback."""
        self._mesh_ports = mesh_ports
        self._name = host.node
        self._plumbing = host.engine.plumbing
        self._networks = host.engine.networks
        self._host = host.namespaces
        self._address = address
        self._desired: Json = {}
        self.neighbours = EndpointGossip(host.namespaces, address, self._on_gossip)
        self._dirty = asyncio.Event()
        self._changed = asyncio.Condition()
        self._peers: dict[str, Peers] = {}
        """The peers programmed into the kernel, by network. A network listed here is ready."""
        self._encryption_error = ""
        """The reason why encryption is unavailable; empty if it works."""
        self._hosts: dict[str, Peers] = {}
        """The same peers, with the addresses that frames are sent to."""
        self._names: dict[str, set[str]] = {}
        self._virtual: dict[str, set[ipaddress.IPv4Address]] = {}
        """The virtual IPs assigned to each bridge."""
        self._table = ServiceTable("swarm")
        self._services: tuple[Service, ...] | None = None
        self._encryptor = OverlayEncryptor(host.namespaces, address, self._dirty.set)
        self._worker = NamespaceWorker()
        self._working: asyncio.Task[None] | None = None

    async def open(self) -> None:
        """Create the gateway bridge, which a host keeps after leaving its swarm."""
        if self._host is not None:
            # Conflict means that the bridge exists already.
            with contextlib.suppress(Conflict):
                await self._networks.create(GATEWAY_BODY)

    def hold(self, overlays: Json, at: tuple[int, int] = (0, 0)) -> None:
        """Set the desired overlays, sent by the managers `at` that term and revision.

        Other overlays are removed once no container uses them.
        """
        self.neighbours.hold(overlays, at)
        self._desired = self.neighbours.overlays()
        self._dirty.set()
        if self._working is None and (overlays or self._unused_networks()):
            self._working = supervise(f"overlay networks {self._address}", self._sync_loop)

    def _on_gossip(self) -> None:
        """Schedule a sync if gossip has changed the desired overlays."""
        overlays = self.neighbours.overlays()
        if overlays != self._desired:
            self._desired = overlays
            self._dirty.set()

    def details(self, identifier: str, *, verbose: bool) -> dict[str, Any]:
        """Return an overlay's peers and services, or nothing if it is not on this node."""
        overlay = self._desired.get(identifier)
        return (
            inspect_overlay(overlay, self._address, verbose=verbose) if overlay is not None else {}
        )

    async def tables(self) -> list[dict[str, Any]]:
        """Return each overlay's kernel forwarding entries and the names of its virtual IPs."""
        tables: list[dict[str, Any]] = []
        if self._host is None:
            return tables
        # What the kernel balances to, which lags behind what is desired.
        backends = sorted(
            {str(each.address) for service in self._services or () for each in service.backends}
        )
        for identifier, overlay in self._desired.items():
            device = device_of(identifier)
            entries = await self._worker.run(self._host.net, partial(read_tunnel, device))
            names = {
                address: name
                for name, addresses in overlay["names"].items()
                for address in addresses
                if address in overlay["services"]
            }
            tables.append(
                {
                    "node": self._name,
                    "host": self._address,
                    "address": overlay["address"],
                    "network": overlay["name"],
                    "vni": overlay["vni"],
                    "device": device,
                    "entries": [entry._asdict() for entry in entries],
                    "services": overlay["services"],
                    "names": names,
                    "ingress": overlay["ingress"],
                    "ports": overlay["ports"],
                    "backends": backends,
                    "is_balancing": self._plumbing is not None and self._plumbing.has_rules,
                }
            )
        return tables

    async def close(self) -> None:
        """Stop syncing and leave the networks and tunnels in place."""
        if self._working is not None:
            self._working.cancel()
            await asyncio.gather(self._working, return_exceptions=True)
        await self.neighbours.close()
        await self._encryptor.close()
        await self._mesh_ports.hold(self._name, None, set())
        self._worker.close()

    async def leave(self) -> None:
        """Remove all overlays after the node has left its swarm and its tasks are gone.

        As in Docker, standalone containers are disconnected from them and keep running.
        """
        host = self._host
        if host is None:
            return
        for network in self._networks.list({"driver": ["overlay"]}):
            for container in self._networks.inspect(network["Id"])["Containers"]:
                with contextlib.suppress(LabkitError):  # the removal reports what remains
                    await self._networks.disconnect(
                        network["Id"], {"Container": container, "Force": True}
                    )
            try:
                await self._networks.remove(network["Id"])
            except LabkitError as error:
                _LOG.warning("cannot remove network %s: %s", network["Name"], error)
            device = device_of(network["Id"])
            await asyncio.to_thread(
                NamespaceWorker.run_nowait, host.net, partial(remove_tunnel, device)
            )
        await asyncio.to_thread(
            NamespaceWorker.run_nowait, host.net, partial(self._table.replace, ())
        )
        await self._encryptor.forget()

    async def endpoints(self, attachments: Sequence[Json]) -> dict[str, Any]:
        """Return EndpointSettings by network for NetworksAttachments, once the networks are ready.

        An existing network may be about to be removed as unused, so this also waits until the
        managers have assigned these addresses.
        """
        endpoints: dict[str, Any] = {}
        if attachments and self._host is None:
            raise Unsupported("a lab without containers has no network to other nodes")
        for attachment in attachments:
            identifier = attachment["Network"]["ID"]
            address = attachment["Addresses"][0].partition("/")[0]
            try:
                async with asyncio.timeout(_NETWORK_READY_TIMEOUT_S), self._changed:
                    while not self._is_ready(identifier, address):
                        await self._changed.wait()
            except TimeoutError:
                name = attachment["Network"]["Spec"]["Name"]
                is_encrypted = bool((self._desired.get(identifier) or {}).get("keys"))
                reason = (
                    f": {self._encryption_error}" if is_encrypted and self._encryption_error else ""
                )
                raise Unavailable(
                    f"network {name} did not become ready on this node{reason}"
                ) from None
            # The aliases are the service's. On the container they would resolve on this node
            # before the task has passed its health check.
            endpoints[identifier] = {"IPAMConfig": {"IPv4Address": address}}
        return endpoints

    def _is_ready(self, identifier: str, address: str) -> bool:
        """Return whether a network is ready and still desired for this address."""
        overlay = self._desired.get(identifier)
        return overlay is not None and address in overlay["tasks"] and identifier in self._peers

    def _unused_networks(self) -> list[str]:
        """Return the overlays that are no longer needed, including those of an earlier process."""
        networks = self._networks.list({"driver": ["overlay"]})
        return [network["Id"] for network in networks if network["Id"] not in self._desired]

    # -- sync --------------------------------------------------

    async def _sync_loop(self) -> None:
        self._dirty.set()  # a restart repeats the round that failed
        while True:
            await self._dirty.wait()
            self._dirty.clear()
            await self._sync_encryption()
            desired = self._desired
            # Remove first: a new network may reuse the name or VNI of an old one.
            steps: list[Callable[[], Awaitable[None]]] = [
                partial(self._remove_network, identifier) for identifier in self._unused_networks()
            ]
            steps += [
                partial(self._sync_network, identifier, overlay)
                for identifier, overlay in desired.items()
                if not (overlay["keys"] and self._encryption_error)
            ]
            for step in (*steps, self._sync_load_balancers):
                try:
                    await step()
                except (LabkitError, OSError) as error:  # continue with the other networks
                    _LOG.warning("cannot sync an overlay network: %s", error)
                    asyncio.get_running_loop().call_later(_RETRY_DELAY_S, self._dirty.set)
                async with self._changed:
                    self._changed.notify_all()

    async def _sync_encryption(self) -> None:
        """Set up encryption for the overlays that need it. Without it they are not created."""
        encrypted = [overlay for overlay in self._desired.values() if overlay["keys"]]
        hosts = {
            overlay["vni"]: {ipaddress.IPv4Address(host) for host in overlay["peers"].values()}
            for overlay in encrypted
        }
        try:
            await self._encryptor.hold(
                {overlay["vni"]: overlay["keys"] for overlay in encrypted}, hosts
            )
        except LabkitError as error:
            _LOG.warning("%s", error)
            self._encryption_error = error.message
            asyncio.get_running_loop().call_later(_RETRY_DELAY_S, self._dirty.set)
        else:
            self._encryption_error = ""

    async def _sync_network(self, identifier: str, overlay: Json) -> None:
        assert self._host is not None
        network = _network(identifier, overlay)
        await self._networks.adopt(network)
        peers = {
            ipaddress.IPv4Address(address): ipaddress.IPv4Address(host)
            for address, host in overlay["peers"].items()
        }
        before = self._peers.get(identifier)
        if peers != before:
            local_ip, mtu, hosts = ipaddress.IPv4Address(self._address), network.mtu, peers
            if overlay["keys"]:
                local_ip, hosts = (
                    tunnel_address(local_ip),
                    {endpoint: tunnel_address(host) for endpoint, host in peers.items()},
                )
            port = overlay.get("port", VXLAN_PORT)
            previous_hosts = None if before is None else self._hosts[identifier]
            await self._worker.run(
                self._host.net,
                lambda: sync_tunnel(
                    device_of(identifier), overlay["vni"], port, str(local_ip), mtu,
                    network.bridge, hosts, previous_hosts,
                ),
            )  # fmt: skip
            self._hosts[identifier] = hosts
            self._peers[identifier] = peers
        names: Mapping[str, list[str]] = overlay["names"]
        for name in self._names.get(identifier, set()) - set(names):
            self._networks.set_service(identifier, name, ())
        for name, addresses in names.items():
            self._networks.set_service(identifier, name, map(ipaddress.IPv4Address, addresses))
        self._names[identifier] = set(names)

    async def _sync_load_balancers(self) -> None:
        """Assign the services' virtual IPs to the bridges and load-balance them to their tasks."""
        assert self._host is not None
        services: list[Service] = []
        ready = {name: network for name, network in self._desired.items() if name in self._peers}
        for identifier, overlay in ready.items():
            backends_by_vip: Mapping[str, list[str]] = overlay["services"]
            addresses = {ipaddress.IPv4Address(address) for address in backends_by_vip}
            before = self._virtual.get(identifier)
            if addresses != before:
                bridge = _bridge(identifier)
                await self._worker.run(
                    self._host.net,
                    partial(sync_bridge_addresses, bridge, addresses, before or set()),
                )
                self._virtual[identifier] = addresses
            services += [
                Service(
                    f"{identifier}/{address}",
                    frozenset([Frontend(ipaddress.IPv4Address(address))]),
                    tuple(Backend(ipaddress.IPv4Address(task_ip)) for task_ip in tasks),
                )
                for address, tasks in backends_by_vip.items()
            ]
            services += [_port_service(port) for port in overlay["ports"]]
        if self._services != tuple(services):
            bridges = [_bridge(identifier) for identifier in ready]
            await self._worker.run(self._host.net, lambda: self._table.replace(services, bridges))
            self._services = tuple(services)
            ports = {
                (str(port["protocol"]), int(port["port"]))
                for overlay in ready.values()
                for port in overlay["ports"]
            }
            await self._mesh_ports.hold(self._name, self._plumbing, ports)

    async def _remove_network(self, identifier: str) -> None:
        """Remove an unused overlay. Raises Forbidden while a container is still attached."""
        assert self._host is not None
        if identifier in self._desired:
            return  # needed again
        peers = self._peers.pop(identifier, None)  # from here on, no new task is attached
        try:
            with contextlib.suppress(NotFound):
                await self._networks.remove(identifier)
        except BaseException:
            if peers is not None:
                self._peers[identifier] = peers
            raise
        self._names.pop(identifier, None)
        self._virtual.pop(identifier, None)
        self._hosts.pop(identifier, None)
        await self._worker.run(self._host.net, lambda: remove_tunnel(device_of(identifier)))


def _port_service(port: Json) -> Service:
    """Return the routing-mesh service for a published port, on all of the node's addresses."""
    return Service(
        f"{port['protocol']}/{port['port']}",
        frozenset([Frontend(None, port["protocol"], port["port"])]),
        tuple(Backend(ipaddress.IPv4Address(task_ip), port["target"]) for task_ip in port["tasks"]),
    )


def _bridge(identifier: str) -> str:
    return f"br-{identifier[:12]}"


def _network(identifier: str, overlay: Json) -> Network:
    """Return the engine's record of an overlay; its gateway is this node's address on it."""
    gateway = ipaddress.IPv4Address(overlay["address"])
    subnet = ipaddress.IPv4Network(overlay["subnet"])
    mtu = SEALED_MTU if overlay["keys"] else MTU
    requested_mtu = str(overlay["options"].get(MTU_OPTION, ""))
    if requested_mtu.isdecimal() and 0 < int(requested_mtu) < _WIRE_MTU:
        # Docker treats the option as the underlay's MTU, so subtract the header overhead.
        mtu = max(int(requested_mtu) - (_WIRE_MTU - mtu), _LEAST_MTU)
    return Network(
        id=identifier,
        name=overlay["name"],
        driver="overlay",
        created_ns=time.time_ns(),
        pools=[Pool(subnet, gateway, is_user_chosen=True)],
        options={
            **overlay["options"],
            MTU_OPTION: str(mtu),
            "com.docker.network.driver.overlay.vxlanid_list": str(overlay["vni"]),
        },
        labels=dict(overlay["labels"]),
        scope="swarm",
        internal=overlay["internal"],
        attachable=overlay["attachable"],
        ingress=overlay["ingress"],
    )
