"""The overlay view's state: a packet's path between nodes, and that of its reply.

A *station* is a point on the path, from left to right. A *step* is the packet at a station: its
headers there, outermost first, and which of them are new.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from labkit.base.types import JsonDict
from labkit.views.common.packet_ends import ends
from labkit.views.overlay.code import station_code
from labkit.views.overlay.exchange import best_flow, exchange_of, prepare_flows
from labkit.views.overlay.tunnel import DEFAULT_MAC, TunnelPath, path_between

UNBUILT = "Each node has a bridge, and nothing connects the two."
_LISTED_MAX = 200
_SEAL = "seal0"
_NODES = {"cable": "bridge", "bridge": "bridge", "vtep": "VTEP", "seal": _SEAL}
"""The display names of a node's interfaces, by kind. Any other has its own name."""
_ARP_SENTENCES = {
    ("own", "out"): "{sender} does not know the MAC address of {target}, so it first sends an ARP "
    "request to everyone. Without a reply, it sends no IP packet.",
    ("bridge", "in"): "The bridge of {node} passes the request to all its other interfaces.",
    ("vtep", "out"): "The VTEP looks for the default entry in its forwarding database.",
    ("underlay", "out"): "Encapsulation: the VTEP has put the request into a UDP packet.",
    ("underlay", "in"): "The underlay delivers the packet to {node}.",
    ("vtep", "in"): "Decapsulation: the VTEP has removed the outer headers.",
    ("bridge", "out"): "The bridge of {node} passes the request to all its other interfaces.",
    ("own", "in"): "{target} receives the request, but no reply was captured.",
}
"""By the kind and direction of a hop, in the order of the path."""


