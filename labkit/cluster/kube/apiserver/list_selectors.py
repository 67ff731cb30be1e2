"""Label and field selectors of list requests: `app=web,tier in (a, b)`, `status.phase!=Running`."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, TypeAlias

from labkit.base.kubeapi.errors import bad_request
from labkit.base.kubeapi.label_selector import matches_expressions, parse_label_selector
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

ObjectFilter: TypeAlias = Callable[[Json], bool]


def _field_value(value: Json, path: str) -> str:
    if path == "source":
        return _field_value(value, "source.component") or _field_value(value, "reportingComponent")
    current: Any = value
    for segment in path.split("."):
        current = (current or {}).get(segment) if isinstance(current, Mapping) else None
    if current is None:
        return "false" if path in ("spec.unschedulable", "spec.hostNetwork") else ""
    return str(current).lower() if isinstance(current, bool) else str(current)


def _check_requirement(expression: Json) -> None:
    field_errors, key = FieldErrors(), expression["key"]
    field_errors.check_format("key", key, names.qualified)
    for index, value in enumerate(expression.get("values") or ()):
        field_errors.item(f"values[{index}]", key).check_format("", value, names.label_value)
    for cause in field_errors.found:
        raise bad_request(f"unable to parse requirement: {cause.field}: {cause.message}")


_INVOLVED = tuple(
    f"involvedObject.{part}"
    for part in ("kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath")
)
_FIELDS: Mapping[str, tuple[str, ...]] = {
    "pods": (
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork",
        "status.phase",
        "status.podIP",
        "status.nominatedNodeName",
    ),
    "events": (*_INVOLVED, "reason", "reportingComponent", "source", "type"),
    "events.events.k8s.io": (
        *(field.replace("involvedObject", "regarding") for field in _INVOLVED),
        "reason",
        "reportingController",
        "type",
    ),
    "nodes": ("spec.unschedulable",),
    "namespaces": ("status.phase",),
    "secrets": ("type",),
    "services": ("spec.clusterIP", "spec.type"),
    "replicasets.apps": ("status.replicas",),
    "replicationcontrollers": ("status.replicas",),
    "jobs.batch": ("status.successful",),
    "certificatesigningrequests.certificates.k8s.io": ("spec.signerName",),
}


def _parse_field_selector(resource: Resource, text: str) -> list[tuple[str, bool, str]]:
    supported = ("metadata.name", "metadata.namespace", *_FIELDS.get(resource.name, ()))
    terms = []
    for term in filter(None, (term.strip() for term in text.split(","))):
        match = re.match(r"([^=!]*)(!=|==|=)(.*)\Z", term)
        if match is None:
            raise bad_request(f"invalid selector: '{term}'; can't understand '{term}'")
        path, operator, value = match[1].strip(), match[2], match[3].strip()
        if path not in supported:
            raise bad_request(f"field label not supported: {path}")
        terms.append((path, operator != "!=", value))
    return terms


def selected_name(resource: Resource, fields: str) -> str:
    """Return the one name that a field selector requires, or "". Raises BadRequest."""
    terms = _parse_field_selector(resource, fields)
    return next((text for path, equal, text in terms if equal and path == "metadata.name"), "")


def selector_filter(resource: Resource, labels: str, fields: str) -> ObjectFilter | None:
    """Return a predicate for the selectors, or None if they match everything. Raises BadRequest."""
    expressions = parse_label_selector(labels) if labels.strip() else []
    for expression in expressions:
        _check_requirement(expression)
    field_terms = _parse_field_selector(resource, fields) if fields else []
    if not expressions and not field_terms:
        return None

    def is_selected(value: Json) -> bool:
        return all(
            (_field_value(value, path) == text) is equal for path, equal, text in field_terms
        ) and matches_expressions(expressions, labels_of(value))

    return is_selected
