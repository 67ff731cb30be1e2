"""The LimitRanger admission plugin: default requests and limits, and their bounds."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, TypeAlias

from labkit.base.kubeapi.errors import forbidden, invalid
from labkit.base.kubeapi.pod_resources import pod_totals
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import JsonDict
from labkit.cluster.kube.apiserver.validation.containers import check_resources
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

ListObjects: TypeAlias = Callable[[str], Iterable[Mapping[str, Any]]]


def apply_limit_ranges(every: ListObjects, resource: str, value: JsonDict) -> JsonDict:
    """Apply the namespace's default resources. Raises Forbidden if a LimitRange is violated."""
    metadata = value["metadata"]
    limits = [
        limit
        for limit_range in every("limitranges")
        if limit_range["metadata"]["namespace"] == metadata.get("namespace")
        for limit in (limit_range.get("spec") or {}).get("limits") or ()
    ]
    if not limits:
        return value
    if resource == "pods":
        value = _with_defaults(value, limits)
        violations = list(_pod_violations(value["spec"], limits))
    else:
        resources = (value.get("spec") or {}).get("resources") or {}
        violations = [
            message
            for limit in limits
            if limit["type"] == "PersistentVolumeClaim"
            for message in _violations(limit, resources.get("requests") or {}, {}, "request")
        ]
    if violations:
        why = violations[0] if len(violations) == 1 else f"[{', '.join(violations)}]"
        raise forbidden(resource, metadata.get("name", ""), why)
    return value


def _with_defaults(value: JsonDict, limits: list[JsonDict]) -> JsonDict:
    """Return a pod with the defaults. Raises Invalid if a default limit is below a request."""
    spec, field_errors = dict(value["spec"]), FieldErrors("spec")
    for field in ("containers", "initContainers"):
        if spec.get(field):
            spec[field] = [_container_with_defaults(container, limits) for container in spec[field]]
        for at, container in field_errors.each(field, spec):
            check_resources(at.at("resources"), container["resources"])
    if field_errors.found:
        raise invalid("Pod", "", value["metadata"].get("name", ""), field_errors.found)
    return {**value, "spec": spec}


def _container_with_defaults(container: JsonDict, limits: list[JsonDict]) -> JsonDict:
    resources = dict(container.get("resources") or {})
    for limit in limits:
        if limit["type"] != "Container":
            continue
        for field, default in (("limits", "default"), ("requests", "defaultRequest")):
            if limit.get(default):
                resources[field] = {**limit[default], **(resources.get(field) or {})}
    return {**container, "resources": resources}


def _pod_violations(spec: JsonDict, limits: list[JsonDict]) -> Iterator[str]:
    for limit in limits:
        if limit["type"] == "Container":
            for container in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ())):
                resources = container.get("resources") or {}
                requests, container_limits = (
                    resources.get("requests") or {},
                    resources.get("limits") or {},
                )
                yield from _violations(limit, requests, container_limits, "limit")
        elif limit["type"] == "Pod":
            yield from _violations(limit, _sum(spec, "requests"), _sum(spec, "limits"), "limit")


def _sum(spec: JsonDict, field: str) -> dict[str, str]:
    return {name: f"{float(total):g}" for name, total in pod_totals(spec, field).items()}


def _violations(
    limit: JsonDict, requests: Mapping[str, str], limits: Mapping[str, str], upper: str
) -> Iterator[str]:
    """Yield kube-apiserver's message for each violation of a LimitRange item."""
    kind = limit["type"]
    for name, bound in (limit.get("min") or {}).items():
        prefix = f"minimum {name} usage per {kind} is {bound}"
        if name not in requests:
            yield f"{prefix}.  No request is specified"
        elif exact(requests[name]) < exact(bound):
            yield f"{prefix}, but request is {requests[name]}"
    for name, bound in (limit.get("max") or {}).items():
        prefix = f"maximum {name} usage per {kind} is {bound}"
        actual = (requests if upper == "request" else limits).get(name)
        if actual is None:
            yield f"{prefix}.  No {upper} is specified"
        elif exact(actual) > exact(bound):
            yield f"{prefix}, but {upper} is {actual}"
    for name, bound in (limit.get("maxLimitRequestRatio") or {}).items():
        if name in requests and name in limits and exact(requests[name]):
            ratio = exact(limits[name]) / exact(requests[name])
            if ratio > exact(bound):
                prefix = f"{name} max limit to request ratio per {kind} is {bound}"
                yield f"{prefix}, but provided ratio is {float(ratio):f}"
