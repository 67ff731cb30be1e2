"""The packets view's state: the list of packets and the selected packet's path.

A *station* is a point on the path, from left to right. A *step* is the packet at a station, with
its headers there. The reply passes the same stations in reverse.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from shlex import quote
from typing import Any

from labkit.base.errors import NotFound
from labkit.base.types import JsonDict
from labkit.views.common.packet_ends import ends, reply_ends

_LAB_HOST = "lab host"
_LISTED_MAX = 300
FIELDS = (("mac", "Ethernet"), ("source", "from"), ("target", "to"), ("ttl", "TTL"))
"""The columns of headers: key and title."""


def packets_state(data: Mapping[str, Any], chosen: int | None = None) -> JsonDict:
    """Build the view state from the response of GET /v1/captures/ID/flows."""
    flows = data["flows"]
    host, request = data.get("host", _LAB_HOST), data.get("request")
    names = {**_names(data["places"], host), **data["names"]}
    by_id = {flow["id"]: flow for flow in flows}
    own = _own_flows(flows, request) if request else []
    if chosen not in by_id:
        chosen = own[0]["id"] if own else default_flow_id(flows)
    total = flows[-1]["id"] + 1 if flows else 0
    first = flows[0]["started_ns"] if flows else 0
    facts = [f"{total} packet{'' if total == 1 else 's'}"]
    if data["filter"]:
        facts.append(f"filter: {data['filter']}")
    if request:
        openings = [flow["payload"]["opening"] for flow in own]
        facts += ["request sent by this view", *(text for text in openings if text[:5] == "HTTP/")]
    else:
        facts.append("recording" if data["running"] else f"ended: {data['why_ended']}")
    if data["dropped"]:
        facts.append(f"{data['dropped']} were dropped by the capture")
    listed = flows[-_LISTED_MAX:]
    if chosen is not None and by_id[chosen] not in listed:
        listed = [by_id[chosen], *listed]
    whose = "everything in the lab" if data["target"] == "host" else data["target"]
    return {
        "id": data["id"],
        "target": data["target"],
        "title": f"Packets of {whose}",
        "facts": facts,
        "is_sent": bool(request),
        "running": data["running"],
        "packets": [_listed(flow, first) for flow in listed],
        "more": total - len(listed),
        "chosen": chosen,
        "journey": None if chosen is None else _journey(by_id, by_id[chosen], names, host),
        "error": "",
    }


def _own_flows(flows: Sequence[JsonDict], request: Mapping[str, Any]) -> list[JsonDict]:
    """Return the packets of the view's own connection or ping, in both directions."""
    if request["port"] is None:
        return [flow for flow in flows if flow["protocol"] == "ICMP"]
    return [
        flow
        for flow in flows
        if request["port"] in flow["hops"][0]["headers"].get("l4", {}).values()
    ]


def _names(places: Sequence[Mapping[str, Any]], host: str) -> dict[str, str]:
    """Return display names for the lab host's addresses."""
    hosts = (place for place in places if place["kind"] == "host")
    return {address: host for place in hosts for address in place["addresses"]}


def default_flow_id(flows: Sequence[Mapping[str, Any]]) -> int | None:
    """Return the ID of the most instructive packet: a lost one, or else a rewritten one."""

    def worth(flow: Mapping[str, Any]) -> int:
        if flow["protocol"] in ("ICMPv6", "IPv6"):
            return 0 if flow["answer"] is None else 2
        if not flow["arrived"]:
            return 6
        if flow["answer_to"] is not None or flow["protocol"] == "ARP":
            return 1
        if _is_rewritten(flow):
            return 5
        return 4 if len(flow["hops"]) > 2 else 3

    best = max(flows, key=lambda flow: (worth(flow), -flow["id"]), default=None)
    return None if best is None else int(best["id"])


def _is_rewritten(flow: Mapping[str, Any]) -> bool:
    return any(
        change["field"] in ("ip.src", "ip.dst") for hop in flow["hops"] for change in hop["changes"]
    )


