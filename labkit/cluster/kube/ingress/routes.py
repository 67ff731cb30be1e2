"""The combined routing model of all Ingresses: hosts, paths and backends. No I/O."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple, TypeAlias

from labkit.base.kubeapi.endpoint_slices import endpoints_at_port
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json
from labkit.cluster.kube.ingress.annotations import (
    ANNOTATION_PREFIX,
    CanaryRule,
    LocationOptions,
    annotation_of,
    canary_rule_of,
    location_options_of,
)

Lookup: TypeAlias = Callable[[str], Any]
SlicesOf: TypeAlias = Callable[[str], Iterable[Json]]

INGRESS_CLASS = "nginx"
_OLD_CLASS = "kubernetes.io/ingress.class"
_PATH = re.compile(r"/[\w./~%!$&'()*+,=:@|?\[\]^-]*", re.ASCII)
_REWRITE = re.compile(r"(?:[\w./~%-]|\$\d)+", re.ASCII)
_EXTERNAL_NAME = re.compile(r"[\w.-]+", re.ASCII)
"""The characters allowed in a path, a rewrite target and an external name.

None of them ends a token in nginx's syntax, so one bad Ingress cannot break the others.
"""


class IngressBackend(NamedTuple):
    """The backend of a route: one port of a Service."""

    name: str
    """The upstream name `namespace-service-port`, which appears in the log."""
    addresses: tuple[str, ...]
    """The address of each ready pod, such as `10.244.1.5:80`."""
    elsewhere: str = ""
    """The host and port of an ExternalName Service."""
    fault: str = ""
    options: LocationOptions = LocationOptions()
    canary: tuple[Any, CanaryRule] | None = None
    """The IngressBackend of a canary Ingress for the same path, and the requests that it gets."""


class IngressRoute(NamedTuple):
    """One path of a host and its backend."""

    path: str
    """Empty for an invalid path, which is reported and matches no request."""
    is_exact: bool
    is_pattern: bool
    rewrite: str
    target: IngressBackend
    ingress: str
    """The store key of the Ingress, for events."""


class IngressHost(NamedTuple):
    """The routes of one host name. The empty name matches all other hosts."""

    name: str
    routes: tuple[IngressRoute, ...]
    default: IngressBackend | None
    secret: str
    """The key of the Secret with its certificate."""
    redirects: bool
    """True if plain HTTP requests are redirected to HTTPS."""


def backends_of(hosts: Iterable[IngressHost]) -> Iterator[IngressBackend]:
    """Yield the backends of all routes, with the default backends and the canaries."""
    for host in hosts:
        for backend in filter(None, (*(route.target for route in host.routes), host.default)):
            yield backend
            if backend.canary is not None:
                yield backend.canary[0]


def is_managed_ingress(ingress: Json) -> bool:
    """Return whether this controller handles an Ingress. It handles those without a class too."""
    class_name = (ingress.get("spec") or {}).get("ingressClassName")
    old = annotations_of(ingress).get(_OLD_CLASS)
    return (class_name or old or INGRESS_CLASS) == INGRESS_CLASS


def hosts_of(
    ingresses: Iterable[Json], lookup: Lookup, slices_of: SlicesOf = lambda _: ()
) -> list[IngressHost]:
    """Merge Ingresses into hosts. If two claim the same host and path, the older one wins.

    `lookup` returns Services and Secrets by store key, and `slices_of` the EndpointSlices of the
    Service `namespace/name`.
    """
    routes: dict[str, dict[tuple[str, bool], IngressRoute]] = {}
    defaults: dict[str, IngressBackend] = {}
    secrets: dict[str, str] = {}
    no_redirect: set[str] = set()
    by_age = sorted(ingresses, key=lambda ingress: (_is_canary(ingress), _age(ingress)))
    for ingress in by_age:
        spec, namespace = ingress.get("spec") or {}, ingress["metadata"]["namespace"]
        default = spec.get("defaultBackend")
        target = (
            _backend_of(ingress, default, lookup, slices_of)
            if default and not _is_canary(ingress)
            else None
        )
        if target is not None and not spec.get("rules"):
            defaults.setdefault("", target)
        if annotation_of(ingress, "ssl-redirect") == "false":
            no_redirect |= {rule.get("host") or "" for rule in spec.get("rules") or ()}
        for entry in spec.get("tls") or ():
            for host in entry.get("hosts") or ("",):
                if entry.get("secretName"):
                    secrets.setdefault(host, f"secrets/{namespace}/{entry['secretName']}")
        for rule in spec.get("rules") or ():
            host = rule.get("host") or ""
            host_routes = routes.setdefault(host, {})
            if target is not None:
                defaults.setdefault(host, target)
            for route in _routes(ingress, rule, lookup, slices_of):
                if _is_canary(ingress):
                    _add_canary(host_routes, route, ingress)
                else:
                    host_routes.setdefault(_route_key(route), route)
    return [
        IngressHost(
            host,
            tuple(
                sorted(
                    routes.get(host, {}).values(), key=lambda route: (-len(route.path), route.path)
                )
            ),
            defaults.get(host) or defaults.get(""),
            secrets.get(host, ""),
            host in secrets and host not in no_redirect,
        )
        for host in sorted({"", *routes})
    ]


def _age(ingress: Json) -> tuple[str, str, str]:
    metadata = ingress["metadata"]
    return metadata.get("creationTimestamp") or "", metadata["namespace"], metadata["name"]


def _is_canary(ingress: Json) -> bool:
    return annotations_of(ingress).get(f"{ANNOTATION_PREFIX}canary") == "true"


def _add_canary(
    routes: dict[tuple[str, bool], IngressRoute], route: IngressRoute, ingress: Json
) -> None:
    """Attach a canary's route to the main one for its path, or add it as an invalid route."""
    key = _route_key(route)
    main, fault = routes.get(key), route.target.fault
    if main is None:
        fault = fault or f"no other Ingress serves the host and path {route.path!r} of this canary"
    elif not fault and main.target.canary is None:
        try:
            target = main.target._replace(canary=(route.target, canary_rule_of(ingress)))
            routes[key] = main._replace(target=target)
        except ValueError as error:
            fault = str(error)
    if fault:
        invalid = route._replace(path="", target=route.target._replace(fault=fault))
        routes[_route_key(invalid)] = invalid


