"""The kinds and fields that the lab does not act on. Each is refused or draws a warning."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from labkit.base.kubeapi.errors import Cause
from labkit.base.kubeapi.gateway_api import GATEWAY_GROUP
from labkit.base.kubeapi.schema_types import SchemaType, type_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource
from labkit.cluster.kube.apiserver.unenforceable import (
    REFUSED_KINDS,
    SOURCE_RANGES_ANNOTATION,
    UPSTREAM,
    field_refusal,
    ingress_refusal,
)
from labkit.cluster.kube.ingress.annotations import ANNOTATION_PREFIX, IMPLEMENTED_ANNOTATIONS
from labkit.cluster.kube.ingress.routes import INGRESS_CLASS
from labkit.cluster.kube.system_pods import COREFILE_KEY, ignored_plugins
from labkit.cluster.kube.volumes import UNSUPPORTED_SOURCES

_CEL = " (CEL)"
UNIMPLEMENTED_KINDS = REFUSED_KINDS | frozenset(
    {
        "APIService",
        "CSIDriver",
        "CSINode",
        "CSIStorageCapacity",
        "DeviceClass",
        "FlowSchema",
        "IPAddress",
        "PriorityLevelConfiguration",
        "ResourceClaim",
        "ResourceClaimTemplate",
        "ResourceSlice",
        "ServiceCIDR",
        "VolumeAttachment",
        "VolumeAttributesClass",
    }
)
_SECURITY = ("appArmorProfile", "seLinuxOptions", "windowsOptions")
UNIMPLEMENTED_FIELDS: Mapping[str, tuple[str, ...]] = {
    "apiextensions.v1.CustomResourceConversion": ("webhook",),
    "apiextensions.v1.CustomResourceDefinitionVersion": ("selectableFields",),
    "apiextensions.v1.JSONSchemaProps": ("x-kubernetes-validations",),
    "apps.v1.RollingUpdateDaemonSet": ("maxSurge",),
    "apps.v1.RollingUpdateStatefulSetStrategy": ("maxUnavailable",),
    "autoscaling.v2.HPAScalingRules": ("tolerance",),
    "autoscaling.v2.MetricSpec": ("external", "object", "pods"),
    "batch.v1.JobSpec": ("managedBy",),
    "core.v1.Container": ("volumeDevices",),
    "core.v1.EnvVarSource": ("fileKeyRef",),
    "core.v1.EphemeralContainer": ("resizePolicy", "restartPolicyRules", "volumeDevices"),
    "core.v1.PersistentVolumeClaimSpec": (
        "dataSource",
        "dataSourceRef",
        "volumeAttributesClassName",
    ),
    "core.v1.PersistentVolumeSpec": (
        "mountOptions",
        "volumeAttributesClassName",
        *UNSUPPORTED_SOURCES,
    ),
    "core.v1.PodSecurityContext": (*_SECURITY, "seLinuxChangePolicy"),
    "core.v1.PodSpec": ("os", "resourceClaims"),
    "core.v1.ResourceRequirements": ("claims",),
    "core.v1.SecurityContext": (*_SECURITY, "procMount"),
    "core.v1.ServiceAccountTokenProjection": ("expirationSeconds",),
    "core.v1.ServiceSpec": (
        "healthCheckNodePort",
        "loadBalancerSourceRanges",
        "sessionAffinityConfig",
        "trafficDistribution",
    ),
    "core.v1.Volume": ("gitRepo", *UNSUPPORTED_SOURCES),
    "core.v1.VolumeMount": ("mountPropagation", "recursiveReadOnly"),
    "core.v1.VolumeProjection": ("clusterTrustBundle", "podCertificate"),
    "discovery.v1.Endpoint": ("hints",),
    "networking.v1.IngressBackend": ("resource",),
    "networking.v1.IngressClassSpec": ("parameters",),
    "node.v1.RuntimeClass": ("handler",),
    "storage.v1.StorageClass": ("allowedTopologies", "mountOptions", "parameters"),
}
"""The fields without effect, by the type that has them."""
_UNIMPLEMENTED_VALUES: Mapping[str, tuple[str, Callable[[Any], bool]]] = {
    "core.v1.EmptyDirVolumeSource": ("medium", lambda medium: medium != "Memory"),
    "core.v1.PersistentVolumeSpec": (
        "persistentVolumeReclaimPolicy",
        lambda policy: policy == "Recycle",
    ),
}
"""By type, a field that acts only in part: its name, and a test for the other values."""
_UPSTREAM_SUBJECTS = (
    "AdmissionPolicy",
    "AdmissionPolicyBinding",
    "APIService",
    "FlowSchema",
    "PriorityLevelConfiguration",
    "WebhookConfiguration",
    ".selectableFields",
    ".webhook",
    _CEL,
)
"""The endings of the kinds and fields that work with the upstream control plane."""
_NEUTRAL_VALUES: Mapping[str, tuple[Any, ...]] = {
    "expirationSeconds": (3600, 3607),
    "mountPropagation": ("None",),
    "os": ({"name": "linux"},),
    "procMount": ("Default",),
    "recursiveReadOnly": ("Disabled",),
    "sessionAffinityConfig": ({"clientIP": {"timeoutSeconds": 10800}},),
}
"""The values that ask for what the lab does anyway, where that is not the zero value."""
_TOPOLOGY_ANNOTATIONS = (
    "service.kubernetes.io/topology-aware-hints",
    "service.kubernetes.io/topology-mode",
)
_POD_SECURITY_AUDIT = "pod-security.kubernetes.io/audit"
"""The label of the audit mode. The lab has no audit log."""


class _Part(NamedTuple):
    """A part of an object that has no effect. `way_on` is set if it is refused for that."""

    subject: str
    way_on: str = ""


def unenforceable_causes(resource: Resource, obj: Json, stored: Json | None = None) -> list[Cause]:
    """Return an error for each rule of an object that the lab would not enforce.

    Those that the `stored` object has already are tolerated, so that it can still be changed.
    """
    parts = [part for part in _unimplemented_parts(resource, obj) if part.way_on]
    if parts and stored is not None:
        tolerated = set(_unimplemented_parts(resource, stored))
        parts = [part for part in parts if part not in tolerated]
    if obj["metadata"]["name"].endswith(f".{GATEWAY_GROUP}"):
        # The gateway controller reports in an object's status what these rules would refuse.
        parts = [part for part in parts if not part.subject.endswith(_CEL)]
    refusal = "Forbidden: it would have no effect in this lab"
    return [
        Cause("FieldValueForbidden", f"{refusal}; {part.way_on}", part.subject)
        for part in _with_rules_counted(parts)
    ]


def unimplemented_warnings(resource: Resource, obj: Json) -> Iterator[str]:
    """Yield a warning for each part of an object that has no effect in the lab."""
    for subject, _ in _with_rules_counted(list(_unimplemented_parts(resource, obj))):
        advice = UPSTREAM if subject.endswith(_UPSTREAM_SUBJECTS) else "you can leave it out"
        yield f"{subject} is stored but has no effect in this lab; {advice}"


def unimplemented_on_node(pod: Json) -> list[str]:
    """Return the paths of the fields that a pod sets and the lab's kubelet does not implement."""
    paths = [part.subject for part in _unimplemented_fields(type_of("core.v1.Pod"), pod, "")]
    # The API server applies the rest of a RuntimeClass, but a node has one runtime.
    return [*paths, "spec.runtimeClassName"] if pod["spec"].get("runtimeClassName") else paths


