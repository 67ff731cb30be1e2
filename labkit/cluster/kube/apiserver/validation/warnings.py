"""The warnings that kube-apiserver sends for valid objects that are probably mistakes."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.resources import Resource

API_DEPRECATIONS = {
    ("componentstatuses", "v1"): "v1 ComponentStatus is deprecated in v1.19+",
    (
        "endpoints",
        "v1",
    ): "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice",
} | {
    (
        f"{kind.lower()}s.flowcontrol.apiserver.k8s.io",
        "v1beta3",
    ): f"flowcontrol.apiserver.k8s.io/v1beta3 {kind} is deprecated in v1.29+, unavailable in "
    f"v1.32+; use flowcontrol.apiserver.k8s.io/v1 {kind}"
    for kind in ("FlowSchema", "PriorityLevelConfiguration")
}
"""The warning that every request for a deprecated API gets, by resource and version."""
POD_SPEC_PATHS = {
    "pods": "spec",
    "podtemplates": "template.spec",
    "cronjobs.batch": "spec.jobTemplate.spec.template.spec",
    "daemonsets.apps": "spec.template.spec",
    "deployments.apps": "spec.template.spec",
    "jobs.batch": "spec.template.spec",
    "replicasets.apps": "spec.template.spec",
    "replicationcontrollers": "spec.template.spec",
    "statefulsets.apps": "spec.template.spec",
}
_NAME_USES = {"pods": "the Pod's hostname", "deployments.apps": "Pod names and hostnames"}
_DEPRECATED_NODE_LABELS = {
    "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
    "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
    "node-role.kubernetes.io/master": 'use "node-role.kubernetes.io/control-plane" instead',
}
_DEPRECATED_VOLUMES = {
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "flocker": "deprecated in v1.22, non-functional in v1.25+",
    "gitRepo": "deprecated in v1.11, and disabled by default in v1.33+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "quobyte": "deprecated in v1.22, non-functional in v1.25+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
}
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
_NO_SELECTOR = "labelSelector: a null labelSelector results in matching no pod"


def warnings_for(resource: Resource, obj: Json) -> Iterator[str]:
    """Yield the warnings about a valid object."""
    metadata, spec = obj["metadata"], obj.get("spec") or {}
    if resource.name in _NAME_USES and "." in metadata["name"]:
        yield (
            f"metadata.name: this is used in {_NAME_USES[resource.name]}, which can result in "
            "surprising behavior; a DNS label is recommended: [must not contain dots]"
        )
    if path := POD_SPEC_PATHS.get(resource.name):
        for field in path.split("."):
            obj = obj.get(field) or {}
        yield from (f"{path}.{warning}" for warning in _pod_warnings(obj, path))
    elif resource.name == "persistentvolumeclaims":
        yield from _fractional_bytes("spec", spec)
        if _CLASS_ANNOTATION in (metadata.get("annotations") or ()):
            advice = 'use "storageClassName" attribute instead'
            yield f"metadata.annotations[{_CLASS_ANNOTATION}]: deprecated since v1.8; {advice}"
    elif resource.name == "services":
        yield from _service_warnings(metadata, spec)
    elif resource.name == "ingresses.networking.k8s.io":
        annotation = "kubernetes.io/ingress.class"
        if annotation in (metadata.get("annotations") or {}) and "ingressClassName" not in spec:
            advice = "please use 'spec.ingressClassName' instead"
            yield f'annotation "{annotation}" is deprecated, {advice}'
    elif resource.custom is not None:
        if deprecation := resource.custom.deprecations.get(resource.version):
            yield deprecation
        for name in metadata.get("finalizers") or ():
            if "/" not in name and name not in ("orphan", "foregroundDeletion"):
                yield (
                    f'metadata.finalizers: "{name}": prefer a domain-qualified finalizer name to '
                    "avoid accidental conflicts with other finalizer writers"
                )


def _service_warnings(metadata: Json, spec: Json) -> Iterator[str]:
    hints = "service.kubernetes.io/topology-aware-hints"
    if hints in (metadata.get("annotations") or ()):
        advice = "please use service.kubernetes.io/topology-mode instead"
        yield f"annotation {hints} is deprecated, {advice}"
    if spec.get("type") == "ClusterIP" and spec.get("clusterIP") == "None":
        for field in ("loadBalancerIP", "externalIPs"):
            if spec.get(field):
                yield f"spec.{field} is ignored for headless services"
        if spec.get("sessionAffinity", "None") != "None":
            yield "spec.SessionAffinity is ignored for headless services"
    elif spec.get("externalIPs") and spec.get("type") == "ExternalName":
        yield 'spec.externalIPs is ignored when spec.type is "ExternalName"'
    elif spec.get("externalIPs"):
        yield "spec.externalIPs is deprecated and may no longer be implemented in some clusters"
    if spec.get("type") != "ExternalName" and spec.get("externalName"):
        yield 'spec.externalName is ignored when spec.type is not "ExternalName"'
    if spec.get("trafficDistribution") == "PreferClose":
        yield 'spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"'


def _placement_warnings(spec: Json) -> Iterator[str]:
    for label in spec.get("nodeSelector") or ():
        if label in _DEPRECATED_NODE_LABELS:
            yield f"nodeSelector[{label}]: {_DEPRECATED_NODE_LABELS[label]}"
    for index, constraint in enumerate(spec.get("topologySpreadConstraints") or ()):
        if "labelSelector" not in constraint:
            yield f"topologySpreadConstraints[{index}].{_NO_SELECTOR}"
    for kind, affinity in (spec.get("affinity") or {}).items():
        for field, terms in affinity.items() if kind != "nodeAffinity" else ():
            for index, term in enumerate(terms):
                if "labelSelector" not in term.get("podAffinityTerm", term):
                    inner = "podAffinityTerm." if "podAffinityTerm" in term else ""
                    yield f"affinity.{kind}.{field}[{index}].{inner}{_NO_SELECTOR}"


def _pod_warnings(spec: Json, spec_path: str) -> Iterator[str]:
    yield from _placement_warnings(spec)
    for index, volume in enumerate(spec.get("volumes") or ()):
        for source in volume.keys() & _DEPRECATED_VOLUMES:
            yield f"volumes[{index}].{source}: {_DEPRECATED_VOLUMES[source]}"
    for field, key in (("hostAliases", "ip"), ("imagePullSecrets", "name")):
        for index, value in _duplicates(spec, field, key):
            yield f'{field}[{index}].{key}: duplicate {key} "{value}"'
    for index, secret in enumerate(spec.get("imagePullSecrets") or ()):
        if not secret.get("name"):
            yield f'imagePullSecrets[{index}].name: invalid empty name ""'
    yield from _container_warnings(spec, spec_path)


def _container_warnings(spec: Json, spec_path: str) -> Iterator[str]:
    first_ports: dict[tuple[object, ...], str] = {}
    for field in ("initContainers", "containers"):
        for position, container in enumerate(spec.get(field) or ()):
            path = f"{field}[{position}]"
            yield from _fractional_bytes(path, container)
            for index, name in _duplicates(container, "env", "name"):
                yield (
                    f'{path}.env[{index}]: hides previous definition of "{name}", which may be '
                    "dropped when using apply"
                )
            for index, port in enumerate(container.get("ports") or ()):
                port_path = f"{path}.ports[{index}]"
                identity = tuple(map(port.get, ("containerPort", "protocol", "hostIP", "hostPort")))
                if (first := first_ports.setdefault(identity, port_path)) != port_path:
                    yield f"{port_path}: duplicate port definition with {spec_path}.{first}"


def _duplicates(parent: Json, field: str, key: str) -> Iterator[tuple[int, str]]:
    seen = set()
    for index, item in enumerate(parent.get(field) or ()):
        if (value := item.get(key, "")) in seen:
            yield index, value
        seen.add(value)


def _fractional_bytes(path: str, owner: Json) -> Iterator[str]:
    for field in ("limits", "requests"):
        for name, quantity in ((owner.get("resources") or {}).get(field) or {}).items():
            if name in ("memory", "ephemeral-storage", "storage") and exact(quantity) % 1:
                yield (
                    f'{path}.resources.{field}[{name}]: fractional byte value "{quantity}" is '
                    "invalid, must be an integer"
                )
