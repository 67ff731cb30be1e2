"""The Kubernetes resources that the cluster serves: names, kinds, verbs and short names.

The OpenAPI definitions describe kinds and fields, but not plurals, short names or scopes, so this
table supplies them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from labkit.cluster.kube.apiserver.crd import CustomResourceInfo

_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")


class Resource(NamedTuple):
    """An API resource in its storage version."""

    plural: str
    kind: str
    group: str = ""
    version: str = "v1"
    namespaced: bool = True
    short: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    status: bool = False
    """True if the resource has the `status` subresource, so that a PUT leaves the status
    unchanged.
    """
    scale: bool = False
    counted: bool = False
    """True if `metadata.generation` counts the changes to its spec."""
    verbs: tuple[str, ...] = _VERBS
    served: tuple[str, ...] = ()
    """Other versions under which the same objects are served."""
    custom: CustomResourceInfo | None = None
    """The schemas and columns from its CRD, if it is a custom resource."""

    @property
    def name(self) -> str:
        """The group-qualified name, which is the prefix of its store keys: `pods`,
        `deployments.apps`.
        """
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def api_version(self) -> str:
        """The apiVersion of the storage version: `v1`, `apps/v1`."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def singular(self) -> str:
        """The singular name of the resource."""
        return self.custom.singular if self.custom is not None else self.kind.lower()

    def key(self, namespace: str, name: str) -> str:
        """Return the store key of an object of this resource."""
        return f"{self.name}/{namespace}/{name}" if self.namespaced else f"{self.name}/{name}"


def _core() -> Iterator[Resource]:
    yield Resource("bindings", "Binding", verbs=("create",))
    yield Resource(
        "componentstatuses",
        "ComponentStatus",
        namespaced=False,
        short=("cs",),
        verbs=("get", "list"),
    )
    yield Resource("configmaps", "ConfigMap", short=("cm",))
    yield Resource("endpoints", "Endpoints", short=("ep",))
    yield Resource("events", "Event", short=("ev",))
    yield Resource("limitranges", "LimitRange", short=("limits",))
    yield Resource(
        "namespaces",
        "Namespace",
        namespaced=False,
        short=("ns",),
        status=True,
        verbs=tuple(verb for verb in _VERBS if verb != "deletecollection"),
    )
    yield Resource("nodes", "Node", short=("no",), status=True, namespaced=False)
    yield Resource("persistentvolumeclaims", "PersistentVolumeClaim", short=("pvc",), status=True)
    yield Resource(
        "persistentvolumes", "PersistentVolume", short=("pv",), status=True, namespaced=False
    )
    yield Resource("pods", "Pod", short=("po",), categories=("all",), status=True, counted=True)
    yield Resource("podtemplates", "PodTemplate", counted=True)
    yield Resource(
        "replicationcontrollers",
        "ReplicationController",
        short=("rc",),
        categories=("all",),
        status=True,
        scale=True,
        counted=True,
    )
    yield Resource("resourcequotas", "ResourceQuota", short=("quota",), status=True)
    yield Resource("secrets", "Secret")
    yield Resource("serviceaccounts", "ServiceAccount", short=("sa",))
    yield Resource("services", "Service", short=("svc",), categories=("all",), status=True)


def _workloads() -> Iterator[Resource]:
    all_category = ("all",)
    yield Resource("controllerrevisions", "ControllerRevision", "apps")
    yield Resource(
        "daemonsets",
        "DaemonSet",
        "apps",
        short=("ds",),
        categories=all_category,
        status=True,
        counted=True,
    )
    for plural, kind, short in (
        ("deployments", "Deployment", "deploy"),
        ("replicasets", "ReplicaSet", "rs"),
        ("statefulsets", "StatefulSet", "sts"),
    ):
        yield Resource(
            plural,
            kind,
            "apps",
            short=(short,),
            categories=all_category,
            status=True,
            scale=True,
            counted=True,
        )
    yield Resource(
        "horizontalpodautoscalers",
        "HorizontalPodAutoscaler",
        "autoscaling",
        "v2",
        short=("hpa",),
        categories=all_category,
        status=True,
        served=("v1",),
    )
    yield Resource(
        "cronjobs",
        "CronJob",
        "batch",
        short=("cj",),
        categories=all_category,
        status=True,
        counted=True,
    )
    yield Resource("jobs", "Job", "batch", categories=all_category, status=True, counted=True)


