"""Validation of Services and Ingresses."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.containers import PROTOCOLS, check_port
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.metadata import check_labels

_TYPES = ("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")


def check_service(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a Service."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    kind, ports = spec.get("type"), spec.get("ports") or []
    headless = spec.get("clusterIP") == "None"
    if not ports and not headless and kind != "ExternalName":
        at.required("ports")
    at.one_of("type", kind, _TYPES)
    if kind == "ExternalName":
        if not spec.get("externalName"):
            at.required("externalName")
        else:
            at.check_format(
                "externalName", spec["externalName"].removesuffix("."), names.dns_subdomain
            )
    elif headless and kind in ("NodePort", "LoadBalancer"):
        at.invalid("clusterIPs[0]", "None", f"may not be set to 'None' for {kind} services")
    check_labels(at, "selector", spec.get("selector"))
    at.one_of("sessionAffinity", spec.get("sessionAffinity"), ("ClientIP", "None"))
    seen_names, numbers, node_ports = set(), set(), set()
    for position, port in enumerate(ports):
        port_at, name = at.at("ports", position), port.get("name", "")
        if not name:
            if len(ports) > 1:
                port_at.required("name")
        else:
            port_at.check_format("name", name, names.dns_label)
            if name in seen_names:
                port_at.duplicate("name", name)
            seen_names.add(name)
        check_port(port_at, "port", port.get("port", 0))
        port_at.one_of("protocol", port.get("protocol"), PROTOCOLS)
        check_port(port_at, "targetPort", port.get("targetPort", 0))
        if port.get("nodePort") and kind in ("ClusterIP", "ExternalName"):
            port_at.forbidden("nodePort", f"may not be used when `type` is '{kind}'")
        number = port.get("port"), port.get("protocol")
        if number in numbers:
            port_at.duplicate("", {"Port": number[0], "Protocol": number[1]})
        numbers.add(number)
        if port.get("nodePort"):
            if (node_port := (port["nodePort"], port.get("protocol"))) in node_ports:
                port_at.duplicate("nodePort", port["nodePort"])
            node_ports.add(node_port)
    _check_cluster_ip(at, spec, before)
    for address_at, address in at.each("externalIPs", spec):
        address_at.check_format("", address, names.ip if names.ip(address) else names.routable_ip)
    for index, source_range in enumerate(spec.get("loadBalancerSourceRanges") or ()):
        range_at = at.at("LoadBalancerSourceRanges", index)  # the path that Kubernetes reports
        range_at.check_format("", source_range.strip(), names.cidr)
    if kind != "LoadBalancer":
        for field in ("allocateLoadBalancerNodePorts", "loadBalancerClass"):
            if field in spec:
                at.forbidden(field, "may only be used when `type` is 'LoadBalancer'")
    policy = spec.get("externalTrafficPolicy")
    if is_externally_accessible(spec):
        at.one_of("externalTrafficPolicy", policy, ("Cluster", "Local"))
    elif policy:
        reason = "may only be set for externally-accessible services"
        at.invalid("externalTrafficPolicy", policy, reason)
    _check_load_balancer(faults, value)


def is_externally_accessible(spec: Json) -> bool:
    """Return whether a Service has node ports or external IPs."""
    kind = spec.get("type")
    has_external_ips = kind == "ClusterIP" and bool(spec.get("externalIPs"))
    return has_external_ips or kind in ("NodePort", "LoadBalancer")


def _check_load_balancer(faults: FieldErrors, value: Json) -> None:
    load_balancer = (value.get("status") or {}).get("loadBalancer") or {}
    for at, ingress in faults.at("status", "loadBalancer").each("ingress", load_balancer):
        if ingress.get("ip"):
            at.check_format("ip", ingress["ip"], names.ip)


def _check_cluster_ip(faults: FieldErrors, spec: Json, before: Json | None) -> None:
    address = spec.get("clusterIP") or next(iter(spec.get("clusterIPs") or ()), "")
    if address and address != "None":
        faults.check_format("clusterIPs[0]", address, names.ip)
    old = ((before or {}).get("spec") or {}).get("clusterIP")
    if old and address and address != old and spec.get("type") != "ExternalName":
        faults.invalid("clusterIPs[0]", [address], "may not change once set")


def check_ingress(faults: FieldErrors, value: Json) -> None:
    """Validate an Ingress."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    _check_load_balancer(faults, value)
    if not spec.get("rules") and not spec.get("defaultBackend"):
        why = "either `defaultBackend` or `rules` must be specified"
        at.invalid("", None, why)
    if "defaultBackend" in spec:
        _check_backend(at.at("defaultBackend"), spec["defaultBackend"])
    for position, rule in enumerate(spec.get("rules") or ()):
        rule_at = at.at("rules", position)
        if rule.get("host"):
            rule_at.check_format("host", rule["host"].removeprefix("*."), names.dns_subdomain)
        if "http" in rule and not rule["http"].get("paths"):
            rule_at.required("http.paths")
        for number, path in enumerate((rule.get("http") or {}).get("paths") or ()):
            path_at = rule_at.at("http", "paths", number)
            kinds = ("Exact", "ImplementationSpecific", "Prefix")
            if path.get("pathType") is None:
                path_at.required("pathType", "pathType must be specified")
                continue
            path_at.one_of("pathType", path.get("pathType"), kinds)
            route = path.get("path", "")
            if path.get("pathType") in ("Exact", "Prefix") and not route.startswith("/"):
                path_at.invalid("path", route, "must be an absolute path")
            _check_backend(path_at.at("backend"), path.get("backend") or {})


def _check_backend(faults: FieldErrors, backend: Json) -> None:
    service = backend.get("service")
    if service is None and not backend.get("resource"):
        faults.invalid("", "", "resource or service backend is required")
    if service is None:
        return
    if not service.get("name"):
        faults.required("service.name")
    port = service.get("port") or {}
    if not port.get("name") and not port.get("number"):
        faults.required("", "port name or number is required")
    elif port.get("number"):
        check_port(faults, "service.port.number", port["number"])
