"""The pairing of a capture's packets into requests and replies, and the choice of one to show."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from typing import Any

from labkit.base.types import JsonDict
from labkit.views.common.packet_ends import ends, reply_ends


def prepare_flows(data: Mapping[str, Any]) -> list[JsonDict]:
    """Return the flows to list. `is_reply` marks those of the side that accepted a connection."""
    origins = {tuple(after): before for before, after in data.get("translations", ())}
    flows, requests = [], set[tuple[Any, ...]]()
    for flow in data["flows"]:
        hops = flow["hops"]
        if "ip" not in hops[0]["headers"] or flow["protocol"] == "DNS":
            continue
        if data.get("tunnel_ends") and _is_background(hops[0]):
            continue
        if flow["protocol"] == "ICMP":
            is_reply = flow["answer_to"] is not None
        else:
            is_response = flow["payload"]["opening"].startswith("HTTP/")
            is_reply = is_response or reply_ends(hops[0]) in requests
        requests.update(map(reply_ends if is_reply else ends, hops))
        flows.append({**flow, "hops": _with_local_client(hops, origins), "is_reply": is_reply})
    return flows


def _is_background(first_hop: JsonDict) -> bool:
    """Return whether the kernel itself may have sent the packet, as it does on a changed tunnel.

    An interface that comes up announces itself by multicast, and a failed ARP lookup is reported to
    the sender through its own loopback interface.
    """
    is_error = first_hop["interface"] == "lo" and "l4" not in first_hop["headers"]
    return is_error or ip_address(first_hop["headers"]["ip"]["dst"]).is_multicast


def _with_local_client(hops: list[JsonDict], origins: Mapping[Any, list[Any]]) -> list[JsonDict]:
    """Add the hop of a client on the node itself, whose packet is translated before any capture.

    The node's connection tracking has recorded the original addresses.
    """
    first, last = hops[0], hops[-1]
    if first["kind"] == "bridge" and (origin := origins.get(ends(first))):
        return [_local_hop(first, origin, "in"), *hops]
    if last["kind"] == "bridge" and (origin := origins.get(reply_ends(last))):
        return [*hops, _local_hop(last, origin[2:] + origin[:2], "out")]
    return hops


def _local_hop(bridge: JsonDict, addresses: list[Any], direction: str) -> JsonDict:
    source, source_port, target, port = addresses
    headers = {
        "ip": {"src": source, "dst": target},
        "l4": {"src_port": source_port, "dst_port": port},
    }
    return {**bridge, "kind": "local", "direction": direction, "headers": headers}


def best_flow(flows: Sequence[JsonDict], own_request: Mapping[str, Any]) -> JsonDict:
    """Return the view's own request, or else the first that carries a request to another node."""

    def rank(flow: JsonDict) -> tuple[Any, ...]:
        crosses = any(hop["outer"] for hop in flow["hops"])
        asks = bool(flow["payload"]["opening"]) or flow["protocol"] == "ICMP"
        is_own = is_later = False
        if own_request:
            is_own = ends(flow["hops"][0])[1] == own_request["port"]
            is_later = own_request["goes_on"] and flow["started_ns"] > own_request["ended_ns"]
        return not flow["is_reply"], is_later and asks, is_own, crosses, asks, -flow["id"]

    return max(flows, key=rank)


def exchange_of(flows: Sequence[JsonDict], flow: JsonDict) -> tuple[JsonDict, JsonDict | None]:
    """Return the request and the reply of which `flow` is one, or `flow` alone."""
    if flow["is_reply"]:
        partners = [other for other in reversed(flows) if _answers(flow, other)]
    else:
        partners = [other for other in flows if _answers(other, flow)]
    if flow["payload"]["bytes"]:
        partners.sort(key=lambda other: not other["payload"]["bytes"])
    if not partners:
        return flow, None
    return (partners[0], flow) if flow["is_reply"] else (flow, partners[0])


def _answers(reply: JsonDict, request: JsonDict) -> bool:
    is_later: bool = reply["id"] > request["id"]
    return is_later and ends(reply["hops"][0]) == reply_ends(request["hops"][-1])