def overlay_state(data: Mapping[str, Any], chosen: int | None = None) -> JsonDict:
    """Build the view state from GET /v1/captures/ID/flows, for a multi-node capture."""
    flows = [_from_published_port(flow, data["tables"]) for flow in prepare_flows(data)]
    request, target = data.get("request") or {}, _short(data["target"].rpartition("/")[2])
    names = {table["address"]: table["node"] for table in data["tables"] if table["address"]}
    names |= data["names"]
    by_id = {flow["id"]: flow for flow in flows}
    if chosen not in by_id:
        chosen = best_flow(flows, request)["id"] if flows else None
    first = flows[0]["started_ns"] if flows else 0
    journey, tables = None, []
    tunnel_ends = data.get("tunnel_ends", ())
    if chosen is not None:
        flow, answer = exchange_of(flows, by_id[chosen])
        tables = _tables_of_kind(data["tables"], flow)
        journey = _journey(flow, answer, names, tables) | _topology(tables, names)
        if not journey["is_on_overlay"] or any(table.get("is_custom") for table in tables):
            for step in journey["steps"]:
                step["code"] = []  # the swarm's code has not set this path up
        source, _, destination, _ = ends(flow["hops"][0])
        if not flow["is_reply"] and (path := path_between(tunnel_ends, source, destination)):
            _extend_to_tunnel(journey, path)
        journey["start"] = _opening_step(journey, is_reply=by_id[chosen]["is_reply"])
    elif journey := _arp_journey(data["flows"], tunnel_ends):
        journey |= _topology([table for table in data["tables"] if table.get("is_custom")], names)
    listed = flows[-_LISTED_MAX:]
    skipped = data["flows"][0]["id"] if data["flows"] else 0
    status = "recording" if data["running"] else f"ended: {data['why_ended']}"
    return {
        "id": data["id"],
        "target": data["target"],
        "title": _title(journey, target),
        "note": request.get("note", "") if journey else _unanswered_arp(data["flows"], names),
        "is_sent": bool(request),
        "facts": [
            f"{len(flows)} packet{'' if len(flows) == 1 else 's'}" if flows else "no IP packet",
            *(["request sent by this view"] if request else ()),
            *([status] if data["running"] or not request else ()),
            *([f"{skipped} earlier packets are not shown"] if skipped else ()),
            *([f"{data['dropped']} were dropped by the capture"] if data["dropped"] else ()),
        ],
        "running": data["running"],
        "packets": [
            {
                "id": flow["id"],
                "time": f"{(flow['started_ns'] - first) / 1e9:.6f}",
                "summary": flow["payload"]["opening"] or flow["summary"],
                "mark": "" if flow["arrived"] else "lost",
            }
            for flow in listed
        ],
        "more": len(flows) - len(listed),
        "chosen": chosen,
        "journey": journey,
        "tables": _tables(tables, journey, names),
        "error": "",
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
    target = _address_name(outer["ip"]["dst"], names)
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


# -- the path -------------------------------------------------------------------------------------


def _journey(
    flow: JsonDict, answer: JsonDict | None, names: Mapping[str, str], tables: Sequence[JsonDict]
) -> JsonDict:
    virtual = {address for table in tables for address in table["services"]}
    networks = {table["network"] for table in tables}
    steps = list(_steps(flow, names, virtual))
    stations = [step.pop("station") for step in steps]
    _name_custom_devices(stations, flow, tables)
    for number, step in enumerate(steps):
        step |= {"at": number, "way": "there"}
    if flow["is_reply"]:  # its request was sent before the capture began
        stations.reverse()
        for number, step in enumerate(reversed(steps)):
            step |= {"at": number, "way": "back"}
    if answer is not None:
        at = len(stations) - 1
        for step in _steps(answer, names, virtual):
            station = step.pop("station")
            # Within one node, a reply passes NAT and then the bridge, as its request did.
            order = [*range(at, -1, -1), *range(at + 1, len(stations))]
            at = next((index for index in order if _is_same(stations[index], station)), at)
            steps.append({**step, "at": at, "way": "back"})
    _mark_new(steps)
    return {
        "summary": flow["payload"]["opening"] or flow["summary"],
        "answer": "" if answer is None else answer["payload"]["opening"] or answer["summary"],
        "protocol": flow["protocol"].lower(),
        "outcome": _outcome(flow, answer),
        "lost": not flow["arrived"],
        "has_caveat": bool(flow["why"]),
        "is_on_overlay": any(
            hop["kind"] == "vtep" or hop["network"] in networks for hop in flow["hops"]
        ),
        "tunnelled": [
            [hop["place"]["name"], hop["interface"], hop["headers"]["eth"]["dst"]]
            for hop in flow["hops"] + (answer["hops"] if answer else [])
            if (hop["kind"], hop["direction"]) == ("vtep", "out")
        ],
        "stations": stations,
        "steps": steps,
    }


def _name_custom_devices(
    stations: Sequence[JsonDict], flow: JsonDict, tables: Sequence[JsonDict]
) -> None:
    """Label the VTEPs and bridges of a user's tunnel with the names that the user gave them."""
    passed = {(hop["place"]["name"], hop["interface"]) for hop in flow["hops"]}
    for table in tables:
        if not table.get("is_custom") or (table["node"], table["device"]) not in passed:
            continue
        labels = {"vtep": table["device"], "bridge": table["bridge"]}
        for station in stations:
            if station["node"] == table["node"] and labels.get(station["kind"]):
                station["label"] = labels[station["kind"]]


def _extend_to_tunnel(journey: JsonDict, path: TunnelPath) -> None:
    """Add the tunnel's stations that the packet has not reached, and the fault where it ended."""
    stations = path.stations()
    places = [(station["owner"], station["kind"]) for station in stations]
    passed = [(station["owner"], station["kind"]) for station in journey["stations"]]
    if passed != places[: len(passed)]:
        return  # it took another way, such as a route
    for number, station in enumerate(journey["stations"]):
        stations[number] |= station
    journey |= {"stations": stations, "tunnel": [path.source, path.target]}
    last = journey["steps"][-1]
    if not last["lost"]:
        is_answered = last["way"] == "back" and not journey["has_caveat"]
        if is_answered:
            journey["outcome"] = f"The request reached {path.receiver}, and the reply came back."
            for station in stations:
                if station.get("lacks_default"):
                    journey["outcome"] += (
                        f" The VTEP on {station['node']} has an entry for this MAC address. Only "
                        "other frames, such as ARP requests, need the default entry."
                    )
        return
    here = stations[last["at"]]
    ahead = last["at"] + (1 if last["way"] == "there" else -1)
    suspects = [here, *stations[max(ahead, 0) : ahead + 1]]
    causes = [station["cause"] for station in suspects if station.get("cause")]
    what = "reply" if last["way"] == "back" else "request"
    if journey["protocol"] == "arp":
        what = "ARP request"
    ending = f"The {what} was last seen at {here.get('label') or here['name']} on {here['owner']}."
    if causes or not journey["has_caveat"]:
        journey["outcome"] = " ".join([ending, *causes[:1]])


def _arp_journey(flows: Sequence[JsonDict], tunnel_ends: Sequence[JsonDict]) -> JsonDict | None:
    """Return the path of an unanswered ARP request in a user's tunnel, if there is one."""
    for flow in flows:
        if not flow.get("arp") or flow["arrived"]:
            continue
        path = path_between(tunnel_ends, flow["arp"]["sender_ip"], flow["arp"]["target_ip"])
        if path is None or not (steps := _arp_steps(flow, path)):
            continue
        journey = {
            "summary": flow["summary"],
            "answer": "",
            "protocol": "arp",
            "lost": True,
            "has_caveat": False,
            "is_on_overlay": True,
            "tunnelled": [],
            "stations": path.stations()[: len(steps)],
            "steps": steps,
            "start": len(steps) - 1,
        }
        _extend_to_tunnel(journey, path)
        return journey
    return None


def _arp_steps(flow: JsonDict, path: TunnelPath) -> list[JsonDict]:
    """Return a step for each station of `path` at which the request was captured.

    A broadcast also reaches other containers and nodes, which says nothing about this path.
    """
    hops = {}
    for hop in flow["hops"]:
        kind = "bridge" if hop["kind"] == "cable" else hop["kind"]
        hops[hop["place"]["name"].rpartition("/")[2], kind, hop["direction"]] = hop
    question = {"name": "payload", "lines": [f"ARP: who has {path.target}?"], "outer": False}
    steps: list[JsonDict] = []
    for station, (role, sentence) in zip(path.stations(), _ARP_SENTENCES.items(), strict=True):
        if (hop := hops.get((station["owner"], *role))) is None:
            break
        steps.append(
            {
                "say": sentence.format(sender=path.sender, target=path.receiver, **station),
                "code": [],
                "layers": [*_layers(hop, flow), dict(question)],
                "lost": False,
                "at": len(steps),
                "way": "there",
            }
        )
    if steps:
        steps[-1]["lost"] = True
    _mark_new(steps)
    return steps


def _is_same(first: JsonDict, second: JsonDict) -> bool:
    return all(first[key] == second[key] for key in ("owner", "node", "name", "kind"))


def _topology(tables: Sequence[JsonDict], names: Mapping[str, str]) -> JsonDict:
    """Return each node's address and containers, and the display names of all addresses."""
    hosts = {table["host"]: table["node"] for table in tables}
    nodes: JsonDict = {node: {"address": host, "containers": []} for host, node in hosts.items()}
    labels = {address: _short(name) for address, name in names.items()}
    for table in tables:
        for entry in table["entries"]:
            name, node = labels.get(entry["address"]), nodes.get(hosts.get(entry["host"], ""))
            if name and node and name not in nodes and name not in node["containers"]:
                node["containers"].append(name)
    virtual = {address for table in tables for address in table["services"]}
    labels |= {address: f"{labels.get(address, 'service')} (VIP)" for address in virtual}
    return {"nodes": nodes, "names": labels | hosts}


def _outcome(flow: Mapping[str, Any], answer: JsonDict | None) -> str:
    if not flow["arrived"]:
        why = f": {flow['why']}" if flow["why"] else "; no later interface captured it"
        return f"Lost after {flow['lost_at']}{why}."
    if flow.get("unobserved"):
        return f"Last seen at {flow['hops'][-1]['where']}; {flow['why']}."
    arrival = f"The packet arrived after {flow['duration_ns'] / 1000:.0f} µs"
    if flow["why"]:
        return f"{arrival}, but {flow['why']}."
    if answer is None:
        return f"{arrival}; no {'request' if flow['is_reply'] else 'reply'} was captured."
    if "RST" in answer.get("tcp_flags", ()):
        return f"{arrival}, but the connection was reset."
    return (
        f"{arrival}, {'and a reply followed' if answer['arrived'] else 'but its reply was lost'}."
    )


def _steps(
    flow: JsonDict, names: Mapping[str, str], virtual: Collection[str]
) -> Iterator[JsonDict]:
    """Yield the packet's step at each station."""
    hops: list[JsonDict] = flow["hops"]
    bridged = ""
    """The node whose bridge step has already been emitted."""
    for number, hop in enumerate(hops):
        kind, out = hop["kind"], hop["direction"] == "out"
        node, _, container = hop["place"]["name"].partition("/")
        target = _address_name(hop["headers"]["ip"]["dst"], names)
        lost = not flow["arrived"] and number == len(hops) - 1
        if kind == "own":
            container = _short(container)
            station = {"owner": container, "node": node, "name": hop["interface"], "kind": kind,
                       "address": hop["headers"]["ip"]["src" if out else "dst"]}  # fmt: skip
            say = (
                f"The container {container} sends an ordinary Ethernet frame to {target}, as if "
                "both were on one local network."
                if out
                else f"The container {container} receives an ordinary Ethernet frame. It never "
                "sees any outer headers."
            )
            if not any(entry["outer"] for entry in hops):
                action = f"sends the packet to {target}" if out else "receives the packet"
                say = f"The container {container} {action}."
            yield _step(station, hop, say, flow, lost=lost)
            continue
        if number and ends(hops[number - 1]) != ends(hop):
            gate = {"owner": node, "node": node, "name": "NAT", "kind": "host"}
            say = _rewriting(hops[number - 1], hop, names, virtual, is_reply=flow["is_reply"])
            yield _step(gate, hop, say, flow)
        if kind == "port":
            yield from _port_steps(hop, flow, names, lost=lost)
            continue
        if kind == "local":
            address = hop["headers"]["ip"]["dst" if out else "src"]
            client = {
                "owner": node,
                "node": node,
                "name": "client",
                "kind": "client",
                "address": address,
            }
            action = "receives the reply" if out else f"sends to {ends(hop)[2]}"
            yield _step(
                client,
                hop,
                f"A client on {node} itself {action}, as its connection tracking has recorded.",
                flow,
            )
            continue
        name = _NODES.get(kind, hop["interface"])
        station = {"owner": node, "node": node, "name": name, "kind": kind}
        if kind in ("cable", "bridge"):
            here = [entry["kind"] if entry["place"] == hop["place"] else "" for entry in hops]
            later, came_from_afar = here[number + 1 :], "vtep" in here[:number]
            if bridged == node or ("bridge" in later and not came_from_afar and not lost):
                continue  # emitted where the bridge forwards it
            bridged = node
            station["kind"] = "bridge"
            if "bridge" in later or (kind == "bridge" and not out):
                say = f"The destination is {node} itself, so the bridge delivers the frame locally."
            elif "vtep" in later:
                say = f"{target} is on another node, so the bridge forwards the frame to the VTEP."
            elif number == len(hops) - 1 and not (out and kind == "cable"):
                say = f"The frame reaches the bridge of {node}. No later interface captured it."
            else:
                say = f"The bridge forwards the frame to the veth interface of {target}."
            if not number and out:
                say = f"{node} itself sends the packet. {say}"
        elif kind == "vtep":
            say = (
                f"The VTEP (VXLAN tunnel endpoint) looks up the MAC address of {target} in its "
                "forwarding database, which gives the address of the remote node."
                if out
                else "Decapsulation: the VTEP has removed the outer headers. The inner frame is "
                "unchanged."
            )
        elif kind == "seal":
            before = hops[max(number - 1, 0)]
            if not out and before["kind"] != "seal":
                # Encryption happens inside the kernel, so no interface sees the plaintext packet.
                origin = before["place"]["name"]
                sender = {**station, "owner": origin, "node": origin, "name": "IPsec"}
                say = f"{_encrypting(hop, 'by the kernel')} No capture can see this step."
                yield _step(sender, hop, say, flow)
            if hop["interface"] != _SEAL:
                station["name"] = "IPsec"
            say = (
                _encrypting(hop, "by a process")
                if out
                else f"{node} has decrypted it and verified its integrity."
            )
        elif hop["outer"] is None:
            say = f"The packet {'leaves' if out else 'reaches'} {node} as it is, in no tunnel."
        else:
            outer = hop["outer"]
            say = (
                f"Encapsulation: the VTEP has put the whole frame into a UDP packet for "
                f"{outer['ip']['dst']}, port {outer['l4']['dst_port']}. "
                f"VNI {outer['vni']} identifies the overlay network."
                if out
                else f"The underlay delivers the packet to {node}, using only the outer headers."
            )
        yield _step(station, hop, say, flow, lost=lost)


def _port_steps(
    hop: JsonDict, flow: JsonDict, names: Mapping[str, str], *, lost: bool
) -> Iterator[JsonDict]:
    """Yield the steps at the client of the routing mesh and at the published port."""
    node, sides = hop["place"]["name"], [ends(hop)[:2], ends(hop)[2:]]
    (source, _), (address, number) = sides[::-1] if flow["is_reply"] else sides
    port = {"owner": node, "node": node, "name": f"port {number}", "kind": "port"}
    if flow["is_reply"]:
        say = f"The reply leaves from {address}:{number}, as if {node} had served the request."
        if len(flow["hops"]) == 1 and "RST" in flow["tcp_flags"]:
            say = f"{node} itself resets the connection. No reply of a task was captured."
        yield _step(port, hop, say, flow, lost=lost)
        return
    client = {
        "owner": node if hop["is_local"] else _address_name(source, names),
        "node": node if hop["is_local"] else "",
        "name": "client",
        "kind": "client",
        "address": source,
    }
    say = f"A client sends to {address}:{number}, a port of {node}. It knows of no task."
    yield _step(client, hop, say, flow)
    say = (
        f"{node} receives it on port {number}. The routing mesh publishes a service's port on "
        "every node, with or without a task."
    )
    yield _step(port, hop, say, flow, lost=lost)


def _encrypting(hop: Mapping[str, Any], by: str) -> str:
    return (
        f"The packet for {hop['outer']['ip']['dst']} is encrypted {by}. On the underlay it is ESP: "
        "its contents cannot be read there."
    )


def _short(name: str) -> str:
    """Return a task's name without its ID, such as `web.1`."""
    slot, _, identifier = name.rpartition(".")
    return slot if len(identifier) == 25 else name


def _address_name(address: str, names: Mapping[str, str]) -> str:
    return _short(names.get(address, "")) or address


def _rewriting(
    before: JsonDict,
    after: JsonDict,
    names: Mapping[str, str],
    virtual: Collection[str],
    *,
    is_reply: bool,
) -> str:
    """Describe the address translation between two hops."""
    old_source, _, old_target, old_port = ends(before)
    source, _, target, port = ends(after)
    if is_reply:
        origin = f", from {source}" if source != old_source else ""
        return f"Connection tracking reverses the NAT: the reply goes to {target}{origin}."
    sentences, task = [], _address_name(target, names)
    if before["kind"] == "port":
        sentences.append(
            f"DNAT replaces the published {old_target}:{old_port} with {target}:{port}, "
            f"of the task {task}."
        )
    elif target != old_target and old_target not in virtual:
        sentences.append(f"DNAT replaces the destination {old_target} with {target}.")
    elif target != old_target:
        sentences.append(
            f"DNAT replaces the virtual IP of {_address_name(old_target, names)}, {old_target}, "
            f"with the address of its task {task}."
        )
    if ends(before)[:2] != ends(after)[:2]:
        sentences.append(
            f"SNAT makes {_address_name(source, names)} the source, so that the reply returns "
            "through this node."
        )
    return " ".join(sentences)


def _step(
    station: JsonDict,
    hop: Mapping[str, Any],
    say: str,
    flow: Mapping[str, Any],
    *,
    lost: bool = False,
) -> JsonDict:
    return {
        "station": station,
        "say": say,
        "code": station_code(station, is_out=hop["direction"] == "out"),
        "layers": _layers(hop, flow),
        "lost": lost,
    }


def _layers(hop: Mapping[str, Any], flow: Mapping[str, Any]) -> list[JsonDict]:
    """Return the headers from the outermost to the payload."""
    layers: list[JsonDict] = []
    if hop["outer"] is not None:
        layers = [{**layer, "outer": True} for layer in _headers(hop["outer"], "UDP")]
        number = f"VNI {hop['outer']['vni']}"
        layers.append({"name": "VXLAN", "lines": [number], "outer": True})
    layers += [{**layer, "outer": False} for layer in _headers(hop["headers"], flow["protocol"])]
    payload = flow["payload"]
    if echo := re.search(r"^ICMP.* (echo request|echo reply)", flow["summary"]):
        text = f"ping: {echo[1]}, {payload['bytes']} bytes of data"
        layers.append({"name": "payload", "lines": [text], "outer": False})
    elif payload["bytes"]:
        text = payload["opening"] or f"{payload['bytes']} bytes"
        layers.append({"name": "payload", "lines": [text], "outer": False})
    return layers


def _headers(headers: Mapping[str, Any], protocol: str) -> Iterator[JsonDict]:
    link, ip, ports = headers.get("eth"), headers.get("ip"), headers.get("l4", {})
    if link:
        yield {"name": "Ethernet", "lines": [link["src"], link["dst"]]}
    if ip:
        yield {"name": "IP", "lines": [ip["src"], ip["dst"]]}
    if "src_port" in ports:
        yield {"name": protocol, "lines": [str(ports["src_port"]), str(ports["dst_port"])]}


def _mark_new(steps: Sequence[JsonDict]) -> None:
    """Mark the inner headers that were rewritten since the previous step, with their old values."""
    previous: dict[tuple[str, str], list[str]] = {}
    for step in steps:
        for layer in step["layers"]:
            key, before = (step["way"], layer["name"]), layer["lines"]
            if not layer["outer"]:
                before, previous[key] = previous.get(key, before), before
            layer["new"] = before != layer["lines"]
            layer["before"] = before if layer["new"] else []


# -- the tables -----------------------------------------------------------------------------------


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
                "name": _address_name(entry["address"], names),
                "used": entry["mac"] in used_macs,
            }
            for entry in table["entries"]
        ]
        services = [
            {"address": address, "name": _address_name(address, names), "tasks": tasks,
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
