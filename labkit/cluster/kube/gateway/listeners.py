"""The lab's Gateways and their listeners, each with the reason if it cannot be served."""

from __future__ import annotations

import ipaddress
import zlib
from collections.abc import Sequence
from typing import NamedTuple

from labkit.base.kubeapi.gateway_api import (
    CONTROLLER_NAME,
    GATEWAY_CLASSES,
    GATEWAY_GROUP,
    GATEWAYS,
)
from labkit.base.kubeapi.label_selector import matches
from labkit.base.types import Json
from labkit.cluster.control import Object, View
from labkit.cluster.kube.gateway.references import (
    Problem,
    by_age,
    is_hostname,
    resolve_reference,
    unsupported_fields,
)
from labkit.cluster.kube.ingress.certificates import key_pair

_NGINX_PORTS = range(20000, 30000)
_LISTENERS_MAX = 256
"""The limit for all Gateways together: each listener takes a socket and space in one Secret."""


class Listener(NamedTuple):
    """One listener of a Gateway."""

    spec: Json
    nginx_port: int
    """The port of nginx behind the listener's port, or 0 if the listener is not accepted."""
    problem: Problem | None

    @property
    def hostname(self) -> str:
        """The listener's host name, or "" for all hosts."""
        return str(self.spec.get("hostname") or "")


class Gateway(NamedTuple):
    """A Gateway of one of the lab's classes."""

    obj: Object
    listeners: Sequence[Listener]
    problem: Problem | None


def managed_classes(view: View) -> list[Object]:
    """Return the GatewayClasses that name the lab's controller."""
    classes = view.every(GATEWAY_CLASSES)
    return [obj for obj in classes if obj.value["spec"]["controllerName"] == CONTROLLER_NAME]


def class_problem(gateway_class: Json) -> Problem | None:
    """Return why a GatewayClass is not accepted, if it is not."""
    message = unsupported_fields(gateway_class["spec"], ("controllerName", "description"))
    return Problem("InvalidParameters", message) if message else None


def gateways_of(view: View) -> list[Gateway]:
    """Return the lab's Gateways, oldest first."""
    classes = {obj.value["metadata"]["name"]: obj.value for obj in managed_classes(view)}
    gateways, taken, count = [], set[int](), 0
    for obj in by_age(view, GATEWAYS):
        spec = obj.value["spec"]
        if spec["gatewayClassName"] not in classes:
            continue
        problem = class_problem(classes[spec["gatewayClassName"]]) or _gateway_problem(spec)
        if problem is None and count + len(spec["listeners"]) > _LISTENERS_MAX:
            problem = Problem("Invalid", f"the lab serves at most {_LISTENERS_MAX} listeners")
        count += 0 if problem else len(spec["listeners"])
        listeners, ports = [], dict[int, int]()
        for listener in spec["listeners"]:
            fault = _listener_problem(listener) or _conflict(listener, spec["listeners"])
            is_served = problem is None and fault is None
            if is_served and listener["port"] not in ports:
                ports[listener["port"]] = _free_port(f"{obj.key}:{listener['port']}", taken)
            listeners.append(Listener(listener, ports[listener["port"]] if is_served else 0, fault))
        gateways.append(Gateway(obj, listeners, problem))
    return gateways


def _free_port(name: str, taken: set[int]) -> int:
    """Take a port by its name's hash, so that it rarely depends on the other Gateways."""
    index = zlib.crc32(name.encode())
    while (port := _NGINX_PORTS[index % len(_NGINX_PORTS)]) in taken:
        index += 1
    taken.add(port)
    return port


def _gateway_problem(spec: Json) -> Problem | None:
    if (spec.get("infrastructure") or {}).get("parametersRef"):
        return Problem("InvalidParameters", "infrastructure.parametersRef is not supported")
    if message := unsupported_fields(spec, ("gatewayClassName", "listeners", "addresses")):
        return Problem("Invalid", message)
    addresses = spec.get("addresses") or ()
    if len(addresses) > 1 or not all(map(_is_ipv4_address, addresses)):
        return Problem("UnsupportedAddress", "addresses may hold one IPv4 address")
    return None


