"""Reconstruction of each packet's path across interfaces. No I/O.

Captured packets with the same invariant fields (packet_keys.py) are one packet at several hops.
Differences between hops show what the host changed, and the nftables trace shows which rule did.
outcome.py determines the result.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address

from labkit.base.types import JsonDict
from labkit.host.network.capture.decode import Packet
from labkit.host.network.capture.outcome import (
    RuleDecision,
    Traces,
    delivery_outcome,
    link_replies,
    rule_json,
)
from labkit.host.network.capture.packet_keys import Ends, ends
from labkit.host.network.capture.recorder import HOP_GAP_NS, Capture, Captured
from labkit.host.network.firewall.nft_text import RuleText
from labkit.host.network.overlay.esp import SEALED

_FLOWS_MAX = 400


def headers(packet: Packet) -> JsonDict:
    """Return the header fields that routing and NAT may change."""
    result: JsonDict = {}
    ethernet = packet.layer("Ethernet")
    if ethernet is not None:
        result["eth"] = {"src": ethernet.fields["src"], "dst": ethernet.fields["dst"]}
    ip = packet.layer("IPv4") or packet.layer("IPv6")
    if ip is not None:
        ttl = ip.fields.get("ttl", ip.fields.get("hop_limit"))
        result["ip"] = {"src": ip.fields["src"], "dst": ip.fields["dst"], "ttl": ttl}
    l4 = packet.layer("TCP") or packet.layer("UDP")
    if l4 is not None:
        result["l4"] = {"src_port": l4.fields["src_port"], "dst_port": l4.fields["dst_port"]}
    icmp = packet.layer("ICMP") or packet.layer("ICMPv6")
    if icmp is not None and "id" in icmp.fields:
        result["l4"] = {"id": icmp.fields["id"]}
    return result


def outer(packet: Packet) -> JsonDict | None:
    """Return the outer VXLAN headers, or None if the packet is not encapsulated."""
    index = next(
        (index for index, layer in enumerate(packet.layers) if layer.name == "VXLAN"), None
    )
    if index is None:
        return None
    return {**headers(Packet(packet.layers[:index])), "vni": packet.layers[index].fields["vni"]}


@dataclass(slots=True)
class _Rewrites:
    """The NAT rule of each connection. Only the first packet hits the rule; conntrack translates
    later packets and replies.
    """

    known: dict[Ends, dict[str, RuleText]] = field(default_factory=dict)

    def learn(self, first: Ends | None, last: Ends | None, found: dict[str, RuleText]) -> None:
        if first is None or last is None or not found:
            return
        self.known.setdefault(first, found)
        protocol, source, port, target, target_port = last
        opposite = {"dst": "src", "src": "dst"}
        self.known.setdefault(
            (protocol, target, target_port, source, port),
            {opposite[end]: rule for end, rule in found.items()},
        )


def _find_nat_rule(end: str, decisions: Sequence[RuleDecision]) -> RuleText | None:
    """Return the rule that rewrote the packet's destination (`dst`) or source (`src`)."""
    keywords = {"dnat", "redir"} if end == "dst" else {"masquerade", "snat"}
    rules = [decision.rule for decision in decisions if decision.rule is not None]
    return next((rule for rule in rules if keywords & set(rule.text.split())), None)


def _guess_nat_rule(end: str, rules: Sequence[RuleText], published: str) -> RuleText | None:
    """Guess the responsible NAT rule when there is no kernel trace."""
    tail = f"map {published}" if end == "dst" else "masquerade"
    return next((rule for rule in rules if rule.text.endswith(tail)), None)


