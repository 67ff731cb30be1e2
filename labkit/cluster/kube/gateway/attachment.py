"""The attachment of HTTPRoutes to the listeners of Gateways."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from labkit.base.kubeapi.gateway_api import GATEWAY_GROUP, GATEWAYS, HTTP_ROUTES
from labkit.base.types import Json
from labkit.cluster.control import Object, View
from labkit.cluster.kube.gateway.listeners import (
    Gateway,
    Listener,
    admits_namespace,
    certificate_of,
    gateways_of,
    route_kinds,
)
from labkit.cluster.kube.gateway.references import Problem, by_age, is_hostname, unsupported_fields
from labkit.cluster.kube.gateway.rules import Rule, rules_of

_CONFIG_BYTES_MAX = 400_000
"""The Gateways' share of the Secret that holds nginx's files, which is limited to 1 MiB."""
_KEY_PAIR_BYTES_MAX = 32_000
_NO_ROOM = "the lab's nginx has no room for"


class Route(NamedTuple):
    """An HTTPRoute, and what became of those of its parentRefs that name the lab's Gateways."""

    obj: Object
    rules: Sequence[Rule]
    unresolved: Problem | None
    parents: list[tuple[Json, Problem | None]]


class Server(NamedTuple):
    """A listener with its routes, oldest first, each with the host names that it gets there."""

    listener: Listener
    certificate: tuple[str, str] | Problem | None
    routes: list[tuple[Route, Sequence[str]]]

    @property
    def is_served(self) -> bool:
        """True if nginx listens for this listener."""
        return bool(self.listener.nginx_port) and not isinstance(self.certificate, Problem)


class Attachments(NamedTuple):
    """All of the lab's Gateways with their servers, and all routes."""

    gateways: list[tuple[Gateway, list[Server]]]
    routes: list[Route]


def attach_routes(view: View) -> Attachments:
    """Attach every HTTPRoute to the listeners that it names and that admit it."""
    gateways, routes, remaining_bytes = {}, [], _CONFIG_BYTES_MAX
    for gateway in gateways_of(view):
        own = []
        for listener in gateway.listeners:
            certificate = certificate_of(view, gateway.obj.value, listener)
            if certificate is not None and not isinstance(certificate, Problem):
                if (size := sum(map(len, certificate))) > min(remaining_bytes, _KEY_PAIR_BYTES_MAX):
                    certificate = Problem("InvalidCertificateRef", f"{_NO_ROOM} this certificate")
                else:
                    remaining_bytes -= size
            own.append(Server(listener, certificate, []))
        gateways[gateway.obj.key] = gateway, own
    for obj in by_age(view, HTTP_ROUTES):
        route = Route(obj, *rules_of(view, obj.value), [])
        routes.append(route)
        rejection = _rejection(route)
        for reference in obj.value["spec"].get("parentRefs") or ():
            if (parent := gateways.get(_gateway_key(obj.value, reference))) is None:
                continue
            servers, problem = _matching_servers(view, obj.value, reference, *parent)
            size = sum(_size_estimate(route) * len(hostnames) for _, hostnames in servers)
            problem = rejection or problem
            if problem is None and size > remaining_bytes:
                problem = Problem("UnsupportedValue", f"{_NO_ROOM} this route")
            route.parents.append((reference, problem))
            if problem is None:
                remaining_bytes -= size
                for server, hostnames in servers:
                    if not server.routes or server.routes[-1][0] is not route:
                        server.routes.append((route, hostnames))
    return Attachments(list(gateways.values()), routes)


def _size_estimate(route: Route) -> int:
    """Return roughly how many bytes a route adds to a server, for each of its host names."""
    size = 0
    for rule in route.rules:
        size += sum(300 + 4 * len(repr(match)) for match in rule.matches)
        for filters in [backend.filters for backend in rule.backends] or [{}]:
            size += 300 + (
                800 + 9 * len(repr((rule.filters, filters))) if rule.filters or filters else 0
            )
    return size


def _rejection(route: Route) -> Problem | None:
    spec = route.obj.value["spec"]
    faults = [unsupported_fields(spec, ("parentRefs", "hostnames", "rules"))]
    hostnames = spec.get("hostnames") or ()
    faults += [f"{name!r} is not a valid host name" for name in hostnames if not is_hostname(name)]
    if all(rule.fault for rule in route.rules):
        faults += [rule.fault for rule in route.rules]
    message = "; ".join(filter(None, faults))
    return Problem("UnsupportedValue", message) if message else None


def _gateway_key(route: Json, reference: Json) -> str:
    kind = reference.get("group", GATEWAY_GROUP), reference.get("kind", "Gateway")
    namespace = reference.get("namespace") or route["metadata"]["namespace"]
    return (
        f"{GATEWAYS}/{namespace}/{reference['name']}" if kind == (GATEWAY_GROUP, "Gateway") else ""
    )


def _matching_servers(
    view: View, route: Json, reference: Json, gateway: Gateway, servers: Sequence[Server]
) -> tuple[list[tuple[Server, list[str]]], Problem | None]:
    """Return the servers that one parentRef reaches, or why there are none."""
    named = [
        server
        for server in servers
        if reference.get("sectionName") in (None, server.listener.spec["name"])
        and reference.get("port") in (None, server.listener.spec["port"])
    ]
    if not named:
        specs = (server.listener.spec for server in servers)
        choices = ", ".join(f"{spec['name']} (port {spec['port']})" for spec in specs)
        return [], Problem("NoMatchingParent", f"the Gateway's listeners are {choices}")
    namespace = route["metadata"]["namespace"]
    allowed = [
        server
        for server in named
        if route_kinds(server.listener)[0]
        and admits_namespace(view, gateway.obj.value, server.listener, namespace)
    ]
    if not allowed:
        message = f"no listener's allowedRoutes admits HTTPRoutes of namespace {namespace}"
        return [], Problem("NotAllowedByListeners", message)
    hostnames = route["spec"].get("hostnames") or [""]
    matching = [
        (server, shared)
        for server in allowed
        if (shared := _shared_hostnames(server.listener.hostname, hostnames))
    ]
    if not matching:
        message = f"the listeners serve {', '.join(server.listener.hostname for server in allowed)}"
        return [], Problem("NoMatchingListenerHostname", message)
    return matching, None


def covers(pattern: str, name: str) -> bool:
    """Return whether a host name, a wildcard or "" (all hosts) includes `name`."""
    return pattern in ("", name) or (pattern.startswith("*.") and name.endswith(pattern[1:]))


def _shared_hostnames(listener: str, hostnames: Sequence[str]) -> list[str]:
    """Return the narrower name of each pair that overlaps. "" stands for all hosts."""
    overlapping = [name for name in hostnames if covers(listener, name) or covers(name, listener)]
    return list(dict.fromkeys(name if covers(listener, name) else listener for name in overlapping))
