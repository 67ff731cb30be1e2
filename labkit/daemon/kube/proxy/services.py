"""Translation of Services and EndpointSlices to one node's frontends and backends."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from labkit.base.kubeapi.endpoint_slices import (
    SLICES,
    SliceEndpoint,
    endpoints_at_port,
    endpoints_in,
    group_by_service,
)
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import Json
from labkit.cluster.kube.controllers.load_balancer import nodes_of
from labkit.cluster.kube.ingress.manifests import UNUSED
from labkit.daemon.kube.proxy.sanitize import is_valid_port
from labkit.host.network.firewall.services import Backend, Frontend, Service

_KUBE_DNS = "services/kube-system/kube-dns"
"""The kube-dns Service, which is not proxied: every node runs its own DNS server."""
# kube-proxy leaves a Service with this label to the proxy that it names.
_OTHER_PROXY_LABEL = "service.kubernetes.io/service-proxy-name"


class PublishedPort(NamedTuple):
    """A port through which a Service is reached from outside its cluster."""

    service: str
    """`namespace/name`."""
    protocol: str
    port: int
    address: str
    """The load balancer's address, or "" for a node port."""
    service_port: int = 0
    """For a node port, the Service's `port` to which it belongs."""


def slices_by_service(objects: Mapping[str, Json]) -> dict[str, list[Json]]:
    """Return the EndpointSlices among a node's objects, by `namespace/name` of their Service."""
    return group_by_service(objects[key] for key in sorted(objects) if key.startswith(f"{SLICES}/"))


def services_of(objects: Mapping[str, Json], node: str = "") -> Iterator[Service]:
    """Yield the proxy entries for the Services and their endpoints, as seen from `node`."""
    slices = slices_by_service(objects)
    for key, service in _proxied_services(objects):
        namespace, name = key.split("/")[1:]
        spec = service["spec"]
        inside = _addresses(spec.get("clusterIPs") or ())
        outside = _addresses((*(spec.get("externalIPs") or ()), *_load_balancer_ips(service)))
        affinity = spec.get("sessionAffinity") == "ClientIP"
        for port in spec.get("ports") or ():
            protocol = str(port.get("protocol") or "TCP").lower()
            endpoints = list(endpoints_at_port(slices.get(f"{namespace}/{name}", ()), port))
            title = f"{namespace}/{name}:{port.get('name') or port['port']}"
            from_outside = [Frontend(address, protocol, port["port"]) for address in outside]
            if port.get("nodePort"):
                from_outside.append(Frontend(None, protocol, port["nodePort"]))
            from_inside = [Frontend(address, protocol, port["port"]) for address in inside]
            for title_, frontends, policy in (
                (title, from_inside, spec.get("internalTrafficPolicy")),
                (f"{title} outside", from_outside, spec.get("externalTrafficPolicy")),
            ):
                if frontends:
                    backends = _backends(endpoints, node if policy == "Local" else None)
                    yield Service(title_, frozenset(frontends), backends, affinity)


def has_endpoints_for(objects: Mapping[str, Json], pods: Sequence[Json]) -> bool:
    """Return whether each pod is a ready endpoint of every Service that selects it."""
    slices = slices_by_service(objects)
    for key, service in _proxied_services(objects):
        selector = service["spec"].get("selector")
        if not selector or service["spec"].get("type") == "ExternalName":
            continue
        namespace, name = key.split("/")[1:]
        endpoints = endpoints_in(slices.get(f"{namespace}/{name}", ()))
        ready = {endpoint.address for endpoint in endpoints if endpoint.is_ready}
        for pod in pods:
            labels = labels_of(pod)
            is_selected = (
                pod["metadata"]["namespace"] == namespace and selector.items() <= labels.items()
            )
            if is_selected and pod["status"].get("podIP") not in ready:
                return False
    return True


def _proxied_services(objects: Mapping[str, Json]) -> Iterator[tuple[str, Json]]:
    for key, service in sorted(objects.items()):
        if key.startswith("services/") and key != _KUBE_DNS:
            labels = labels_of(service)
            if _OTHER_PROXY_LABEL not in labels:
                yield key, service


