"""The hop through an Ingress or a Gateway, from the model that configures the lab's nginx."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from itertools import product
from urllib.parse import unquote

from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, GATEWAYS, HTTP_ROUTES
from labkit.base.types import Json
from labkit.client.diagnosis.kube_facts import INGRESSES, Cluster, kubectl, name_of, namespace_of
from labkit.client.diagnosis.model import Destination, Diagnosis, listed
from labkit.cluster.kube.controllers.gateway_service import service_key
from labkit.cluster.kube.gateway.attachment import Attachments, Server, attach_routes
from labkit.cluster.kube.gateway.listeners import gateways_of
from labkit.cluster.kube.gateway.nginx import matching_rule, matching_server
from labkit.cluster.kube.ingress.manifests import SERVICE as INGRESS_SERVICE
from labkit.cluster.kube.ingress.nginx import matching_host, matching_route
from labkit.cluster.kube.ingress.routes import INGRESS_CLASS, hosts_of, is_managed_ingress
from labkit.cluster.kube.service_pods import slices_of

Backend = tuple[Json, Json]
"""A Service and one of its ports."""


def unserved(cluster: Cluster, host: str = "") -> str:
    """Return the end of a sentence: the Ingresses and Gateways that no controller serves, or ""."""
    if not cluster.is_lab:  # its controllers are unknown
        return ""
    clauses = []
    for ingress in cluster.all(INGRESSES):
        hosts = [rule.get("host", host) for rule in ingress["spec"].get("rules") or [{}]]
        if not is_managed_ingress(ingress) and (not host or host in hosts):
            name = ingress["spec"].get("ingressClassName", "in its annotation")
            clauses.append(f"Ingress {name_of(ingress)} has the class {name}, not {INGRESS_CLASS}")
    served = {gateway.obj.key for gateway in gateways_of(cluster.view)}
    for obj in () if host else cluster.view.every(GATEWAYS):
        if obj.key not in served:
            name = obj.value["spec"]["gatewayClassName"]
            clauses.append(f"no controller serves the class {name} of Gateway {name_of(obj.value)}")
    return "".join(f"; {clause}" for clause in clauses[:3])


def route_ingress(result: Diagnosis, cluster: Cluster, to: Destination) -> list[Backend]:
    """Record which Ingress rule takes a request, and return its backend."""
    view, name, command = cluster.view, to.host_header or to.host, "kubectl describe ingress -A"
    ingresses = filter(is_managed_ingress, cluster.all(INGRESSES))
    hosts = hosts_of(ingresses, view.value, partial(slices_of, view))
    host = matching_host(hosts, name)
    if host.redirects and to.scheme == "http":
        result.unknown("Ingress", f"{name} redirects to HTTPS: examine its https:// URL", command)
        return []
    route = matching_route(host, unquote(to.path))
    backend, subject = host.default, "the default backend"
    if route is not None:
        ingress = view.value(route.ingress)
        result.targets.append(route.ingress)
        backend, subject = route.target, f"the rule {route.path} of Ingress {name_of(ingress)}"
        command = f"{kubectl(ingress)} describe ingress {name_of(ingress)}"
    if backend is None:
        rules = [
            f"{other.name or '*'}{rule.path}{' (Exact)' * rule.is_exact}"
            for other in ([host] if host.name else hosts)
            for rule in other.routes
        ]
        request = f"the path {to.path} of {name}" if host.routes else f"the host {name}"
        reason = unserved(cluster, name) or f"; the rules are for {listed(rules)}"
        result.fail("Ingress", f"no Ingress rule that is served matches {request}{reason}", command)
    elif backend.fault:
        result.fail("Ingress", f"{subject} matches, but {backend.fault}", command)
    elif backend.elsewhere:
        result.unknown("Ingress", f"{subject} leads to the ExternalName {backend.elsewhere}")
        result.probe = None
    else:
        result.ok("Ingress", f"{subject} matches {name}{to.path}", command)
        return _backends(cluster, [backend.name], "-")
    return []


def _backends(cluster: Cluster, upstreams: list[str], separator: str) -> list[Backend]:
    """Return the Service ports after which nginx's upstreams are named."""
    backends = []
    for service in cluster.all("services"):
        prefix = separator.join([namespace_of(service), name_of(service), ""])
        for port in service["spec"].get("ports") or ():
            is_named = any(f"{prefix}{port.get(key)}" in upstreams for key in ("port", "name"))
            if is_named and port.get("protocol", "TCP") == "TCP":
                backends.append((service, port))
    return backends


