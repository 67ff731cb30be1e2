"""Every field of every served kind acts, is refused, draws a warning, or only informs.

READERS names the modules that act on a type, and on the types in it that have no row. A field
counts as acting if one of those modules has its name as a string. So a field cannot pass because
another type has one of that name, and a newer schema cannot add one unnoticed.
"""

import ast
from functools import cache
from pathlib import Path

import pytest

import labkit.base.kubeapi
from labkit.cluster.kube.apiserver.resources import BUILT_IN
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource
from labkit.cluster.kube.apiserver.unimplemented import UNIMPLEMENTED_FIELDS, UNIMPLEMENTED_KINDS

pytestmark = pytest.mark.long

KUBELET = "kubelet/* pods.py"
READERS = {
    "CertificateSigningRequest": "controlplane/csr_signer.py apiserver/user_admission.py",
    "ClusterRole": "apiserver/rbac/authorizer.py controllers/cluster_role_aggregation.py",
    "ClusterRoleBinding Role RoleBinding": "apiserver/rbac/authorizer.py",
    "ConfigMap Secret": "kubelet/volume_files.py kubelet/environment.py",
    "ControllerRevision": "controllers/controller_revision.py",
    "CronJob": "controllers/cronjob.py",
    "CustomResourceDefinition": "apiserver/crd.py apiserver/custom_schema.py",
    "CustomResourceColumnDefinition": "apiserver/printers/table.py",
    "CustomResourceSubresourceScale": "apiserver/subresources.py",
    "DaemonSet": "controllers/daemonset.py controllers/controller_revision.py selectors.py",
    "Deployment": "controllers/deployment.py",
    "Endpoints": "controllers/endpoint_slices.py ../../base/kubeapi/endpoint_slices.py",
    "EndpointSlice": "../../base/kubeapi/endpoint_slices.py proxy/*",
    "HorizontalPodAutoscaler": "controllers/autoscaler.py",
    "Ingress IngressClass": "ingress/routes.py",
    "Job JobSpec": "controllers/job*.py selectors.py apiserver/admission/__init__.py",
    "LimitRange": "apiserver/admission/limit_ranger.py",
    "Namespace": "controllers/namespace.py",
    "NetworkPolicy": "network_policy.py",
    "Node": "scheduler/* taints.py controllers/node_lifecycle.py controlplane/kubelet_endpoints.py "
    "../../base/kubeapi/temporary_node.py",
    "PersistentVolume PersistentVolumeClaimSpec StorageClass": "volumes.py "
    "controllers/persistent_volume.py kubelet/node_context.py apiserver/admission/volumes.py",
    "PersistentVolumeClaim PodTemplate PodTemplateSpec": "",
    "Pod PodSpec": f"{KUBELET} scheduler/* apiserver/admission/pods.py service_pods.py",
    "Container EphemeralContainer PodSecurityContext": KUBELET,
    "ContainerPort": "proxy/services.py",
    "Affinity TopologySpreadConstraint": "scheduler/*",
    "NodeSelector NodeSelectorTerm": "selectors.py volumes.py ../../base/kubeapi/label_selector.py",
    "Toleration": "taints.py controllers/node_lifecycle.py",
    "Volume": "kubelet/volume*.py kubelet/mounts.py volumes.py controllers/ephemeral_volume.py",
    "HostPathVolumeSource LocalVolumeSource": "kubelet/volumes.py",
    "ImageVolumeSource": "kubelet/images.py",
    "ObjectFieldSelector ResourceFieldSelector": "kubelet/environment.py kubelet/volume_files.py",
    "PodDisruptionBudget": "controllers/disruption.py apiserver/subresources.py",
    "PriorityClass RuntimeClass ServiceAccount": "apiserver/admission/pods.py",
    "ReplicaSet ReplicationController": "controllers/replicaset.py selectors.py",
    "ResourceQuota": "apiserver/admission/resource_quota.py",
    "Service": "proxy/* service_pods.py controllers/load_balancer.py "
    "apiserver/admission/services.py",
    "StatefulSet": "controllers/statefulset.py controllers/controller_revision.py",
}
"""Paths are relative to both labkit/cluster/kube and labkit/daemon/kube."""
READERS_BY_TYPE = {name: paths for names, paths in READERS.items() for name in names.split()}
RECORDS = ("Event", "Lease")
"""The kinds that only hold what clients tell each other."""
OTHERWISE_HANDLED = {
    "acts in validation or defaults": "ConfigMap.immutable Secret.immutable Secret.stringData "
    "Secret.type RoleRef.apiGroup Subject.apiGroup",
    "acts under a computed name": "Container.livenessProbe Container.startupProbe "
    "EphemeralContainer.livenessProbe EphemeralContainer.startupProbe",
    "is dropped, as by the feature gates": "Lifecycle.stopSignal PodSpec.schedulingGroup",
    "is refused": "CustomResourceDefinitionSpec.preserveUnknownFields JSONSchemaProps.$ref "
    "JSONSchemaProps.additionalItems JSONSchemaProps.definitions JSONSchemaProps.dependencies "
    "JSONSchemaProps.id JSONSchemaProps.patternProperties JSONSchemaProps.uniqueItems",
    "draws a warning where it would matter": "CustomResourceDefinitionSpec.conversion "
    "IngressClassSpec.controller",
    "only informs, in Kubernetes too": "CertificateSigningRequestSpec.groups "
    "CertificateSigningRequestSpec.username Endpoint.deprecatedTopology Endpoint.zone "
    "EndpointPort.appProtocol ObjectReference.uid "
    "JSONSchemaProps.$schema JSONSchemaProps.description "
    "JSONSchemaProps.example JSONSchemaProps.externalDocs JSONSchemaProps.title "
    "LocalVolumeSource.fsType NodeSpec.configSource NodeSpec.externalID NodeSpec.providerID "
    "ObjectReference.fieldPath ObjectReference.resourceVersion PodTemplate.template "
    "PriorityClass.description ServiceAccount.secrets "
    "VolumeResourceRequirements.limits",
    "differs as docs/differences.md says": "CustomResourceDefinitionNames.listKind "
    "JSONSchemaProps.x-kubernetes-map-type",
}
EXPLAINED = set(" ".join(OTHERWISE_HANDLED.values()).split())


