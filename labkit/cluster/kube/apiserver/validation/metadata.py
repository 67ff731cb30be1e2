"""Validation of ObjectMeta (names, labels, annotations, owners) and of label selectors."""

from __future__ import annotations

from collections.abc import Mapping

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

_ANNOTATIONS_BYTES_MAX = 256 * 1024
_NAMES: Mapping[str, names.FormatCheck] = {
    "ipaddresses.networking.k8s.io": names.ip,
    "namespaces": names.dns_label,
    "services": names.dns_label,
    "poddisruptionbudgets.policy": names.path_segment,
    "statefulsets.apps": names.dns_label,
    "clusterroles.rbac.authorization.k8s.io": names.path_segment,
    "clusterrolebindings.rbac.authorization.k8s.io": names.path_segment,
    "roles.rbac.authorization.k8s.io": names.path_segment,
    "rolebindings.rbac.authorization.k8s.io": names.path_segment,
}


def check_metadata(faults: FieldErrors, resource: Resource, own: Json) -> None:
    """Validate an object's metadata."""
    name = own.get("name", "")
    if not name:
        faults.required("name", "name or generateName is required")
    for why in _NAMES.get(resource.name, names.dns_subdomain)(name) if name else ():
        faults.invalid("name", name, why)
    check_labels(faults, "labels", own.get("labels"))
    annotations = own.get("annotations") or {}
    for key in annotations:
        for why in names.qualified(key.lower()):
            faults.invalid("annotations", key, why)
    if sum(len(k) + len(v) for k, v in annotations.items()) > _ANNOTATIONS_BYTES_MAX:
        faults.too_long("annotations", _ANNOTATIONS_BYTES_MAX)
    for position, owner in enumerate(own.get("ownerReferences") or ()):
        for field in ("apiVersion", "kind", "name", "uid"):
            if not owner.get(field):
                faults.at("ownerReferences", position).invalid(field, "", "must not be empty")
    if resource.custom is not None or resource.kind == "CustomResourceDefinition":
        return  # their finalizers need no domain
    for at, finalizer in faults.each("finalizers", own):
        faults.check_format("finalizers", finalizer, names.qualified)
        if "/" not in finalizer and finalizer not in ("orphan", "foregroundDeletion", "kubernetes"):
            reason = "name is neither a standard finalizer name nor is it fully qualified"
            at.invalid("", finalizer, reason)


def check_labels(faults: FieldErrors, name: str, labels: Json | None) -> None:
    """Validate the keys and values of labels or of a label map selector."""
    for key, value in (labels or {}).items():
        for why in names.qualified(key):
            faults.invalid(name, key, why)
        for why in names.label_value(value):
            faults.invalid(name, value, why)


def check_selector(faults: FieldErrors, selector: Json) -> None:
    """Validate a LabelSelector."""
    check_labels(faults, "matchLabels", selector.get("matchLabels"))
    for at, requirement in faults.each("matchExpressions", selector):
        check_requirement(at, requirement)
        for value_at, value in at.each("values", requirement):
            value_at.check_format("", value, names.label_value)


def check_requirement(
    faults: FieldErrors, requirement: Json, comparisons: tuple[str, ...] = ()
) -> None:
    """Validate one of `matchExpressions`; node selectors also have the `comparisons` Gt and Lt."""
    operator, values = requirement.get("operator", ""), requirement.get("values") or ()
    if operator in ("In", "NotIn"):
        if not values:
            faults.required("values", "must be specified when `operator` is 'In' or 'NotIn'")
    elif operator in ("Exists", "DoesNotExist"):
        if values:
            reason = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
            faults.forbidden("values", reason)
    elif operator not in comparisons:
        faults.invalid("operator", operator, "not a valid selector operator")
    elif len(values) != 1:
        faults.required("values", "must be specified single value when `operator` is 'Lt' or 'Gt'")
    faults.check_format("key", requirement.get("key", ""), names.qualified)
