"""Validation of ResourceQuotas and LimitRanges, which admission reads for every new object."""

from __future__ import annotations

import re

from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.containers import check_resource_name
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

_STANDARD_RESOURCE = re.compile(
    r"((requests|limits)\.)?(cpu|memory|ephemeral-storage)|(requests\.)?hugepages-.+"
    r"|requests\.storage|services(\.nodeports|\.loadbalancers)?|configmaps|persistentvolumeclaims"
    r"|pods|replicationcontrollers|resourcequotas|secrets"
)
_COUNTED = ("configmaps", "persistentvolumeclaims", "pods", "secrets", "services")
_LIMIT_TYPES = ("Container", "PersistentVolumeClaim", "Pod")
_ORDERED_LIMITS = (
    ("min", "max", "min"),
    ("min", "defaultRequest", "defaultRequest"),
    ("min", "default", "default"),
    ("defaultRequest", "max", "defaultRequest"),
    ("defaultRequest", "default", "defaultRequest"),
    ("default", "max", "default"),
)
"""The lower and upper field of each pair in a LimitRange, and the one that is reported."""
_SCOPES = (
    "BestEffort",
    "CrossNamespacePodAffinity",
    "NotBestEffort",
    "NotTerminating",
    "PriorityClass",
    "Terminating",
)


def check_quota(faults: FieldErrors, quota: Json) -> None:
    """Validate a ResourceQuota."""
    spec, at = quota.get("spec") or {}, faults.at("spec")
    for name, quantity in (spec.get("hard") or {}).items():
        if not _STANDARD_RESOURCE.fullmatch(name):
            check_resource_name(at.item("hard", name), name, "quota")
        if exact(quantity) < 0:
            at.item("hard", name).invalid("", quantity, "must be greater than or equal to 0")
        elif name in _COUNTED and exact(quantity) % 1:
            at.item("hard", name).invalid("", quantity, "must be an integer")
    scopes = spec.get("scopes") or ()
    for scope in scopes:
        allowed = "pods" if scope.endswith("BestEffort") else r"pods|(\w+\.)?(cpu|memory)"
        standard = filter(_STANDARD_RESOURCE.fullmatch, spec.get("hard") or ())
        if any(not re.fullmatch(allowed, name) for name in standard):
            at.invalid("scopes", scopes, "unsupported scope applied to resource")
        if f"Not{scope}" in scopes:
            at.invalid("scopes", scopes, "conflicting scopes")
        if scope not in _SCOPES:
            at.invalid("scopes", spec["scopes"], "unsupported scope")
    for requirement in (spec.get("scopeSelector") or {}).get("matchExpressions") or ():
        if (scope := requirement.get("scopeName", "")) not in _SCOPES:
            at.invalid("scopeSelector.matchExpressions.scopeName", scope, "unsupported scope")


def check_limit_range(faults: FieldErrors, limit_range: Json) -> None:
    """Validate a LimitRange."""
    seen_types = set()
    for at, limit in faults.at("spec").each("limits", limit_range.get("spec") or {}):
        limit_type = limit.get("type", "")
        if names.qualified(limit_type):
            at.check_format("type", limit_type, names.qualified)
        elif "/" not in limit_type and limit_type not in _LIMIT_TYPES:
            at.invalid("type", limit_type, "must be a standard limit type or fully qualified")
        if limit_type in seen_types:
            at.duplicate("type", limit_type)
        seen_types.add(limit_type)
        for field in ("default", "defaultRequest"):
            if limit_type == "Pod" and limit.get(field):
                at.forbidden(field, "may not be specified when `type` is 'Pod'")
        bounds = {**limit.get("min", {}), **limit.get("max", {})}
        if limit_type == "PersistentVolumeClaim" and "storage" not in bounds:
            reason = "either minimum or maximum storage value is required, but neither was provided"
            at.required("limits", reason)
        for name, ratio in limit.get("maxLimitRequestRatio", {}).items():
            if exact(ratio) < 1:
                reason = f"ratio {ratio} is less than 1"
                at.item("maxLimitRequestRatio", name).invalid("", ratio, reason)
        _check_limit_order(at, limit)


def _check_limit_order(faults: FieldErrors, limit: Json) -> None:
    for lower, upper, reported in _ORDERED_LIMITS:
        for name, low in limit.get(lower, {}).items():
            high = limit.get(upper, {}).get(name)
            if high is not None and exact(low) > exact(high):
                title = (
                    "default limit" if (lower, upper) == ("defaultRequest", "default") else upper
                )
                reason = f"{lower} value {low} is greater than {title} value {high}"
                reason = reason.replace("defaultRequest", "default request")
                faults.item(reported, name).invalid("", limit[reported][name], reason)
