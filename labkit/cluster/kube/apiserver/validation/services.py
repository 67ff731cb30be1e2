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
    kind, headless = spec.get("type"), spec.get("clusterIP") == "None"
    if not spec.get("ports") and not headless and kind != "ExternalName":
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
    _check_ports(at, spec)
    _check_cluster_ip(at, spec, before)
    _check_external_access(at, spec)
    _check_load_balancer(faults, value)


def _check_ports(faults: FieldErrors, spec: Json) -> None:
    kind, seen_names, numbers, node_ports = spec.get("type"), set(), set(), set()
    for at, port in faults.each("ports", spec):
        if name := port.get("name"):
            at.check_format("name", name, names.dns_label)
            if name in seen_names:
                at.duplicate("name", name)
            seen_names.add(name)
        elif len(spec["ports"]) > 1:
            at.required("name")
        number, protocol, node_port = port.get("port"), port.get("protocol"), port.get("nodePort")
        check_port(at, "port", port.get("port", 0))
        at.one_of("protocol", protocol, PROTOCOLS)
        check_port(at, "targetPort", port.get("targetPort", 0))
        if node_port and kind in ("ClusterIP", "ExternalName"):
            at.forbidden("nodePort", f"may not be used when `type` is '{kind}'")
        if (number, protocol) in numbers:
            at.duplicate("", {"Port": number, "Protocol": protocol})
        if node_port and (node_port, protocol) in node_ports:
            at.duplicate("nodePort", node_port)
        numbers.add((number, protocol))
        node_ports.add((node_port, protocol))


def _check_external_access(faults: FieldErrors, spec: Json) -> None:
    for at, address in faults.each("externalIPs", spec):
        at.check_format("", address, names.ip if names.ip(address) else names.routable_ip)
    for index, source_range in enumerate(spec.get("loadBalancerSourceRanges") or ()):
        at = faults.at("LoadBalancerSourceRanges", index)  # the path that Kubernetes reports
        at.check_format("", source_range.strip(), names.cidr)
    for field in ("allocateLoadBalancerNodePorts", "loadBalancerClass"):
        if field in spec and spec.get("type") != "LoadBalancer":
            faults.forbidden(field, "may only be used when `type` is 'LoadBalancer'")
    policy = spec.get("externalTrafficPolicy")
    if is_externally_accessible(spec):
        faults.one_of("externalTrafficPolicy", policy, ("Cluster", "Local"))
    elif policy:
        reason = "may only be set for externally-accessible services"
        faults.invalid("externalTrafficPolicy", policy, reason)


def is_externally_accessible(spec: Json) -> bool:
    """Return whether a Service has node ports or external IPs."""
    kind = spec.get("type")
    has_external_ips = kind == "ClusterIP" and bool(spec.get("externalIPs"))
    return has_external_ips or kind in ("NodePort", "LoadBalancer")


def _check_load_balancer(faults: FieldErrors, value: Json) -> None:
    load_balancer = (value.get("status") or {}).get("loadBalancer") or {}
    for at, ingress in faults.at("status", "loadBalancer").each("ingress", load_balancer):
        at.check_optional_format("ip", ingress.get("ip"), names.ip)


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
    for rule_at, rule in at.each("rules", spec):
        if rule.get("host"):
            rule_at.check_format("host", rule["host"].removeprefix("*."), names.dns_subdomain)
        if "http" in rule and not rule["http"].get("paths"):
            rule_at.required("http.paths")
        for path_at, path in rule_at.at("http").each("paths", rule.get("http") or {}):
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