class _FlowBuilder:
    """A builder of flows from captured packets, rules, traces and earlier connections."""

    def __init__(
        self, capture: Capture, rules: Sequence[RuleText], bound: Collection[tuple[str, int]]
    ) -> None:
        self.capture, self.rules, self.bound = capture, rules, bound
        tracer = capture.tracer
        self.traces = Traces(() if tracer is None else tracer.traces()[-4 * _FLOWS_MAX :], rules)
        self.is_traced = tracer is not None
        self.rewrites = _Rewrites()

    def flow(self, number: int, hops: list[Captured]) -> JsonDict:
        """Return the path of one packet from its first hop to its last, as JSON."""
        decisions = self.traces.decisions_for([hop.packet for hop in hops])
        rows = (
            [self._origin_hop(decisions, hops[0])]
            if self._is_rewritten_before_capture(decisions, hops[0])
            else []
        )
        previous_headers = rows[0]["headers"] if rows else {}
        first = ends(hops[0].packet)
        nat_rules: dict[str, RuleText] = {}
        for hop in hops:
            current_headers = headers(hop.packet.inner)
            changes = (
                self._changes(previous_headers, current_headers, decisions, first, nat_rules)
                if previous_headers
                else []
            )
            rows.append(self._hop(hop, current_headers, changes))
            previous_headers = current_headers
        self.rewrites.learn(first, ends(hops[-1].packet), nat_rules)
        tcp, arp = hops[0].packet.layer("TCP"), hops[0].packet.layer("ARP")
        ingress_indexes = [
            index
            for index, row in enumerate(rows)
            if row["place"]["kind"] == "host" and row["direction"] != "out"
        ]
        return {
            "id": number,
            "summary": hops[0].packet.summary,
            "protocol": hops[0].packet.layers[-1].name if hops[0].packet.layers else "",
            "payload": {
                "bytes": len(hops[0].packet.payload),
                "opening": hops[0].packet.opening,
            },
            "tcp_flags": tcp.fields["flags"] if tcp is not None else [],
            "arp": arp.fields if arp is not None else None,
            "started_ns": hops[0].at_ns,
            "duration_ns": hops[-1].at_ns - hops[0].at_ns,
            "hops": rows,
            # The rules were evaluated after this hop.
            "rules": [rule_json(decision) for decision in decisions],
            "rules_after": ingress_indexes[-1] if ingress_indexes else -1,
            **delivery_outcome(self.capture, hops, decisions, is_traced=self.is_traced),
            "answer": None,
            "answer_to": None,
        }

    def _hop(self, hop: Captured, hop_headers: JsonDict, changes: list[JsonDict]) -> JsonDict:
        place = self.capture.places[hop.place]
        interface = place.interfaces.get(hop.interface)
        kind, outer_headers = "own" if interface is None else interface.kind, outer(hop.packet)
        if outer_headers is not None and ip_address(outer_headers["ip"]["dst"]) in SEALED:
            kind = "seal"  # the kernel shows decrypted packets on the ingress interface
        return {
            "packet": hop.number,
            "at_ns": hop.at_ns,
            "where": self.capture.where(hop),
            "place": {"kind": place.kind, "name": place.name},
            "interface": hop.interface,
            "kind": kind,
            "network": "" if interface is None else interface.network,
            "container": place.name if interface is None else interface.container,
            "direction": hop.direction,
            "headers": hop_headers,
            "outer": outer_headers,
            "changes": changes,
        }

    def _is_rewritten_before_capture(
        self, decisions: Sequence[RuleDecision], first: Captured
    ) -> bool:
        """Return whether the host created this packet and rewrote it before it was captured."""
        if self.capture.places[first.place].kind != "host" or first.direction != "out":
            return False
        start = next(
            (decision.packet for decision in decisions if decision.packet is not None), None
        )
        return start is not None and ends(start) != ends(first.packet)

    def _origin_hop(self, decisions: Sequence[RuleDecision], first: Captured) -> JsonDict:
        start = next(decision.packet for decision in decisions if decision.packet is not None)
        place = self.capture.places[first.place]
        return {
            "packet": None,
            "at_ns": first.at_ns,
            "where": "the lab host, which created it",
            "place": {"kind": "host", "name": place.name},
            "interface": "",
            "kind": "made",
            "network": "",
            "container": "",
            "direction": "made",
            "headers": headers(start),
            "outer": None,
            "changes": [],
        }

    def _changes(
        self,
        before: JsonDict,
        after: JsonDict,
        decisions: Sequence[RuleDecision],
        first: Ends | None,
        nat_rules: dict[str, RuleText],
    ) -> list[JsonDict]:
        destination = (before.get("ip", {}).get("dst"), before.get("l4", {}).get("dst_port"))
        version = "6" if ":" in str(destination[0]) else "4"
        published = f"@ports_at{version}" if destination in self.bound else f"@ports{version}"
        changes = []
        for layer, fields in after.items():
            for name, value in fields.items():
                old = before.get(layer, {}).get(name)
                if old is None or old == value:
                    continue
                if layer == "eth":
                    cause, rule = "routing: the next link has different MAC addresses", None
                elif name == "ttl":
                    cause, rule = "routing: each router subtracts one", None
                else:
                    cause, rule = self._translation(
                        "dst" if name.startswith("dst") else "src",
                        decisions,
                        first,
                        nat_rules,
                        published,
                    )
                changes.append(
                    {
                        "field": f"{layer}.{name}",
                        "before": old,
                        "after": value,
                        "by": cause,
                        "rule": "" if rule is None else rule.text,
                    }
                )
        return changes

    def _translation(
        self, end: str, decisions: Sequence[RuleDecision], first: Ends | None,
        nat_rules: dict[str, RuleText], published: str,
    ) -> tuple[str, RuleText | None]:  # fmt: skip
        """Return the cause of a source or destination change, as text and as a rule."""
        field = "destination" if end == "dst" else "source"
        rule = _find_nat_rule(end, decisions)
        if rule is not None:
            nat_rules[end] = rule
            return f"a new {field}, by a rule of {rule.chain}", rule
        earlier_rules = self.rewrites.known.get(first, {}) if first is not None else {}
        if end in earlier_rules:
            return f"a new {field}, by connection tracking (conntrack)", earlier_rules[end]
        if self.is_traced:
            return f"a new {field}, by a conntrack entry older than the capture", None
        return f"a new {field}", _guess_nat_rule(end, self.rules, published)