def unenforceable_on_node(pod: Json) -> list[tuple[str, str]]:
    """Return the path and the way on for each rule of a pod that the kubelet cannot enforce."""
    return [part for part in _unimplemented_fields(type_of("core.v1.Pod"), pod, "") if part.way_on]


def _with_rules_counted(parts: list[_Part]) -> list[_Part]:
    """Return the parts with one for all CEL rules, of which a real definition has dozens."""
    rules = [part for part in parts if part.subject.endswith(_CEL)]
    if len(rules) <= 1:
        return parts
    counted = rules[0]._replace(subject=f"x-kubernetes-validations in {len(rules)} places{_CEL}")
    return [*(part for part in parts if not part.subject.endswith(_CEL)), counted]


def _unimplemented_parts(resource: Resource, obj: Json) -> Iterator[_Part]:
    if resource.custom is not None:
        if resource.version in resource.custom.versions_with_cel:
            yield _Part(f"the definition's x-kubernetes-validations{_CEL}")
        return
    if resource.kind in UNIMPLEMENTED_KINDS:
        yield _Part(resource.kind, UPSTREAM if resource.kind in REFUSED_KINDS else "")
        return
    yield from _unimplemented_conventions(resource, obj)
    yield from _unimplemented_fields(type_of_resource(resource), obj, "")