def _addresses(texts: Iterable[str]) -> list[ipaddress.IPv4Address]:
    # "None" is the cluster IP of a headless Service, and the rules are for IPv4 only.
    return [ipaddress.IPv4Address(text) for text in texts if text != "None" and ":" not in text]


def _load_balancer_ips(service: Json) -> list[str]:
    status = (service.get("status") or {}).get("loadBalancer") or {}
    return [item["ip"] for item in status.get("ingress") or () if item.get("ip")]


def _backends(
    endpoints: Sequence[tuple[SliceEndpoint, int]], node: str | None
) -> tuple[Backend, ...]:
    """Return the ready endpoints of a node, or of all nodes.

    If none is ready, those that still serve while they terminate are used, as in kube-proxy.
    """
    ready, draining = [], []
    for endpoint, port in endpoints:
        if node in (None, endpoint.node):
            backends = [Backend(address, port) for address in _addresses([endpoint.address])]
            if endpoint.is_ready:
                ready += backends
            elif endpoint.is_draining:
                draining += backends
    return tuple(ready or draining)


def host_ports(pods: Iterable[tuple[Json, str]]) -> Iterator[Service]:
    """Yield a proxy entry for each `hostPort`. Each pod is given with its IP address."""
    for pod, address in pods:
        if pod["spec"].get("hostNetwork") or not address:
            continue
        for port in _ports_with_host_port(pod):
            if (frontend := _host_frontend(port)) is not None:
                yield Service(
                    f"{pod['metadata']['uid']}:{port['hostPort']}",
                    frozenset([frontend]),
                    (Backend(ipaddress.IPv4Address(address), port["containerPort"]),),
                )


def host_port_problems(pod: Json) -> list[str]:
    """Return a message for each hostPort of a pod that `host_ports` leaves out."""
    return [
        f"Ignoring hostPort {port['hostPort']}: it needs a valid port and an IPv4 hostIP: {port!r}"
        for port in _ports_with_host_port(pod)
        if _host_frontend(port) is None
    ]


def _ports_with_host_port(pod: Json) -> Iterator[Json]:
    for container in pod["spec"].get("containers") or ():
        yield from (port for port in container.get("ports") or () if port.get("hostPort"))


def _host_frontend(port: Json) -> Frontend | None:
    """Return where a hostPort listens, or None if no node can. "::" means all addresses."""
    if not is_valid_port(port.get("protocol"), port["hostPort"], port.get("containerPort")):
        return None
    try:
        host_ip = ipaddress.ip_address(port.get("hostIP") or 0)
        address = None if host_ip.is_unspecified else ipaddress.IPv4Address(str(host_ip))
    except ValueError:
        return None
    return Frontend(address, str(port.get("protocol") or "TCP").lower(), port["hostPort"])


def source_ip_ports(objects: Mapping[str, Json]) -> frozenset[int]:
    """Return the ports that preserve the client's IP (`externalTrafficPolicy: Local`)."""
    return frozenset(
        number
        for _, service in _proxied_services(objects)
        if service["spec"].get("externalTrafficPolicy") == "Local"
        for port in service["spec"].get("ports") or ()
        for number in (port["port"], port.get("nodePort"))
        if number
    )


def published_ports(objects: Mapping[str, Json], node: str = "") -> Sequence[PublishedPort]:
    """Return the node ports and load balancer ports that the machine can reach through `node`.

    A Service with `externalTrafficPolicy: Local` is published only through nodes that run one of
    its pods.
    """
    ports, slices = [], slices_by_service(objects)
    for key, service in _proxied_services(objects):
        title = key.partition("/")[2]
        if service["spec"].get("externalTrafficPolicy") == "Local":
            nodes = nodes_of(slices.get(title, ()))
            if nodes and node not in nodes:
                continue
        for port in service["spec"].get("ports") or ():
            protocol = str(port.get("protocol") or "TCP").lower()
            if protocol not in ("tcp", "udp"):
                continue
            if port.get("nodePort"):
                ports.append(PublishedPort(title, protocol, port["nodePort"], "", port["port"]))
            if UNUSED in (service.get("metadata", {}).get("annotations") or ()):
                continue
            ports += [
                PublishedPort(title, protocol, port["port"], address)
                for address in map(str, _addresses(_load_balancer_ips(service)))
            ]
    return ports
