"""The network of pods on one node: routed, without a bridge.

    pod                         node                                  other nodes
      eth0 10.244.1.5/32 ────────  pod3f2a91c0   route 10.244.1.5
           default via 10.244.1.1  lo 10.244.1.1/32
                                   eth0          route 10.244.2.0/24 via 192.168.99.102

The node routes every packet between pods, so its NAT rules apply to requests and replies, even
between two pods on one node. Outbound traffic is masqueraded to the node's address.
"""

from __future__ import annotations

import ipaddress
import struct
from collections.abc import Mapping

from labkit.host.network.attachments import write_sysctl
from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.namespaces import NamespaceWorker, entered
from labkit.host.network.netlink.rtnetlink import (
    add_address,
    add_route,
    add_veth,
    delete_link,
    delete_route,
    index_of,
    set_link,
)
from labkit.host.network.netlink.sockets import Message, NetlinkError, NetlinkSocket

POD_ADDRESS = "labkit.pod.address"
"""The label with a pod's address, on its sandbox container."""
_TABLE = ("inet", "labkit-pods")
_DNAT = struct.pack("=I", 1 << 5)
_UPLINK = "eth0"
_UNREACHABLE = 7
_MTU = 1500
_PRESERVED_PORTS_SET = "keeps-clients"
_VETH_PREFIX = b"pod"
"""The name prefix of pods' veth interfaces."""
_SOURCE, _DESTINATION = 12, 16
"""The offsets of the addresses in an IPv4 header."""


def _preserve_source_rule() -> list[bytes]:
    """Build the rule that skips SNAT to local pods, whose replies return through this node."""
    return [
        expr.meta("oifname"),
        # Comparing without the terminating NUL matches a prefix, like nft's "pod*".
        expr.cmp(_VETH_PREFIX),
        expr.ct("status"),
        expr.bits(_DNAT),
        expr.cmp(bytes(4), differs=True),
        expr.original_port(),
        expr.lookup(_PRESERVED_PORTS_SET),
        expr.verdict(nft.ACCEPT),
    ]


def preserve_client_addresses(now: frozenset[int], before: frozenset[int]) -> None:
    """Preserve the client's source address on these ports; `before` is the previous set.

    Call it inside the node's network namespace. Raises NetlinkError.
    """

    def elements(ports: frozenset[int]) -> list[nft.Element]:
        return [nft.Element(struct.pack("!H", port)) for port in sorted(ports)]

    messages = []
    if before - now:
        messages.append(nft.delete_elements(*_TABLE, _PRESERVED_PORTS_SET, elements(before - now)))
    if now - before:
        messages.append(nft.add_elements(*_TABLE, _PRESERVED_PORTS_SET, elements(now - before)))
    with nft.open_socket() as sock:
        nft.commit(sock, messages)


def link_name(uid: str) -> str:
    """Return the name of a pod's node-side veth."""
    return f"{_VETH_PREFIX.decode()}{uid.replace('-', '')[:10]}"


