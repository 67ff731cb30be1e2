"""The network between simulated nodes: one bridge on the lab's default host, a veth pair per node.

    default host                       node-1                    node-2
      underlay0 192.168.99.1/24          eth0 192.168.99.101/24    eth0 192.168.99.102/24
        ├── nd1 ───────────────────────────┘                         │
        └── nd2 ─────────────────────────────────────────────────────┘

Only the load balancers' range is routed over it too. The rest of SUBNET is popular with home
routers and tutorials, and is left to them until the lab has more than 154 nodes.

Traffic between nodes crosses it as real packets. Partitions and loss are rules on the receiving
node, in table `inet labkit-chaos`, which students can list (`nft list ruleset`). Delays are
qdiscs on the sending node (netem.py); without kernel support they raise Unsupported.
"""

from __future__ import annotations

import contextlib
import errno
import ipaddress
import struct
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial

from labkit.base.errors import LabkitError, Unsupported
from labkit.base.network.address_ranges import FIRST_NODES, LOAD_BALANCERS, NODES
from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.ipam import mac_for
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.netlink import netem
from labkit.host.network.netlink.rtnetlink import (
    add_address,
    add_bridge,
    add_route,
    add_veth,
    delete_link,
    index_of,
    list_links,
    set_link,
)
from labkit.host.network.netlink.sockets import Message, NetlinkError, NetlinkSocket

SUBNET = NODES
GATEWAY = FIRST_NODES[1]
_FIRST = FIRST_NODES[100]
BRIDGE = "underlay0"
INTERFACE = "eth0"
_TABLE = ("inet", "labkit-chaos")
_NAT_TABLE = ("ip", "labkit-nodes")
_MTU = 1500
_IS_IPV4 = (expr.meta("nfproto"), expr.cmp(b"\x02"))
_ARPHRD_ETHER = struct.pack("=H", 1)


@dataclass(frozen=True, slots=True)
class PacketLoss:
    """The loss applied to one peer's packets: all of them, or a fraction from 0 to 1."""

    cut: bool = False
    loss: float = 0.0


def address_of(number: int) -> ipaddress.IPv4Address:
    """Return the underlay address of node `number`, counting from 1."""
    capacity = int(SUBNET.broadcast_address) - int(_FIRST)
    low = int(SUBNET.network_address) + 1
    # At the end of the subnet, wrap around to its start, below the gateway.
    address = int(_FIRST) + number if number < capacity else low + number - capacity
    return ipaddress.IPv4Address(address)


def _ensure_bridge(routed: ipaddress.IPv4Network) -> None:
    with NetlinkSocket() as sock:
        names = {link.name for link in list_links(sock)}
        if BRIDGE not in names:
            sock.send([add_bridge(BRIDGE, mtu=_MTU)])
            _masquerade_nodes()
        sock.send([add_address(index_of(BRIDGE), f"{GATEWAY}/{FIRST_NODES.prefixlen}")])
    _route_over(BRIDGE, routed)


def _masquerade_nodes() -> None:
    """Give the nodes' outbound packets the lab host's address; nothing outside routes to theirs."""
    dnat_status = struct.pack("=I", 1 << 5)  # IPS_DST_NAT: it goes to a published port instead
    rule = [
        expr.meta("iifname"), expr.cmp(nft.key(BRIDGE)),
        expr.meta("oifname"), expr.cmp(nft.key(BRIDGE), differs=True),
        expr.ct("status"), expr.bits(dnat_status), expr.cmp(bytes(4)),
        expr.masquerade(),
    ]  # fmt: skip
    messages = [
        nft.add_table(*_NAT_TABLE),
        nft.delete_table(*_NAT_TABLE),
        nft.add_table(*_NAT_TABLE),
        nft.add_chain(*_NAT_TABLE, "postrouting", kind="nat", hook="postrouting", priority=100),
        nft.add_rule(*_NAT_TABLE, "postrouting", rule),
    ]
    # Nodes reach each other without nftables, whose absence `labkit status` reports.
    with contextlib.suppress(LabkitError, OSError), nft.open_socket() as sock:
        nft.commit(sock, messages)


def _route_over(interface: str, routed: ipaddress.IPv4Network) -> None:
    if index := index_of(interface):
        with NetlinkSocket() as sock:
            sock.send([add_route(str(routed), index=index)])


def _port(number: int) -> str:
    return f"nd{number}"


