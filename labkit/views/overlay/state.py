"""The overlay view's state: the captured packets, the journey of one, and the tables on its way."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.types import JsonDict
from labkit.views.common.packet_ends import ends
from labkit.views.overlay.exchange import best_flow, exchange_of, prepare_flows
from labkit.views.overlay.journey import (
    address_name,
    arp_journey,
    extend_to_tunnel,
    packet_journey,
    short_name,
    topology,
)
from labkit.views.overlay.tunnel import DEFAULT_MAC, TunnelPath, path_between

UNBUILT = "Each node has a bridge, and nothing connects the two."
_LISTED_MAX = 200


def overlay_state(data: Mapping[str, Any], chosen: int | None = None) -> JsonDict:
    """Build the view state from GET /v1/captures/ID/flows, for a multi-node capture."""
    flows = [_from_published_port(flow, data["tables"]) for flow in prepare_flows(data)]
    request, target = data.get("request") or {}, short_name(data["target"].rpartition("/")[2])
    names = {table["address"]: table["node"] for table in data["tables"] if table["address"]}
    names |= data["names"]
    by_id = {flow["id"]: flow for flow in flows}
    if chosen not in by_id:
        chosen = best_flow(flows, request)["id"] if flows else None
    journey, tables = None, []
    tunnel_ends = data.get("tunnel_ends", ())
    if chosen is not None:
        flow, answer = exchange_of(flows, by_id[chosen])
        tables = _tables_of_kind(data["tables"], flow)
        journey = _ip_journey(flow, answer, names, tables, tunnel_ends)
        journey["start"] = _opening_step(journey, is_reply=by_id[chosen]["is_reply"])
    elif journey := arp_journey(data["flows"], tunnel_ends):
        journey |= topology([table for table in data["tables"] if table.get("is_custom")], names)
    listed = flows[-_LISTED_MAX:]
    return {
        "id": data["id"],
        "target": data["target"],
        "title": _title(journey, target),
        "note": request.get("note", "") if journey else _unanswered_arp(data["flows"], names),
        "is_sent": bool(request),
        "facts": _facts(data, len(flows)),
        "running": data["running"],
        "packets": [_packet_row(flow, flows[0]["started_ns"]) for flow in listed],
        "more": len(flows) - len(listed),
        "chosen": chosen,
        "journey": journey,
        "tables": _tables(tables, journey, names),
        "error": "",
    }


def _ip_journey(
    flow: JsonDict,
    answer: JsonDict | None,
    names: Mapping[str, str],
    tables: Sequence[JsonDict],
    tunnel_ends: Sequence[JsonDict],
) -> JsonDict:
    """Return a packet's journey with its nodes, and with the rest of a user's tunnel."""
    journey = packet_journey(flow, answer, names, tables) | topology(tables, names)
    if not journey["is_on_overlay"] or any(table.get("is_custom") for table in tables):
        for step in journey["steps"]:
            step["code"] = []  # the swarm's code has not set this path up
    source, _, destination, _ = ends(flow["hops"][0])
    if not flow["is_reply"] and (path := path_between(tunnel_ends, source, destination)):
        extend_to_tunnel(journey, path)
    return journey


def _facts(data: Mapping[str, Any], count: int) -> list[str]:
    facts = [f"{count} packet{'' if count == 1 else 's'}" if count else "no IP packet"]
    if data.get("request"):
        facts.append("request sent by this view")
    if data["running"]:
        facts.append("recording")
    elif not data.get("request"):
        facts.append(f"ended: {data['why_ended']}")
    if data["flows"] and (skipped := data["flows"][0]["id"]):
        facts.append(f"{skipped} earlier packets are not shown")
    if data["dropped"]:
        facts.append(f"{data['dropped']} were dropped by the capture")
    return facts


def _packet_row(flow: JsonDict, first_ns: int) -> JsonDict:
    return {
        "id": flow["id"],
        "time": f"{(flow['started_ns'] - first_ns) / 1e9:.6f}",
        "summary": flow["payload"]["opening"] or flow["summary"],
        "mark": "" if flow["arrived"] else "lost",
    }


def unbuilt_state(path: TunnelPath) -> JsonDict:
    """Return the view state of a tunnel that is still to be built, and has no capture."""
    nothing = {"id": "", "target": path.sender, "tables": [], "flows": [], "names": {}}
    state = overlay_state(nothing | {"running": False, "why_ended": "", "dropped": 0})
    journey = tunnel_journey(path, UNBUILT)
    return state | {
        "title": tunnel_title(path),
        "facts": [],
        "journey": journey,
        "is_overlay": True,
    }


def tunnel_title(path: TunnelPath) -> str:
    """Return the title of a tunnel without a packet."""
    return f"The way from {path.sender} to {path.receiver}"


def tunnel_journey(path: TunnelPath, outcome: str) -> JsonDict:
    """Return the journey that shows a tunnel as it is now, without a packet."""
    ends = (path.near, path.far)
    return {
        "summary": "",
        "outcome": outcome,
        "lost": False,
        "tunnel": [path.source, path.target],
        "nodes": {end["node"]: {"address": end["host"], "containers": []} for end in ends},
        "stations": path.stations(),
        "steps": [],
    }


def _opening_step(journey: JsonDict, *, is_reply: bool) -> int:
    """Return the step that tells the most: where the packet is lost, or first encapsulated."""
    steps = list(enumerate(journey["steps"]))
    if is_reply:
        steps = [(number, step) for number, step in steps if step["way"] == "back"]
    lost = [number for number, step in steps if step["lost"]]
    wrapped = [number for number, step in steps if step["layers"][0]["outer"]]
    return (lost or wrapped or [steps[0][0]])[0]


def _tables_of_kind(tables: Sequence[JsonDict], flow: JsonDict) -> list[JsonDict]:
    """Return the tables of the users' tunnels if the packet is on one, or else the swarm's."""
    custom = [table for table in tables if table.get("is_custom")]
    for hop in flow["hops"]:
        for table in custom:
            is_on_bridge = hop["network"] and hop["network"] == table["network"]
            is_on_device = hop["interface"] == table["device"]
            if hop["place"]["name"] == table["node"] and (is_on_bridge or is_on_device):
                return custom
    return [table for table in tables if not table.get("is_custom")]


def _unanswered_arp(flows: Sequence[JsonDict], names: Mapping[str, str]) -> str:
    """Say how far an ARP request came. Without its reply, the sender sends no IP packet."""
    lost = [flow for flow in flows if flow["protocol"] == "ARP" and not flow["arrived"]]
    if not lost:
        return ""
    hops = lost[0]["hops"]
    text = f"No IP packet was sent, because this got no reply: “{lost[0]['summary']}”."
    # A broadcast also reaches the sender's neighbours, which says nothing about the tunnel.
    in_tunnel = [hop for hop in hops if hop["kind"] in ("vtep", "underlay")]
    if not in_tunnel:
        return f"{text} It reached no VTEP: is the device up, and attached to the bridge?"
    last = in_tunnel[-1]
    node, outer = last["place"]["name"], last["outer"]
    if outer is None and last["direction"] == "out":
        return (
            f"{text} It entered {last['interface']} on {node}, but no packet left that node: "
            "has the forwarding database an entry for it?"
        )
    if outer is None:
        return f"{text} It came out of {last['interface']} on {node}, but no reply came back."
    packet = f"VNI {outer['vni']} and UDP port {outer['l4']['dst_port']}"
    if last["direction"] == "in":
        return f"{text} It reached {node} with {packet}, but came out of no VTEP there."
    target = address_name(outer["ip"]["dst"], names)
    return f"{text} It left {node} for {target} with {packet}, and was not seen again."


def _title(journey: JsonDict | None, target: str) -> str:
    if journey is None:
        return f"Overlay network: the packets of {target}"
    first, last = journey["stations"][0], journey["stations"][-1]
    goal = f" to {last['owner']}" if last["kind"] in ("own", "vtep") else ""
    for station in journey["stations"]:
        if station["kind"] == "port":
            return f"Routing mesh: from {station['name']} of {station['node']}{goal}"
    if not journey["is_on_overlay"]:
        return f"Outside the overlay networks: a packet from {first['owner']}{goal}"
    return f"Overlay network: a packet from {first['owner']}{goal}"


def _from_published_port(flow: JsonDict, tables: Sequence[JsonDict]) -> JsonDict:
    """Make a request through the mesh begin at its published port, and a reply end there."""
    hops, is_reply = flow["hops"], flow["is_reply"]
    hosts = {table["node"]: table["host"] for table in tables}
    ports = [port for table in tables for port in table.get("ports", ())]
    published = {port["port"] for port in ports if port["protocol"] == flow["protocol"].lower()}
    for number, hop in enumerate(hops):
        address, port_number = ends(hop)[:2] if is_reply else ends(hop)[2:]
        is_own = address == hosts.get(hop["place"]["name"]) or address.startswith("127.")
        is_at_node = hop["kind"] == "underlay"
        if (is_at_node or hop["kind"] == "local") and is_own and port_number in published:
            port = {**hop, "kind": "port", "is_local": not is_at_node}
            return {
                **flow,
                "hops": [*hops[:number], port] if is_reply else [port, *hops[number + 1 :]],
            }
    return flow


def _tables(
    tables: Sequence[JsonDict], journey: JsonDict | None, names: Mapping[str, str]
) -> list[JsonDict]:
    """Return the forwarding and service tables of the nodes on the path."""
    if journey is None:
        return []
    owners = {station["owner"] for station in journey["stations"]}
    lookups = _looked_up(journey)
    used_tables = []
    for table in tables:
        node = table["node"]
        used_macs = _used_macs(table, journey)
        entries = [
            {
                **entry,
                "name": address_name(entry["address"], names),
                "used": entry["mac"] in used_macs,
            }
            for entry in table["entries"]
        ]
        services = [
            {"address": address, "name": address_name(address, names), "tasks": tasks,
             "used": (node, address) in lookups}
            for address, tasks in table["services"].items()
        ]  # fmt: skip
        for port in table.get("ports", ()):
            is_addressed = (node, f"port {port['port']}") in lookups
            services.append(
                {
                    "address": f":{port['port']}/{port['protocol']}",
                    "name": "published",
                    "tasks": port["tasks"],
                    "used": is_addressed and port["protocol"] == journey["protocol"],
                }
            )
        is_used = any(row["used"] for row in (*entries, *services))
        if node in owners and (is_used or _frames_into(table, journey)):
            head = {key: table[key] for key in ("node", "host", "network", "vni", "device")}
            used_tables.append({**head, "entries": entries, "services": services})
    return used_tables


def _frames_into(table: JsonDict, journey: JsonDict) -> list[str]:
    """Return the destination MAC addresses of the frames that entered a table's VXLAN device."""
    return [
        mac for *device, mac in journey["tunnelled"] if device == [table["node"], table["device"]]
    ]


def _used_macs(table: JsonDict, journey: JsonDict) -> set[str]:
    """Return the MAC addresses of the forwarding entries that match those frames."""
    listed = {entry["mac"] for entry in table["entries"]}
    return {mac if mac in listed else DEFAULT_MAC for mac in _frames_into(table, journey)}


def _looked_up(journey: JsonDict) -> set[tuple[str, str]]:
    """Return the (node, address) lookups of virtual addresses and published ports on the path."""
    lookups = set()
    target = ""
    for step in journey["steps"]:
        station = journey["stations"][step["at"]]
        if station["kind"] == "port":
            lookups.add((station["owner"], station["name"]))
        if station["name"] == "NAT":
            lookups.add((station["owner"], target))
        for layer in step["layers"]:
            if layer["name"] == "IP" and not layer["outer"]:
                target = layer["lines"][1]
    return lookups
