"""Requests with which to try the rules of an Ingress or an HTTPRoute.

Unlike those of `kube_routes.routed_requests`, they need not match, so a miss proves no fault.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from itertools import product

from labkit.base.kubeapi.gateway_api import GATEWAYS, HTTP_ROUTES
from labkit.base.types import Json
from labkit.client.diagnosis.kube_facts import Cluster, namespace_of
from labkit.client.diagnosis.model import Destination
from labkit.cluster.kube.controllers.gateway_service import service_key
from labkit.cluster.kube.ingress.manifests import SERVICE as INGRESS_SERVICE

Sample = tuple[Json, Destination, list[Json]]
"""The proxy's Service, a request, and the Services that are the rule's backends."""


def sample_requests(cluster: Cluster, kind: str, obj: Json) -> Iterator[Sample]:
    """Yield a request for each rule of an Ingress, an HTTPRoute or a Gateway's routes."""
    if kind == "Ingress":
        yield from _ingress_requests(cluster, obj)
        return
    for route in [obj] if kind == "HTTPRoute" else cluster.all(HTTP_ROUTES):
        for parent in route["spec"].get("parentRefs") or ():
            namespace = parent.get("namespace") or namespace_of(route)
            gateway = cluster.view.value(f"{GATEWAYS}/{namespace}/{parent['name']}")
            if gateway and obj in (route, gateway):
                yield from _gateway_requests(cluster, gateway, route, parent)


def _ingress_requests(cluster: Cluster, ingress: Json) -> Iterator[Sample]:
    proxy, spec = cluster.view.value(INGRESS_SERVICE), ingress["spec"]
    entries = [
        (rule.get("host"), entry.get("path"), entry["backend"])
        for rule in spec.get("rules") or ()
        for entry in rule.get("http", {}).get("paths") or ()
    ]
    if "defaultBackend" in spec:
        entries.append(("", "", spec["defaultBackend"]))
    tls_hosts = [host for entry in spec.get("tls") or () for host in entry.get("hosts") or ()]
    for host, path, backend in entries if proxy else ():
        scheme, port = ("https", 443) if host in tls_hosts else ("http", 80)
        services = _services(cluster, ingress, [backend.get("service", {})])
        yield proxy, _destination(scheme, host, port, path), services


def _gateway_requests(
    cluster: Cluster, gateway: Json, route: Json, parent: Json
) -> Iterator[Sample]:
    proxy = cluster.view.value(service_key(gateway))
    listeners = gateway["spec"]["listeners"] if proxy else ()
    for listener, rule in product(listeners, route["spec"].get("rules") or ()):
        scheme, port = listener["protocol"].lower(), listener["port"]
        is_named = parent.get("sectionName") in (None, listener["name"])
        if is_named and parent.get("port") in (None, port) and scheme in ("http", "https"):
            host = (route["spec"].get("hostnames") or [listener.get("hostname")])[0]
            path = (rule.get("matches") or [{}])[0].get("path", {}).get("value")
            services = _services(cluster, route, rule.get("backendRefs") or ())
            yield proxy, _destination(scheme, host, port, path), services


def _services(cluster: Cluster, route: Json, references: Iterable[Json]) -> list[Json]:
    services = []
    for reference in references:
        namespace = reference.get("namespace") or namespace_of(route)
        if service := cluster.view.value(f"services/{namespace}/{reference.get('name')}"):
            services.append(service)
    return services


def _destination(scheme: str, host: str | None, port: int, pattern: str | None) -> Destination:
    """Return a request for a host that may have a wildcard, and the plain start of a path."""
    path = re.match(r"/[\w/.-]*+(?!\*)|/[\w/-]*", pattern or "", re.ASCII)
    name = (host or "localhost").replace("*", "any")
    return Destination(name, port, "tcp", scheme, path[0] if path else "/")
