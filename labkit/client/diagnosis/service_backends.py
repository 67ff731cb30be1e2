"""What is behind a Kubernetes Service: Pods, another Service, or something that no view follows."""

from __future__ import annotations

import re
from typing import NamedTuple

from labkit.base.kubeapi.endpoint_slices import SLICES, endpoints_in, group_by_service
from labkit.base.output.listing import abbreviate
from labkit.base.types import Json
from labkit.client.diagnosis.kube_facts import Cluster, name_of, namespace_of
from labkit.cluster.kube.service_pods import has_managed_endpoints

_BUILT_IN = {
    ("default", "kubernetes"): "the API server",
    ("kube-system", "kube-dns"): "the DNS server of each node",
}


class OtherBackends(NamedTuple):
    """The backends of a Service that does not lead only to Pods, and a sentence about them."""

    names: list[str]
    explanation: str


def resolve_alias(cluster: Cluster, service: Json) -> Json:
    """Return the Service that an ExternalName Service names, or else `service` itself."""
    spec = service["spec"]
    match = re.fullmatch(r"([^.]+)\.([^.]+)\.svc\.cluster\.local\.?", spec.get("externalName", ""))
    if match and spec["type"] == "ExternalName":
        return cluster.view.value(f"services/{match[2]}/{match[1]}") or service
    return service


def backend_pods(cluster: Cluster, service: Json) -> list[Json]:
    """Return the Pods that a Service selects, or whose addresses its manual endpoints have."""
    if has_managed_endpoints(service):
        return cluster.pods_of(service)
    return list(filter(None, map(cluster.pod_at, _addresses(cluster, service))))


def other_backends(cluster: Cluster, service: Json) -> OtherBackends | None:
    """Return where a Service leads, or None if a request to it can reach nothing but Pods."""
    if server := _BUILT_IN.get((namespace_of(service), name_of(service))):
        return OtherBackends([server], f"The lab itself runs {server}, outside the Pods’ network.")
    if service["spec"]["type"] == "ExternalName":
        name = service["spec"]["externalName"]
        return OtherBackends([name], f"It is only a DNS alias of {name}, with no address.")
    addresses = [] if has_managed_endpoints(service) else _addresses(cluster, service)
    if others := [address for address in addresses if cluster.pod_at(address) is None]:
        return OtherBackends(
            addresses, f"It has no selector, and endpoints that are not Pods: {abbreviate(others)}."
        )
    return None


def _addresses(cluster: Cluster, service: Json) -> list[str]:
    slices = group_by_service(cluster.all(SLICES))
    endpoints = endpoints_in(slices.get(f"{namespace_of(service)}/{name_of(service)}", ()))
    return sorted({endpoint.address for endpoint in endpoints})
