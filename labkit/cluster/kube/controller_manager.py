"""The controllers of kube-controller-manager, by the name under which each records events."""

from __future__ import annotations

from labkit.cluster.control import Controller
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.controllers.autoscaler import HorizontalPodAutoscalerController
from labkit.cluster.kube.controllers.cluster_role_aggregation import (
    ClusterRoleAggregationController,
)
from labkit.cluster.kube.controllers.crd import CustomResourceDefinitionController
from labkit.cluster.kube.controllers.cronjob import CronJobController
from labkit.cluster.kube.controllers.daemonset import DaemonSetController
from labkit.cluster.kube.controllers.deployment import DeploymentController
from labkit.cluster.kube.controllers.disruption import DisruptionController
from labkit.cluster.kube.controllers.endpoint_slices import (
    EndpointSliceController,
    EndpointSliceMirroringController,
)
from labkit.cluster.kube.controllers.endpoints import EndpointsController
from labkit.cluster.kube.controllers.ephemeral_volume import EphemeralVolumeController
from labkit.cluster.kube.controllers.event_ttl import EventTtlController
from labkit.cluster.kube.controllers.garbage_collector import GarbageCollector
from labkit.cluster.kube.controllers.ingress import IngressController
from labkit.cluster.kube.controllers.job import JobController
from labkit.cluster.kube.controllers.load_balancer import LoadBalancerController
from labkit.cluster.kube.controllers.namespace import NamespaceController
from labkit.cluster.kube.controllers.node_lifecycle import (
    NodeLifecycleController,
    TaintEvictionController,
)
from labkit.cluster.kube.controllers.persistent_volume import PersistentVolumeController
from labkit.cluster.kube.controllers.pod_gc import PodGcController
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.controllers.resource_quota import ResourceQuotaController
from labkit.cluster.kube.controllers.statefulset import StatefulSetController
from labkit.cluster.kube.controllers.system_pods import SystemPodController
from labkit.cluster.kube.kubelet.hollow import HollowKubelets
from labkit.cluster.kube.manual_control import LeaseExpiry, Switchable
from labkit.cluster.kube.scheduler.controller import Scheduler

UNWATCHED_RESOURCES = ("events",)
"""The resources whose changes need not reach the work queue until their objects are deleted."""


def controllers(
    catalog: Catalog, authority: str, folder: str, anybody: tuple[str, str]
) -> dict[str, Controller]:
    """Return all controllers, to be run by one work queue.

    `authority` is the CA certificate with which pods verify the API server, `folder` is the
    directory for new volumes, and `anybody` is the default certificate and key for Ingress hosts
    that have none.
    """
    return {
        "clusterrole-aggregation-controller": ClusterRoleAggregationController(),
        "cronjob-controller": CronJobController(),
        "daemonset-controller": DaemonSetController(),
        "disruption-controller": DisruptionController(),
        "customresource-controller": CustomResourceDefinitionController(),
        "default-scheduler": Switchable(Scheduler()),
        "deployment-controller": DeploymentController(),
        "endpoint-controller": EndpointsController(),
        "endpoint-slice-controller": EndpointSliceController(),
        "endpoint-slice-mirroring-controller": EndpointSliceMirroringController(),
        "ephemeral-volume-controller": EphemeralVolumeController(),
        "event-ttl-controller": EventTtlController(),
        "garbage-collector": GarbageCollector(catalog),
        "horizontal-pod-autoscaler": HorizontalPodAutoscalerController(),
        "nginx-ingress-controller": IngressController(*anybody),
        "job-controller": JobController(),
        "kubelet": HollowKubelets(),
        "manual-control-expiry": LeaseExpiry(),
        "namespace-controller": NamespaceController(authority),
        "node-controller": NodeLifecycleController(),
        "persistentvolume-controller": PersistentVolumeController(folder),
        "pod-garbage-collector": PodGcController(),
        "replicaset-controller": Switchable(ReplicaSetController(), "replicasets.apps"),
        "replication-controller": ReplicaSetController("replicationcontrollers"),
        "resourcequota-controller": ResourceQuotaController(),
        "service-controller": LoadBalancerController(),
        "statefulset-controller": StatefulSetController(),
        "system-pod-controller": SystemPodController(),
        "taint-eviction-controller": TaintEvictionController(),
    }
