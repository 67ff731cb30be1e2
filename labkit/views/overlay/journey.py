"""A packet's journey in the overlay view: its path between nodes, and that of its reply.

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
from labkit.views.overlay.tunnel import TunnelPath, path_between

_SEAL = "seal0"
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


def packet_journey(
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


def extend_to_tunnel(journey: JsonDict, path: TunnelPath) -> None:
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


def arp_journey(flows: Sequence[JsonDict], tunnel_ends: Sequence[JsonDict]) -> JsonDict | None:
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
        extend_to_tunnel(journey, path)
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


def topology(tables: Sequence[JsonDict], names: Mapping[str, str]) -> JsonDict:
    """Return each node's address and containers, and the display names of all addresses."""
    hosts = {table["host"]: table["node"] for table in tables}
    nodes: JsonDict = {node: {"address": host, "containers": []} for host, node in hosts.items()}
    labels = {address: short_name(name) for address, name in names.items()}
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
        kind, node = hop["kind"], _node_of(hop)
        before = hops[max(number - 1, 0)]
        target = address_name(hop["headers"]["ip"]["dst"], names)
        lost = not flow["arrived"] and number == len(hops) - 1
        if kind != "own" and ends(before) != ends(hop):
            say = _rewriting(before, hop, names, virtual, is_reply=flow["is_reply"])
            yield _step(_station(node, "NAT", "host"), hop, say, flow)
        if kind == "own":
            yield _container_step(hop, flow, target, lost=lost)
        elif kind == "port":
            yield from _port_steps(hop, flow, names, lost=lost)
        elif kind == "local":
            yield _local_client_step(hop, flow)
        elif kind == "seal":
            yield from _encryption_steps(before, hop, flow, lost=lost)
        elif kind not in ("cable", "bridge"):
            station = _station(node, "VTEP" if kind == "vtep" else hop["interface"], kind)
            yield _step(station, hop, _tunnelling(hop, target), flow, lost=lost)
        elif bridged != node and (say := _bridging(hops, number, target)):
            bridged = node
            yield _step(_station(node, "bridge", "bridge"), hop, say, flow, lost=lost)


def _node_of(hop: JsonDict) -> str:
    return str(hop["place"]["name"].partition("/")[0])


def _station(node: str, name: str, kind: str) -> JsonDict:
    return {"owner": node, "node": node, "name": name, "kind": kind}


def _container_step(hop: JsonDict, flow: JsonDict, target: str, *, lost: bool) -> JsonDict:
    node, _, name = hop["place"]["name"].partition("/")
    container, out = short_name(name), hop["direction"] == "out"
    address = hop["headers"]["ip"]["src" if out else "dst"]
    station = _station(node, hop["interface"], "own") | {"owner": container, "address": address}
    if not any(entry["outer"] for entry in flow["hops"]):
        action = f"sends the packet to {target}" if out else "receives the packet"
    elif out:
        action = (
            f"sends an ordinary Ethernet frame to {target}, as if both were on one local network"
        )
    else:
        action = "receives an ordinary Ethernet frame. It never sees any outer headers"
    return _step(station, hop, f"The container {container} {action}.", flow, lost=lost)


def _local_client_step(hop: JsonDict, flow: JsonDict) -> JsonDict:
    node, out = _node_of(hop), hop["direction"] == "out"
    address = hop["headers"]["ip"]["dst" if out else "src"]
    action = "receives the reply" if out else f"sends to {ends(hop)[2]}"
    say = f"A client on {node} itself {action}, as its connection tracking has recorded."
    return _step(_station(node, "client", "client") | {"address": address}, hop, say, flow)


def _bridging(hops: Sequence[JsonDict], number: int, target: str) -> str:
    """Describe what a node's bridge does at a hop; "" if a later hop shows where it forwards."""
    hop = hops[number]
    kind, node, out = hop["kind"], _node_of(hop), hop["direction"] == "out"
    here = [entry["kind"] if entry["place"] == hop["place"] else "" for entry in hops]
    earlier, later = here[:number], here[number + 1 :]
    if "bridge" in later and "vtep" not in earlier:
        return ""
    if "bridge" in later or (kind == "bridge" and not out):
        say = f"The destination is {node} itself, so the bridge delivers the frame locally."
    elif "vtep" in later:
        say = f"{target} is on another node, so the bridge forwards the frame to the VTEP."
    elif not later and not (out and kind == "cable"):
        say = f"The frame reaches the bridge of {node}. No later interface captured it."
    else:
        say = f"The bridge forwards the frame to the veth interface of {target}."
    return f"{node} itself sends the packet. {say}" if out and not earlier else say