class Underlay:
    """The network between nodes; `home` is a descriptor of the namespace with its bridge."""

    def __init__(self, home: int, worker: NamespaceWorker | None = None) -> None:
        self._bridge_namespace = home
        self._worker = worker or NamespaceWorker()
        self._routed = LOAD_BALANCERS

    def close(self) -> None:
        """Stop the worker. The veth pairs and the bridge remain."""
        self._worker.close()

    async def open(self) -> None:
        """Create the bridge if it is missing. Raises NetlinkError."""
        await self._worker.run(self._bridge_namespace, partial(_ensure_bridge, self._routed))

    async def make_room(self, highest_number: int, nodes: Iterable[int]) -> None:
        """Route all of SUBNET if a node's number needs it, also on the connected `nodes`."""
        if self._routed == SUBNET or _FIRST + highest_number < FIRST_NODES.broadcast_address:
            return
        self._routed = SUBNET
        await self._worker.run(self._bridge_namespace, partial(_route_over, BRIDGE, SUBNET))
        for node in nodes:
            await self._worker.run(node, partial(_route_over, INTERFACE, SUBNET))

    async def plug(self, number: int, node: int) -> ipaddress.IPv4Address:
        """Connect a node (a descriptor of its namespace) and return its address.

        An existing veth pair is kept. Raises NetlinkError, which names the rejected request.
        """
        address = address_of(number)
        subnet = FIRST_NODES if address in FIRST_NODES else SUBNET

        def cable() -> None:
            with NetlinkSocket() as sock:
                if _port(number) in {link.name for link in list_links(sock)}:
                    return
                master = index_of(BRIDGE)
                sock.send(
                    [
                        add_veth(
                            _port(number),
                            INTERFACE,
                            peer_namespace=node,
                            # A stable MAC keeps peers' ARP entries valid after a restart.
                            peer_mac=mac_for(address),
                            master=master,
                            mtu=_MTU,
                        )
                    ]
                )

        def inside() -> None:
            with NetlinkSocket() as sock:
                index = index_of(INTERFACE)
                sock.send(
                    [
                        set_link(index_of("lo"), up=True),
                        add_address(index, f"{address}/{subnet.prefixlen}"),
                        set_link(index, up=True),
                        add_route(str(self._routed), index=index),
                        add_route("0.0.0.0/0", gateway=GATEWAY, index=index, metric=1000),
                    ]
                )

        await self._worker.run(self._bridge_namespace, cable)
        await self._worker.run(node, inside)
        return address

    async def unplug(self, number: int) -> None:
        """Delete a node's veth pair, if it exists."""

        def work() -> None:
            with NetlinkSocket() as sock:
                indexes = [link.index for link in list_links(sock) if link.name == _port(number)]
                if indexes:
                    sock.send([delete_link(index) for index in indexes])

        await self._worker.run(self._bridge_namespace, work)

    async def remove(self) -> None:
        """Remove the bridge, when the last node is gone."""

        def work() -> None:
            with NetlinkSocket() as sock:
                indexes = [link.index for link in list_links(sock) if link.name == BRIDGE]
                if indexes:
                    sock.send([delete_link(index) for index in indexes])

        await self._worker.run(self._bridge_namespace, work)

    async def set_packet_loss(
        self, node: int, peers: Mapping[ipaddress.IPv4Address, PacketLoss]
    ) -> None:
        """Replace the packet loss that this node applies to each peer.

        Raises NetlinkError where the kernel has no nftables.
        """
        arrival = [expr.meta("iifname"), expr.cmp(nft.key(INTERFACE)), *_IS_IPV4]
        if node == self._bridge_namespace:  # with br_netfilter, it also sees what it only bridges
            arrival = [expr.meta("iifname"), expr.cmp(nft.key(BRIDGE)), *_IS_IPV4]
            arrival += [expr.payload("network", 16, 4), expr.cmp(GATEWAY.packed)]
        rules = [arrival + _packet_loss_rule(peer, loss) for peer, loss in sorted(peers.items())]

        def work() -> None:
            messages: list[Message] = [nft.add_table(*_TABLE), nft.delete_table(*_TABLE)]
            if rules:
                messages.append(nft.add_table(*_TABLE))
                messages.append(
                    nft.add_chain(
                        *_TABLE, "underlay", kind="filter", hook="prerouting", priority=-350
                    )
                )
                messages += [nft.add_rule(*_TABLE, "underlay", rule) for rule in rules]
            with nft.open_socket() as sock:
                nft.commit(sock, messages)

        await self._worker.run(node, work)

    async def set_gateway_loss(self, peers: Mapping[ipaddress.IPv4Address, PacketLoss]) -> None:
        """Replace the packet loss that the lab host applies to each node. Raises NetlinkError."""
        await self.set_packet_loss(self._bridge_namespace, peers)

    async def delay(self, node: int, peers: Mapping[ipaddress.IPv4Address, float]) -> None:
        """Replace the delays, in milliseconds, of this node's packets to each peer.

        Raises Unsupported, which names the peers, if the kernel lacks netem.
        """

        def work() -> None:
            index = index_of(INTERFACE)
            with NetlinkSocket() as sock:
                for message in netem.messages(index, peers):
                    sock.send([message])

        try:
            await self._worker.run(node, work)
        except NetlinkError as error:
            if not peers or error.code not in (errno.ENOENT, errno.EOPNOTSUPP):
                raise
            peer_list = ", ".join(str(peer) for peer in sorted(peers))
            raise Unsupported(
                f"cannot delay packets to {peer_list}: this kernel has no delaying queues (netem): "
                f"{error.message}",
                hint="control plane messages are still delayed",
            ) from error


def _packet_loss_rule(peer: ipaddress.IPv4Address, packet_loss: PacketLoss) -> list[bytes]:
    # The MAC address also identifies what a peer routes, such as the packets of its pods.
    rule = [
        expr.meta("iiftype"), expr.cmp(_ARPHRD_ETHER),
        expr.payload("link", 6, 6), expr.cmp(bytes.fromhex(mac_for(peer).replace(":", ""))),
    ]  # fmt: skip
    if peer == GATEWAY:  # the bridge has no fixed MAC address
        rule = [expr.payload("network", 12, 4), expr.cmp(peer.packed)]
    if not packet_loss.cut:
        rule += _random_match(packet_loss.loss)
    return [*rule, expr.counter(), expr.verdict(nft.DROP)]


def _random_match(probability: float) -> list[bytes]:
    """Build a match on a random 32-bit number, whose byte order therefore does not matter."""
    last = round(probability * 0xFFFFFFFF)
    return [expr.meta("random"), expr.within(bytes(4), struct.pack("!I", last))]