def _listed(flow: Mapping[str, Any], first_ns: int) -> JsonDict:
    mark = "lost" if not flow["arrived"] else "rewritten" if _is_rewritten(flow) else ""
    return {
        "id": flow["id"],
        "time": f"{(flow['started_ns'] - first_ns) / 1e9:.6f}",
        "summary": flow["summary"],
        "mark": mark,
        "hops": len(flow["hops"]),
    }


# -- one packet's way -----------------------------------------------------------------------------


def _journey(
    by_id: Mapping[int, Mapping[str, Any]],
    flow: Mapping[str, Any],
    names: Mapping[str, str],
    host: str,
) -> JsonDict:
    answer = by_id.get(flow["answer"])
    steps = _steps(_trim_arp_broadcast(flow, answer), names)
    stations = [step.pop("station") for step in steps]
    for number, step in enumerate(steps):
        step["at"] = number
        step["way"] = "there"
    if answer is not None:
        steps += _way_back(_steps(answer, names), stations)
        _restore_local_addresses(steps, flow, answer)
    _mark_changes(steps)
    if host != _LAB_HOST:
        for station in stations:
            station["owner"] = host if station["group"] == "host" else station["owner"]
        for step in steps:
            step["say"] = step["say"].replace(_LAB_HOST, f"node {host}")
    return {
        "id": flow["id"],
        "summary": flow["summary"],
        "answer": "" if answer is None else answer["summary"],
        "stations": [*stations, *_never_reached(flow, names)],
        "steps": steps,
        "lost": not flow["arrived"],
        "has_caveat": bool(flow["why"]),
        "outcome": _outcome(flow, answer),
        "duration": _micros(flow["duration_ns"]),
    }


def _restore_local_addresses(
    steps: Sequence[JsonDict], flow: Mapping[str, Any], answer: Mapping[str, Any]
) -> None:
    """End the reply to a translated packet of the host with the addresses that the host used."""
    last = answer["hops"][-1]
    if flow["hops"][0]["kind"] != "made" or not answer["arrived"] or answer.get("unobserved"):
        return
    if last["kind"] != "bridge" or ends(last) != reply_ends(flow["hops"][-1]):
        return
    sent, received = steps[0]["headers"], steps[-1]["headers"]
    for end, opposite in (("source", "target"), ("target", "source")):
        received |= {end: sent[opposite], f"{end}_name": sent[f"{opposite}_name"]}
    steps[-1]["say"] = "It is for the lab host itself, and connection tracking reverses the NAT."
    steps[-1]["rules"].append(
        {
            "chain": "conntrack",
            "text": "the request’s addresses, reversed",
            "verdict": "",
            "meaning": "no capture can see this step",
        }
    )


def _trim_arp_broadcast(
    flow: Mapping[str, Any], answer: Mapping[str, Any] | None
) -> Mapping[str, Any]:
    """Reduce a broadcast ARP request to its path to the responder."""
    if flow["protocol"] != "ARP" or flow["answer_to"] is not None:
        return flow
    responder = "" if answer is None else answer["hops"][0]["place"]["name"]
    requester = flow["hops"][0]["place"]["name"]
    hops = [hop for hop in flow["hops"] if hop["container"] in ("", requester, responder)]
    if answer is not None and answer["hops"][0]["place"]["kind"] == "container":
        hops = [hop for hop in hops if hop["kind"] != "bridge"]
    return {**flow, "hops": hops or flow["hops"]}


def _never_reached(flow: Mapping[str, Any], names: Mapping[str, str]) -> list[JsonDict]:
    """Return the destination station of a lost packet."""
    ip = flow["hops"][-1]["headers"].get("ip")
    if flow["arrived"] or ip is None:
        return []
    return [
        {"owner": names.get(ip["dst"], "unknown"), "group": "ghost", "name": ip["dst"],
         "kind": "ghost"}
    ]  # fmt: skip