def _tunnelling(hop: JsonDict, target: str) -> str:
    """Describe a hop at a VTEP or on the underlay."""
    node, outer, out = _node_of(hop), hop["outer"], hop["direction"] == "out"
    if hop["kind"] == "vtep" and out:
        return (
            f"The VTEP (VXLAN tunnel endpoint) looks up the MAC address of {target} in its "
            "forwarding database, which gives the address of the remote node."
        )
    if hop["kind"] == "vtep":
        return (
            "Decapsulation: the VTEP has removed the outer headers. The inner frame is unchanged."
        )
    if outer is None:
        return f"The packet {'leaves' if out else 'reaches'} {node} as it is, in no tunnel."
    if out:
        return (
            f"Encapsulation: the VTEP has put the whole frame into a UDP packet for "
            f"{outer['ip']['dst']}, port {outer['l4']['dst_port']}. "
            f"VNI {outer['vni']} identifies the overlay network."
        )
    return f"The underlay delivers the packet to {node}, using only the outer headers."


def _encryption_steps(
    before: JsonDict, hop: JsonDict, flow: JsonDict, *, lost: bool
) -> Iterator[JsonDict]:
    node = _node_of(hop)
    station = _station(node, _SEAL if hop["interface"] == _SEAL else "IPsec", "seal")
    if hop["direction"] == "out":
        yield _step(station, hop, _encrypting(hop, "by a process"), flow, lost=lost)
        return
    if before["kind"] != "seal":
        # Encryption happens inside the kernel, so no interface sees the plaintext packet.
        say = f"{_encrypting(hop, 'by the kernel')} No capture can see this step."
        yield _step(_station(before["place"]["name"], "IPsec", "seal"), hop, say, flow)
    say = f"{node} has decrypted it and verified its integrity."
    yield _step(station, hop, say, flow, lost=lost)


def _port_steps(
    hop: JsonDict, flow: JsonDict, names: Mapping[str, str], *, lost: bool
) -> Iterator[JsonDict]:
    """Yield the steps at the client of the routing mesh and at the published port."""
    node, sides = hop["place"]["name"], [ends(hop)[:2], ends(hop)[2:]]
    (source, _), (address, number) = sides[::-1] if flow["is_reply"] else sides
    port = _station(node, f"port {number}", "port")
    if flow["is_reply"]:
        say = f"The reply leaves from {address}:{number}, as if {node} had served the request."
        if len(flow["hops"]) == 1 and "RST" in flow["tcp_flags"]:
            say = f"{node} itself resets the connection. No reply of a task was captured."
        yield _step(port, hop, say, flow, lost=lost)
        return
    client = {
        "owner": node if hop["is_local"] else address_name(source, names),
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


def short_name(name: str) -> str:
    """Return a task's name without its ID, such as `web.1`."""
    slot, _, identifier = name.rpartition(".")
    return slot if len(identifier) == 25 else name


def address_name(address: str, names: Mapping[str, str]) -> str:
    return short_name(names.get(address, "")) or address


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
    sentences, task = [], address_name(target, names)
    if before["kind"] == "port":
        sentences.append(
            f"DNAT replaces the published {old_target}:{old_port} with {target}:{port}, "
            f"of the task {task}."
        )
    elif target != old_target and old_target not in virtual:
        sentences.append(f"DNAT replaces the destination {old_target} with {target}.")
    elif target != old_target:
        sentences.append(
            f"DNAT replaces the virtual IP of {address_name(old_target, names)}, {old_target}, "
            f"with the address of its task {task}."
        )
    if ends(before)[:2] != ends(after)[:2]:
        sentences.append(
            f"SNAT makes {address_name(source, names)} the source, so that the reply returns "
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
