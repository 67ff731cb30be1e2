"""The describer for Services and their endpoints."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.errors import CommandError
from labkit.base.kubeapi.endpoint_slices import SERVICE_NAME_LABEL, endpoints_at_port
from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import describe_metadata


def describe_service(ask: ApiGetter, value: Json) -> str:
    """Describe a Service, including the endpoints of each port."""
    metadata, spec, text = value["metadata"], value["spec"], describe_metadata(value)
    selector = sorted((spec.get("selector") or {}).items())
    text.field(0, "Selector", ",".join(map("=".join, selector)) or "<none>")
    text.field(0, "Type", spec.get("type", ""))
    if spec.get("ipFamilyPolicy"):
        text.field(0, "IP Family Policy", spec["ipFamilyPolicy"])
    if spec.get("ipFamilies"):
        text.field(0, "IP Families", ",".join(spec["ipFamilies"]))
    text.field(0, "IP", spec.get("clusterIP") or "")
    text.field(0, "IPs", ",".join(spec.get("clusterIPs") or ()) or "<none>")
    if spec.get("externalIPs"):
        text.field(0, "External IPs", ",".join(spec["externalIPs"]))
    if spec.get("loadBalancerIP"):
        text.field(0, "Desired LoadBalancer IP", spec["loadBalancerIP"])
    if spec.get("externalName"):
        text.field(0, "External Name", spec["externalName"])
    if ingress := ((value.get("status") or {}).get("loadBalancer") or {}).get("ingress"):
        text.field(0, "LoadBalancer Ingress", ", ".join(map(_load_balancer_address, ingress)))
    slices = list_slices(ask, metadata["namespace"], metadata["name"])
    for port in spec.get("ports") or ():
        protocol = port.get("protocol") or "TCP"
        text.field(0, "Port", f"{port.get('name') or '<unset>'}\t{port['port']}/{protocol}")
        text.field(0, "TargetPort", f"{port.get('targetPort', port['port'])}/{protocol}")
        if port.get("nodePort"):
            text.field(
                0, "NodePort", f"{port.get('name') or '<unset>'}\t{port['nodePort']}/{protocol}"
            )
        text.field(0, "Endpoints", describe_endpoints(slices, port))
    text.field(0, "Session Affinity", spec.get("sessionAffinity", ""))
    if spec.get("externalTrafficPolicy"):
        text.field(0, "External Traffic Policy", spec["externalTrafficPolicy"])
    if spec.get("internalTrafficPolicy"):
        text.field(0, "Internal Traffic Policy", spec["internalTrafficPolicy"])
    if spec.get("loadBalancerSourceRanges"):
        text.field(0, "LoadBalancer Source Ranges", ",".join(spec["loadBalancerSourceRanges"]))
    if spec.get("trafficDistribution"):
        text.field(0, "Traffic Distribution", spec["trafficDistribution"])
    show_events(text, ask, value)
    return str(text)


def _load_balancer_address(ingress: Json) -> str:
    if not ingress.get("ip"):
        return str(ingress.get("hostname") or "")
    return f"{ingress['ip']} ({ingress['ipMode']})" if ingress.get("ipMode") else str(ingress["ip"])


def list_slices(ask: ApiGetter, namespace: str, service: str) -> Sequence[Json]:
    """Return the EndpointSlices of a Service, or none if the user may not list them."""
    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
    try:
        return ask(path, labelSelector=f"{SERVICE_NAME_LABEL}={service}").get("items") or ()
    except CommandError:
        return ()


def describe_endpoints(slices: Sequence[Json], port: Json) -> str:
    """Format the first ready endpoints of a Service's port. `<none>` means that it has no slice."""
    addresses = [
        f"[{endpoint.address}]:{number}"
        if ":" in endpoint.address
        else f"{endpoint.address}:{number}"
        for endpoint, number in endpoints_at_port(slices, port)
        if endpoint.is_ready
    ]
    overflow = f" + {len(addresses) - 3} more..." if len(addresses) > 3 else ""
    return ",".join(addresses[:3]) + overflow if slices else "<none>"
