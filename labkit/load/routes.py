"""The way of a request through a Gateway or an Ingress: its rule, and the proxy's address."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from labkit.base.errors import Conflict
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import JsonDict


class RouteEntry(NamedTuple):
    """The HTTPRoute or Ingress that takes a run's requests."""

    name: str
    parent: JsonDict
    """Its reference to a Gateway."""
    hostname: str
    service: str
    """The backend that gets most of the requests."""


def parent_of(route: JsonDict) -> JsonDict:
    """Return a route's reference to its first Gateway."""
    return dict((route["spec"].get("parentRefs") or [{"name": ""}])[0])


def routes_of_ingress(ingress: JsonDict) -> list[JsonDict]:
    """Return an Ingress in the form of HTTPRoutes, one for each of its paths."""

    def route(host: str, path: JsonDict, backend: JsonDict) -> JsonDict:
        # What ImplementationSpecific means is up to the controller. Often it is a pattern.
        prefix = re.split(r"[(*]|\.\*", path.get("path", ""), maxsplit=1)[0]
        match = {"path": {"type": path.get("pathType"), "value": prefix}}
        services = [backend["service"]] if "service" in backend else []
        rules = [{"matches": [match], "backendRefs": services}]
        return {"metadata": ingress["metadata"], "spec": {"hostnames": [host], "rules": rules}}

    routes = [
        route(rule.get("host", ""), path, path["backend"])
        for rule in ingress["spec"].get("rules") or ()
        for path in (rule.get("http") or {}).get("paths") or ()
    ]
    return [*routes, route("", {}, ingress["spec"].get("defaultBackend") or {})]


def addresses_of(obj: JsonDict) -> list[str]:
    """Return the load balancer's addresses in the status of an Ingress or a Service."""
    entries = ((obj.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return [address for item in entries if (address := item.get("ip") or item.get("hostname"))]


def entry_of(
    routes: Sequence[JsonDict], path: str, host: str, kind: str = "httproute"
) -> RouteEntry:
    """Return the route with the longest match for a path. Raises Conflict."""
    candidates = []
    for route in routes:
        hostnames = route["spec"].get("hostnames") or [""]
        suffixes = tuple(name.removeprefix("*") for name in hostnames)
        for length, rule in _matching_rules(route, path.partition("?")[0]):
            backend = max(rule["backendRefs"], key=lambda item: item.get("weight", 1))
            name = route["metadata"]["name"]
            if not host or host.partition(":")[0].endswith(suffixes):
                entry = RouteEntry(name, parent_of(route), hostnames[0], backend["name"])
                candidates.append((length, entry))
    if not candidates:
        names = " ".join(dict.fromkeys(route["metadata"]["name"] for route in routes))
        raise Conflict(
            f"no rule of the route sends {host}{path} to a Service",
            hint=f"choose --path and --host as in: kubectl describe {kind} {names}",
        )
    return max(candidates, key=lambda candidate: candidate[0])[1]


def _matching_rules(route: JsonDict, path: str) -> Iterator[tuple[int, JsonDict]]:
    for rule in route["spec"].get("rules") or ():
        for match in (rule.get("matches") or [{}]) if rule.get("backendRefs") else ():
            pattern = match.get("path") or {}
            value = pattern.get("value", "/")
            if pattern.get("type") == "Exact":
                if path == value:
                    yield len(value) + 1, rule
            elif f"{path}/".startswith(f"{value.rstrip('/')}/"):
                yield len(value), rule


def gateway_service(
    route: RouteEntry, gateways: Sequence[JsonDict], services: Sequence[JsonDict], port: int
) -> tuple[JsonDict, int, str]:
    """Return the Service, the port and the host name for a route's requests. Raises Conflict."""
    name = route.parent["name"]
    hint = f"kubectl describe gateway {name}"
    listeners = [
        listener
        for gateway in gateways
        if gateway["metadata"]["name"] == name
        for listener in gateway["spec"]["listeners"]
        if listener["protocol"] == "HTTP" and port in (0, listener["port"])
        if route.parent.get("sectionName") in (None, listener["name"])
    ]
    if not listeners:
        on_port = f" on port {port}" if port else ""
        raise Conflict(
            f"httproute/{route.name} has no Gateway that listens for plain HTTP{on_port}", hint=hint
        )
    for service in services:
        if labels_of(service).get(GATEWAY_NAME_LABEL) == name:
            hostname = route.hostname or listeners[0].get("hostname") or name
            return service, listeners[0]["port"], hostname.replace("*", "any")
    raise Conflict(f"Gateway {name} has no Service through which to reach it", hint=hint)