def _reviews() -> Iterator[Resource]:
    """Yield the review resources, which are never stored: a create returns the object with a
    status.
    """
    create_only = ("create",)
    for plural, kind, group, namespaced in (
        ("selfsubjectreviews", "SelfSubjectReview", "authentication.k8s.io", False),
        ("tokenreviews", "TokenReview", "authentication.k8s.io", False),
        ("localsubjectaccessreviews", "LocalSubjectAccessReview", "authorization.k8s.io", True),
        ("selfsubjectaccessreviews", "SelfSubjectAccessReview", "authorization.k8s.io", False),
        ("selfsubjectrulesreviews", "SelfSubjectRulesReview", "authorization.k8s.io", False),
        ("subjectaccessreviews", "SubjectAccessReview", "authorization.k8s.io", False),
    ):
        yield Resource(plural, kind, group, namespaced=namespaced, verbs=create_only)


def _others() -> Iterator[Resource]:
    extensions = ("api-extensions",)
    for plural, kind in (
        ("mutatingadmissionpolicies", "MutatingAdmissionPolicy"),
        ("mutatingadmissionpolicybindings", "MutatingAdmissionPolicyBinding"),
        ("mutatingwebhookconfigurations", "MutatingWebhookConfiguration"),
        ("validatingadmissionpolicies", "ValidatingAdmissionPolicy"),
        ("validatingadmissionpolicybindings", "ValidatingAdmissionPolicyBinding"),
        ("validatingwebhookconfigurations", "ValidatingWebhookConfiguration"),
    ):
        yield Resource(
            plural,
            kind,
            "admissionregistration.k8s.io",
            namespaced=False,
            categories=extensions,
            status=plural == "validatingadmissionpolicies",
            counted=True,
        )
    yield Resource(
        "customresourcedefinitions",
        "CustomResourceDefinition",
        "apiextensions.k8s.io",
        namespaced=False,
        short=("crd", "crds"),
        categories=extensions,
        status=True,
        counted=True,
    )
    yield Resource(
        "apiservices",
        "APIService",
        "apiregistration.k8s.io",
        namespaced=False,
        categories=extensions,
        status=True,
    )
    yield Resource(
        "certificatesigningrequests",
        "CertificateSigningRequest",
        "certificates.k8s.io",
        namespaced=False,
        short=("csr",),
        status=True,
    )
    yield Resource("leases", "Lease", "coordination.k8s.io")
    yield Resource("endpointslices", "EndpointSlice", "discovery.k8s.io", counted=True)
    yield Resource("events", "Event", "events.k8s.io", short=("ev",))  # a view of the core events
    for plural, kind in (
        ("flowschemas", "FlowSchema"),
        ("prioritylevelconfigurations", "PriorityLevelConfiguration"),
    ):
        yield Resource(
            plural,
            kind,
            "flowcontrol.apiserver.k8s.io",
            namespaced=False,
            status=True,
            counted=True,
            served=("v1beta3",),
        )
    yield Resource(
        "ingressclasses", "IngressClass", "networking.k8s.io", namespaced=False, counted=True
    )
    yield Resource(
        "ingresses", "Ingress", "networking.k8s.io", short=("ing",), status=True, counted=True
    )
    yield Resource(
        "networkpolicies", "NetworkPolicy", "networking.k8s.io", short=("netpol",), counted=True
    )
    yield Resource("ipaddresses", "IPAddress", "networking.k8s.io", namespaced=False, short=("ip",))
    yield Resource(
        "servicecidrs", "ServiceCIDR", "networking.k8s.io", namespaced=False, status=True
    )
    yield Resource("runtimeclasses", "RuntimeClass", "node.k8s.io", namespaced=False)
    yield Resource(
        "poddisruptionbudgets",
        "PodDisruptionBudget",
        "policy",
        short=("pdb",),
        status=True,
        counted=True,
    )
    rbac = "rbac.authorization.k8s.io"
    yield Resource("clusterrolebindings", "ClusterRoleBinding", rbac, namespaced=False)
    yield Resource("clusterroles", "ClusterRole", rbac, namespaced=False)
    yield Resource("rolebindings", "RoleBinding", rbac)
    yield Resource("roles", "Role", rbac)
    devices = "resource.k8s.io"
    yield Resource("deviceclasses", "DeviceClass", devices, namespaced=False, counted=True)
    yield Resource("resourceclaims", "ResourceClaim", devices, status=True)
    yield Resource("resourceclaimtemplates", "ResourceClaimTemplate", devices)
    yield Resource("resourceslices", "ResourceSlice", devices, namespaced=False, counted=True)
    yield Resource(
        "priorityclasses",
        "PriorityClass",
        "scheduling.k8s.io",
        namespaced=False,
        short=("pc",),
        counted=True,
    )
    storage = "storage.k8s.io"
    yield Resource("csidrivers", "CSIDriver", storage, namespaced=False)
    yield Resource("csinodes", "CSINode", storage, namespaced=False)
    yield Resource("csistoragecapacities", "CSIStorageCapacity", storage)
    yield Resource("storageclasses", "StorageClass", storage, namespaced=False, short=("sc",))
    yield Resource("volumeattachments", "VolumeAttachment", storage, namespaced=False, status=True)
    yield Resource(
        "volumeattributesclasses",
        "VolumeAttributesClass",
        storage,
        namespaced=False,
        short=("vac",),
    )


