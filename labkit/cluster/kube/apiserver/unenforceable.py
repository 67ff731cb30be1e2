"""Which of the parts in `unimplemented.py` are refused, and what to use instead.

A hint may be ignored: the result is still one that Kubernetes could give. A rule that denies,
restricts or supplies something may not, because its author would rely on it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json

UPSTREAM = "to try it, use `labkit kube start --upstream`"
_REMOVE = "remove it"
_SOURCE_RANGES = (
    "use a NetworkPolicy with an ipBlock, or an Ingress with the annotation allowlist-source-range"
)
_RESTRICTING_OPTIONS = frozenset({"nodev", "noexec", "nosuid", "ro"})
_TOKEN_LIFETIME_S = 3600

REFUSED_KINDS = frozenset(
    {
        "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding",
        "MutatingWebhookConfiguration",
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
        "ValidatingWebhookConfiguration",
    }
)
SOURCE_RANGES_ANNOTATION = "service.beta.kubernetes.io/load-balancer-source-ranges"
_REFUSED_INGRESS_OPTIONS = ("limit-", "modsecurity", "owasp", "snippet", "ssl-verify", "ciphers")
"""The words in the names of the annotations with which ingress-nginx rejects requests."""

_REFUSED_FIELDS: Mapping[str, tuple[Callable[[Any], object], str]] = {
    "allowedTopologies": (bool, "give the pods a nodeSelector instead"),
    "appArmorProfile": (
        lambda profile: profile.get("type") == "Localhost",
        "use seccompProfile or capabilities",
    ),
    "dataSource": (bool, "copy the data with a Job"),
    "dataSourceRef": (bool, "copy the data with a Job"),
    "fileKeyRef": (bool, "use configMapKeyRef or secretKeyRef"),
    "expirationSeconds": (
        lambda seconds: seconds < _TOKEN_LIFETIME_S,
        f"ask for at least {_TOKEN_LIFETIME_S}, or use `kubectl create token --duration`",
    ),
    "handler": (lambda name: name not in ("runc", "crun"), "the nodes have only runc's isolation"),
    "loadBalancerSourceRanges": (
        lambda ranges: "0.0.0.0/0" not in map(str.strip, ranges),
        _SOURCE_RANGES,
    ),
    "managedBy": (lambda name: name != "kubernetes.io/job-controller", "use suspend: true"),
    "maxSurge": (lambda surge: surge != "0%", "use maxUnavailable"),
    "mountOptions": (_RESTRICTING_OPTIONS.intersection, "use readOnly in the volumeMount"),
    "os": (bool, "the nodes run Linux"),
    "recursiveReadOnly": (lambda mode: mode == "Enabled", "use IfPossible"),
    "resourceClaims": (bool, "request an extended resource in `resources` instead"),
    "webhook": (bool, UPSTREAM),
    "x-kubernetes-validations": (bool, f"use the schema's own keywords; or, {UPSTREAM}"),
}
"""By the name of an unimplemented field: a test for the values to refuse, and the way on."""


def field_refusal(name: str, value: Any) -> str:
    """Return the way on if an unimplemented field with this value is refused, or ""."""
    if name not in _REFUSED_FIELDS:
        return ""
    is_refused, way_on = _REFUSED_FIELDS[name]
    return way_on if is_refused(value) else ""


def source_ranges_refusal(service: Json) -> str:
    """Return the way on if a Service limits the clients of its load balancer, or ""."""
    annotation = annotations_of(service).get(SOURCE_RANGES_ANNOTATION, "").strip()
    # As in Kubernetes, the field takes precedence over the annotation.
    ranges = service["spec"].get("loadBalancerSourceRanges") or (
        annotation and annotation.split(",")
    )
    return field_refusal("loadBalancerSourceRanges", ranges) if ranges else ""


def ingress_refusal(option: str) -> str:
    """Return the way on if an unimplemented annotation of ingress-nginx is refused, or ""."""
    return _REMOVE if any(word in option for word in _REFUSED_INGRESS_OPTIONS) else ""
