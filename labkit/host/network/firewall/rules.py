"""The lab host's nftables table: isolation between networks, and published ports.

Networks and published ports are elements of sets and maps, so a change is one small transaction
and the number of rules is constant, however many ports are published.

    table inet labkit
      prerouting, output (nat)   published ports: (address, protocol, port) → container
      machine (nat)              ports without a local listener are forwarded to the machine
      prerouting (filter)        127.0.0.0/8 is reachable only from the host
      forward                    one network does not reach another; internal ones reach nothing
      postrouting (nat)          outbound traffic is masqueraded to the host's address
"""

from __future__ import annotations

import errno
import ipaddress
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from labkit.host.network.firewall.matches import LOCAL_DESTINATION, LOCAL_SOCKET, prepare_match
from labkit.host.network.firewall.nft import (
    ACCEPT,
    DROP,
    IFNAME,
    IPV4,
    IPV6,
    PORT,
    PROTOCOL,
    RETURN,
    Element,
    add_chain,
    add_elements,
    add_rule,
    add_set,
    add_table,
    commit,
    delete_chain,
    delete_elements,
    delete_table,
    expr,
    interval,
    key,
    open_socket,
)
from labkit.host.network.netlink.sockets import Address, Message, NetlinkError

TABLE = "labkit"
_FAMILY = "inet"
_ENTRIES_PER_COMMIT = 200
"""A transaction is one datagram, which must fit the socket's buffers, as must an error for each."""
_NFPROTO_V4, _NFPROTO_V6 = b"\x02", b"\x0a"
PROTOCOLS = {"tcp": 6, "udp": 17, "sctp": 132}

MEANINGS = {
    ("guard", "drop"): "127.0.0.0/8 is the host's loopback: no network can reach it",
    ("prerouting", "dnat"): "a published port: the packet goes to the container behind it",
    ("output", "dnat"): "a published port: the packet goes to the container behind it",
    (
        "machine",
        "dnat",
    ): "nothing listens on that port of the lab host: it is forwarded to the machine",
    ("forward", "established"): "it belongs to a connection that is allowed",
    ("forward", "@own"): "it stays on its own network",
    ("forward", "dnat"): "it arrived through a published port",
    ("forward", "@internal"): "an internal network cannot reach anything outside itself",
    ("forward", "@bridges"): "one network does not reach another",
    (
        "postrouting",
        "@masquerade",
    ): "it leaves with the host's address as its source, so that replies come back",
    ("postrouting", "dnat"): "it goes back into a network: the reply must return through the host",
    ("postrouting", "255.0.0.0"): "127.0.0.1 would mean the container itself there",
}
"""The purpose of each rule, by its chain and the first of these keywords in its text."""

Subnet = ipaddress.IPv4Network | ipaddress.IPv6Network


@dataclass(frozen=True, slots=True)
class BridgeRules:
    """The firewall settings of one bridge network."""

    bridge: str
    subnets: tuple[Subnet, ...]
    is_internal: bool = False
    masquerade: bool = True


@dataclass(frozen=True, slots=True)
class PortRule:
    """A published port. If `host` is None, it is published on every address of the lab host."""

    protocol: str
    host: Address | None
    host_port: int
    address: Address
    port: int


def _interface(word: str, name: str, *, absent: bool = False) -> list[bytes]:
    return [expr.meta(word), expr.lookup(name, absent=absent)]


def _family(number: bytes) -> list[bytes]:
    return [expr.meta("nfproto"), expr.cmp(number)]


