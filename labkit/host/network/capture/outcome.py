"""The outcome of a packet: delivered, dropped by a rule, unroutable or unanswered. No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from labkit.base.types import JsonDict
from labkit.host.network.capture.decode import Packet, decode_packet
from labkit.host.network.capture.nft_trace import Step, Trace
from labkit.host.network.capture.packet_keys import Ends, ends, header_key
from labkit.host.network.capture.recorder import Capture, Captured
from labkit.host.network.firewall.nft_text import RuleText
from labkit.host.network.firewall.rules import MEANINGS, TABLE

_ERRORS = {
    ("ICMP", 3, 0): "there is no route to {dst}",
    ("ICMP", 3, 1): "no host on the link answers for {dst}",
    ("ICMP", 3, 3): "nothing listens on that port",
    ("ICMP", 3, 4): "it is larger than the next link allows",
    ("ICMP", 3, 13): "forbidden by an administrator",
    ("ICMP", 11, 0): "its time to live has expired",
    ("ICMPv6", 1, 0): "there is no route to {dst}",
    ("ICMPv6", 1, 3): "no host on the link answers for {dst}",
    ("ICMPv6", 1, 4): "nothing listens on that port",
    ("ICMPv6", 3, 0): "its time to live has expired",
}


@dataclass(frozen=True, slots=True)
class RuleDecision:
    """One nftables decision about a packet, with the packet's headers at that point."""

    step: Step
    rule: RuleText | None
    packet: Packet | None


def rule_json(met: RuleDecision) -> JsonDict:
    """Return a rule decision as JSON."""
    step = met.step
    verdict = {0: "drop", 1: "accept"}.get(-1 if step.verdict is None else step.verdict, "")
    text = met.rule.text if met.rule is not None else ""
    if step.kind == "policy":
        text = f"policy {verdict}"
    return {
        "family": step.family, "table": step.table, "chain": step.chain, "kind": step.kind,
        "rule": text, "verdict": verdict, "meaning": _meaning(step, text),
    }  # fmt: skip


def _meaning(step: Step, text: str) -> str:
    if step.table != TABLE or step.kind != "rule":
        return ""
    return next(
        (
            meaning
            for (chain, keyword), meaning in MEANINGS.items()
            if chain == step.chain and keyword in text
        ),
        "",
    )


def _key_before_snat(packet: Packet) -> tuple[Any, ...] | None:
    """Return a packet's `header_key` without its source address."""
    key = header_key(packet)
    if key is None:
        return None
    identification, (protocol, _, *rest), *sequence = key
    return identification, protocol, *rest, *sequence


class Traces:
    """The nftables traces, indexed by packet headers."""

    def __init__(self, traces: Sequence[Trace], rules: Sequence[RuleText]) -> None:
        self._rules = {(rule.family, rule.table, rule.handle): rule for rule in rules}
        self._by_headers: dict[Any, list[tuple[Trace, list[tuple[str, Packet]]]]] = defaultdict(
            list
        )
        for trace in traces:
            packets = trace.packets()
            keys = {header_key(packet) for _, packet in packets}
            keys.update(
                _key_before_snat(packet) for chain, packet in packets if chain == "postrouting"
            )
            for key in keys:
                self._by_headers[key].append((trace, packets))

    def decisions_for(self, packets: Sequence[Packet]) -> list[RuleDecision]:
        """Return the rule decisions for a packet, given its headers at each hop."""
        # The host's own packet is first captured after SNAT, which no chain sees.
        for key in (*map(header_key, packets), _key_before_snat(packets[0])):
            candidates = self._by_headers.get(key)
            if candidates:
                trace, traced_packets = candidates[0]
                if len(candidates) > 1:
                    del candidates[0]
                return self._decisions(trace, traced_packets)
        return []

    def _decisions(
        self, trace: Trace, traced_packets: Sequence[tuple[str, Packet]]
    ) -> list[RuleDecision]:
        decisions = []
        for step in trace.steps:
            rule = self._rules.get((step.family, step.table, step.handle))
            packet = next((packet for chain, packet in traced_packets if chain == step.chain), None)
            decisions.append(RuleDecision(step, rule if step.kind == "rule" else None, packet))
        return decisions


def delivery_outcome(
    capture: Capture, hops: Sequence[Captured], met: Sequence[RuleDecision], *, is_traced: bool
) -> JsonDict:
    """Return whether a packet arrived and, if the kernel reported it, where and why it did not.

    A packet is lost only if a rule dropped it, or its destination was captured and did not get it.
    Otherwise a path that breaks off is `unobserved`, and `arrived` stays true.
    """
    drop = next((decision for decision in met if decision.step.is_drop), None)
    result: JsonDict = {
        "arrived": True,
        "unobserved": False,
        "lost_at": "",
        "dropped_by": None,
        "why": "",
    }
    if drop is None and _is_final_hop(capture, hops[-1]):
        return result
    if drop is None and (capture.dropped or not _is_destination_captured(capture, hops[-1])):
        cause = ": there were too many packets" if capture.dropped else ""
        return {
            **result,
            "unobserved": True,
            "why": f"the rest of its path was not captured{cause}",
        }
    result |= {"arrived": False, "lost_at": capture.where(hops[-1])}
    if drop is not None:
        rule = rule_json(drop)
        result["dropped_by"] = {key: rule[key] for key in ("family", "table", "chain", "rule")}
        result["why"] = rule["meaning"] or f"a rule of table {rule['table']} drops it"
    elif is_traced and any(decision.step.chain == "forward" for decision in met):
        result["why"] = "the rules accepted it, but its destination did not receive it"
    return result


