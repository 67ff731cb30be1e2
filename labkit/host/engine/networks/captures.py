"""Packet captures on one host: opening their sockets, reporting their flows and deleting them."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain
from types import MappingProxyType
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, Unsupported
from labkit.base.types import JsonDict
from labkit.host.engine.networks.addresses import ContainerAddresses, display_name, labels_of
from labkit.host.network.namespaces import open_namespace
from labkit.host.network.overlay.esp import DEVICE as SEALED
from labkit.host.network.overlay.underlay import BRIDGE, INTERFACE
from labkit.host.network.overlay.vxlan import Device, device_of, list_devices, read_tunnel
from labkit.host.network.pod_network import link_name

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.model.container import Container
    from labkit.host.engine.networks.model import Network
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.network.bridge_driver import BridgeDriver
    from labkit.host.network.capture.recorder import Capture, CapturePoint
    from labkit.host.network.firewall.nft_text import RuleText


UNDERLAY = "underlay"
"""The capture target for the network between nodes."""
PODS = "pods"
"""The capture target for all pods on all nodes."""
TIMESTAMP_WARMUP_S = 0.03
_WATCHED_MAX = 64
"""The maximum number of containers to capture in; each needs a socket."""


def _default_interfaces() -> list[str]:
    """Return the interfaces with a default route in the calling thread's namespace."""
    with (
        contextlib.suppress(OSError),
        open("/proc/thread-self/net/route", encoding="ascii") as file,
    ):
        rows = [line.split() for line in file.readlines()[1:]]
        return [columns[0] for columns in rows if columns[1] == "00000000" and columns[0] != "lo"]
    return []


def _node_links() -> list[str]:
    """Return this namespace's ends of the veth pairs to simulated nodes (overlay/underlay.py)."""
    names = [name for _, name in socket.if_nameindex()]
    return [name for name in names if name[:2] == "nd" and name[2:].isdecimal()]


