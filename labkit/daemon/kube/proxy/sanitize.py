"""Removal of what a node cannot use from Services and EndpointSlices.

Validation lets through some entries that nftables or DNS cannot express: any port number in a
slice, a label of over 63 characters in an externalName, and, in kube-apiserver, an IP address with
leading zeros. The service proxy and the cluster DNS work on all objects at once, so each object is
cleaned before they see it.
"""

from __future__ import annotations

import copy
import ipaddress
from collections.abc import Mapping
from typing import Any

from labkit.host.network.dns import wire
from labkit.host.network.firewall.rules import PROTOCOLS


def sanitize(key: str, obj: Mapping[str, Any]) -> tuple[Mapping[str, Any], list[str]]:
    """Return a Service or EndpointSlice without its invalid entries, and a message for each."""
    result = copy.deepcopy(dict(obj))
    problems: list[str] = []

    def keep_valid(parent: dict[str, Any], field: str, is_valid: Any) -> None:
        if entries := parent.get(field):
            parent[field] = [entry for entry in entries if is_valid(entry)]
            problems.extend(
                f"Ignoring invalid entry of {field}: {entry!r}"
                for entry in entries
                if not is_valid(entry)
            )

    if key.startswith("services/"):
        spec = result["spec"] = result.get("spec") or {}
        keep_valid(spec, "clusterIPs", lambda text: text == "None" or _is_ip(text))
        keep_valid(spec, "externalIPs", _is_ip)
        keep_valid(spec, "ports", _is_service_port)
        load_balancer = (result.get("status") or {}).get("loadBalancer") or {}
        keep_valid(
            load_balancer, "ingress", lambda entry: not entry.get("ip") or _is_ip(entry["ip"])
        )
        if not _is_dns_name(spec.get("externalName") or ""):
            problems.append(f"Ignoring invalid externalName: {spec.pop('externalName')!r}")
    elif result.get("addressType") != "FQDN":
        keep_valid(result, "endpoints", _is_endpoint)
        keep_valid(result, "ports", lambda port: "port" not in port or _is_service_port(port))
    return (result if problems else obj), problems


def is_valid_port(protocol: object, *numbers: object) -> bool:
    """Return whether nftables can match this protocol (TCP if empty) and these port numbers."""
    return str(protocol or "TCP").lower() in PROTOCOLS and all(
        isinstance(number, int) and 0 < number <= 65535 for number in numbers
    )


def _is_service_port(port: Mapping[str, Any]) -> bool:
    node_ports = [port["nodePort"]] if port.get("nodePort") else []
    return is_valid_port(port.get("protocol"), port.get("port"), *node_ports)


def _is_endpoint(endpoint: Mapping[str, Any]) -> bool:
    # As in kube-proxy, only an endpoint's first address is used.
    addresses = endpoint.get("addresses") or [None]
    return _is_ip(addresses[0]) and _is_dns_name(endpoint.get("hostname") or "")


def _is_ip(text: object) -> bool:
    try:
        ipaddress.ip_address(str(text))
    except ValueError:
        return False
    return True


def _is_dns_name(name: str) -> bool:
    try:
        wire.name_record(wire.CNAME, name)
    except ValueError:
        return False
    return True