def _publish(version: int, is_local: Sequence[bytes]) -> list[list[bytes]]:
    """Build the two DNAT rules of one IP version for published ports."""
    nfproto, offset, width, proto = (
        (_NFPROTO_V4, 16, 4, 2) if version == 4 else (_NFPROTO_V6, 24, 16, 10)
    )
    # The port's register comes after the address, which fills one or four of them.
    first, port = 8 + width // 4, 8 + width // 4
    on_address = [
        *_family(nfproto),
        expr.payload("network", offset, width, 1),
        expr.meta("l4proto", first),
        expr.payload("transport", 2, 2, first + 1),
        expr.lookup(f"ports_at{version}", register=1, into=1),
        expr.dnat(proto, 1, port),
    ]
    on_any_address = [
        *_family(nfproto),
        *is_local,
        expr.meta("l4proto"),
        expr.payload("transport", 2, 2, 9),
        expr.lookup(f"ports{version}", register=1, into=1),
        expr.dnat(proto, 1, port),
    ]
    return [on_address, on_any_address]


def _masquerade(version: int) -> list[list[bytes]]:
    nfproto, offset, width = (_NFPROTO_V4, 12, 4) if version == 4 else (_NFPROTO_V6, 8, 16)
    source = [*_family(nfproto), expr.payload("network", offset, width)]
    dnat_status = struct.pack("=I", 1 << 5)
    outside = _interface("oifname", "bridges", absent=True)
    egress = [*source, expr.lookup(f"masquerade{version}"), *outside, expr.masquerade()]
    # Hairpin NAT: if a container uses a published port of its own network, replies must pass here.
    hairpin = [
        *source, expr.lookup(f"subnets{version}"), *_interface("oifname", "bridges"),
        expr.ct("status"), expr.bits(dnat_status), expr.cmp(bytes(4), differs=True),
        expr.masquerade(),
    ]  # fmt: skip
    rules = [egress, hairpin]
    if version == 4:
        rules.append([
            *source, expr.bits(b"\xff\0\0\0"), expr.cmp(b"\x7f\0\0\0"),
            *_interface("oifname", "bridges"), expr.masquerade(),
        ])  # fmt: skip
    return rules


def _forward() -> list[list[bytes]]:
    """Build the rules for packets that the host routes. The first rule that matches decides."""
    # The states established and related, and IPS_DST_NAT (linux/netfilter/nf_conntrack_common.h).
    established, dnat_status = struct.pack("=I", 2 | 4), struct.pack("=I", 1 << 5)
    is_set = expr.cmp(bytes(4), differs=True)
    is_established = [expr.ct("state"), expr.bits(established), is_set]
    is_published = [expr.ct("status"), expr.bits(dnat_status), is_set]
    # iifname is the interface through which a packet arrives, and oifname the one where it leaves.
    is_within_network = [expr.meta("iifname"), expr.meta("oifname", 2), expr.lookup("own")]
    accept, drop = [expr.verdict(ACCEPT)], [expr.counter(), expr.verdict(DROP)]
    return [
        [*is_established, *accept],
        [*is_within_network, *accept],
        [*is_published, *_interface("iifname", "internal", absent=True), *accept],
        [*_interface("iifname", "internal"), *drop],  # out of a network with --internal
        [*_interface("oifname", "bridges"), *drop],  # anything else into a network
    ]