@cache
def strings_in(paths):
    strings = set()
    for pattern in paths.split():
        roots = [Path(labkit.__file__).with_name(name) / "kube" for name in ("cluster", "daemon")]
        roots.append(Path(labkit.base.kubeapi.__file__).parent)
        files = [file for root in roots for file in root.glob(pattern) if file.suffix == ".py"]
        assert files, pattern
        nodes = (node for file in files for node in ast.walk(ast.parse(file.read_text())))
        strings.update(node.value for node in nodes if isinstance(node, ast.Constant))
    return strings


def unread_fields(type_, paths, visited):
    while type_.of is not None:
        type_ = type_.of
    type_name = type_.name.rpartition(".")[2]
    paths = READERS_BY_TYPE.get(type_name, paths)
    if type_.kind != "struct" or type_.name.startswith("meta.") or (type_, paths) in visited:
        return
    visited.add((type_, paths))
    for name, field in type_.fields.items():
        if name == "status" or name in UNIMPLEMENTED_FIELDS.get(type_.name, ()):
            continue
        if name in strings_in(paths) or name in ("apiVersion", "kind", "metadata", "spec"):
            yield from unread_fields(field.type, paths, visited)
        else:
            yield f"{type_name}.{name}"


def test_no_field_is_silently_ignored_and_no_explanation_is_stale():
    visited = set()
    unread = {
        field
        for resource in BUILT_IN
        if "update" in resource.verbs and resource.kind not in (*UNIMPLEMENTED_KINDS, *RECORDS)
        for field in unread_fields(
            type_of_resource(resource), READERS_BY_TYPE[resource.kind], visited
        )
    }
    assert sorted(unread - EXPLAINED) == []
    assert sorted(EXPLAINED - unread) == []
