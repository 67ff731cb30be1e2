"""Requests with which to try the rules of an Ingress or an HTTPRoute.

Unlike those of `kube_routes.routed_requests`, they need not match, so a miss proves no fault.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import product

from labkit.base.types import Json
from labkit.cluster.kube.controllers.gateway_service import service_key
from labkit.cluster.kube.ingress.manifests import SERVICE as INGRESS_SERVICE
from labkit.diagnosis.kube_facts import Cluster, namespace_of
from labkit.diagnosis.model import Destination
from labkit.kubeapi.gateway_api import GATEWAYS, HTTP_ROUTES

Sample = tuple[Json, Destination, str]
"""The proxy's Service, a request, and the name of the rule's backend."""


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
                yield from _gateway_requests(cluster, gateway, route)


def _ingress_requests(cluster: Cluster, ingress: Json) -> Iterator[Sample]:
    proxy, spec = cluster.view.value(INGRESS_SERVICE), ingress["spec"]
    entries = [
        (rule.get("host"), entry.get("path"), entry["backend"])
        for rule in spec.get("rules") or ()
        for entry in rule.get("http", {}).get("paths") or ()
    ]
    if "defaultBackend" in spec:
        entries.append(("", "", spec["defaultBackend"]))
    for host, path, backend in entries if proxy else ():
        yield proxy, _destination(host, 80, path), backend.get("service", {}).get("name", "")


def _gateway_requests(cluster: Cluster, gateway: Json, route: Json) -> Iterator[Sample]:
    proxy = cluster.view.value(service_key(gateway))
    listeners = [
        item for item in gateway["spec"]["listeners"] if proxy and item["protocol"] == "HTTP"
    ]
    for listener, rule in product(listeners, route["spec"].get("rules") or ()):
        host = (route["spec"].get("hostnames") or [listener.get("hostname")])[0]
        path = (rule.get("matches") or [{}])[0].get("path", {}).get("value")
        backend = (rule.get("backendRefs") or [{}])[0].get("name", "")
        yield proxy, _destination(host, listener["port"], path), backend


def _destination(host: str | None, port: int, pattern: str | None) -> Destination:
    """Return a request for a host that may have a wildcard, and the plain start of a path."""
    path = re.match(r"/[\w/.-]*+(?!\*)|/[\w/-]*", pattern or "", re.ASCII)
    name = (host or "localhost").replace("*", "any")
    return Destination(name, port, "tcp", "http", path[0] if path else "/")