def _is_ipv4_address(address: Json) -> bool:
    try:
        ipaddress.IPv4Address(address.get("value") or 0)
    except ValueError:
        return False
    return bool(address.get("type", "IPAddress") == "IPAddress")


def _listener_problem(listener: Json) -> Problem | None:
    protocol, tls = listener["protocol"], listener.get("tls") or {}
    if protocol not in ("HTTP", "HTTPS"):
        return Problem("UnsupportedProtocol", "the protocol must be HTTP or HTTPS")
    if not 0 < listener["port"] <= 65535:
        return Problem("PortUnavailable", "the port must be between 1 and 65535")
    message = unsupported_fields(tls, ("mode", "certificateRefs"))
    if listener.get("hostname") and not is_hostname(listener["hostname"]):
        message = f"{listener['hostname']!r} is not a valid host name"
    elif protocol == "HTTP" and tls:
        message = "tls needs the protocol HTTPS"
    elif tls.get("mode", "Terminate") != "Terminate":
        message = "only the TLS mode Terminate is supported"
    elif protocol == "HTTPS" and len(tls.get("certificateRefs") or ()) != 1:
        message = "an HTTPS listener needs exactly one entry in tls.certificateRefs"
    return Problem("UnsupportedValue", message) if message else None


def _conflict(listener: Json, listeners: Sequence[Json]) -> Problem | None:
    for other in listeners:
        if other is listener or other["port"] != listener["port"] or _listener_problem(other):
            continue
        if other["protocol"] != listener["protocol"]:
            return Problem("ProtocolConflict", f"listener {other['name']} has the same port")
        if (other.get("hostname") or "") == (listener.get("hostname") or ""):
            message = f"listener {other['name']} has the same port and host name"
            return Problem("HostnameConflict", message)
    return None


def certificate_of(
    view: View, gateway: Json, listener: Listener
) -> tuple[str, str] | Problem | None:
    """Return a listener's certificate and key as PEM, why it has none, or None if it needs none."""
    if listener.problem is not None or listener.spec["protocol"] != "HTTPS":
        return None
    [reference], invalid = listener.spec["tls"]["certificateRefs"], "InvalidCertificateRef"
    secret = resolve_reference(view, gateway, reference, "Secret", invalid, invalid)
    if isinstance(secret, Problem):
        return secret
    data = secret.get("data") or {}
    try:
        return key_pair(data.get("tls.crt", ""), data.get("tls.key", ""))
    except ValueError as error:
        return Problem(invalid, f'Secret "{reference["name"]}": {error}')


def route_kinds(listener: Listener) -> tuple[bool, Problem | None]:
    """Return whether a listener takes HTTPRoutes, and a problem if it names any other kind."""
    kinds = (listener.spec.get("allowedRoutes") or {}).get("kinds") or [{"kind": "HTTPRoute"}]
    is_http = [
        (kind.get("group", GATEWAY_GROUP), kind["kind"]) == (GATEWAY_GROUP, "HTTPRoute")
        for kind in kinds
    ]
    problem = None if all(is_http) else Problem("InvalidRouteKinds", "only HTTPRoute is supported")
    return any(is_http) and listener.spec["protocol"] in ("HTTP", "HTTPS"), problem


def admits_namespace(view: View, gateway: Json, listener: Listener, namespace: str) -> bool:
    """Return whether a listener's `allowedRoutes` admits the routes of a namespace."""
    allowed = (listener.spec.get("allowedRoutes") or {}).get("namespaces") or {}
    if allowed.get("from") == "Selector":
        metadata = (view.value(f"namespaces/{namespace}") or {}).get("metadata") or {}
        return matches(allowed.get("selector"), metadata.get("labels"))
    return allowed.get("from") == "All" or namespace == gateway["metadata"]["namespace"]
