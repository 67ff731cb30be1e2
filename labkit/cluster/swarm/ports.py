"""Published ports of services: in host mode the node's own, in ingress mode one for the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from labkit.base.types import Json
from labkit.cluster.control import View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm.objects import EMPTY, Claim, Service, key_of

FREE = range(30000, 32768)
"""The range from which unspecified ingress ports are allocated."""


class Published(NamedTuple):
    """A service's `endpoint`, and the port allocations that change with it."""

    endpoint: Json
    writes: list[Write]
    taken: tuple[Json, ...]
    """Ports that another service has; they are not in `endpoint`."""


def is_ingress(port: Json) -> bool:
    """Return whether a port is published on every node through the routing mesh."""
    return (port.get("PublishMode") or "ingress") == "ingress"


def host_ports(endpoint_spec: Json) -> tuple[Json, ...]:
    """Return the ports that a task publishes in host mode."""
    return tuple(port for port in endpoint_spec.get("Ports") or () if not is_ingress(port))


def publish(view: View, service: Service) -> Published:
    """Allocate the ports in a service's spec, and release those that are no longer in it."""
    spec = service.spec.get("EndpointSpec") or EMPTY
    owner = key_of(service)
    owned = {stored.value.id: stored for stored in _claims(view) if stored.value.owner == owner}
    retained: set[str] = set()
    ports: list[Json] = []
    writes: list[Write] = []
    taken: list[Json] = []
    for port in spec.get("Ports") or ():
        if not is_ingress(port):
            ports.append(port)
            continue
        claim = next(_candidates(view, service, port, owner, retained), None)
        if claim is None:
            taken.append(port)
            continue
        retained.add(claim.id)
        if claim.id not in owned:
            writes.append(Write(key_of(claim), claim, NEW))
        ports.append({**port, "PublishedPort": int(claim.id.rpartition(":")[2])})
    writes += [
        Write(stored.key, None, stored.revision)
        for name, stored in owned.items()
        if name not in retained
    ]
    endpoint: dict[str, Any] = {"Spec": spec or {"Mode": "vip"}}
    if ports:
        endpoint["Ports"] = ports
    # The allocator changes these. Without them, even for a moment, the nodes would remove them.
    if virtual_ips := service.endpoint.get("VirtualIPs"):
        endpoint["VirtualIPs"] = virtual_ips
    return Published(endpoint, writes, tuple(taken))


def _claims(view: View) -> Iterable[Any]:
    return view.every("claims", "claims/port:")


def _candidates(
    view: View, service: Service, port: Json, owner: str, retained: set[str]
) -> Iterator[Claim]:
    """Yield the claims that this port could use, in order of preference."""
    protocol = port.get("Protocol") or "tcp"
    if port.get("PublishedPort"):
        numbers: Iterable[int] = (port["PublishedPort"],)
    else:
        before = [
            current["PublishedPort"]
            for current in service.endpoint.get("Ports") or ()
            if (current.get("Protocol") or "tcp", current.get("TargetPort"))
            == (protocol, port.get("TargetPort"))
        ]
        numbers = (*before, *FREE)
    for number in numbers:
        claim = Claim(f"port:{protocol}:{number}", owner)
        existing: Claim | None = view.value(key_of(claim))
        if claim.id not in retained and (existing is None or existing.owner == owner):
            yield claim
