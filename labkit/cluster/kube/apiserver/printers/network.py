"""Table rows for Services, endpoints, Ingresses and NetworkPolicies."""

from __future__ import annotations

from typing import Any

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.printers.cells import (
    NONE,
    age,
    labels,
    marked_default,
    name_of,
    selector,
    shortened,
    spec_of,
    status_of,
)


def _load_balancer_addresses(obj: Json) -> str:
    ingresses = (status_of(obj).get("loadBalancer") or {}).get("ingress") or ()
    return ",".join(
        sorted({ingress.get("ip") or ingress.get("hostname") or "" for ingress in ingresses} - {""})
    )


def _external_ip(service: Json) -> str:
    spec = spec_of(service)
    kind, extra = spec.get("type"), list(spec.get("externalIPs") or ())
    if kind == "ExternalName":
        return str(spec.get("externalName", ""))
    if kind == "LoadBalancer":
        assigned = _load_balancer_addresses(service)
        return ",".join([*([assigned] if assigned else []), *extra]) or "<pending>"
    return ",".join(extra) or NONE


def _port(port: Json) -> str:
    node = f":{port['nodePort']}" if port.get("nodePort") else ""
    return f"{port.get('port')}{node}/{port.get('protocol', 'TCP')}"


def _service(service: Json) -> list[Any]:
    spec = spec_of(service)
    return [
        name_of(service),
        spec.get("type", ""),
        next(iter(spec.get("clusterIPs") or ()), None) or spec.get("clusterIP") or NONE,
        _external_ip(service),
        ",".join(map(_port, spec.get("ports") or ())) or NONE,
        age(service),
        labels(spec.get("selector")),
    ]


def _ingress(ingress: Json) -> list[Any]:
    spec = spec_of(ingress)
    rules = spec.get("rules") or ()
    hosts = [rule["host"] for rule in rules if rule.get("host")]
    return [
        name_of(ingress),
        spec.get("ingressClassName") or NONE,
        shortened(hosts, 3, "*"),
        _load_balancer_addresses(ingress),
        "80, 443" if spec.get("tls") else "80",
        age(ingress),
    ]


def _ingress_class(ingress_class: Json) -> list[Any]:
    spec = spec_of(ingress_class)
    parameters = spec.get("parameters")
    reference = NONE
    if parameters:
        group = f".{parameters['apiGroup']}" if parameters.get("apiGroup") else ""
        reference = f"{parameters.get('kind')}{group}/{parameters.get('name')}"
    name = marked_default(ingress_class, "ingressclass.kubernetes.io/is-default-class")
    return [name, spec.get("controller", ""), reference, age(ingress_class)]


def _host_port(host: str, port: Any) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _endpoints(endpoints: Json) -> list[Any]:
    targets = []
    for subset in endpoints.get("subsets") or ():
        addresses = [address.get("ip", "") for address in subset.get("addresses") or ()]
        ports = subset.get("ports") or ()
        targets += [_host_port(ip, port.get("port")) for port in ports for ip in addresses]
        if not ports:
            targets += addresses
    return [name_of(endpoints), shortened(targets, 3, NONE), age(endpoints)]


def _endpoint_slice(endpoint_slice: Json) -> list[Any]:
    ports = [
        str(port.get("port") or port.get("name") or "*")
        for port in endpoint_slice.get("ports") or ()
    ]
    addresses = [
        ip
        for endpoint in endpoint_slice.get("endpoints") or ()
        for ip in endpoint.get("addresses") or ()
    ]
    return [
        name_of(endpoint_slice),
        endpoint_slice.get("addressType", ""),
        shortened(ports),
        shortened(addresses),
        age(endpoint_slice),
    ]


ROWS = {
    "services": _service,
    "endpoints": _endpoints,
    "endpointslices.discovery.k8s.io": _endpoint_slice,
    "ingresses.networking.k8s.io": _ingress,
    "ingressclasses.networking.k8s.io": _ingress_class,
    "networkpolicies.networking.k8s.io": lambda it: [
        name_of(it),
        selector(spec_of(it).get("podSelector") or {}),
        age(it),
    ],
}
