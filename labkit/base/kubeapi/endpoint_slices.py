"""Reading EndpointSlices, which list the backends of a Service."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from labkit.base.types import Json

SLICES = "endpointslices.discovery.k8s.io"
SERVICE_NAME_LABEL = "kubernetes.io/service-name"


class SliceEndpoint(NamedTuple):
    """One endpoint of a slice, with the defaults of its conditions applied."""

    address: str
    pod: str
    """The name of the pod, or "" if the endpoint refers to none."""
    node: str
    hostname: str
    is_ready: bool
    is_draining: bool
    """True if the endpoint is terminating but still serving."""
    ports: Sequence[Json]


def service_of(endpoint_slice: Json) -> str:
    """Return the `namespace/name` of a slice's Service, or "" if no label names one."""
    metadata = endpoint_slice["metadata"]
    name = (metadata.get("labels") or {}).get(SERVICE_NAME_LABEL)
    return f"{metadata['namespace']}/{name}" if name else ""


def group_by_service(slices: Iterable[Json]) -> dict[str, list[Json]]:
    """Return slices by the `namespace/name` of their Service."""
    groups: dict[str, list[Json]] = {}
    for endpoint_slice in slices:
        if service := service_of(endpoint_slice):
            groups.setdefault(service, []).append(endpoint_slice)
    return groups


def endpoints_in(slices: Iterable[Json]) -> Iterator[SliceEndpoint]:
    """Yield the IP endpoints of slices. As in kube-proxy, only the first address of each counts."""
    for endpoint_slice in slices:
        if endpoint_slice.get("addressType") not in ("IPv4", "IPv6"):
            continue
        for endpoint in endpoint_slice.get("endpoints") or ():
            if not endpoint.get("addresses"):
                continue
            conditions, target = endpoint.get("conditions") or {}, endpoint.get("targetRef") or {}
            yield SliceEndpoint(
                endpoint["addresses"][0],
                target.get("name", "") if target.get("kind") == "Pod" else "",
                endpoint.get("nodeName") or "",
                endpoint.get("hostname") or "",
                conditions.get("ready") is not False,
                conditions.get("serving") is not False and bool(conditions.get("terminating")),
                endpoint_slice.get("ports") or (),
            )


def endpoints_at_port(
    slices: Iterable[Json], service_port: Json
) -> Iterator[tuple[SliceEndpoint, int]]:
    """Yield the endpoints of a Service's port, each with its own port number.

    Slices may repeat an endpoint; it is yielded once.
    """
    seen = set()
    for endpoint in endpoints_in(slices):
        for port in endpoint.ports:
            identity = endpoint.address, port.get("port"), endpoint.is_ready
            if port.get("port") and _name(port) == _name(service_port) and identity not in seen:
                seen.add(identity)
                yield endpoint, port["port"]


def _name(port: Json) -> tuple[str, str]:
    return port.get("name") or "", port.get("protocol") or "TCP"
