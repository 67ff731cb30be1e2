"""The rules of an HTTPRoute, checked and with their backends resolved."""

from __future__ import annotations

import re
from collections.abc import Sequence
from types import MappingProxyType
from typing import NamedTuple

from labkit.base.kubeapi.gateway_api import DURATION_PATTERN
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import View
from labkit.cluster.kube.gateway.references import (
    Problem,
    is_hostname,
    resolve_reference,
    unsupported_fields,
)
from labkit.cluster.kube.ingress.routes import ready_addresses
from labkit.cluster.kube.service_pods import slices_of

_PATH = re.compile(r"/(?:[-\w/.~!$&'()*+,;=:@]|%[0-9a-fA-F]{2})*", re.ASCII)
_NAME = re.compile(r"[A-Za-z0-9-]{1,256}")
"""The header names that nginx has variables for."""
_QUERY_NAME = re.compile(r"[\w.~-]{1,256}", re.ASCII)
_VALUE = re.compile(r"[ -~]*")
_UNITS_MS = {"h": 3_600_000, "m": 60_000, "s": 1000, "ms": 1}
_TIMEOUT_MAX_MS = 2**31 - 1
"""The longest timeout, about 25 days. It also stands for `0s`, which means none."""
_TEXT_MAX = 400
"""The longest path or value. With every character escaped, it fits nginx's limit of 4096."""
_METHODS = ("GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH")
_FILTER_FIELDS = {
    "RequestHeaderModifier": "requestHeaderModifier",
    "ResponseHeaderModifier": "responseHeaderModifier",
    "RequestRedirect": "requestRedirect",
    "URLRewrite": "urlRewrite",
}
_RESERVED_HEADERS = (
    "connection",
    "content-length",
    "date",
    "server",
    "transfer-encoding",
    "upgrade",
)
"""The headers that nginx writes itself. Routes share connections, whose framing must hold."""
_APP_PROTOCOLS = ("kubernetes.io/h2c", "kubernetes.io/wss", "https", "grpc")
"""The values of `appProtocol` that plain HTTP/1.1 does not satisfy."""


class Match(NamedTuple):
    """The conditions under which a request takes a rule."""

    path: str
    is_exact: bool
    method: str
    headers: Sequence[tuple[str, str]]
    query: Sequence[tuple[str, str]]


class Backend(NamedTuple):
    """A Service port that gets a share of a rule's requests."""

    weight: int
    upstream: str
    """`namespace_service_port`, or "" if the reference is invalid and its share gets status 500."""
    addresses: Sequence[str] = ()
    filters: Json = MappingProxyType({})


class Rule(NamedTuple):
    """A rule. `filters` holds each filter's settings by the name of its field."""

    matches: Sequence[Match]
    filters: Json
    backends: Sequence[Backend]
    fault: str = ""
    """Why the rule is not served. It still has its valid matches, which get status 500: such
    requests must not reach another rule that lacks, say, this rule's authentication filter.
    """
    timeout_ms: int | None = None


def rules_of(view: View, route: Json) -> tuple[list[Rule], Problem | None]:
    """Return the rules of an HTTPRoute, and the first of its references that is not resolved."""
    rules, problems = [], list[Problem]()
    for index, rule in enumerate(route["spec"].get("rules") or [{}]):
        matches, faults, filters = [], [], {}
        for match in rule.get("matches") or [{}]:
            try:
                matches.append(_match(match))
            except ValueError as error:
                faults.append(str(error))
        references = rule.get("backendRefs") or ()
        backends = [_backend(view, route, reference, problems) for reference in references]
        timeout_ms = None
        try:
            _require_fields(rule, "name", "matches", "filters", "backendRefs", "timeouts")
            timeout_ms = _timeout_ms(rule.get("timeouts") or {})
            filters = _filters(rule, matches)
            _require(
                not (references and "requestRedirect" in filters), "a redirect has no backendRefs"
            )
            for position, reference in enumerate(references):
                own = _filters(reference, matches)
                _require(not own.keys() & filters.keys(), "a backend repeats a filter of its rule")
                _require("requestRedirect" not in own, "a backend cannot redirect")
                backends[position] = backends[position]._replace(filters=own)
        except ValueError as error:
            faults.append(str(error))
        if faults:
            rules.append(Rule(matches, {}, (), f"spec.rules[{index}]: {faults[0]}"))
        else:
            weighted = [backend for backend in backends if backend.weight]
            rules.append(Rule(matches, filters, weighted, timeout_ms=timeout_ms))
    return rules, next(iter(problems), None)


def _require(condition: object, message: str) -> None:
    if not condition:
        raise ValueError(message)


def _require_fields(value: Json, *supported: str) -> None:
    message = unsupported_fields(value, supported)
    _require(not message, message)


def _checked(text: str, pattern: re.Pattern[str], what: str) -> str:
    _require(len(text) <= _TEXT_MAX, f"a {what} may have {_TEXT_MAX} characters")
    _require(pattern.fullmatch(text), f"the {what} {text!r} is not supported")
    return text


def _timeout_ms(timeouts: Json) -> int | None:
    """Return the shorter of a rule's timeouts. Without retries, both limit the same request."""
    _require_fields(timeouts, "request", "backendRequest")
    limits = []
    for text in map(str, timeouts.values()):
        _require(re.fullmatch(DURATION_PATTERN, text), f"{text!r} is not a duration such as 10s")
        terms = re.findall(r"(\d+)(\D+)", text)
        limit = sum(int(number) * _UNITS_MS[unit] for number, unit in terms)
        limits.append(min(limit or _TIMEOUT_MAX_MS, _TIMEOUT_MAX_MS))
    return min(limits, default=None)