def _unimplemented_conventions(resource: Resource, obj: Json) -> Iterator[_Part]:
    """Yield what no schema describes: annotations, labels, names and the Corefile."""
    metadata = obj["metadata"]
    annotations = metadata.get("annotations") or {}
    if resource.kind == "Ingress":
        for name in annotations:
            option = name.removeprefix(ANNOTATION_PREFIX)
            if option != name and option not in IMPLEMENTED_ANNOTATIONS:
                yield _Part(f"metadata.annotations[{name}]", ingress_refusal(option))
    elif resource.kind == "Service":
        for name in _TOPOLOGY_ANNOTATIONS:
            if name in annotations:
                yield _Part(f"metadata.annotations[{name}]")
        if ranges := annotations.get(SOURCE_RANGES_ANNOTATION):
            way_on = field_refusal("loadBalancerSourceRanges", ranges.split(","))
            yield _Part(f"metadata.annotations[{SOURCE_RANGES_ANNOTATION}]", way_on)
    elif resource.kind == "IngressClass" and metadata["name"] != INGRESS_CLASS:
        if obj["spec"].get("controller") == "k8s.io/ingress-nginx":
            yield _Part(f"a class for ingress-nginx with another name than {INGRESS_CLASS}")
    elif resource.kind == "Namespace" and _POD_SECURITY_AUDIT in (metadata.get("labels") or ()):
        yield _Part(f"metadata.labels[{_POD_SECURITY_AUDIT}]")
    elif resource.key(metadata.get("namespace", ""), metadata["name"]) == COREFILE_KEY:
        for line in ignored_plugins(obj):
            way_on = "use a NetworkPolicy" if line.split()[:1] == ["acl"] else ""
            yield _Part(f'the Corefile\'s "{line}"', way_on)


def _unimplemented_fields(type_: SchemaType, value: Any, path: str) -> Iterator[_Part]:
    if type_.of is not None:
        if type_.of.kind == "struct":
            for key, item in value.items() if isinstance(value, dict) else enumerate(value):
                if isinstance(item, dict):
                    yield from _unimplemented_fields(type_.of, item, f"{path}[{key}]")
        return
    if type_.name in _UNIMPLEMENTED_VALUES:
        name, is_unimplemented = _UNIMPLEMENTED_VALUES[type_.name]
        if value.get(name) and is_unimplemented(value[name]):
            yield _Part(f"{path}.{name} {value[name]}".lstrip("."))
    unimplemented = UNIMPLEMENTED_FIELDS.get(type_.name, ())
    for name, child in value.items():
        if name in unimplemented:
            if child and child not in _NEUTRAL_VALUES.get(name, ()):
                language = _CEL if name == "x-kubernetes-validations" else ""
                yield _Part(f"{path}.{name}{language}".lstrip("."), field_refusal(name, child))
        elif child and isinstance(child, dict | list) and name not in ("metadata", "status"):
            field = type_.fields.get(name)
            if field is not None and field.type.kind != "any":
                yield from _unimplemented_fields(field.type, child, f"{path}.{name}")
            elif name in ("items", "additionalProperties") and isinstance(child, dict):
                # OpenAPI leaves these two untyped, but in a CRD they are schemas.
                schema_type = type_of("apiextensions.v1.JSONSchemaProps")
                yield from _unimplemented_fields(schema_type, child, f"{path}.{name}")
