"""Validation of Endpoints and EndpointSlices, whose addresses every node's proxy parses."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.containers import PROTOCOLS, check_port
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors


def check_endpoints(faults: FieldErrors, endpoints: Json) -> None:
    """Validate an Endpoints object."""
    for subset_at, subset in faults.each("subsets", endpoints):
        if not subset.get("addresses") and not subset.get("notReadyAddresses"):
            subset_at.required("", "must specify `addresses` or `notReadyAddresses`")
        for field in ("addresses", "notReadyAddresses"):
            for at, address in subset_at.each(field, subset):
                for check in (names.ip, names.routable_ip):
                    at.check_format("ip", address.get("ip", ""), check)
                _check_host(at, address)
        for at, port in subset_at.each("ports", subset):
            if port.get("name") or len(subset["ports"]) > 1:
                at.check_required_format("name", port.get("name"), names.dns_label)
            check_port(at, "port", port.get("port", 0))
            at.one_of("protocol", port.get("protocol"), PROTOCOLS)


def check_endpoint_slice(faults: FieldErrors, endpoint_slice: Json) -> None:
    """Validate an EndpointSlice."""
    address_type = endpoint_slice.get("addressType")
    if not address_type:
        faults.required("addressType")
    faults.one_of("addressType", address_type or None, ("FQDN", "IPv4", "IPv6"))
    for endpoint_at, endpoint in faults.each("endpoints", endpoint_slice):
        if not endpoint.get("addresses"):
            endpoint_at.required("addresses", "must contain at least 1 address")
        for at, address in endpoint_at.each("addresses", endpoint):
            if address_type == "FQDN":
                at.check_format("", address.removesuffix("."), names.dns_subdomain)
            elif address_type in ("IPv4", "IPv6"):
                if names.ip(address) or (":" in address) != (address_type == "IPv6"):
                    at.invalid("", address, f"must be a valid {address_type} address")
                at.check_format("", address, names.routable_ip)
        _check_host(endpoint_at, endpoint)
    for at, port in faults.each("ports", endpoint_slice):
        at.check_optional_format("name", port.get("name"), names.dns_label)
        at.one_of("protocol", port.get("protocol"), PROTOCOLS)


def _check_host(faults: FieldErrors, endpoint: Json) -> None:
    faults.check_optional_format("hostname", endpoint.get("hostname"), names.dns_label)
    faults.check_optional_format("nodeName", endpoint.get("nodeName"), names.dns_subdomain)