def _match(match: Json) -> Match:
    path, method = match.get("path") or {}, match.get("method") or ""
    kind = path.get("type", "PathPrefix")
    _require(kind in ("Exact", "PathPrefix"), f"path matches of type {kind} are not supported")
    _require(not method or method in _METHODS, f"the method {method!r} is not supported")
    value = _checked(path.get("value", "/"), _PATH, "path")
    is_normal = not re.search(r"//|/\.\.?(/|$)|%2f", value, re.IGNORECASE)
    _require(is_normal, f"the path {value!r} contains //, a dot segment or %2F")
    headers = _pairs(match.get("headers") or (), _NAME, "header")
    query = _pairs(match.get("queryParams") or (), _QUERY_NAME, "query parameter")
    is_exact = kind == "Exact"
    return Match(value if is_exact else value.rstrip("/"), is_exact, method, headers, query)


def _pairs(entries: Sequence[Json], names: re.Pattern[str], what: str) -> list[tuple[str, str]]:
    """Return names and values. Only the first entry for a name counts."""
    pairs: dict[str, str] = {}
    for entry in entries:
        kind = entry.get("type", "Exact")
        _require(kind == "Exact", f"{what} matches of type {kind} are not supported")
        name = _checked(entry["name"], names, f"{what} name")
        value = _checked(entry["value"], _VALUE, f"{what} value")
        pairs.setdefault(name.lower() if what == "header" else name, value)
    return list(pairs.items())


def _filters(owner: Json, matches: Sequence[Match]) -> JsonDict:
    filters: JsonDict = {}
    for entry in owner.get("filters") or ():
        kind = entry["type"]
        _require(kind in _FILTER_FIELDS, f"the filter {kind} is not supported")
        field = _FILTER_FIELDS[kind]
        _require(field not in filters, f"the filter {kind} is repeated")
        _require(entry.get(field) is not None, f"the filter {kind} needs {field}")
        _require_fields(entry, "type", field)
        filters[field] = entry[field]
        if kind.endswith("HeaderModifier"):
            _check_header_modifier(entry[field])
        else:
            _check_new_url(entry[field], matches)
    is_ambiguous = {"requestRedirect", "urlRewrite"} <= filters.keys()
    _require(not is_ambiguous, "RequestRedirect and URLRewrite exclude each other")
    return filters


def _check_header_modifier(modifier: Json) -> None:
    names = [_checked(name, _NAME, "header name").lower() for name in modifier.get("remove") or ()]
    for action in ("set", "add"):
        names += dict(_pairs(modifier.get(action) or (), _NAME, "header"))
    for name in names:
        _require(name not in _RESERVED_HEADERS, f"the header {name} cannot be changed")


def _check_new_url(settings: Json, matches: Sequence[Match]) -> None:
    """Check the settings of a redirect or a rewrite."""
    hostname = settings.get("hostname") or "unchanged"
    _require(is_hostname(hostname) and "*" not in hostname, f"{hostname!r} is not a host name")
    _require(settings.get("scheme", "http") in ("http", "https"), "the scheme is not supported")
    _require(settings.get("port", 80) in range(1, 65536), "the port must be between 1 and 65535")
    is_redirect = settings.get("statusCode", 302) in (301, 302, 303, 307, 308)
    _require(is_redirect, "the status code is not that of a redirect")
    if not (path := settings.get("path")):
        return
    is_prefix = path["type"] == "ReplacePrefixMatch"
    field = "replacePrefixMatch" if is_prefix else "replaceFullPath"
    _require(path.get(field) is not None, f"the path modifier {path['type']} needs {field}")
    _require_fields(path, "type", field)
    _checked(path[field] or "/", _PATH, "path")
    has_one_prefix = len(matches) == 1 and not matches[0].is_exact
    _require(
        has_one_prefix or not is_prefix, "ReplacePrefixMatch needs exactly one PathPrefix match"
    )


def _backend(view: View, route: Json, reference: Json, problems: list[Problem]) -> Backend:
    """Resolve a backendRef. If it is invalid, add the reason to `problems`."""
    weight, number = max(0, reference.get("weight", 1)), reference.get("port")
    service = resolve_reference(view, route, reference, "Service", "InvalidKind", "BackendNotFound")
    if isinstance(service, Problem):
        problems.append(service)
        return Backend(weight, "")
    namespace, name = service["metadata"]["namespace"], service["metadata"]["name"]
    title = f'Service "{namespace}/{name}"'
    ports = [
        port for port in service["spec"].get("ports") or () if port.get("protocol", "TCP") == "TCP"
    ]
    port = next((port for port in ports if port["port"] == number), None)
    if service["spec"].get("type") == "ExternalName":
        problems.append(
            Problem("InvalidKind", f"{title} is an ExternalName, which is not supported")
        )
    elif port is None:
        choices = ", ".join(str(port["port"]) for port in ports) or "none"
        message = f"{title} has no TCP port {number or 'to use without `port`'}; it has {choices}"
        problems.append(Problem("BackendNotFound", message))
    elif port.get("appProtocol") in _APP_PROTOCOLS:
        message = f"{title} needs {port['appProtocol']}; only HTTP/1.1 is supported"
        problems.append(Problem("UnsupportedProtocol", message))
    else:
        addresses = ready_addresses(slices_of(view, f"{namespace}/{name}"), port)
        return Backend(weight, f"{namespace}_{name}_{port['port']}", addresses)
    return Backend(weight, "")