def _micros(nanoseconds: int) -> str:
    return (
        f"{nanoseconds / 1000:.0f} µs" if nanoseconds < 10**7 else f"{nanoseconds / 10**6:.0f} ms"
    )


def _outcome(flow: Mapping[str, Any], answer: Mapping[str, Any] | None) -> str:
    """Describe the packet's outcome in a sentence or two."""
    if not flow["arrived"] and flow["protocol"] == "ARP":
        return f"No reply: {flow['why']}."
    if not flow["arrived"]:
        lost = f"Lost at {flow['lost_at']}"
        rule = flow["dropped_by"]
        if rule is not None:
            return f"{lost}: {flow['why']}. The rule, in chain {rule['chain']}: {rule['rule']}"
        return f"{lost}: {flow['why']}." if flow["why"] else f"{lost}; nothing more is known of it."
    if flow.get("unobserved"):
        return f"Last seen at {flow['hops'][-1]['where']}; {flow['why']}."
    arrival = f"Arrived after {_micros(flow['duration_ns'])}"
    if flow["why"]:
        return f"{arrival}, but {flow['why']}."
    if answer is not None:
        lost = "" if answer["arrived"] else ", and that answer was lost on its way back"
        return f"{arrival}, and was answered{lost}."
    last = flow["hops"][-1]
    return f"{arrival}." if last["kind"] != "outside" else "Left the lab; nothing came back (yet)."


def _steps(flow: Mapping[str, Any], names: Mapping[str, str]) -> list[JsonDict]:
    """Return the steps at each interface, with bridge and routing steps in between."""
    hops = flow["hops"]
    if all(hop["network"] == "underlay" and hop["kind"] == "cable" for hop in hops):
        return _underlay_steps(flow, names)
    steps: list[JsonDict] = []
    is_decided = False
    for number, hop in enumerate(hops):
        before = hops[number - 1] if number else None
        if before is not None and before["kind"] == hop["kind"] == "cable":
            steps.append(_switch(before, hop, names))
        is_host = hop["place"]["kind"] == "host"
        if before is None and is_host and hop["direction"] in ("out", "made"):
            station = {"owner": "lab host", "group": "host", "name": "itself", "kind": "host"}
            steps.append(_step(station, hop, "The lab host itself sends it.", names))
            is_decided = True
        if hop["kind"] == "made":
            steps.append(_host(flow, hop, hops[number + 1], names))
            continue
        if (
            is_host and not is_decided and hop["direction"] == "out" and hop["kind"] != "cable"
            and before is not None
        ):  # fmt: skip
            steps.append(_host(flow, before, hop, names))
            is_decided = True
        steps.append(_interface_step(hop, names))
    last = hops[-1]
    ends_at_host = last["place"]["kind"] == "host" and last["direction"] == "in"
    if last["kind"] == "cable" and not flow["rules"]:
        ends_at_host = False  # nothing shows that the bridge passed it to the host
    if ends_at_host and not is_decided and "ip" in last["headers"]:
        steps.append(_host(flow, last, None, names))
    if not flow["arrived"]:
        steps[-1]["lost"] = True
    return steps


def _underlay_steps(flow: Mapping[str, Any], names: Mapping[str, str]) -> list[JsonDict]:
    """Return the steps on the links to the nodes, where a tunnel's outer headers count."""
    steps = []
    for hop in flow["hops"]:
        node, outer, is_sent = hop["container"], hop["outer"], hop["direction"] == "in"
        if outer is None:
            say = f"{node} {'sends it over' if is_sent else 'receives it from'} the underlay."
        elif is_sent:
            inner = _headers(hop["headers"], names)
            ends = f" from {inner['source']} to {inner['target']}" if inner["source"] else ""
            say = (
                f"{node} sends a UDP packet to port {outer['l4']['dst_port']} of "
                f"{names.get(outer['ip']['dst'], outer['ip']['dst'])}. Inside it, after a VXLAN "
                f"header with VNI {outer['vni']}, is the frame{ends}."
            )
        else:
            say = f"The underlay delivers it to {node}, using only the outer headers."
        station = {"owner": node, "group": "node", "name": "link to the underlay", "kind": "cable"}
        steps.append(_step(station, {**hop, "headers": outer or hop["headers"]}, say, names))
    steps[-1]["lost"] = not flow["arrived"]
    return steps


