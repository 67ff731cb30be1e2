"""The allocation of unique cluster IPs and node ports to Services."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.kubeapi.errors import Cause, invalid
from labkit.base.network.address_ranges import SERVICES
from labkit.base.types import JsonDict
from labkit.cluster.kube.apiserver.validation.services import is_externally_accessible

SERVICE_CIDR = SERVICES
NODE_PORTS = range(30000, 32768)
_RESERVED = 256
"""The number of addresses kept for Services that request a fixed one, such as DNS."""


def drop_stale_node_ports(before: Mapping[str, Any], value: JsonDict) -> JsonDict:
    """Remove the node ports and the other fields that a Service's new type does not have.

    Those that the same update changed are kept, so that validation reports them.
    """
    old, spec = before.get("spec") or {}, value.get("spec") or {}
    stale = ["allocateLoadBalancerNodePorts", "loadBalancerClass"]
    if spec.get("type") == "LoadBalancer":
        stale = []
    elif not is_externally_accessible(spec):
        stale.append("externalTrafficPolicy")
    spec = {k: v for k, v in spec.items() if k not in stale or v != old.get(k)}
    value = {**value, "spec": spec}
    has_ports = [version.get("type") in ("NodePort", "LoadBalancer") for version in (old, spec)]
    given = [
        [port.get("nodePort") for port in version.get("ports") or ()] for version in (old, spec)
    ]
    if has_ports != [True, False] or given[0] != given[1]:
        return value
    ports = [{k: v for k, v in port.items() if k != "nodePort"} for port in spec["ports"]]
    return {**value, "spec": {**spec, "ports": ports}}


def allocate_service(
    others: Iterable[Mapping[str, Any]],
    value: JsonDict,
    rng: Rng,
    before: Mapping[str, Any] | None = None,
) -> JsonDict:
    """Return the Service with its cluster IP and node ports. Raises Invalid if one is taken."""
    spec = dict(value.get("spec") or {})
    name, namespace = value["metadata"]["name"], value["metadata"].get("namespace")
    specs = [
        other.get("spec") or {}
        for other in others
        if (other["metadata"]["name"], other["metadata"].get("namespace")) != (name, namespace)
    ]
    old = (before or {}).get("spec") or {}
    causes: list[Cause] = []
    if spec.get("type") == "ExternalName":
        for field in ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"):
            spec.pop(field, None)
        spec.pop("internalTrafficPolicy", None)
    else:
        causes += _check_ip_families(spec)
        spec.setdefault("clusterIP", old.get("clusterIP") or (spec.get("clusterIPs") or [""])[0])
        causes += _allocate_cluster_ip(spec, {other.get("clusterIP") for other in specs}, rng)
        spec["clusterIPs"] = [spec["clusterIP"]]
        spec.setdefault("ipFamilies", ["IPv4"])
        spec.setdefault("ipFamilyPolicy", "SingleStack")
    causes += _allocate_node_ports(spec, specs, old, rng)
    if causes:
        raise invalid("Service", "", name, causes)
    return {**value, "spec": spec, "status": value.get("status") or {"loadBalancer": {}}}


def _check_ip_families(spec: JsonDict) -> list[Cause]:
    """Reject IPv6, which this cluster lacks. A headless Service without a selector may name it."""
    if spec.get("clusterIP") == "None" and not spec.get("selector"):
        return []
    causes = []
    if spec.get("ipFamilyPolicy") == "RequireDualStack":
        why = "this cluster is not configured for dual-stack services"
        text = f'Invalid value: "RequireDualStack": {why}'
        causes.append(Cause("FieldValueInvalid", text, "spec.ipFamilyPolicy"))
    for position, family in enumerate(spec.get("ipFamilies") or ()):
        if family != "IPv4":
            text = f'Invalid value: "{family}": not configured on this cluster'
            causes.append(Cause("FieldValueInvalid", text, f"spec.ipFamilies[{position}]"))
    return causes


def _allocate_cluster_ip(spec: JsonDict, taken: set[Any], rng: Rng) -> list[Cause]:
    requested = spec["clusterIP"]
    if requested == "None":
        return []
    if not requested:
        while True:
            candidate = str(
                SERVICE_CIDR[_RESERVED + rng.randrange(SERVICE_CIDR.num_addresses - 2 * _RESERVED)]
            )
            if candidate not in taken:
                spec["clusterIP"] = candidate
                return []
    why = ""
    if ":" in requested or IPv4Address(requested) not in SERVICE_CIDR:
        why = f"the provided IP ({requested}) is not in the valid range. "
        why += f"The range of valid IPs is {SERVICE_CIDR}"
    if requested in taken:
        why = "provided IP is already allocated"
    if not why:
        return []
    message = f'Invalid value: ["{requested}"]: failed to allocate IP {requested}: {why}'
    return [Cause("FieldValueInvalid", message, "spec.clusterIPs")]


def _allocate_node_ports(
    spec: JsonDict, others: list[Mapping[str, Any]], old: Mapping[str, Any], rng: Rng
) -> list[Cause]:
    kind = spec.get("type")
    if not spec.get("ports"):
        return []
    if kind == "NodePort" or (kind == "LoadBalancer" and spec.get("allocateLoadBalancerNodePorts")):
        pass
    else:
        keeps_node_ports = kind == "LoadBalancer"
        spec["ports"] = [
            port if keeps_node_ports else {k: v for k, v in port.items() if k != "nodePort"}
            for port in spec["ports"]
        ]
        return []
    taken = {
        (port.get("nodePort"), port.get("protocol", "TCP"))
        for other in others
        for port in other.get("ports") or ()
    }
    previous = {
        (port.get("port"), port.get("protocol")): port.get("nodePort")
        for port in old.get("ports") or ()
    }
    causes, ports = [], []
    for position, port in enumerate(spec["ports"]):
        protocol = port.get("protocol", "TCP")
        node_port = port.get("nodePort") or previous.get((port.get("port"), protocol))
        why = ""
        if node_port and node_port not in NODE_PORTS:
            why = "provided port is not in the valid range. The range of valid ports is 30000-32767"
        elif node_port and (node_port, protocol) in taken:
            why = "provided port is already allocated"
        if why:
            field = f"spec.ports[{position}].nodePort"
            causes.append(Cause("FieldValueInvalid", f"Invalid value: {node_port}: {why}", field))
        while not node_port or (not why and (node_port, protocol) in taken):
            node_port = NODE_PORTS[rng.randrange(len(NODE_PORTS))]
        taken.add((node_port, protocol))
        ports.append({**port, "nodePort": node_port})
    spec["ports"] = ports
    return causes