def _route_key(route: IngressRoute) -> tuple[str, bool]:
    if not route.path:  # it must not take "/" from a valid Ingress
        return f"{route.ingress} {route.target.fault}", route.is_exact
    return route.path if route.is_exact else route.path.rstrip("/"), route.is_exact


def _backend_of(
    ingress: Json, backend: Json, lookup: Lookup, slices_of: SlicesOf
) -> IngressBackend:
    """Return a backend with the Ingress's options. It answers 503 if they are invalid."""
    target = _resolve_backend(backend, ingress["metadata"]["namespace"], lookup, slices_of)
    try:
        return target._replace(options=location_options_of(ingress, lookup))
    except ValueError as error:
        return IngressBackend(target.name, (), fault=str(error))


def _routes(
    ingress: Json, rule: Json, lookup: Lookup, slices_of: SlicesOf
) -> Iterator[IngressRoute]:
    metadata = ingress["metadata"]
    rewrite = annotation_of(ingress, "rewrite-target")
    is_pattern = annotation_of(ingress, "use-regex") == "true" or "$" in rewrite
    for entry in (rule.get("http") or {}).get("paths") or ():
        path = entry.get("path") or "/"
        target = _backend_of(ingress, entry.get("backend") or {}, lookup, slices_of)
        is_exact = entry.get("pathType") == "Exact"
        if error := _path_error(path, rewrite, is_pattern=is_pattern and not is_exact):
            path, rewrite, target = "", "", target._replace(fault=error, addresses=())
        yield IngressRoute(
            path,
            is_exact,
            is_pattern and not is_exact,
            rewrite,
            target,
            f"ingresses.networking.k8s.io/{metadata['namespace']}/{metadata['name']}",
        )


def _path_error(path: str, rewrite: str, *, is_pattern: bool) -> str:
    if not _PATH.fullmatch(path):
        return f"path {path!r} contains characters that are not allowed in a path"
    if rewrite and not _REWRITE.fullmatch(rewrite):
        return f"rewrite-target {rewrite!r} contains characters that are not allowed in a path"
    if is_pattern:
        try:
            re.compile(path)
        except re.error as error:
            return f"path {path!r} is not a valid regular expression: {error}"
    return ""


def _resolve_backend(
    backend: Json, namespace: str, lookup: Lookup, slices_of: SlicesOf
) -> IngressBackend:
    service_ref = backend.get("service")
    if service_ref is None:
        return IngressBackend("", (), fault="only service backends are supported")
    name, port_ref = service_ref.get("name") or "", service_ref.get("port") or {}
    port_text = port_ref.get("name") or port_ref.get("number")
    upstream = f"{namespace}-{name}-{port_text}"
    service = lookup(f"services/{namespace}/{name}")
    if service is None:
        return IngressBackend(upstream, (), fault=f'service "{namespace}/{name}" does not exist')
    spec = service["spec"]
    port = next(
        (
            service_port
            for service_port in spec.get("ports") or ()
            if (service_port.get("name") == port_ref["name"] if port_ref.get("name") else
                service_port["port"] == port_ref.get("number"))
        ),
        None,
    )  # fmt: skip
    if spec.get("type") == "ExternalName" and _EXTERNAL_NAME.fullmatch(
        str(spec.get("externalName"))
    ):
        number = port["port"] if port is not None else port_ref.get("number") or 80
        return IngressBackend(upstream, (), elsewhere=f"{spec['externalName']}:{number}")
    if port is None:
        return IngressBackend(
            upstream, (), fault=f'service "{namespace}/{name}" has no port {port_text}'
        )
    return IngressBackend(upstream, ready_addresses(slices_of(f"{namespace}/{name}"), port))


def ready_addresses(slices: Iterable[Json], port: Json) -> tuple[str, ...]:
    """Return `address:port` for each ready endpoint of a Service's port."""
    return tuple(
        f"{endpoint.address}:{number}"
        for endpoint, number in endpoints_at_port(slices, port)
        # Anything else keeps nginx from loading; the kubelets report such entries.
        if endpoint.is_ready and _is_ipv4(endpoint.address) and 0 < number <= 65535
    )


def _is_ipv4(text: str | None) -> bool:
    try:
        ipaddress.IPv4Address(text or "")
    except ValueError:
        return False
    return True