def route_gateway(
    result: Diagnosis, cluster: Cluster, service: Json, to: Destination
) -> list[Backend]:
    """Record which HTTPRoute of the Service's Gateway takes a request, and return its backends."""
    name, host = service["metadata"]["labels"][GATEWAY_NAME_LABEL], to.host_header or to.host
    command = f"{kubectl(service)} describe gateway {name}"
    attachments, servers = attach_routes(cluster.view), []
    for gateway, candidates in attachments.gateways:
        if gateway.obj.key == f"{GATEWAYS}/{namespace_of(service)}/{name}":
            servers = [item for item in candidates if item.listener.spec["port"] == to.port]
    server = matching_server(servers, host)
    if server is None:
        hosts = listed(item.listener.hostname for item in servers)
        result.fail("Gateway", f"Gateway {name} listens for {hosts}, not for {host}", command)
        return []
    result.ok("Gateway", f"the listener {server.listener.spec['name']} takes {host}", command)
    match = matching_rule(server, host, unquote(to.path))
    if match is None:
        finding = f"no HTTPRoute of Gateway {name} matches GET {host}{to.path}"
        reason = _route_alternatives(attachments, server, name, host)
        result.fail("HTTPRoute", finding + reason, "kubectl describe httproutes -A")
        return []
    route, rule = match
    subject = f"HTTPRoute {name_of(route.obj.value)} matches {host}{to.path}"
    command = f"{kubectl(route.obj.value)} describe httproute {name_of(route.obj.value)}"
    upstreams = [backend.upstream for backend in rule.backends]
    if "requestRedirect" in rule.filters:
        result.ok("HTTPRoute", f"{subject}, and redirects", command)
    elif upstreams and all(upstreams):
        result.ok("HTTPRoute", subject, command)
    else:
        fault = rule.fault or "its rule has no backend with a weight"
        if upstreams and route.unresolved:
            fault = route.unresolved.message
        finding = f"{subject}, but {fault}"
        result.fail("HTTPRoute", finding, command, "some" if any(upstreams) else "connect")
    return _backends(cluster, upstreams, "_")


def _route_alternatives(attachments: Attachments, server: Server, gateway: str, host: str) -> str:
    clauses = []
    for route in attachments.routes:
        name, spec = name_of(route.obj.value), route.obj.value["spec"]
        if server.routes and host not in (spec.get("hostnames") or [host]):
            continue
        if not route.parents:
            parents = listed(
                f"{parent.get('namespace', namespace_of(route.obj.value))}/{parent['name']}"
                for parent in spec.get("parentRefs") or ()
            )
            clauses.append(f"the parentRefs of {name} ({parents}) name no Gateway that is served")
        for reference, problem in route.parents:
            if problem is not None and reference["name"] == gateway:
                clauses.insert(0, f"{name} is not attached ({problem.reason}): {problem.message}")
    rules = []
    for route, hostnames in server.routes:
        for match in (match for rule in route.rules for match in rule.matches):
            conditions = ["Exact"] * match.is_exact + [match.method] * bool(match.method)
            conditions += [f"with {key}" for key, _ in (*match.headers, *match.query)]
            suffix = f" ({', '.join(conditions)})" if conditions else ""
            rules += [f"{hostname or '*'}{match.path or '/'}{suffix}" for hostname in hostnames]
    if rules:
        clauses.append(f"the rules are for {listed(rules)}")
    return "".join(f"; {clause}" for clause in clauses[:3])


def ingress_requests(cluster: Cluster, ingress: Json) -> Iterator[tuple[Json, Destination, str]]:
    """Yield the requests of `routed_requests` for one Ingress."""
    proxy = cluster.view.value(INGRESS_SERVICE)
    if proxy is None:
        return
    for rule in ingress["spec"].get("rules") or ():
        for entry in rule.get("http", {}).get("paths") or ():
            path, backend = entry.get("path") or "/", entry["backend"].get("service", {})
            if re.fullmatch(r"[\w/.-]+", path):
                to = Destination(rule.get("host") or "localhost", 80, "tcp", "http", path)
                yield proxy, to, backend.get("name", "")


def routed_requests(cluster: Cluster, namespace: str) -> Iterator[tuple[Json, Destination, str]]:
    """Yield a request for each plain rule of a namespace's Ingresses and HTTPRoutes, between the
    proxy's Service and the name of the backend.
    """
    for ingress in cluster.all(INGRESSES, namespace):
        yield from ingress_requests(cluster, ingress)
    for route in cluster.all(HTTP_ROUTES, namespace):
        spec = route["spec"]
        for parent, rule in product(spec.get("parentRefs") or (), spec.get("rules") or ()):
            proxy = cluster.view.value(
                service_key({"metadata": {"namespace": namespace, **parent}})
            )
            match, hostnames = (rule.get("matches") or [{}])[0], spec.get("hostnames")
            ports = proxy["spec"]["ports"] if proxy else []
            if len(ports) == 1 and hostnames and rule.get("backendRefs") and set(match) <= {"path"}:
                path = match.get("path", {}).get("value", "/")
                to = Destination(hostnames[0], ports[0]["port"], "tcp", "http", path)
                yield proxy, to, rule["backendRefs"][0]["name"]
