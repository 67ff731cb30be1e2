"""NetworkPolicy enforcement for a node's pods, in the nftables table `inet labkit-policies`.

The forward chain filters pod traffic, input filters traffic from pods to the node (such as DNS),
and output filters service traffic that the node relays; probes to a pod's address pass. Only new
connections are checked.
"""

from __future__ import annotations

import ipaddress
import struct
from collections.abc import Iterator, Sequence
from typing import Protocol

from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.firewall.rules import PROTOCOLS
from labkit.host.network.netlink.sockets import Message

_TABLE = ("inet", "labkit-policies")
_SOURCE, _DESTINATION = 12, 16
# linux/netfilter/nf_conntrack_common.h: the state bit of IP_CT_NEW, and IPS_DST_NAT.
_NEW = struct.pack("=I", 1 << 3)
_DNAT = struct.pack("=I", 1 << 5)


class Port(Protocol):
    """A port range of one protocol; `first` 0 means all ports."""

    @property
    def protocol(self) -> str: ...
    @property
    def first(self) -> int: ...
    @property
    def last(self) -> int: ...


class Rule(Protocol):
    """Allowed peer networks (None: any) and ports (empty: all)."""

    @property
    def networks(self) -> Sequence[str] | None: ...
    @property
    def ports(self) -> Sequence[Port]: ...


class PodPolicy(Protocol):
    """The addresses of pods with their ingress and egress rules; None allows everything."""

    @property
    def pods(self) -> Sequence[str]: ...
    @property
    def ingress(self) -> Sequence[Rule] | None: ...
    @property
    def egress(self) -> Sequence[Rule] | None: ...


def set_network_policies(guards: Sequence[PodPolicy]) -> None:
    """Replace all policies in the calling thread's namespace. Raises NetlinkError."""
    # Deleting a missing table would fail the transaction, so add it first.
    messages = [nft.add_table(*_TABLE), nft.delete_table(*_TABLE)]
    if guards:
        messages += _table(guards)
    with nft.open_socket() as sock:
        nft.commit(sock, messages)


def _table(policies: Sequence[PodPolicy]) -> Iterator[Message]:
    yield nft.add_table(*_TABLE)
    chains: list[tuple[str, str, int, Sequence[Rule]]] = []
    for number, policy in enumerate(policies):
        pods = f"pods{number}"
        yield nft.add_set(*_TABLE, pods, [nft.IPV4], identifier=1 + number)
        addresses = [nft.Element(ipaddress.IPv4Address(address).packed) for address in policy.pods]
        yield nft.add_elements(*_TABLE, pods, addresses)
        if policy.ingress is not None:
            chains.append((f"to-{pods}", pods, _DESTINATION, policy.ingress))
        if policy.egress is not None:
            chains.append((f"from-{pods}", pods, _SOURCE, policy.egress))
    identifier = 1 + len(policies)
    for name, _, side, rules in chains:
        yield nft.add_chain(*_TABLE, name)
        for rule in rules:
            peers = ""
            if rule.networks is not None:
                peers, identifier = f"peers{identifier}", identifier + 1
                yield nft.add_set(
                    *_TABLE, peers, [nft.IPV4], is_interval=True, identifier=identifier
                )
                yield nft.add_elements(*_TABLE, peers, _intervals(rule.networks))
            other = _SOURCE if side == _DESTINATION else _DESTINATION
            for port in rule.ports or (None,):
                expressions = [*_peer(peers, other), *_port(port), expr.verdict(nft.RETURN)]
                yield nft.add_rule(*_TABLE, name, expressions)
        yield nft.add_rule(*_TABLE, name, [expr.counter(), expr.verdict(nft.DROP)])
    for hook in ("forward", "input", "output"):
        yield nft.add_chain(*_TABLE, hook, kind="filter", hook=hook)
        for name, pods, side, _ in chains:
            if (hook, side) in (("input", _DESTINATION), ("output", _SOURCE)):
                continue
            yield nft.add_rule(
                *_TABLE, hook, _jump_rule(name, pods, side, dnat_only=hook == "output")
            )


def _jump_rule(chain: str, pods: str, side: int, *, dnat_only: bool) -> list[bytes]:
    """Build the rule that jumps to `chain` for new connections with one of `pods` at `side`."""
    expressions = [
        expr.ct("state"),
        expr.bits(_NEW),
        expr.cmp(bytes(4), differs=True),
        expr.meta("nfproto"),
        expr.cmp(b"\x02"),
        expr.payload("network", side, 4),
        expr.lookup(pods),
    ]
    if dnat_only:
        expressions += [expr.ct("status"), expr.bits(_DNAT), expr.cmp(bytes(4), differs=True)]
    return [*expressions, expr.jump(chain)]


def _intervals(networks: Sequence[str]) -> list[nft.Element]:
    """Return set intervals for networks, merging adjacent ones because the kernel rejects them."""
    ranges: list[list[int]] = []
    for net in sorted(map(ipaddress.IPv4Network, networks)):
        first, last = int(net.network_address), int(net.broadcast_address)
        if ranges and first <= ranges[-1][1] + 1:
            ranges[-1][1] = max(last, ranges[-1][1])
        else:
            ranges.append([first, last])
    return [
        element
        for first, last in ranges
        for element in nft.interval(first.to_bytes(4, "big"), last.to_bytes(4, "big"))
    ]


def _peer(name: str, side: int) -> list[bytes]:
    return [expr.payload("network", side, 4), expr.lookup(name)] if name else []


def _port(port: Port | None) -> list[bytes]:
    if port is None:
        return []
    expressions = [expr.meta("l4proto"), expr.cmp(bytes([PROTOCOLS[port.protocol]]))]
    if port.first:
        expressions.append(expr.payload("transport", 2, 2))
        expressions.append(expr.within(struct.pack("!H", port.first), struct.pack("!H", port.last)))
    return expressions