def _is_destination_captured(capture: Capture, last: Captured) -> bool:
    ip = last.packet.layer("IPv4") or last.packet.layer("IPv6")
    return ip is not None and any(
        place.kind == "container" and ip.fields["dst"] in place.addresses
        for place in capture.places
    )


def _is_final_hop(capture: Capture, last: Captured) -> bool:
    """Return whether the last hop is a final one: inside a container or leaving the host.

    A packet that enters a bridge is either for the host itself or routed onward.
    """
    place = capture.places[last.place]
    if place.kind == "container":
        return last.direction == "in" or last.interface == "lo"
    interface = place.interfaces.get(last.interface)
    if last.direction == "out" and (interface is None or interface.kind == "outside"):
        return True
    if last.direction == "out" and interface is not None and interface.kind == "cable":
        # A packet cannot be followed into a container that is not being captured.
        return not any(
            other.kind == "container" and other.name.rpartition("/")[2] == interface.container
            for other in capture.places
        )
    ip = last.packet.layer("IPv4") or last.packet.layer("IPv6")
    if ip is None:
        return True  # ARP ends on its link
    return ip.fields["dst"] in place.addresses or ip.fields["dst"].startswith(("224.", "ff02:"))


# -- replies ----------------------------------------------------


def _reversed_endpoints(endpoints: Ends) -> Ends:
    protocol, source, port, target, target_port = endpoints
    return protocol, target, target_port, source, port


def link_replies(found: Sequence[JsonDict], groups: Sequence[Sequence[Captured]]) -> None:
    """Link each packet to its reply, and each lost packet to the ICMP error it caused."""
    waiting: dict[Any, list[JsonDict]] = defaultdict(list)
    quoted: dict[Any, JsonDict] = {}
    arp_requests: dict[tuple[str, str], list[JsonDict]] = defaultdict(list)
    for flow, hops in zip(found, groups, strict=True):
        first, last = hops[0].packet, hops[-1].packet
        if first.layer("ARP") is not None:
            _match_arp(flow, first, arp_requests)
            continue
        if _is_error(first):
            _match_icmp_error(flow, first, quoted)
            continue
        first_endpoints, last_endpoints = ends(first), ends(last)
        if first_endpoints is None or last_endpoints is None:
            continue
        if waiting[first_endpoints]:
            request = waiting[first_endpoints].pop(0)
            _link_reply(request, flow)
            tcp = first.layer("TCP")
            if tcp is not None and "RST" in tcp.fields["flags"]:
                is_opening = request["tcp_flags"] == ["SYN"]
                reaction = (
                    "refused it: nothing listens at that address and port"
                    if is_opening
                    else "reset the connection"
                )
                request["why"] = f"{first_endpoints[1]} {reaction}"
        if _expects_reply(first):
            waiting[_reversed_endpoints(last_endpoints)].append(flow)
        for hop in hops:
            quoted[header_key(hop.packet)] = flow
    for request in (request for requests in arp_requests.values() for request in requests):
        request |= {
            "arrived": False,
            "unobserved": False,
            "why": "no host on this link has that address",
            "lost_at": request["hops"][-1]["where"],
        }


def _link_reply(request: JsonDict, reply: JsonDict) -> None:
    request["answer"], reply["answer_to"] = reply["id"], request["id"]


def _expects_reply(packet: Packet) -> bool:
    """Return whether a reply is expected. Bare acknowledgements and replies expect none."""
    tcp = packet.layer("TCP")
    if tcp is not None:
        return bool(packet.payload) or bool({"SYN", "FIN"} & set(tcp.fields["flags"]))
    icmp = packet.layer("ICMP") or packet.layer("ICMPv6")
    # The echo requests of ICMP and ICMPv6.
    return icmp is None or icmp.fields["type"] in (8, 128)


def _match_arp(
    flow: JsonDict, packet: Packet, pending: dict[tuple[str, str], list[JsonDict]]
) -> None:
    layer = packet.layer("ARP")
    assert layer is not None
    fields = layer.fields
    if fields["operation"] == "request":
        if fields["target_ip"] != fields["sender_ip"]:  # not a gratuitous ARP
            pending[fields["sender_ip"], fields["target_ip"]].append(flow)
        return
    for request in pending.pop((fields["target_ip"], fields["sender_ip"]), []):
        _link_reply(request, flow)


def _is_error(packet: Packet) -> bool:
    layer = packet.layer("ICMP") or packet.layer("ICMPv6")
    return layer is not None and (layer.name, layer.fields["type"], layer.fields["code"]) in _ERRORS


def _match_icmp_error(flow: JsonDict, packet: Packet, quoted: dict[Any, JsonDict]) -> None:
    """Link an ICMP error to the packet that it quotes."""
    layer = packet.layer("ICMP") or packet.layer("ICMPv6")
    ip = packet.layer("IPv4") or packet.layer("IPv6")
    assert layer is not None
    assert ip is not None
    quoted_packet = decode_packet(packet.payload, is_ethernet=False)
    cause = quoted.get(header_key(quoted_packet))
    if cause is None:
        return
    inner = quoted_packet.layer("IPv4") or quoted_packet.layer("IPv6")
    target = "" if inner is None else inner.fields["dst"]
    kind = (layer.name, layer.fields["type"], layer.fields["code"])
    reason = _ERRORS[kind].format(dst=target)
    _link_reply(cause, flow)
    cause["why"] = f"{ip.fields['src']} answered: {reason}"
    if not cause["lost_at"]:
        cause["lost_at"] = cause["hops"][-1]["where"]
    # "Port unreachable" comes from the destination itself, so the packet did get there.
    cause["unobserved"] = False
    cause["arrived"] = kind in (("ICMP", 3, 3), ("ICMPv6", 1, 4))