def _step(
    station: JsonDict, hop: Mapping[str, Any], say: str, names: Mapping[str, str]
) -> JsonDict:
    return {
        "station": station, "say": say, "headers": _headers(hop["headers"], names),
        "rules": [], "lost": False,
    }  # fmt: skip


def _headers(headers: Mapping[str, Any], names: Mapping[str, str]) -> JsonDict:
    """Format the headers for the view's columns."""
    ip, ports, link = headers.get("ip"), headers.get("l4", {}), headers.get("eth")

    def end(name: str) -> str:
        if ip is None:
            return ""
        port = ports.get(f"{name}_port")
        address = str(ip[name])
        if port is None:
            return address
        return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"

    return {
        "mac": f"{link['src']} → {link['dst']}" if link else "",
        "source": end("src"),
        "target": end("dst"),
        "source_name": names.get(ip["src"], "") if ip else "",
        "target_name": names.get(ip["dst"], "") if ip else "",
        "ttl": str(ip["ttl"]) if ip else "",
    }


def _interface_step(hop: Mapping[str, Any], names: Mapping[str, str]) -> JsonDict:
    """Return the step of the packet at an interface."""
    interface, out = hop["interface"], hop["direction"] == "out"
    match hop["kind"]:
        case "own":
            owner = hop["place"]["name"]
            station = {"owner": owner, "group": "container", "name": interface, "kind": "own"}
            if interface == "lo":
                say = f"It never leaves {owner}: lo leads back to the container itself."
            else:
                say = f"{owner} {'sends it by' if out else 'receives it at'} its {interface}."
        case "cable":
            station = {"owner": "lab host", "group": "host", "name": interface, "kind": "cable"}
            say = (
                f"It enters the veth pair to {hop['container']}."
                if out
                else f"The other end of {hop['container']}'s veth pair is on the lab host."
            )
        case "bridge":
            name = _bridge(hop["network"])
            station = {"owner": "lab host", "group": "host", "name": name, "kind": "bridge"}
            is_for_all = hop["headers"].get("eth", {}).get("dst") == "ff:ff:ff:ff:ff:ff"
            say = (
                f"Every container on the network {hop['network']} gets it, and the host too."
                if is_for_all
                else f"On the network {hop['network']} it needs the MAC addresses of that link."
                if out
                else f"It is addressed to {name} itself, the gateway: the host receives it."
            )
        case _:
            station = {"owner": "lab host", "group": "host", "name": interface, "kind": "outside"}
            say = "It leaves the lab." if out else "It comes from outside the lab."
    return _step(station, hop, say, names)


def _bridge(network: str) -> str:
    return "docker0" if network == "bridge" else f"bridge {network}"


def _switch(
    before: Mapping[str, Any], hop: Mapping[str, Any], names: Mapping[str, str]
) -> JsonDict:
    name = before["network"] or hop["network"] or "unknown"
    station = {"owner": "lab host", "group": "host", "name": _bridge(name), "kind": "switch"}
    say = (
        "A bridge is a switch: it forwards the packet to the port of that MAC "
        "address. Nothing is rewritten, and no rule applies."
    )
    return _step(station, hop, say, names)