def base_messages(is_local: Sequence[bytes] = LOCAL_DESTINATION.native) -> list[Message]:
    """Build the requests that create the table with its chains, sets and fixed rules."""
    table = (_FAMILY, TABLE)
    messages = [
        add_table(*table),
        add_set(*table, "bridges", [IFNAME], identifier=1),
        add_set(*table, "internal", [IFNAME], identifier=2),
        add_set(*table, "own", [IFNAME, IFNAME], identifier=3),
    ]
    identifier = 4
    for version, kind in ((4, IPV4), (6, IPV6)):
        for name in ("masquerade", "subnets"):
            messages.append(
                add_set(*table, f"{name}{version}", [kind], is_interval=True, identifier=identifier)
            )
            identifier += 1
        messages.append(
            add_set(
                *table, f"ports{version}", [PROTOCOL, PORT], [kind, PORT], identifier=identifier
            )
        )
        messages.append(
            add_set(
                *table,
                f"ports_at{version}",
                [kind, PROTOCOL, PORT],
                [kind, PORT],
                identifier=identifier + 1,
            )
        )
        identifier += 2
    messages += [
        # The priorities that nft(8) calls raw, dstnat, filter and srcnat.
        add_chain(*table, "guard", kind="filter", hook="prerouting", priority=-300),
        add_chain(*table, "prerouting", kind="nat", hook="prerouting", priority=-100),
        add_chain(*table, "output", kind="nat", hook="output", priority=-100),
        add_chain(*table, "forward", kind="filter", hook="forward", priority=0),
        add_chain(*table, "postrouting", kind="nat", hook="postrouting", priority=100),
    ]
    # The bridges have route_localnet set, which would let containers reach services on the host's
    # loopback (as in Kubernetes' CVE-2020-8558).
    guard = [
        *_interface("iifname", "bridges"), *_family(_NFPROTO_V4),
        expr.payload("network", 16, 1), expr.cmp(b"\x7f"), expr.counter(), expr.verdict(DROP),
    ]  # fmt: skip
    messages.append(add_rule(*table, "guard", guard))
    for version in (4, 6):
        for rule in _publish(version, is_local):
            messages += [add_rule(*table, "prerouting", rule), add_rule(*table, "output", rule)]
        messages += [add_rule(*table, "postrouting", rule) for rule in _masquerade(version)]
    messages += [add_rule(*table, "forward", rule) for rule in _forward()]
    return messages


def _to_machine(
    address: ipaddress.IPv4Address,
    port: int | None,
    is_local: Sequence[bytes],
    has_socket: Sequence[bytes],
) -> list[Message]:
    """Build the chain that sends a container's traffic for unused lab host ports to the machine.

    With Docker, the two are the same host.
    """
    load_target = [expr.immediate(address.packed)]
    if port is not None:
        load_target.append(expr.immediate(struct.pack("!H", port), 9))
    chain = (_FAMILY, TABLE, "machine")
    matches = [
        *_interface("iifname", "bridges"), *_interface("iifname", "internal", absent=True),
        *_family(_NFPROTO_V4), *is_local,
    ]  # fmt: skip
    # After the chain of published ports (-100), so that they take precedence.
    create = add_chain(*chain, kind="nat", hook="prerouting", priority=-90)
    flush, _ = delete_chain(*chain)
    return [
        create,
        flush,
        add_rule(*chain, [*has_socket, expr.verdict(RETURN)]),
        *(
            add_rule(*chain, [
                *matches, expr.meta("l4proto"), expr.cmp(bytes([PROTOCOLS[protocol]])),
                *load_target, expr.dnat(2, 1, None if port is None else 9),
            ])
            for protocol in (("tcp", "udp") if port is None else ("tcp",))
        ),
    ]  # fmt: skip


def _bridge_elements(network: BridgeRules) -> list[tuple[str, list[Element]]]:
    entries = [
        ("bridges", [Element(key(network.bridge))]),
        ("own", [Element(key(network.bridge, network.bridge))]),
    ]
    if network.is_internal:
        entries.append(("internal", [Element(key(network.bridge))]))
    for subnet in network.subnets:
        span = list(interval(subnet.network_address.packed, subnet.broadcast_address.packed))
        entries.append((f"subnets{subnet.version}", span))
        if network.masquerade and not network.is_internal:
            entries.append((f"masquerade{subnet.version}", span))
    return entries


def _port_element(rule: PortRule) -> tuple[str, list[Element]]:
    version = rule.address.version
    data = key(rule.address.packed, struct.pack("!H", rule.port))
    port = struct.pack("!H", rule.host_port)
    protocol = PROTOCOLS[rule.protocol]
    if rule.host is None:
        return f"ports{version}", [Element(key(protocol, port), data)]
    return f"ports_at{version}", [Element(key(rule.host.packed, protocol, port), data)]


