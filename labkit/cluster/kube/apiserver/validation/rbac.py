"""Validation of RBAC roles and bindings."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

_GROUP = "rbac.authorization.k8s.io"


def check_role(faults: FieldErrors, value: Json) -> None:
    """Validate a Role or ClusterRole."""
    for at, rule in faults.each("rules", value):
        if not rule.get("verbs"):
            at.required("verbs", "verbs must contain at least one value")
        if urls := rule.get("nonResourceURLs"):
            if value["kind"] == "Role":
                at.invalid(
                    "nonResourceURLs", urls, "namespaced rules cannot apply to non-resource URLs"
                )
            if rule.get("apiGroups") or rule.get("resources") or rule.get("resourceNames"):
                reason = "rules cannot apply to both regular resources and non-resource URLs"
                at.invalid("nonResourceURLs", urls, reason)
            continue
        if not rule.get("apiGroups"):
            at.required("apiGroups", "resource rules must supply at least one api group")
        if not rule.get("resources"):
            at.required("resources", "resource rules must supply at least one resource")


def check_binding(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a RoleBinding or ClusterRoleBinding."""
    role = value.get("roleRef") or {}
    kinds = ("Role", "ClusterRole") if value["kind"] == "RoleBinding" else ("ClusterRole",)
    faults.one_of("roleRef.apiGroup", role.get("apiGroup") or None, (_GROUP,))
    faults.one_of("roleRef.kind", role.get("kind", ""), kinds)
    if not role.get("name"):
        faults.required("roleRef.name")
    for at, subject in faults.each("subjects", value):
        if not subject.get("name"):
            at.required("name")
        at.one_of("kind", subject.get("kind", ""), ("ServiceAccount", "User", "Group"))
        is_account = subject.get("kind") == "ServiceAccount"
        at.one_of("apiGroup", subject.get("apiGroup") or None, ("" if is_account else _GROUP,))
        if is_account and not subject.get("namespace") and value["kind"] != "RoleBinding":
            at.required("namespace")
    if before is not None and role != before.get("roleRef"):
        fields = {
            "APIGroup": role.get("apiGroup"),
            "Kind": role.get("kind"),
            "Name": role.get("name"),
        }
        faults.invalid("roleRef", fields, "cannot change roleRef")