class CaptureListener:
    """The service that opens the packet sockets of captures on the host `node`."""

    def __init__(
        self,
        containers: ContainerTable,
        networks: NetworkTable,
        addresses: ContainerAddresses,
        plumbing: BridgeDriver | None,
        node: str,
    ) -> None:
        self._containers = containers
        self._networks = networks
        self._addresses = addresses
        self._plumbing = plumbing
        self._node = node

    async def watch(
        self, capture: Capture, members: list[Container], nodes: Mapping[int, str]
    ) -> None:
        """Capture on the host and in all containers, the target's first: packets can go
        anywhere.
        """
        from labkit.host.network.capture.nft_trace import open_tracer
        from labkit.host.network.capture.recorder import packet_socket

        plumbing = self._plumbing
        assert plumbing is not None
        worker, host = plumbing.worker, plumbing.namespace
        try:
            if capture.kind == UNDERLAY:
                await self._watch_underlay(capture, plumbing, nodes)
                return
            uplinks = await worker.run(host, _default_interfaces)
            tracer = await worker.run(host, open_tracer)
            if tracer is not None:
                capture.trace(tracer)
            capture.watch(self._host_capture_point(uplinks), await worker.run(host, packet_socket))
            others = [
                candidate
                for candidate in self._containers.by_id.values()
                if candidate not in members
            ]
            live = [candidate for candidate in (*members, *others) if candidate.state.is_live]
            # A container with `--network host` is already covered by the host's socket.
            seen_namespaces = {os.fstat(host).st_ino} if host is not None else set()
            for container in live[:_WATCHED_MAX]:
                if container.shim is None:
                    continue
                await self._watch_inside(capture, container, seen_namespaces)
        except OSError as error:
            raise Unsupported(f"cannot capture packets here: {error.strerror}") from error
        # The kernel starts timestamping packets shortly after the first socket requests it. Until
        # then, packets would get the time at which they are read, in the wrong order.
        await asyncio.sleep(TIMESTAMP_WARMUP_S)

    async def _watch_underlay(
        self, capture: Capture, plumbing: BridgeDriver, nodes: Mapping[int, str]
    ) -> None:
        """Capture on the links to the nodes, which carry the traffic between them."""
        from labkit.host.network.capture.recorder import CapturePoint, Interface, packet_socket

        worker, host = plumbing.worker, plumbing.namespace
        links = await worker.run(host, _node_links)
        if not links:
            raise Conflict("cannot capture the underlay: no nodes", hint="labkit nodes add")
        ends = {name: nodes.get(int(name[2:]), f"node {name[2:]}") for name in links}
        interfaces = {
            name: Interface("cable", f"{name}, the link to {end}", UNDERLAY, end)
            for name, end in ends.items()
        }
        point = CapturePoint("host", self._node, interfaces)
        capture.watch(point, await worker.run(host, packet_socket))
        await asyncio.sleep(TIMESTAMP_WARMUP_S)

    async def _watch_inside(
        self, capture: Capture, container: Container, seen_namespaces: set[int], prefix: str = ""
    ) -> None:
        """Capture inside a container, unless its network namespace is already being captured."""
        from labkit.host.network.capture.recorder import CapturePoint, packet_socket

        assert self._plumbing is not None
        assert container.shim is not None
        namespace = open_namespace(container.shim.init_pid)
        try:
            inode = os.fstat(namespace).st_ino
            if inode in seen_namespaces:
                return
            seen_namespaces.add(inode)
            handle = await self._plumbing.worker.run(namespace, packet_socket)
        finally:
            os.close(namespace)
        point = CapturePoint(
            "container", prefix + display_name(container), {}, self._addresses.of(container)
        )
        capture.watch(point, handle)

    async def custom_tunnels(self) -> list[Device]:
        """Return the VXLAN devices that belong to no overlay network: a user has created them."""
        plumbing = self._plumbing
        if plumbing is None:
            return []
        managed = {device_of(identifier) for identifier in self._networks.by_id}
        devices = await plumbing.worker.run(plumbing.namespace, list_devices)
        return [device for device in devices if device.name not in managed]

    async def listen_to_overlays(self, capture: Capture) -> None:
        """Add this host's tunnels and underlay to a capture that spans nodes."""
        from labkit.host.network.capture.recorder import packet_socket

        plumbing, node = self._plumbing, self._node
        overlays = [
            network for network in self._networks.by_id.values() if network.driver == "overlay"
        ]
        pods = self._addresses.pods().values()
        # A node without a Pod still translates the requests to its node ports.
        is_node = capture.kind == PODS and node != "default"
        tunnels = await self.custom_tunnels()
        # A user's tunnel also leads to a node that has lost its VXLAN device.
        may_end_tunnel = bool(tunnels) or (bool(capture.vxlan_ports) and node != "default")
        if plumbing is None or not (overlays or pods or is_node or may_end_tunnel):
            return
        # Routes can lead from any bridge into a user's tunnel.
        networks = list(self._networks.by_id.values()) if may_end_tunnel else overlays
        try:
            uplinks = await plumbing.worker.run(plumbing.namespace, _default_interfaces)
            point = self._node_capture_point(uplinks, overlays, tunnels, pods)
            capture.watch(point, await plumbing.worker.run(plumbing.namespace, packet_socket))
            seen_namespaces: set[int] = set()
            for container in chain(pods, self._running_on(networks)):
                if len(capture.places) < _WATCHED_MAX:
                    await self._watch_inside(capture, container, seen_namespaces, f"{node}/")
        except OSError as error:
            raise Unsupported(f"cannot capture packets on {node}: {error.strerror}") from error

    def _running_on(self, networks: Iterable[Network]) -> Iterator[Container]:
        for network in networks:
            if network.driver == "host":
                continue  # its containers are in the namespace that is already captured
            for key in network.endpoints:
                container = self._containers.by_id.get(key)
                if container is not None and container.shim is not None:
                    yield container

    def _node_capture_point(
        self,
        uplinks: Iterable[str],
        overlays: Iterable[Network],
        tunnels: Iterable[Device],
        pods: Iterable[Container],
    ) -> CapturePoint:
        """Return the host's capture point with its underlay, VXLAN devices and pods' cables."""
        from labkit.host.network.capture.recorder import Interface

        point, node = self._host_capture_point(()), self._node
        for name in (BRIDGE, *uplinks):
            if name in (BRIDGE, INTERFACE):
                point.interfaces[name] = Interface("underlay", f"{name} of {node}, on the underlay")
        point.interfaces[SEALED] = Interface("seal", f"{SEALED} of {node}, where it is encrypted")
        for network in overlays:
            description = f"the VXLAN device of network {network.name} on {node}"
            point.interfaces[device_of(network.id)] = Interface("vtep", description, network.name)
        for tunnel in tunnels:
            description = f"{tunnel.name}, a VXLAN device of {node}"
            point.interfaces[tunnel.name] = Interface("vtep", description)
            own = {str(address.ip) for address in tunnel.addresses}
            point = replace(point, addresses=point.addresses | own)
        for pod in pods:
            link = link_name(labels_of(pod)["io.kubernetes.pod.uid"])
            description = f"{link}, the cable of {node} to pod {display_name(pod)}"
            point.interfaces[link] = Interface("cable", description, PODS, display_name(pod))
        return point

    def _host_capture_point(self, uplinks: Iterable[str]) -> CapturePoint:
        from labkit.host.network.capture.recorder import CapturePoint, Interface

        interfaces = {
            name: Interface("outside", f"{name} of the lab host (the way out)") for name in uplinks
        }
        addresses: set[str] = set()
        for network in self._networks.by_id.values():
            addresses.update(str(pool.gateway) for pool in network.pools if pool.gateway)
            if network.bridge:
                description = f"bridge {network.bridge} of network {network.name}"
                interfaces[network.bridge] = Interface("bridge", description, network.name)
            for key, endpoint in network.endpoints.items():
                container = self._containers.by_id.get(key)
                if endpoint.live is not None and container is not None and network.bridge:
                    name = endpoint.live.host_name
                    description = (
                        f"{name}, the host's end of {container.name}'s {endpoint.live.interface}"
                    )
                    interfaces[name] = Interface("cable", description, network.name, container.name)
        return CapturePoint("host", self._node, interfaces, frozenset(addresses))


