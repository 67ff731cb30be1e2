"""The bridge driver of one lab host: bridges and the veth pairs of containers.

The work runs on the worker thread inside the relevant namespace; callers use coroutines. State is
read from the kernel, so records and links can be reconciled after a `kill -9`.
"""

from __future__ import annotations

import contextlib
import errno
import re
import secrets
import socket
from collections.abc import Collection, Iterable, Sequence
from ipaddress import IPv4Address, ip_interface

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.host.network.attachments import (
    Attachment,
    BridgeSpec,
    configure,
    set_default_routes,
    unsupported_driver_error,
    write_sysctl,
)
from labkit.host.network.dns.server import DnsSockets, make_container_sockets
from labkit.host.network.firewall.rules import BridgeRules, DeferredRules, PortRule, Rules
from labkit.host.network.gratuitous_arp import announcement
from labkit.host.network.namespaces import NamespaceWorker, entered
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import (
    Address,
    Link,
    NetlinkError,
    NetlinkSocket,
    attribute,
)

_VETH = re.compile(r"veth[0-9a-f]{7}\Z")
_BRIDGE = re.compile(r"br-[0-9a-f]{12}\Z")
_TRIES = 8
# linux/if_link.h: enum macvlan_mode and enum ipvlan_mode.
_MACVLAN_MODES = {"private": 1, "vepa": 2, "bridge": 4, "passthru": 8}
_IPVLAN_MODES = {"l2": 0, "l3": 1, "l3s": 2}


def new_veth_name() -> str:
    """Return a random name for a host-side veth, in Docker's format."""
    return f"veth{secrets.token_hex(4)[:7]}"


