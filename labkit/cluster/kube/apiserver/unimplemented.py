"""The kinds and fields that the lab stores but does not act on, and the warnings about them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from labkit.base.kubeapi.schema_types import SchemaType, type_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource
from labkit.cluster.kube.ingress.annotations import ANNOTATION_PREFIX, IMPLEMENTED_ANNOTATIONS
from labkit.cluster.kube.ingress.routes import INGRESS_CLASS
from labkit.cluster.kube.system_pods import COREFILE_KEY, ignored_plugins
from labkit.cluster.kube.volumes import UNSUPPORTED_SOURCES

_CEL = " (CEL)"
UNIMPLEMENTED_KINDS = frozenset(
    {
        "APIService",
        "CSIDriver",
        "CSINode",
        "CSIStorageCapacity",
        "DeviceClass",
        "FlowSchema",
        "IPAddress",
        "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding",
        "MutatingWebhookConfiguration",
        "PriorityLevelConfiguration",
        "ResourceClaim",
        "ResourceClaimTemplate",
        "ResourceSlice",
        "ServiceCIDR",
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
        "ValidatingWebhookConfiguration",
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
    "core.v1.PodAffinityTerm": ("matchLabelKeys", "mismatchLabelKeys"),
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
    "core.v1.TopologySpreadConstraint": ("matchLabelKeys",),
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
_UNIMPLEMENTED_VALUES: Mapping[str, tuple[str, Callable[[Any], bool], str]] = {
    "core.v1.EmptyDirVolumeSource": ("medium", lambda medium: medium != "Memory", ""),
    "core.v1.PersistentVolumeSpec": (
        "persistentVolumeReclaimPolicy",
        lambda policy: policy == "Recycle",
        "",
    ),
    "core.v1.ResourceRequirements": (
        "limits",
        lambda limits: "ephemeral-storage" in limits,
        "[ephemeral-storage]",
    ),
}
"""By type, a field that acts only in part: its name, a test for the rest, and the key of that."""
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
_SCHEDULER_PATHS = ("spec.affinity", "spec.topologySpreadConstraints")
_POD_SECURITY_AUDIT = "pod-security.kubernetes.io/audit"
"""The label of the audit mode. The lab has no audit log."""


def unimplemented_warnings(resource: Resource, obj: Json) -> Iterator[str]:
    """Yield a warning for each part of an object that has no effect in the lab."""
    subjects = list(_unimplemented_parts(resource, obj))
    rules = [subject for subject in subjects if subject.endswith(_CEL)]
    if len(rules) > 1:  # a real definition has dozens
        subjects = [subject for subject in subjects if not subject.endswith(_CEL)]
        subjects.append(f"x-kubernetes-validations in {len(rules)} places{_CEL}")
    for subject in subjects:
        is_upstream = subject.endswith(_UPSTREAM_SUBJECTS)
        advice = "to try it, use `labkit kube start --upstream`" if is_upstream else ""
        yield (
            f"{subject} is stored but has no effect in this lab; "
            f"{advice or 'see docs/differences.md'}"
        )


def unimplemented_on_node(pod: Json) -> list[str]:
    """Return the paths of the fields that a pod sets and the lab's kubelet does not implement."""
    paths = _unimplemented_fields(type_of("core.v1.Pod"), pod, "")
    # The API server applies the rest of a RuntimeClass, but a node has one runtime.
    runtime = ["spec.runtimeClassName"] if pod["spec"].get("runtimeClassName") else []
    return [path for path in paths if not path.startswith(_SCHEDULER_PATHS)] + runtime


def _unimplemented_parts(resource: Resource, obj: Json) -> Iterator[str]:
    if resource.custom is not None:
        if resource.version in resource.custom.versions_with_cel:
            yield f"the definition's x-kubernetes-validations{_CEL}"
        return
    if resource.kind in UNIMPLEMENTED_KINDS:
        yield resource.kind
        return
    metadata = obj["metadata"]
    if resource.kind == "Ingress":
        for name in metadata.get("annotations") or ():
            option = name.removeprefix(ANNOTATION_PREFIX)
            if option != name and option not in IMPLEMENTED_ANNOTATIONS:
                yield f"metadata.annotations[{name}]"
    elif resource.kind == "Service":
        for name in _TOPOLOGY_ANNOTATIONS:
            if name in (metadata.get("annotations") or ()):
                yield f"metadata.annotations[{name}]"
    elif resource.kind == "IngressClass" and metadata["name"] != INGRESS_CLASS:
        if obj["spec"].get("controller") == "k8s.io/ingress-nginx":
            yield f"a class for ingress-nginx with another name than {INGRESS_CLASS}"
    elif resource.kind == "Namespace" and _POD_SECURITY_AUDIT in (metadata.get("labels") or ()):
        yield f"metadata.labels[{_POD_SECURITY_AUDIT}]"
    elif resource.key(metadata.get("namespace", ""), metadata["name"]) == COREFILE_KEY:
        yield from (f'the Corefile\'s "{line}"' for line in ignored_plugins(obj))
    yield from _unimplemented_fields(type_of_resource(resource), obj, "")


def _unimplemented_fields(type_: SchemaType, value: Any, path: str) -> Iterator[str]:
    if type_.of is not None:
        if type_.of.kind == "struct":
            for key, item in value.items() if isinstance(value, dict) else enumerate(value):
                if isinstance(item, dict):
                    yield from _unimplemented_fields(type_.of, item, f"{path}[{key}]")
        return
    if type_.name in _UNIMPLEMENTED_VALUES:
        name, is_unimplemented, key = _UNIMPLEMENTED_VALUES[type_.name]
        if value.get(name) and is_unimplemented(value[name]):
            yield f"{path}.{name}{key or f' {value[name]}'}".lstrip(".")
    unimplemented = UNIMPLEMENTED_FIELDS.get(type_.name, ())
    for name, child in value.items():
        if name in unimplemented:
            if child and child not in _NEUTRAL_VALUES.get(name, ()):
                language = _CEL if name == "x-kubernetes-validations" else ""
                yield f"{path}.{name}{language}".lstrip(".")
        elif child and isinstance(child, dict | list) and name not in ("metadata", "status"):
            field = type_.fields.get(name)
            if field is not None and field.type.kind != "any":
                yield from _unimplemented_fields(field.type, child, f"{path}.{name}")
            elif name in ("items", "additionalProperties") and isinstance(child, dict):
                # OpenAPI leaves these two untyped, but in a CRD they are schemas.
                schema_type = type_of("apiextensions.v1.JSONSchemaProps")
                yield from _unimplemented_fields(schema_type, child, f"{path}.{name}")