_MAX_CAPTURES = 8
_DURATION_S_MAX, _PACKETS_MAX = 3600.0, 20_000


class Captures:
    """The packet captures of one host. The newest eight are kept."""

    def __init__(
        self,
        containers: ContainerTable,
        networks: NetworkTable,
        paths: HostPaths,
        plumbing: BridgeDriver | None,
    ) -> None:
        self._containers = containers
        self._networks = networks
        self._paths = paths
        self._plumbing = plumbing
        self._addresses = ContainerAddresses(containers, networks)
        self._listener = CaptureListener(
            containers, networks, self._addresses, plumbing, paths.node
        )
        self._captures: dict[str, Capture] = {}

    def get(self, identifier: str) -> Capture:
        """Return the capture with this ID. Raises NotFound."""
        try:
            return self._captures[identifier]
        except KeyError:
            raise NotFound(f"No such capture: {identifier}") from None

    def __contains__(self, identifier: str) -> bool:
        return identifier in self._captures

    def has_container(self, name: str) -> bool:
        """Return whether a container with this name is running on this host."""
        return any(
            container.name == name and container.state.is_live
            for container in self._containers.by_id.values()
        )

    def pods(self) -> dict[str, Container]:
        """Return the sandbox container of each pod on this host, by pod IP."""
        return self._addresses.pods()

    def attached(self, network: str) -> dict[str, Container]:
        """Return the running containers on a network, by their address there."""
        return {
            address: container
            for container in self._containers.by_id.values()
            if container.shim is not None and network in self._networks.endpoints_of(container.id)
            for address in self._addresses.of(container, network)
        }

    async def custom_tunnels(self) -> list[JsonDict]:
        """Return the VXLAN devices that a user has created, each with its forwarding entries."""
        tunnels = []
        for device in await self._listener.custom_tunnels():
            assert self._plumbing is not None
            entries = await self._plumbing.worker.run(
                self._plumbing.namespace, partial(read_tunnel, device.name)
            )
            networks = {network.bridge: network.name for network in self._networks.by_id.values()}
            tunnels.append(
                {
                    "device": device.name,
                    "vni": device.vni,
                    "port": device.port,
                    "bridge": device.bridge,
                    "network": networks.get(device.bridge, "") if device.bridge else "",
                    "addresses": [str(address) for address in device.addresses],
                    "entries": [entry._asdict() for entry in entries],
                    "is_up": device.is_up,
                }
            )
        return tunnels

    def bridge_networks(self) -> list[JsonDict]:
        """Return the bridge networks, with their subnets and the containers' names by address."""
        rows = []
        for network in self._networks.by_id.values():
            if network.driver != "bridge" or not network.bridge:
                continue
            containers = self.attached(network.name)
            rows.append(
                {
                    "network": network.name,
                    "bridge": network.bridge,
                    "subnets": [str(pool.subnet) for pool in network.pools],
                    "containers": {address: each.name for address, each in containers.items()},
                }
            )
        return rows

    async def record_translations(self, capture: Capture) -> None:
        """Add this host's translated connections to a capture that spans nodes."""
        from labkit.host.network.firewall.conntrack import list_translations

        if (plumbing := self._plumbing) is not None:
            with contextlib.suppress(LabkitError, OSError):  # the kernel has no conntrack
                capture.translations |= await plumbing.worker.run(
                    plumbing.namespace, list_translations
                )

    def summaries(self) -> list[JsonDict]:
        """Return a summary of each capture, without its packets."""
        return [capture.describe() for capture in self._captures.values()]

    async def start(
        self,
        body: JsonDict,
        everywhere: Sequence[Captures] = (),
        nodes: Mapping[int, str] = MappingProxyType({}),
        vxlan_ports: Iterable[int] = (),
    ) -> Capture:
        """Start capturing the traffic of `target`: a container, a network, `host` or `underlay`.

        `filter` uses tcpdump's syntax; `packets` (2000) and `seconds` (60) limit the capture.
        `everywhere` lists the Captures of other hosts that should trace a container's packets too.
        `nodes` maps the number of each node's link to its name, and `vxlan_ports` are those of the
        users' tunnels. Raises NotFound, InvalidParameter, or Unsupported if the lab host has no
        network.
        """
        from labkit.host.network.capture.packet_filter import parse_filter
        from labkit.host.network.capture.recorder import Capture

        plumbing = self._plumbing
        if plumbing is None:
            raise Unsupported("cannot capture packets: this lab host has no network of its own")
        target, expression = str(body.get("target") or ""), str(body.get("filter") or "")
        packet_filter = parse_filter(expression)
        packets, seconds = body.get("packets", 2000), body.get("seconds", 60)
        if not isinstance(packets, int) or not 0 < packets <= _PACKETS_MAX:
            raise InvalidParameter(f"packets must be between 1 and {_PACKETS_MAX}")
        if not isinstance(seconds, int | float) or not 0 < seconds <= _DURATION_S_MAX:
            raise InvalidParameter(f"seconds must be between 0 and {_DURATION_S_MAX:.0f}")
        if everywhere and target == PODS:
            kind, name = PODS, PODS
            members: list[Container] = []
            addresses = [frozenset(node_captures.pods()) for node_captures in everywhere]
        elif everywhere and not target:
            # The host is an end of a tunnel itself. The caller sets the addresses to follow.
            kind, name, members, addresses = "container", "", [], []
        else:
            kind, name, members = self._resolve_target(target)
            addresses = [self._addresses.of(container, name) for container in members]
        if everywhere and kind != PODS:
            if kind != "container":
                raise InvalidParameter(
                    f"{target} is not a container: a capture across nodes must start "
                    "from a container"
                )
            name = f"{self._paths.node}/{name}"
        capture = Capture(
            name,
            expression,
            packet_filter,
            kind=kind,
            addresses=frozenset().union(*addresses),
            packets_max=packets,
            duration_s=float(seconds),
        )
        capture.spans_nodes = bool(everywhere)
        capture.vxlan_ports.update(vxlan_ports)
        try:
            if everywhere:
                for captures in dict.fromkeys((self, *everywhere)):
                    await captures.listen(capture)
                await asyncio.sleep(TIMESTAMP_WARMUP_S)
            else:
                await self._listener.watch(capture, members, nodes)
        except BaseException:
            capture.stop()
            raise
        self._captures[capture.id] = capture
        while len(self._captures) > _MAX_CAPTURES:
            # A view can send its request again, so the user's captures are kept longer.
            sent = [item.id for item in self._captures.values() if item.request]
            self.remove(sent[0] if sent[1:] else next(iter(self._captures)))
        return capture

    def _resolve_target(self, target: str) -> tuple[str, str, list[Container]]:
        """Return the target's kind, its full name, and the containers that it covers."""
        if target in ("host", UNDERLAY):
            return target, target, []
        is_container = any(
            candidate.name == target for candidate in self._containers.by_id.values()
        )
        network = None if is_container else self._networks.get(target)
        if network is not None:
            members = [self._containers.by_id[key] for key in network.endpoints]
            return "network" if network.bridge else "lan", network.name, members
        try:
            container = self._containers.find(target)
        except NotFound:
            raise NotFound(
                f"cannot capture {target or 'nothing'}: no such container or network",
                hint="specify a container, a network or host",
            ) from None
        if not container.state.is_live:
            raise Conflict(
                f"cannot capture {container.name}: the container is not running",
                hint=f"docker start {container.name}",
            )
        if container.host.network_mode == "host":
            return "host", container.name, []
        return "container", container.name, [container]

    async def listen(self, capture: Capture) -> None:
        """Add this host's overlays and underlay to a capture that spans nodes."""
        await self._listener.listen_to_overlays(capture)

    async def rules(self) -> list[RuleText]:
        """Return all nftables rules in the lab host's namespace, including those of other
        programs.
        """
        from labkit.host.network.firewall import nft, nft_text

        plumbing = self._plumbing
        if plumbing is None or not plumbing.has_rules:
            return []

        def read_all() -> list[RuleText]:
            with nft.open_socket() as handle:
                return nft_text.read_rules(handle)

        with contextlib.suppress(LabkitError, OSError):
            return await plumbing.worker.run(plumbing.namespace, read_all)
        return []

    def names(self) -> dict[str, str]:
        """Return container names by IP address, including containers that are not being
        captured.
        """
        return {
            address: display_name(container)
            for container in self._containers.by_id.values()
            for address in self._addresses.of(container)
        }

    def _address_bound_ports(self) -> set[tuple[str, int]]:
        """Return the ports that are published on one specific address."""
        return {
            (row["host"], row["host_port"])
            for endpoints in self._networks.by_container.values()
            for endpoint in endpoints.values()
            for row in endpoint.ports
            if row["host"] not in ("0.0.0.0", "::")  # noqa: S104
        }

    async def flows(self, identifier: str) -> JsonDict:
        """Return the hops of each captured packet, and the active nftables rules."""
        from labkit.host.network.capture.flow import flows

        capture = self.get(identifier)
        rules = await self.rules()
        # Decoding hundreds of packets would block other requests, so use a thread.
        packet_flows = await asyncio.to_thread(flows, capture, rules, self._address_bound_ports())
        return {
            **capture.describe(),
            "flows": packet_flows,
            "names": self.names(),
            "rules": [
                {"table": rule.table, "chain": rule.chain, "text": rule.text,
                 "packets": rule.packets, "bytes": rule.bytes}
                for rule in rules
                # These tables are the captures' own (capture/nft_trace.py).
                if not rule.table.startswith("labkit_trace_")
            ],
        }  # fmt: skip

    def remove(self, identifier: str) -> None:
        """Stop a capture and delete it."""
        self.get(identifier).stop()
        del self._captures[identifier]

    def close(self) -> None:
        """Stop and delete all captures."""
        for identifier in tuple(self._captures):
            self.remove(identifier)