def _batches(entries: list[tuple[str, list[Element]]]) -> list[list[tuple[str, list[Element]]]]:
    starts = range(0, len(entries), _ENTRIES_PER_COMMIT)
    return [entries[start : start + _ENTRIES_PER_COMMIT] for start in starts]


class Rules:
    """The nftables table of one lab host. Call its methods on the worker, in its namespace."""

    def __init__(self) -> None:
        self._handle = open_socket()

    def close(self) -> None:
        self._handle.close()

    def reset(self, networks: Iterable[BridgeRules], ports: Iterable[PortRule]) -> None:
        """Rebuild the table with these networks and ports, keeping open connections."""
        # Deleting a missing table would fail the transaction, so add it first.
        messages = [add_table(_FAMILY, TABLE), delete_table(_FAMILY, TABLE)]
        messages += base_messages(prepare_match(LOCAL_DESTINATION))
        for network in networks:
            messages += self._element_messages(add_elements, _bridge_elements(network))
        entries = [_port_element(port) for port in ports]
        first, *others = _batches(entries) or [[]]
        commit(self._handle, messages + self._element_messages(add_elements, first))
        for batch in others:
            commit(self._handle, self._element_messages(add_elements, batch))

    def forward_to_machine(self, address: ipaddress.IPv4Address, port: int | None = None) -> None:
        """Forward containers' traffic for unused lab host ports to `address` on the machine.

        With `port`, the target is a MachineListener, which accepts only TCP. Call this after
        `reset`. Raises NetlinkError if the kernel has no `socket` match.
        """
        is_local, has_socket = prepare_match(LOCAL_DESTINATION), prepare_match(LOCAL_SOCKET)
        commit(self._handle, _to_machine(address, port, is_local, has_socket))

    @staticmethod
    def _element_messages(
        make: object, entries: Iterable[tuple[str, list[Element]]]
    ) -> list[Message]:
        function = add_elements if make is add_elements else delete_elements
        return [function(_FAMILY, TABLE, name, elements) for name, elements in entries]

    def add_bridge(self, network: BridgeRules) -> None:
        """Add a network to the table's sets."""
        commit(self._handle, self._element_messages(add_elements, _bridge_elements(network)))

    def remove_bridge(self, network: BridgeRules) -> None:
        """Remove a network from the table's sets, ignoring an unknown one."""
        self._remove(_bridge_elements(network))

    def add_ports(self, ports: Iterable[PortRule]) -> None:
        """Publish all of these ports, or none."""
        batches = _batches([_port_element(port) for port in ports])
        for count, batch in enumerate(batches):
            try:
                commit(self._handle, self._element_messages(add_elements, batch))
            except NetlinkError:
                for added in batches[:count]:
                    self._remove(added)
                raise

    def remove_ports(self, ports: Iterable[PortRule]) -> None:
        """Unpublish ports, ignoring those that are already gone."""
        for batch in _batches([_port_element(port) for port in ports]):
            self._remove(batch)

    def _remove(self, entries: list[tuple[str, list[Element]]]) -> None:
        if not entries:
            return
        try:
            commit(self._handle, self._element_messages(delete_elements, entries))
        except NetlinkError as error:
            if error.code != errno.ENOENT:
                raise
            # One missing element fails the whole transaction, so retry the entries one by one.
            for entry in entries if len(entries) > 1 else []:
                self._remove([entry])


class DeferredRules:
    """The networks and ports of a host without nftables, for a kernel that gains it later."""

    def __init__(
        self, networks: Iterable[BridgeRules] = (), ports: Iterable[PortRule] = ()
    ) -> None:
        self.networks = set(networks)
        self.ports = set(ports)

    def add_bridge(self, network: BridgeRules) -> None:
        self.networks.add(network)

    def remove_bridge(self, network: BridgeRules) -> None:
        self.networks.discard(network)

    def add_ports(self, ports: Iterable[PortRule]) -> None:
        self.ports.update(ports)

    def remove_ports(self, ports: Iterable[PortRule]) -> None:
        self.ports.difference_update(ports)
