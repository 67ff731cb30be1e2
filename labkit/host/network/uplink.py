"""The uplink of a lab host: a veth pair to the machine, and one masquerade rule there.

The pair connects the lab host's `eth0` to `lk-INSTANCE` on the machine, using a /30 from
`address_ranges.MACHINE_LINKS`. Outbound traffic is masqueraded by a per-lab nftables table on
the machine, which matches only these two addresses and is removed with the lab. Nothing else on the
machine is changed, except for the routes of `route_into_lab`, which go with the pair.

If forwarding is off or a firewall drops forwarded packets, the lab reports the
cause and prints the command that allows its traffic.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import ipaddress
import socket
import struct
from dataclasses import dataclass
from functools import partial

from labkit.base.errors import LabkitError
from labkit.base.network.address_ranges import machine_link
from labkit.host.network.bridge_driver import BridgeDriver
from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.firewall.nft_text import read_rules
from labkit.host.network.machine_routes import machine_routes
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import (
    Message,
    NetlinkError,
    NetlinkSocket,
    each_attribute,
    parse_attributes,
)

_SIOCGIFADDR = 0x8915
_INTERFACE_PREFIX = "lk-"
_SECONDARY_INTERFACE = "machine"
"""The name of the lab host's end if another uplink uses `eth0`."""


@dataclass(frozen=True, slots=True)
class Firewall:
    """A chain on the machine that drops the lab's forwarded packets."""

    family: str
    table: str
    chain: str
    cause: str = "policy drop"

    def describe_problem(self, interface: str) -> str:
        """Describe the problem and the command that allows the lab's traffic."""
        return (
            f"the machine's firewall drops forwarded packets (table {self.family} {self.table}, "
            f"chain {self.chain}, {self.cause}); to allow the lab's traffic, run: nft insert "
            f"rule {self.family} {self.table} {self.chain} iifname {interface} accept; nft insert "
            f"rule {self.family} {self.table} {self.chain} oifname {interface} ct state "
            "established,related accept"
        )


def has_default_route() -> bool:
    """Return whether the calling thread's namespace has an IPv4 default route."""
    try:
        with open("/proc/thread-self/net/route", encoding="ascii") as file:
            return any(
                # The columns are the interface (0), the destination (1) and the mask (7).
                columns[1] == "00000000" and columns[7] == "00000000" and columns[0] != "lo"
                for columns in (line.split() for line in file.readlines()[1:])
            )
    except (OSError, IndexError):
        return False


def address_of_machine() -> ipaddress.IPv4Address | None:
    """Return the address of the default route's interface in this thread's namespace."""
    with contextlib.suppress(OSError, IndexError):
        with open("/proc/thread-self/net/route", encoding="ascii") as file:
            rows = [line.split() for line in file.readlines()[1:]]
        name = next((row[0] for row in rows if row[1] == "00000000"), "")
        if name:
            request = struct.pack("16s24x", name.encode())
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as handle:
                reply = fcntl.ioctl(handle, _SIOCGIFADDR, request)
            # struct ifreq: a 16-byte name, then a sockaddr_in with the address at its offset 4.
            return ipaddress.IPv4Address(reply[20:24])
    return None


def _is_forwarding() -> bool:
    try:
        with open("/proc/sys/net/ipv4/ip_forward", encoding="ascii") as file:
            return file.read().strip() == "1"
    except OSError:
        return False


def machine_firewall(own_table: str = "") -> Firewall | None:
    """Find a forward base chain that drops by default in the calling thread's namespace.

    Docker sets the chain's policy; firewalld ends the chain with an unconditional rule.
    Returns None if there is none or the rules cannot be read.
    """
    names = {number: name for name, number in nft.FAMILIES.items()}
    try:
        with nft.open_socket() as handle:
            request = Message(
                (10 << 8) | nft.GETCHAIN, 0, struct.pack("!BBH", 0, 0, 0), "list chains"
            )
            chains = handle.dump(request)
    except (NetlinkError, OSError):
        return None
    for _, body in chains:
        family = names.get(body[0], "")
        values = parse_attributes(body, 4)
        # NFTA_CHAIN_*: 1 table, 3 name, 4 hook, 5 policy. Hook number 2 is forward.
        table = values.get(1, b"").rstrip(b"\0").decode()
        hook = dict(each_attribute(values.get(4, b"")))
        is_forward = struct.unpack("!I", hook[1])[0] == 2 if 1 in hook else False
        policy = struct.unpack("!I", values[5])[0] if 5 in values else nft.ACCEPT
        if family not in ("ip", "inet") or not is_forward or table == own_table:
            continue
        chain = values.get(3, b"").rstrip(b"\0").decode()
        if policy == nft.DROP:
            return Firewall(family, table, chain)
        if verdict := _final_refusal(family, table, chain):
            return Firewall(family, table, chain, f"last rule: {verdict}")
    return None