class BridgeDriver:
    """The bridges, veth pairs and rules of one lab host. `namespace` is a netns descriptor."""

    def __init__(self, namespace: int, worker: NamespaceWorker) -> None:
        self.namespace = namespace
        self.worker = worker
        self._route: NetlinkSocket | None = None
        self._frames: socket.socket | None = None
        self._rules: Rules | DeferredRules = DeferredRules()
        self.rules_error = ""
        """The reason why nftables is unavailable, if it is."""

    # -- the host ----------------------------------------------------

    async def open(
        self, bridges: Sequence[BridgeSpec], ports: Sequence[PortRule], veths: Iterable[str]
    ) -> None:
        """Reconcile the host's namespace with the records.

        Create missing bridges, remove orphaned veth pairs and bridges, and rebuild the rules in one
        transaction.
        """
        desired_veths = set(veths)

        def work() -> None:
            self._route = NetlinkSocket()
            # Missing kernel features are reported by the operation that needs them.
            # Bridged frames bypass netfilter; traffic between networks is routed and so filtered.
            write_sysctl("net/bridge/bridge-nf-call-iptables", "0")
            write_sysctl("net/bridge/bridge-nf-call-ip6tables", "0")
            names = {spec.name for spec in bridges}
            for link in rtnetlink.list_links(self._route):
                is_stray_pair = _VETH.match(link.name) and link.name not in desired_veths
                is_stray_bridge = (
                    link.kind == "bridge" and _BRIDGE.match(link.name) and link.name not in names
                )
                if is_stray_pair or is_stray_bridge:
                    self._route.send([rtnetlink.delete_link(link.index)])
            for spec in bridges:
                self._ensure_bridge(spec)
            self._load_rules([spec.rules for spec in bridges], ports)

        await self.worker.run(self.namespace, work)

    async def retry_rules(self) -> bool:
        """Load the rules that the kernel has refused so far; return whether it has them now."""

        def work() -> None:
            if isinstance(self._rules, DeferredRules):
                self._load_rules(self._rules.networks, self._rules.ports)

        await self.worker.run(self.namespace, work)
        return self.has_rules

    def _load_rules(self, networks: Collection[BridgeRules], ports: Collection[PortRule]) -> None:
        try:
            self._rules = Rules()
            self._rules.reset(networks, ports)
            self.rules_error = ""
        except (NetlinkError, OSError) as error:
            if not isinstance(self._rules, DeferredRules):
                self._rules.close()
            self._rules, self.rules_error = DeferredRules(networks, ports), str(error)
        # Without the rules, only a host that routes nothing keeps its networks apart.
        forwarding = "1" if self.has_rules else "0"
        write_sysctl("net/ipv4/ip_forward", forwarding)
        write_sysctl("net/ipv6/conf/all/forwarding", forwarding)

    def close(self) -> None:
        """Close the sockets. Links and rules remain."""
        if self._route is not None:
            self._route.close()
        if self._frames is not None:
            self._frames.close()
        if not isinstance(self._rules, DeferredRules):
            self._rules.close()

    @property
    def has_rules(self) -> bool:
        """Return whether nftables is available."""
        return not isinstance(self._rules, DeferredRules)

    async def link_names(self) -> dict[str, Link]:
        """Return every interface of the host, by name."""

        def work() -> dict[str, Link]:
            return {link.name: link for link in rtnetlink.list_links(self._handle)}

        return await self.worker.run(None, work)

    @property
    def _handle(self) -> NetlinkSocket:
        assert self._route is not None, "the bridge driver is not open"
        return self._route

    # -- bridges ----------------------------------------------------

    def _ensure_bridge(self, spec: BridgeSpec) -> None:
        """Create a network's bridge if it is missing, and give it the gateway's addresses."""
        index = rtnetlink.index_of(spec.name)
        if not index:
            self._handle.send([rtnetlink.add_bridge(spec.name, mac=spec.mac, mtu=spec.mtu)])
            index = rtnetlink.index_of(spec.name)
        conf = f"net/ipv4/conf/{spec.name}"
        # A connection to a port published on 127.0.0.1 still has a loopback source when it is
        # routed here, which the kernel otherwise refuses. The `guard` chain keeps containers from
        # using this to reach the host's loopback.
        write_sysctl(f"{conf}/route_localnet", "1")
        has_v6 = any(":" in address for address in spec.addresses)
        write_sysctl(f"net/ipv6/conf/{spec.name}/accept_ra", "0")
        write_sysctl(f"net/ipv6/conf/{spec.name}/disable_ipv6", "0" if has_v6 else "1")
        self._handle.send(
            [
                rtnetlink.set_link(index, up=True),
                *(rtnetlink.add_address(index, address) for address in spec.addresses),
            ]
        )

    async def add_bridge(self, spec: BridgeSpec) -> None:
        """Create a bridge and add it to the rules. Both are rolled back if either fails."""

        def work() -> None:
            try:
                self._ensure_bridge(spec)
                self._rules.add_bridge(spec.rules)
            except BaseException:
                self._drop_bridge(spec)
                raise

        await self.worker.run(self.namespace, work)

    def _drop_bridge(self, spec: BridgeSpec) -> None:
        with contextlib.suppress(NetlinkError):
            self._rules.remove_bridge(spec.rules)
        index = rtnetlink.index_of(spec.name)
        if index and not spec.is_adopted:
            self._handle.send([rtnetlink.delete_link(index)])

    async def remove_bridge(self, spec: BridgeSpec) -> None:
        """Remove a bridge and its rules, if they exist."""
        await self.worker.run(self.namespace, lambda: self._drop_bridge(spec))

    # -- containers ----------------------------------------------------

    async def attach(
        self,
        container: int,
        attachments: Sequence[Attachment],
        gateways: Sequence[Address],
        *,
        with_dns: bool = False,
        dns_aside: bool = False,
        hosts_ports: Sequence[PortRule] = (),
    ) -> tuple[list[str], DnsSockets | None]:
        """Add interfaces and default routes to a container (a descriptor of its namespace).

        `dns_aside` leaves port 53 to the container even without NAT. Returns the host-side veth
        names, which differ from the requested ones after a name conflict, and the resolver's
        sockets. Any failure rolls back the changes.
        """

        def work() -> tuple[list[str], DnsSockets | None]:
            created: list[str] = []
            sockets: DnsSockets | None = None
            try:
                for attachment in attachments:
                    created.append(self._create_interface(container, attachment))
                    if attachment.is_announced:
                        self._announce(attachment)
                with entered(container), NetlinkSocket() as inside:
                    for attachment in attachments:
                        configure(inside, attachment)
                    set_default_routes(inside, gateways)
                    if with_dns:
                        with contextlib.suppress(OSError, NetlinkError):
                            sockets = make_container_sockets(aside=dns_aside)
                self._rules.add_ports(hosts_ports)
            except BaseException:
                if sockets is not None:
                    sockets.close()
                self._delete_links(created)
                raise
            return created, sockets

        return await self.worker.run(self.namespace, work)

    def _create_interface(self, container: int, attachment: Attachment) -> str:
        """Create a veth pair with one end on the bridge and one in the container's namespace.

        Returns the name of the end on the bridge.
        """
        if attachment.kind != "veth":
            self._create_lan_interface(container, attachment)
            return ""
        name = attachment.host_name
        master = rtnetlink.index_of(attachment.bridge)
        if not master:
            raise SystemFailure(
                f"cannot connect to bridge {attachment.bridge}: it is gone",
                hint="restart the lab (`labkit down`, `labkit up`), or recreate the network",
            )
        for attempt in range(_TRIES):
            pair = rtnetlink.add_veth(
                name,
                attachment.interface,
                peer_namespace=container,
                peer_mac=attachment.mac,
                mtu=attachment.mtu,
                master=master,
            )
            try:
                self._handle.send([pair])
                break
            except NetlinkError as error:
                # Another link has this name, possibly in a namespace that is being destroyed.
                if error.code != errno.EEXIST or attempt == _TRIES - 1:
                    raise
                name = new_veth_name()
        if attachment.isolated:
            self._handle.send([rtnetlink.bridge_port(rtnetlink.index_of(name), isolated=True)])
        write_sysctl(f"net/ipv6/conf/{name}/disable_ipv6", "1")
        return name

    def _announce(self, attachment: Attachment) -> None:
        """Replace what the host and the other containers have cached for these IP addresses.

        The bridge sends the frames, because a new port starts to forward up to a second later.
        """
        bridge = rtnetlink.index_of(attachment.bridge)
        for cidr in attachment.addresses:
            address = ip_interface(cidr).ip
            with contextlib.suppress(NetlinkError):  # the host has no entry
                self._handle.send([rtnetlink.delete_neighbour(bridge, address)])
            frame = announcement(address, rtnetlink.mac_bytes(attachment.mac))
            # If the bridge is down or the kernel has no packet sockets, the entries only expire.
            with contextlib.suppress(OSError):
                if self._frames is None:  # it stays open: closing takes an RCU grace period
                    self._frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
                self._frames.sendto(frame, (attachment.bridge, int.from_bytes(frame[12:14])))

    def _create_lan_interface(self, container: int, attachment: Attachment) -> None:
        parent = rtnetlink.index_of(attachment.parent)
        if not parent:
            raise SystemFailure(
                f"cannot create the {attachment.kind} {attachment.interface}: the lab host has "
                "no interface "
                f"{attachment.parent}",
                hint="`labkit host ip link` lists them; name one with -o parent=",
            )
        modes = _MACVLAN_MODES if attachment.kind == "macvlan" else _IPVLAN_MODES
        mode = modes[attachment.mode or ("bridge" if attachment.kind == "macvlan" else "l2")]
        # IFLA_MACVLAN_MODE has 32 bits and IFLA_IPVLAN_MODE 16.
        data = attribute(1, mode if attachment.kind == "macvlan" else mode.to_bytes(2, "little"))
        # Use a temporary name: the kernel rejects one that also exists on the lab host (`eth0`).
        name = new_veth_name()
        message = rtnetlink.add_link(
            name, attachment.kind, data=[data], parent=parent, namespace=container,
            mac=attachment.mac if attachment.kind == "macvlan" else "", mtu=attachment.mtu,
            up=False,
        )  # fmt: skip
        try:
            self._handle.send([message])
        except NetlinkError as error:
            if error.code == errno.EOPNOTSUPP:
                raise unsupported_driver_error(attachment.kind) from error
            raise
        with entered(container), NetlinkSocket() as inside:
            inside.send([rtnetlink.set_link(rtnetlink.index_of(name), name=attachment.interface)])

    @property
    def default_parent(self) -> str:
        """Return the default parent interface of macvlan and ipvlan networks."""
        return "eth0"

    async def check_lan(self, driver: str, parent: str) -> None:
        """Raise an error if the kernel lacks the macvlan or ipvlan driver, or `parent` is
        missing.
        """

        def work() -> None:
            probe = f"lk{secrets.token_hex(4)}"
            index = rtnetlink.index_of(parent) or rtnetlink.index_of("lo")
            try:
                self._handle.send([rtnetlink.add_link(probe, driver, parent=index, up=False)])
            except NetlinkError as error:
                if error.code == errno.EOPNOTSUPP:
                    raise unsupported_driver_error(driver) from error
            else:
                self._handle.send([rtnetlink.delete_link(rtnetlink.index_of(probe))])
            if not rtnetlink.index_of(parent):
                raise InvalidParameter(
                    f"failed to create the {driver} network: the parent interface {parent} was "
                    "not found on the lab host",
                    hint="`labkit host ip link` lists them; name one with -o parent=",
                )

        await self.worker.run(self.namespace, work)

    async def disable_ports(self, names: Iterable[str], ports: Sequence[PortRule] = ()) -> None:
        """Disable the bridge ports of exited containers and unpublish their ports.

        The kernel destroys a namespace asynchronously, about 30 ms later, and until then still
        responds at the container's address. Deleting the veth pair would take as long; disabling
        its port is immediate.
        """
        veth_names = tuple(names)

        def work() -> None:
            self._rules.remove_ports(ports)
            for name in veth_names:
                index = rtnetlink.index_of(name) if name else 0
                if index:
                    with contextlib.suppress(NetlinkError):
                        self._handle.send([rtnetlink.disable_port(index)])

        await self.worker.run(self.namespace, work)

    def _delete_links(self, names: Iterable[str]) -> None:
        for name in names:
            index = rtnetlink.index_of(name) if name else 0
            if index:
                with contextlib.suppress(NetlinkError):
                    self._handle.send([rtnetlink.delete_link(index)])

    async def detach(
        self,
        names: Iterable[str],
        ports: Sequence[PortRule] = (),
    ) -> None:
        """Remove veth pairs by host-side name, and published ports. Missing ones are ignored."""
        veth_names = tuple(names)

        def work() -> None:
            self._rules.remove_ports(ports)
            self._delete_links(veth_names)

        await self.worker.run(self.namespace, work)

    async def remove_inside(self, container: int, interface: str) -> None:
        """Remove an interface from inside its container (macvlan, ipvlan)."""

        def work() -> None:
            with NetlinkSocket() as inside:
                index = rtnetlink.index_of(interface)
                if index:
                    inside.send([rtnetlink.delete_link(index)])

        await self.worker.run(container, work)

    async def set_gateways(self, container: int, gateways: Sequence[Address]) -> None:
        """Replace a container's default routes with routes through these gateways."""

        def work() -> None:
            with NetlinkSocket() as inside:
                for destination in ("0.0.0.0/0", "::/0"):
                    with contextlib.suppress(NetlinkError):
                        inside.send([rtnetlink.delete_route(destination)])
                set_default_routes(inside, gateways)

        await self.worker.run(container, work)

    async def dns_sockets(self, container: int, *, aside: bool = False) -> DnsSockets:
        """Bind the resolver's sockets inside a container. Raises OSError if the port is in use."""
        return await self.worker.run(container, lambda: make_container_sockets(aside=aside))

    async def interfaces(self, container: int) -> list[str]:
        """Return the names of the interfaces inside a container."""
        return await self.worker.run(container, lambda: [name for _, name in socket.if_nameindex()])

    async def add_ports(self, ports: Sequence[PortRule]) -> None:
        """Add the firewall rules for published ports."""
        await self.worker.run(None, lambda: self._rules.add_ports(ports))

    async def forward_to_machine(self, address: IPv4Address, port: int | None = None) -> None:
        """Let containers reach the machine at the lab host's address (Rules.forward_to_machine)."""
        if not isinstance(self._rules, DeferredRules):
            rules = self._rules
            await self.worker.run(self.namespace, lambda: rules.forward_to_machine(address, port))

    async def socket(self, namespace: int | None, family: int, kind: int) -> socket.socket:
        """Create a non-blocking socket in `namespace`, or in the lab host's if it is None."""

        def work() -> socket.socket:
            sock = socket.socket(family, kind)
            sock.setblocking(False)
            return sock

        return await self.worker.run(self.namespace if namespace is None else namespace, work)
