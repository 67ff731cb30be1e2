"""The request view's state: a path from pod to pod, through a Service, Gateway or Ingress.

A *leg* is one connection, such as client to nginx or nginx to its backend. A *step* is the
request's packet at one point of a leg.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from labkit.base.kubeapi.endpoint_slices import endpoints_in, group_by_service
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import Json, JsonDict
from labkit.client.diagnosis.kube_facts import Cluster
from labkit.views.common.packet_ends import ends, reply_ends

_REQUEST = re.compile(r"(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) (/|\*|http)")
_Addresses = tuple[str, int, str, int]
_NODE, _RULE = "node", "rule"


class PathPoint(NamedTuple):
    """The packet at one point of its path. `said` is its caption."""

    owner: str
    """A pod or a node."""
    kind: str
    """`pod`, `node`, `rule` (where the destination is rewritten) or `route` (a Gateway's proxy).
    `client` is a sender, and `unseen` a destination, at which the packet was not captured.
    """
    node: str
    source: str
    target: str
    said: str
    at_ns: int
    route: str = ""
    """At a Gateway's proxy, the HTTPRoute that it follows."""


class Outcome(NamedTuple):
    """What became of a request. `cause` is a diagnosis of the cluster's current state."""

    text: str = ""
    has_failed: bool = False
    cause: str = ""


class Endpoint(NamedTuple):
    """A pod behind a Service, with the number of captured requests that reached it."""

    name: str
    address: str
    node: str
    is_ready: bool
    requests: int


def endpoints_of(
    legs: Sequence[JsonDict],
    flows: Sequence[JsonDict],
    endpoints: Sequence[Json],
    services: Mapping[str, str],
) -> list[Endpoint]:
    """Return the current endpoints of the Service whose pod received the last of `legs`.

    `endpoints` holds all EndpointSlices. A proxy or a NodePort does not name the Service;
    then it is the first that has this pod.
    """
    addressed = services.get(legs[-1]["hops"][0]["headers"]["ip"]["dst"])
    received = Counter(_hosts(request)[1] for request in _requests(flows) if _is_received(request))
    candidates = {}
    for key, slices in group_by_service(endpoints).items():
        members = {
            member.address: Endpoint(
                member.pod or member.address,
                member.address,
                member.node,
                member.is_ready,
                received[member.address],
            )
            for member in endpoints_in(slices)
        }
        if key == addressed or (addressed is None and _hosts(legs[-1])[1] in members):
            candidates[key] = sorted(members.values())
    return next(iter(candidates.values()), [])


def services_at(services: Sequence[Json]) -> dict[str, str]:
    """Return the `namespace/name` of each Service, by its addresses."""
    by_address = {}
    for service in services:
        metadata, spec = service["metadata"], service["spec"]
        balancer = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        for address in (*(spec.get("clusterIPs") or ()), *(item.get("ip") for item in balancer)):
            if address and address != "None":
                by_address[address] = f"{metadata['namespace']}/{metadata['name']}"
    return by_address


# -- which packets ----------------------------------------------------------------------------


def legs_of(
    flows: Sequence[JsonDict], pods: set[str], gateways: Collection[str] = ()
) -> list[JsonDict]:
    """Return the newest request to one of `pods`, preceded by the requests that it proxies.

    `pods` may include their Service's addresses. At the `address:port` of one of `gateways`, a
    route may have rewritten the path.
    """
    requests = _requests(flows)
    legs = [
        request
        for request in requests
        if not pods or _hosts(request)[1] in pods or ends(request["hops"][0])[2] in pods
    ][-1:]
    if not legs or not _is_http(legs[0]):
        return legs
    requests = list(filter(_is_http, requests))
    while True:
        first = legs[0]
        earlier = [
            request
            for request in requests
            if request["started_ns"] < first["started_ns"]
            and _hosts(request)[1] == _hosts(first)[0]
            and (
                request["payload"]["opening"] == first["payload"]["opening"]
                or receiver_of(request) in gateways
            )
        ]
        if not earlier or len(legs) > 3:
            return legs
        legs.insert(0, earlier[-1])


def own_legs(flows: Sequence[JsonDict], sent: Json) -> list[JsonDict]:
    """Return the request that the view has sent, followed by what a proxy made of it."""
    requests = _requests(flows, sent["port"])
    legs = [flow for flow in requests if ends(flow["hops"][0])[1] == sent["port"]][-1:]
    for flow in requests if legs and sent["host"] else ():
        is_later = flow["started_ns"] > legs[0]["started_ns"]
        if is_later and _hosts(flow)[0] == _hosts(legs[0])[1]:
            return [*legs, flow]
    return legs


def _requests(flows: Sequence[JsonDict], own_port: int = 0) -> list[JsonDict]:
    """Return the HTTP requests, and the opening packet of every other connection apart from DNS."""
    requests = []
    openings: dict[_Addresses, JsonDict] = {}
    replies = set()
    for flow in filter(_has_ports, flows):
        key = ends(flow["hops"][0])
        is_datagram = flow["protocol"] == "UDP" and key not in replies
        replies.add(reply_ends(flow["hops"][-1]))
        if _is_probe(flow) and key[1] != own_port:
            continue
        if _is_http(flow):
            openings.pop(key, None)
            requests.append(flow)
        elif is_datagram or flow.get("tcp_flags") == ["SYN"]:
            openings[key] = flow  # a retransmission replaces the earlier attempt
    return sorted([*requests, *openings.values()], key=lambda flow: flow["started_ns"])


def _is_http(flow: Json) -> bool:
    return bool(_REQUEST.match(flow["payload"]["opening"] or ""))


def _has_ports(flow: Json) -> bool:
    return "dst_port" in flow["hops"][0]["headers"].get("l4", {})


def title_of(request: Json) -> str:
    """Return an HTTP request's first line, or the protocol and port of any other."""
    if _is_http(request):
        return str(request["payload"]["opening"])
    kind = "a UDP datagram" if request["protocol"] == "UDP" else "a TCP connection"
    return f"{kind} to port {ends(request['hops'][0])[3]}"


def outcome_of(request: Json, flows: Sequence[JsonDict]) -> Outcome:
    """Return how the captured packets answered a request."""
    expected = set(map(reply_ends, request["hops"]))
    replies = [
        flow
        for flow in filter(_has_ports, flows)
        if flow["started_ns"] > request["started_ns"] and ends(flow["hops"][0]) in expected
    ]
    for reply in replies:
        if "RST" in reply.get("tcp_flags", ()):
            return Outcome(
                f"The connection was {'reset' if _is_http(request) else 'refused'}.", True
            )
        if not reply["arrived"]:
            return Outcome(f"The reply was lost after {reply['lost_at']}.", True)
        if not _is_http(request):
            is_datagram = request["protocol"] == "UDP"
            return Outcome("It was answered." if is_datagram else "The connection was accepted.")
        if status := re.match(r"HTTP/\S+ (\d).*", reply["payload"]["opening"]):
            return Outcome(f"The reply is {status[0]}.", status[1] in "45")
        if reply["payload"].get("bytes"):
            return Outcome("It was answered, in another protocol than HTTP.")
        if "FIN" in reply.get("tcp_flags", ()):
            return Outcome("The server accepted the connection, and closed it without a reply.")
    if not replies and request["answer"] is not None:  # by an ICMP error
        return Outcome(f"It was rejected. {request['why']}.", True)
    # A datagram needs no reply, and a response may follow the end of the capture.
    needs_reply = request.get("tcp_flags") == ["SYN"]
    return Outcome("No reply was captured.", needs_reply or not _is_received(request))


def _is_received(request: Json) -> bool:
    last = request["hops"][-1]
    return bool(last["place"]["kind"] != "host" and last["direction"] == "in")


def _hosts(flow: Mapping[str, Any]) -> tuple[str, str]:
    """Return a flow's source address and final destination address."""
    hops = flow["hops"]
    return hops[0]["headers"]["ip"]["src"], hops[-1]["headers"]["ip"]["dst"]


def receiver_of(flow: Mapping[str, Any]) -> str:
    """Return the `address:port` at which a flow arrived."""
    return f"{_hosts(flow)[1]}:{flow['hops'][-1]['headers']['l4']['dst_port']}"


def _is_probe(flow: Mapping[str, Any]) -> bool:
    """Return whether a flow is a kubelet probe: from the node to a pod, without NAT."""
    first = flow["hops"][0]
    is_rewritten = any(
        change["field"] == "ip.dst" for hop in flow["hops"] for change in hop["changes"]
    )
    return (
        first["place"]["kind"] == "host"
        and first["direction"] != "in"
        and (len(flow["hops"]) < 3 and not is_rewritten)
    )


# -- its path ---------------------------------------------------------------------------------


def steps_of(
    legs: Sequence[JsonDict], services: Mapping[str, str], names: Mapping[str, str]
) -> list[PathPoint]:
    """Return the steps of all legs. A node appears once, as its rules if they chose the pod."""
    steps: list[PathPoint] = []
    for number, leg in enumerate(legs):
        for step in _leg(leg, services, names, is_first=not number):
            last = steps[-1] if steps else None
            if last is not None and last.node == step.node:
                if last.kind == step.kind == "pod" and last.owner == step.owner:
                    steps.pop()  # a proxy: merge its receive and send steps
                elif last.kind == _NODE and step.kind == _RULE:
                    steps.pop()
                elif last.kind in (_NODE, _RULE) and step.kind == _NODE:
                    continue
            steps.append(step)
    if not _is_received(legs[-1]):
        end, address = steps[-1], _hosts(legs[-1])[1]
        if end.kind == _NODE and legs[-1]["hops"][-1]["direction"] == "in":
            steps[-1] = end._replace(said=f"{end.node} receives the packet.")
        caption = f"It was last seen on {end.node}."
        steps.append(
            end._replace(owner=names.get(address, address), kind="unseen", node="", said=caption)
        )
    return steps


def _leg(
    leg: JsonDict, services: Mapping[str, str], names: Mapping[str, str], *, is_first: bool
) -> Iterator[PathPoint]:
    opening = title_of(leg)
    before = ""
    for hop in leg["hops"]:
        ip, ports = hop["headers"]["ip"], hop["headers"]["l4"]
        source, target = f"{ip['src']}:{ports['src_port']}", f"{ip['dst']}:{ports['dst_port']}"
        node, _, pod = hop["place"]["name"].partition("/")
        destination = names.get(ip["dst"], ip["dst"])
        if before and before != target:
            service = services.get(before.rpartition(":")[0], "")
            what = f"stands for Service {service}" if service else "is a port of this node"
            caption = (
                f"{before} {what}. A rule on {node} replaces it with the address of "
                f"{destination} (DNAT)."
            )
            if ip["src"] != _hosts(leg)[0]:
                caption += f" SNAT makes {ip['src']} the source."
            yield PathPoint(
                service or f"port {before.rpartition(':')[2]}",
                _RULE,
                node,
                source,
                target,
                caption,
                hop["at_ns"],
            )
        if hop["place"]["kind"] == "host":
            caption = f"{node} forwards the packet to {destination}."
            if not before and hop["direction"] == "out":
                caption = f"{node} sends to {destination}: {opening}"
            elif not before:
                client = names.get(ip["src"], ip["src"])
                caption = f"A client ({client}) sends to {target}: {opening}"
                yield PathPoint(client, "client", "", source, target, caption, hop["at_ns"])
                caption = f"It enters at {node}, addressed to {destination}: {opening}"
            yield PathPoint(node, _NODE, node, source, target, caption, hop["at_ns"])
        elif hop["direction"] == "in":
            caption = f"{pod} receives the request."
            yield PathPoint(pod, "pod", node, source, target, caption, hop["at_ns"])
        else:
            service = services.get(ip["dst"], "")
            receiver = f"the address of Service {service}" if service else destination
            caption = f"{pod} sends to {receiver}: {opening}"
            if not is_first:
                caption = (
                    f"{pod} reads the host and path, and proxies the request to {destination}."
                )
            yield PathPoint(pod, "pod", node, source, target, caption, hop["at_ns"])
        before = target


# -- what is missing --------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class MissingLink:
    """What the picture of a Service without endpoints shows."""

    selector: str
    pods: list[str]
    """The Pods that it selects."""
    near: list[str]
    """The labels of its namespace's Pods that have one of the selector's keys."""


def missing_link(cluster: Cluster, service: Json) -> MissingLink:
    """Return what a Service without endpoints selects, and what it could select."""
    selector, near = service["spec"].get("selector") or {}, set[str]()
    for pod in cluster.all("pods", service["metadata"]["namespace"]):
        near |= {f"{key}={value}" for key, value in labels_of(pod).items() if key in selector}
    return MissingLink(
        selector=",".join(f"{key}={value}" for key, value in selector.items()),
        pods=[pod["metadata"]["name"] for pod in cluster.pods_of(service)],
        near=sorted(near),
    )