def _final_refusal(family: str, table: str, chain: str) -> str:
    """Return "drop" or "reject" if the chain's last rule does that to every packet, else ""."""
    try:
        with nft.open_socket() as handle:
            rules = [rule for rule in read_rules(handle, family, table) if rule.chain == chain]
    except (NetlinkError, OSError):
        return ""
    actions = set(rules[-1].expressions) - {"counter", "log"} if rules else set()
    if actions == {"reject"}:
        return "reject"
    return "drop" if actions == {"immediate"} and rules[-1].text.endswith("drop") else ""


def _main_routes() -> list[tuple[str, ipaddress.IPv4Network]]:
    """Return the interface and destination of the main table's routes, except default routes."""
    routes = []
    with contextlib.suppress(OSError), open("/proc/net/route", encoding="ascii") as file:
        for line in file.readlines()[1:]:
            columns = line.split()
            # The kernel prints the network-order bytes as a number in host order.
            address = socket.inet_ntoa(struct.pack("=I", int(columns[1], 16)))
            mask = socket.inet_ntoa(struct.pack("=I", int(columns[7], 16)))
            network = ipaddress.IPv4Network(f"{address}/{mask}", strict=False)
            if network.prefixlen > 1:  # VPNs override the default route with two /1 routes
                routes.append((columns[0], network))
    return routes