class PodLinks:
    """The pod network of one node; `node` is a descriptor of its network namespace."""

    def __init__(
        self,
        node: int,
        worker: NamespaceWorker,
        addresses: ipaddress.IPv4Network,
        cluster: ipaddress.IPv4Network,
    ) -> None:
        """Store the pod CIDRs: `addresses` of this node and `cluster` of the whole cluster."""
        self._node = node
        self._worker = worker
        self._addresses = addresses
        self._cluster = cluster
        self._routes: dict[str, str] = {}

    @property
    def gateway(self) -> ipaddress.IPv4Address:
        """Return the default gateway of this node's pods."""
        return self._addresses.network_address + 1

    async def open(self) -> None:
        """Set up the node's routing and NAT, keeping existing links. Raises NetlinkError."""

        def work() -> None:
            with NetlinkSocket() as sock:
                sock.send(
                    [
                        add_address(index_of("lo"), f"{self.gateway}/32"),
                        # Unassigned pod addresses must not follow the default route.
                        add_route(str(self._addresses), route_type=_UNREACHABLE, metric=4096),
                    ]
                )
            with nft.open_socket() as sock:
                nft.commit(
                    sock,
                    [
                        nft.add_table(*_TABLE),
                        nft.delete_table(*_TABLE),
                        nft.add_table(*_TABLE),
                        nft.add_chain(
                            *_TABLE, "way-out", kind="nat", hook="postrouting", priority=100
                        ),
                        nft.add_rule(*_TABLE, "way-out", self._egress_masquerade_rule()),
                        *self._hairpin_rules(),
                        nft.add_set(*_TABLE, _PRESERVED_PORTS_SET, [nft.PORT], identifier=2),
                        nft.add_rule(*_TABLE, "way-out", _preserve_source_rule()),
                        nft.add_rule(*_TABLE, "way-out", self._service_snat_rule(to_pods=True)),
                        nft.add_rule(*_TABLE, "way-out", self._service_snat_rule(to_pods=False)),
                    ],
                )

        await self._worker.run(self._node, work)

    def _service_snat_rule(self, *, to_pods: bool) -> list[bytes]:
        """Build the SNAT rule for service traffic that does not come from a pod."""
        net, mask = self._cluster.network_address.packed, self._cluster.netmask.packed
        return [
            expr.meta("nfproto"),
            expr.cmp(b"\x02"),
            expr.ct("status"),
            expr.bits(_DNAT),
            expr.cmp(bytes(4), differs=True),
            expr.payload("network", _SOURCE, 4),
            expr.bits(mask),
            expr.cmp(net, differs=True),
            *(self._snat_to_gateway() if to_pods else (expr.masquerade(),)),
        ]

    def _snat_to_gateway(self) -> list[bytes]:
        """Build SNAT to the gateway. Pod veths have no address, so masquerade would pick any."""
        return [
            expr.meta("oifname"),
            expr.cmp(_VETH_PREFIX),
            expr.immediate(self.gateway.packed),
            expr.snat(2),
        ]

    def _hairpin_rules(self) -> list[Message]:
        """Build the SNAT rules for a pod that reaches itself through a service."""
        pairs = [
            nft.Element(nft.key(address.packed, address.packed))
            for address in self._addresses.hosts()
        ]
        rule = [
            expr.meta("nfproto"),
            expr.cmp(b"\x02"),
            expr.payload("network", _SOURCE, 4),
            expr.payload("network", _DESTINATION, 4, 9),
            expr.lookup("itself"),
            *self._snat_to_gateway(),
        ]
        return [
            nft.add_set(*_TABLE, "itself", [nft.IPV4, nft.IPV4], identifier=1),
            nft.add_elements(*_TABLE, "itself", pairs),
            nft.add_rule(*_TABLE, "way-out", rule),
        ]

    def _egress_masquerade_rule(self) -> list[bytes]:
        net, mask = self._cluster.network_address.packed, self._cluster.netmask.packed
        return [
            expr.meta("nfproto"),
            expr.cmp(b"\x02"),
            expr.payload("network", _SOURCE, 4),
            expr.bits(mask),
            expr.cmp(net),
            expr.payload("network", _DESTINATION, 4),
            expr.bits(mask),
            expr.cmp(net, differs=True),
            expr.meta("oifname"),
            expr.cmp(_UPLINK.encode().ljust(16, b"\0")),
            expr.masquerade(),
        ]

    async def connect(self, uid: str, pod: int, address: str) -> None:
        """Create the interface of a pod (a descriptor of its namespace). Raises NetlinkError."""
        name = link_name(uid)

        def work() -> None:
            with NetlinkSocket() as sock:
                if old := index_of(name):  # left by a terminating sandbox
                    sock.send([delete_link(old)])
                sock.send([add_veth(name, "eth0", peer_namespace=pod, mtu=_MTU)])
                # Traffic from the node to the pod uses the gateway as its source.
                sock.send([add_route(f"{address}/32", index=index_of(name), source=self.gateway)])
            with entered(pod), NetlinkSocket() as sock:
                pod_index = index_of("eth0")
                # Programs would try an unroutable IPv6 address first.
                write_sysctl("net/ipv6/conf/eth0/disable_ipv6", "1")
                sock.send(
                    [
                        set_link(index_of("lo"), up=True),
                        add_address(pod_index, f"{address}/32"),
                        set_link(pod_index, up=True),
                        add_route(f"{self.gateway}/32", index=pod_index),
                        add_route("0.0.0.0/0", gateway=self.gateway, index=pod_index),
                    ]
                )

        await self._worker.run(self._node, work)

    async def disconnect(self, uid: str) -> None:
        """Delete a pod's veth pair, if it exists."""

        def work() -> None:
            if index := index_of(link_name(uid)):
                with NetlinkSocket() as sock:
                    sock.send([delete_link(index)])

        await self._worker.run(self._node, work)

    async def route(self, others: Mapping[str, str]) -> dict[str, str]:
        """Route the pod networks of other nodes via those nodes' addresses.

        Returns the reason for each route that could not be added; the next call retries those.
        """
        errors: dict[str, str] = {}
        removed = [net for net in self._routes if net not in others]
        changed = {net: via for net, via in others.items() if self._routes.get(net) != via}
        if not removed and not changed:
            return errors

        def work() -> None:
            index = index_of(_UPLINK)
            with NetlinkSocket() as sock:
                for net in removed:
                    sock.send([delete_route(net)])
                for net, via in changed.items():
                    try:
                        self._check_peer_network(net)
                        sock.send([add_route(net, gateway=ipaddress.IPv4Address(via), index=index)])
                    except (ValueError, NetlinkError) as error:
                        errors[net] = str(error)

        await self._worker.run(self._node, work)
        self._routes = {net: via for net, via in others.items() if net not in errors}
        return errors

    def _check_peer_network(self, text: str) -> None:
        """Raise ValueError for a podCIDR whose route would take other traffic away."""
        network = ipaddress.IPv4Network(text)
        if not network.subnet_of(self._cluster) or network.overlaps(self._addresses):
            raise ValueError(f"it must lie in {self._cluster} and not overlap {self._addresses}")