def _metrics() -> Iterator[Resource]:
    """Yield the resources of the metrics API, which kubelets report and which are never stored."""
    group, verbs = "metrics.k8s.io", ("get", "list")
    for plural, kind, namespaced in (("nodes", "NodeMetrics", False), ("pods", "PodMetrics", True)):
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": {"names": {"kind": kind}}}
        yield Resource(
            plural,
            kind,
            group,
            "v1beta1",
            namespaced,
            verbs=verbs,
            custom=CustomResourceInfo(definition),
        )


BUILT_IN: tuple[Resource, ...] = (
    *_core(),
    *_workloads(),
    *_reviews(),
    *_others(),
    *_metrics(),
)
BUILT_IN_NAMES = frozenset(resource.name for resource in BUILT_IN)


class Catalog:
    """All served resources, built-in and custom, like a RESTMapper."""

    def __init__(self) -> None:
        self._by_name: dict[str, Resource] = {}
        self._by_path: dict[tuple[str, str, str], Resource] = {}
        for resource in BUILT_IN:
            self.add(resource)

    def __iter__(self) -> Iterator[Resource]:
        return iter(list(self._by_name.values()))

    def add(self, resource: Resource) -> None:
        """Start serving a resource, replacing any of the same name."""
        self.drop(resource.name)
        self._by_name[resource.name] = resource
        for version in (resource.version, *resource.served):
            self._by_path[resource.group, version, resource.plural] = resource

    def drop(self, name: str) -> None:
        """Stop serving a resource."""
        resource = self._by_name.pop(name, None)
        if resource is not None:
            for version in (resource.version, *resource.served):
                del self._by_path[resource.group, version, resource.plural]

    def get(self, name: str) -> Resource | None:
        """Return the resource with this group-qualified name, or None."""
        return self._by_name.get(name)

    def at(self, group: str, version: str, plural: str) -> Resource | None:
        """Return the resource at the group, version and plural of a URL, or None."""
        return self._by_path.get((group, version, plural))

    def of_key(self, key: str) -> Resource:
        """Return the resource that a store key belongs to."""
        return self._by_name[key.partition("/")[0]]

    def of_kind(self, api_version: str, kind: str) -> Resource | None:
        """Return the resource for a manifest's apiVersion and kind, or None."""
        group, _, version = api_version.rpartition("/")
        for resource in self._by_name.values():
            versions = resource.version, *resource.served
            if (resource.kind, resource.group) == (kind, group) and version in versions:
                return resource
        return None