class Uplink:
    """The veth pair from a lab host to the machine. It needs root in the machine's namespace."""

    def __init__(self, plumbing: BridgeDriver, instance: str) -> None:
        self._plumbing = plumbing
        self.instance = instance
        self.interface = f"{_INTERFACE_PREFIX}{instance}"
        self.table = f"labkit_{instance}"
        self.machine_address: ipaddress.IPv4Address | None = None
        """The address of the machine's end of the veth pair, once it exists."""
        self._node_routes: set[ipaddress.IPv4Address] = set()
        self.problem = ""
        """The reason why outbound traffic is blocked despite a default route, or ""."""

    def _subnet(self) -> ipaddress.IPv4Network:
        """Return a /30 to which the machine has no route yet."""
        # Starting at a hash gives a lab the same one each time.
        start = int(hashlib.sha256(self.instance.encode()).hexdigest()[:8], 16)
        return machine_link(machine_routes(), start)

    async def check_forwarding(self) -> str:
        """Return why the machine would block the lab's traffic, or "", and store it in
        `problem`.
        """
        self.problem = await self._plumbing.worker.run(None, self._forwarding_problem)
        return self.problem

    def _forwarding_problem(self) -> str:
        firewall = machine_firewall(self.table)
        if firewall is not None:
            return firewall.describe_problem(self.interface)
        if not _is_forwarding():
            return (
                "this machine does not forward packets (net.ipv4.ip_forward is 0); to allow the "
                "lab's traffic, run: sysctl -w net.ipv4.ip_forward=1"
            )
        return ""

    async def open(self, *, is_way_out: bool = True) -> None:
        """Create the veth pair, replacing one left by an earlier daemon. Raises LabkitError.

        With `is_way_out` False, the link reaches only the machine itself.
        """
        await self._plumbing.worker.run(None, lambda: self._open(is_way_out=is_way_out))

    def _open(self, *, is_way_out: bool) -> None:
        old = rtnetlink.index_of(self.interface)
        with NetlinkSocket() as machine:
            if old:
                # The peer may be in a host that no longer exists; a new pair takes a millisecond.
                machine.send([rtnetlink.delete_link(old)])
            subnet = self._subnet()
            outer, inner = subnet[1], subnet[2]
            name = "eth0" if is_way_out else _SECONDARY_INTERFACE
            machine.send(
                [rtnetlink.add_veth(self.interface, name, peer_namespace=self._plumbing.namespace)]
            )
            index = rtnetlink.index_of(self.interface)
            machine.send([rtnetlink.add_address(index, f"{outer}/30")])
        self._plumbing.worker.run_nowait(
            self._plumbing.namespace,
            lambda: _configure_lab_end(name, f"{inner}/30", outer if is_way_out else None),
        )
        self.machine_address = outer
        if is_way_out:
            self._masquerade(subnet)
            self.problem = self._forwarding_problem()

    async def route_into_lab(self, address: ipaddress.IPv4Address) -> str:
        """Route one address from the machine to the lab host; return why it cannot be, or "".

        All labs give their nodes the same addresses, so the first lab to ask keeps an address until
        it stops. An address in one of the machine's own networks is left alone.
        """
        self._node_routes.add(address)
        return await self._plumbing.worker.run(None, lambda: self._route_into_lab(address))

    async def enable_node_routes(self, *, is_enabled: bool) -> None:
        """Leave the addresses of `route_into_lab` to another lab, or take them back."""
        change = self._route_into_lab if is_enabled else self._remove_route
        for address in tuple(self._node_routes):
            with contextlib.suppress(LabkitError):
                await self._plumbing.worker.run(None, partial(change, address))

    def _remove_route(self, address: ipaddress.IPv4Address) -> None:
        if self.machine_address is not None:
            route = rtnetlink.delete_route(f"{address}/32", gateway=self.machine_address + 1)
            with NetlinkSocket() as machine:
                machine.send([route])

    def _route_into_lab(self, address: ipaddress.IPv4Address) -> str:
        index = rtnetlink.index_of(self.interface)
        if self.machine_address is None or not index:
            return "the lab has no link to this machine"
        for interface, subnet in _main_routes():
            if address in subnet and interface != self.interface:
                if interface.startswith(_INTERFACE_PREFIX):
                    return "it leads to a node of another lab on this machine"
                return f"it belongs to this machine's network {subnet} on {interface}"
        route = rtnetlink.add_route(f"{address}/32", gateway=self.machine_address + 1, index=index)
        with NetlinkSocket() as machine:
            machine.send([route])
        # A VPN's rules may precede the main table. Connecting a UDP socket sends nothing.
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect_ex((str(address), 9))
            if probe.getsockname()[0] != str(self.machine_address):
                return "this machine's routing rules (ip rule) take precedence"
        return ""

    def _masquerade(self, subnet: ipaddress.IPv4Network) -> None:
        rule = [
            expr.payload("network", 12, 4),
            expr.bits(subnet.netmask.packed),
            expr.cmp(subnet.network_address.packed),
            expr.meta("oifname", 2),
            expr.cmp(nft.key(self.interface), differs=True, register=2),
            expr.masquerade(),
        ]
        with nft.open_socket() as handle:
            nft.commit(
                handle,
                [
                    nft.add_table("ip", self.table),
                    nft.delete_table("ip", self.table),
                    nft.add_table("ip", self.table),
                    nft.add_chain(
                        "ip", self.table, "postrouting", kind="nat", hook="postrouting",
                        priority=100,
                    ),
                    nft.add_rule("ip", self.table, "postrouting", rule),
                ],
            )  # fmt: skip

    async def remove(self) -> None:
        """Remove the veth pair and the table, if they exist."""
        await self._plumbing.worker.run(None, lambda: remove_uplink(self.instance))


def remove_uplink(instance: str) -> None:
    """Remove a lab's veth pair and nftables table from the machine, if they exist."""
    with contextlib.suppress(LabkitError, OSError), nft.open_socket() as handle:
        nft.commit(handle, [nft.delete_table("ip", f"labkit_{instance}")])
    index = rtnetlink.index_of(f"{_INTERFACE_PREFIX}{instance}")
    if index:
        with contextlib.suppress(LabkitError), NetlinkSocket() as machine:
            machine.send([rtnetlink.delete_link(index)])


def _configure_lab_end(name: str, address: str, gateway: ipaddress.IPv4Address | None) -> None:
    with NetlinkSocket() as inside:
        index = rtnetlink.index_of(name)
        inside.send([rtnetlink.add_address(index, address), rtnetlink.set_link(index, up=True)])
        if gateway is not None:
            inside.send([rtnetlink.add_route("0.0.0.0/0", gateway=gateway)])