def _host(
    flow: Mapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any] | None,
    names: Mapping[str, str],
) -> JsonDict:  # fmt: skip
    """Return the step of the host's rules and routing between two interfaces."""
    station = {"owner": "lab host", "group": "host", "name": "rules, routes", "kind": "host"}
    if after is None:
        return _step(station, before, _ending(flow), names) | {"rules": _rules(flow, ())}
    rewrites = [
        change
        for change in after["changes"]
        if change["field"].startswith(("ip.", "l4.")) and change["field"] != "ip.ttl"
    ]
    say = _routing(rewrites) if flow["dropped_by"] is None else _ending(flow)
    step = _step(station, after if rewrites else before, say, names)
    arriving = _headers(before["headers"], names)
    step["headers"] |= {"mac": arriving["mac"], "ttl": arriving["ttl"]}  # they change on egress
    return step | {"rules": _rules(flow, rewrites)}


def _ending(flow: Mapping[str, Any]) -> str:
    """Describe what happens to a packet that is not seen to leave the host."""
    if flow["dropped_by"] is not None:
        return f"It stops here: {flow['why']}."
    if not flow["arrived"]:
        return f"It stops here: {flow['why'] or 'nothing more is seen of it'}."
    if flow.get("unobserved"):
        return "What happens to it here is unknown: no later interface captured it."
    return "It is for the lab host itself."


def _routing(rewrites: Sequence[JsonDict]) -> str:
    if not rewrites:
        return "The host looks up the route and forwards it."
    # A field is named like ip.dst or l4.src_port.
    causes = {change["field"].partition(".")[2][:3]: change["by"] for change in rewrites}
    ordered = [causes[end] for end in ("dst", "src") if end in causes]
    return f"The host routes it and rewrites it: {'; '.join(ordered)}."


def _rules(flow: Mapping[str, Any], rewrites: Sequence[JsonDict]) -> list[JsonDict]:
    """Return the firewall's rules that the packet matched, and those that conntrack remembers."""
    rules = [
        {
            "chain": rule["chain"],
            "text": rule["rule"],
            "verdict": rule["verdict"],
            "meaning": rule["meaning"],
        }
        for rule in flow["rules"]
        if rule["kind"] == "rule"
    ]
    remembered = [
        change["rule"] for change in rewrites if change["rule"] and "conntrack" in change["by"]
    ]
    return rules + [
        {"chain": "conntrack", "text": text, "verdict": "", "meaning": "remembered"}
        for text in dict.fromkeys(remembered)
    ]


def _way_back(steps: list[JsonDict], stations: Sequence[Mapping[str, Any]]) -> list[JsonDict]:
    """Map the reply's steps to the same stations, from right to left."""
    at = len(stations) - 1
    for step in steps:
        station = step.pop("station")
        matched = next(
            (
                index
                for index in range(at, -1, -1)
                if stations[index]["name"] == station["name"]
                and stations[index]["owner"] == station["owner"]
            ),
            at,
        )
        at = matched
        step["at"], step["way"] = at, "back"
    return steps


def _mark_changes(steps: Sequence[JsonDict]) -> None:
    """Name the headers that differ from the step before, with their old values."""
    for before, step in zip([None, *steps[:-1]], steps, strict=True):
        step["changed"] = {}
        if before is None or before["way"] != step["way"]:
            continue
        step["changed"] = {
            key: before["headers"][key]
            for key, _ in FIELDS
            if before["headers"][key] and step["headers"][key] != before["headers"][key]
        }


def newest(captures: Sequence[Mapping[str, Any]], word: str) -> str | None:
    """Return the newest single-host capture whose ID or target is `word` (any, if empty)."""
    capture_ids = []
    for capture in captures:
        # An earlier request of a view could show a success that no longer happens.
        names = () if capture.get("request") else ("", capture["target"])
        if not capture["nodes"] and word in (capture["id"], *names):
            capture_ids.append(capture["id"])
    return capture_ids[-1] if capture_ids else None


def no_capture_error(word: str) -> NotFound:
    """Return the error for when no capture exists and none can be started."""
    container = quote(word or "web")
    return NotFound(
        f"no packets of {word} are recorded yet" if word else "no packets are recorded yet",
        hint=f"%lab capture {container} -- docker exec {container} ping -c 1 8.8.8.8",
    )