def _group_hops(capture: Capture) -> list[list[Captured]]:
    """Return the hops of each packet, in order."""
    groups: list[list[Captured]] = []
    latest: dict[int, int] = {}
    for captured in capture.ordered():
        key = captured.same
        if key is None:
            continue
        group_index = latest.get(key)
        if group_index is not None:
            hops = groups[group_index]
            seen = {(hop.place, hop.interface, hop.direction) for hop in hops}
            is_new = (captured.place, captured.interface, captured.direction) not in seen
            if is_new and captured.at_ns - hops[-1].at_ns < HOP_GAP_NS:
                hops.append(captured)
                continue
        latest[key] = len(groups)
        groups.append([captured])
    return groups


def _truncate_at_destination(capture: Capture, hops: list[Captured]) -> list[Captured]:
    """Drop the hops recorded after the packet reached its destination."""
    for index, hop in enumerate(hops):
        ip = hop.packet.layer("IPv4") or hop.packet.layer("IPv6")
        place = capture.places[hop.place]
        is_container = place.kind == "container" and hop.direction == "in"
        if is_container and ip is not None and ip.fields["dst"] in place.addresses:
            return hops[: index + 1]
    return hops


def _without_strays(capture: Capture, hops: list[Captured]) -> list[Captured]:
    """Drop the copies that a bridge flooded to other containers and nodes."""

    def is_copy(hop: Captured) -> bool:
        interface = capture.places[hop.place].interfaces.get(hop.interface)
        return hop.is_stray and interface is not None and interface.kind == "underlay"

    hops = [hop for hop in hops if not is_copy(hop)] or hops
    flooded_containers = {
        capture.places[hop.place].name
        for hop in hops
        if hop.is_stray and capture.places[hop.place].kind == "container"
    }
    if not flooded_containers:
        return hops

    def is_flooded_copy(hop: Captured) -> bool:
        place = capture.places[hop.place]
        if place.kind == "container":
            return hop.is_stray
        interface = place.interfaces.get(hop.interface)
        if hop.direction != "out" or interface is None:
            return False
        prefix = f"{place.name}/" if capture.spans_nodes else ""
        return prefix + interface.container in flooded_containers

    return [hop for hop in hops if not is_flooded_copy(hop)] or hops


def flows(
    capture: Capture,
    rules: Sequence[RuleText] = (),
    bound: Collection[tuple[str, int]] = (),
) -> list[JsonDict]:
    """Return the latest 400 packets with their hops, in capture order.

    `bound` lists the ports that are published on one address only.
    """
    all_groups = _group_hops(capture)
    first = max(0, len(all_groups) - _FLOWS_MAX)
    groups = [
        _truncate_at_destination(capture, _without_strays(capture, hops))
        for hops in all_groups[first:]
    ]
    builder = _FlowBuilder(capture, rules, bound)
    packet_flows = [builder.flow(number, hops) for number, hops in enumerate(groups, first)]
    link_replies(packet_flows, groups)
    for hops in all_groups[first:]:
        for hop in hops:
            hop.discard_decoded()
    return packet_flows
